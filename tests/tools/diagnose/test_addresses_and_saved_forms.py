"""Addresses as people type them, passwords, redirects, and saved states in other forms."""

import base64
import gzip
import html
import io
import json
import os
from urllib.parse import quote

import pytest
import trio

from swimnomad.clusters.places.catalog import PLACES, kind_of
from swimnomad.clusters.state import reader
from swimnomad.clusters.state.detection import READABLE, detect_product
from swimnomad.clusters.state.saved import ClusterState
from swimnomad.clusters.state.typed_addresses import api_roots
from swimnomad.errors import SwimnomadError, UsageError
from swimnomad.tools.diagnose.diagnosis import diagnose
from tests.cli.cli_support import CommandLine
from tests.clusters.fake_apis import SERVERS, consul_cluster, page, send, serving

pytestmark = pytest.mark.live
N1, N2, N3 = SERVERS.values()
LOGIN = "bob:s3cr?t>pass/w"
ENCODED = base64.b64encode(LOGIN.encode()).decode()
FINGERPRINTS = {path for product in READABLE for path in product.api.fingerprints}


@pytest.fixture(autouse=True)
def environment(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(reader, "INTERVAL", 0.001)
    for name in [name for name in os.environ if name.startswith(("CONSUL_", "NOMAD_"))]:
        monkeypatch.delenv(name)
    return monkeypatch


@pytest.fixture
def swimnomad(capsys, monkeypatch):
    return CommandLine(capsys, monkeypatch)


@pytest.mark.parametrize(
    ("text", "roots"),
    [
        ("a:1", ["http://a:1"]),
        ("[::1]:1", ["http://[::1]:1"]),
        ("a:1, https://b,c:3,", ["http://a:1", "https://b", "http://c:3"]),
        ("http://a:1/ui/dc1/services?status=passing,warning", ["http://a:1"]),
        ("a:1/ui/jobs/web@default,b:2/ui/", ["http://a:1", "http://b:2"]),
        ("http://a/consul/ui/dc1/nodes", ["http://a/consul"]),
        ("http://a/consul", ["http://a/consul"]),
        ("http://a:1/v1/status/leader", ["http://a:1"]),
        ("http://a:1/ingester/ring", ["http://a:1"]),
        ("http://a:1/loki/ring", ["http://a:1/loki"]),
        ("http://a:1/#/alerts", ["http://a:1"]),
        ("http://ui/ready", ["http://ui"]),
    ],
)
def test_typed_address_is_converted_to_the_root_of_an_api(text, roots):
    assert api_roots([text]) == roots


@pytest.mark.parametrize("option", [(), ("--attach",)])
@pytest.mark.parametrize(
    "form", ["{0}", "HTTP://{0}", "http://{0}/ui/dc1/services", "http://{0},http://{1}", "{0},{1}"]
)
def test_typed_address_is_read(swimnomad, option, form):
    with serving(consul_cluster()) as apis:
        address = form.format(f"{N1}:{apis.port}", f"{N2}:{apis.port}")
        state = swimnomad("diagnose", *option, address, "--json", "-").json()["state"]
    assert [node["url"] for node in state["nodes"]] == list(map(apis.url, SERVERS))


def test_python_function_reads_host_and_port():
    with serving(consul_cluster()) as apis:
        assert diagnose(f"{N1}:{apis.port}").state.state.product == "consul"


@pytest.mark.skipif(os.name == "nt", reason="a file name cannot contain a colon")
def test_existing_file_wins_over_host_and_port(tmp_path):
    (tmp_path / f"{N1}:1").write_text("")
    with pytest.raises(UsageError, match="empty"):
        diagnose(f"{N1}:1")
    assert kind_of(f"{N1}:1") is PLACES[""]


@pytest.mark.parametrize("target", ["demo", "demo_2", "8500", "stack/compose.yaml", "a@b"])
def test_compose_target_is_not_an_address(target):
    assert kind_of(target) is PLACES[""]


@pytest.mark.parametrize("option", [(), ("--attach",)])
def test_ip_address_without_a_port_asks_for_one(swimnomad, option):
    assert "expected HOST:PORT" in swimnomad("diagnose", *option, N1).err


@pytest.mark.parametrize("option", [(), ("--attach",)])
@pytest.mark.parametrize(
    "login",
    [
        "http://bob:one,two",
        "bob:one,two",
        "http://bob:1/one#two",
        "HTTP://bob:one@two",
        "bob:1,two",
    ],
)
def test_credentials_in_an_address_are_masked(swimnomad, option, login):
    message = swimnomad("diagnose", *option, f"{login}@{N1}:1").err
    assert "CONSUL_HTTP_AUTH" in message
    assert f"<redacted>@{N1}:1" in message
    assert not [word for word in ("bob", "one", "two") if word in message]


def test_detection_sends_no_password_to_another_product(environment):
    for variable in ("CONSUL_HTTP_AUTH", "NOMAD_HTTP_AUTH"):
        environment.setenv(variable, LOGIN)
    guarded = dict.fromkeys(FINGERPRINTS, page("", 401))
    with serving({N1: {"/memberlist": {"SortedMembers": []}}, N2: guarded}) as apis:
        assert trio.run(detect_product, [apis.url("n1")]).name == "dskit"
        with pytest.raises(SwimnomadError, match="not sent to an unknown product"):
            trio.run(detect_product, [apis.url("n2")])
    assert apis.hosts_that_got("Authorization") == set()


def test_detection_sends_the_password_to_the_address_in_the_products_variable(environment):
    def members(handler):
        is_valid = handler.headers["Authorization"] == f"Basic {ENCODED}"
        send(handler, 200 if is_valid else 401, b"[]")

    guarded = dict.fromkeys(FINGERPRINTS, page("", 401)) | {"/v1/agent/members": members}
    with serving({N1: guarded}) as apis:
        environment.setenv("CONSUL_HTTP_ADDR", f"{N1}:{apis.port}")
        environment.setenv("CONSUL_HTTP_AUTH", LOGIN)
        assert trio.run(detect_product, [apis.url("n1")]).name == "consul"
        environment.setenv("CONSUL_HTTP_AUTH", "bob:wrong")
        with pytest.raises(SwimnomadError, match="rejects the password in CONSUL_HTTP_AUTH"):
            trio.run(detect_product, [apis.url("n1")])


@pytest.mark.parametrize(
    "echo",
    [
        f"<td>HTTP_AUTHORIZATION</td><td>Basic {ENCODED}</td>",
        quote(ENCODED, safe=""),
        html.escape(LOGIN),
        json.dumps(LOGIN.partition(":")[2]).replace("/", "\\/"),
        " " * 1190 + ENCODED,
    ],
    ids=["header", "url", "html", "json", "at the limit"],
)
def test_password_in_an_error_page_is_masked(environment, echo):
    environment.setenv("CONSUL_HTTP_AUTH", LOGIN)
    replies = consul_cluster()
    replies[N1]["/v1/operator/autopilot/health"] = page(echo, 500)
    with serving(replies) as apis:
        (gap,) = read_once(apis).views[0].gaps
    assert "<redacted>" in gap.problem
    assert "s3cr" not in gap.problem
    assert ENCODED[:8] not in gap.problem


def test_redirect_of_every_path_is_reported_with_its_target(swimnomad):
    def redirect(handler):
        location = f"https://{N2}:8501{handler.path.partition('?')[0]}?session=private"
        send(handler, 302, f'<a href="{location}">Found</a>'.encode(), Location=location)

    with serving({N1: dict.fromkeys(FINGERPRINTS, redirect)}) as apis:
        message = swimnomad("diagnose", apis.url("n1")).err
    assert f"it redirects to https://{N2}:8501;" in " ".join(message.split())


def read_once(apis):
    async def main():
        return await (await reader.open_reader([apis.url("n1")])).read()

    return trio.run(main)


@pytest.fixture(scope="module")
def state():
    with serving(consul_cluster()) as apis:
        return ClusterState("consul", (read_once(apis),))


def sorted_keys(data):
    return json.dumps(json.loads(data), sort_keys=True, indent=2).encode()


FORMS = {
    "plain": lambda data: data,
    "sorted": sorted_keys,
    "sorted on one line": lambda data: json.dumps(json.loads(data), sort_keys=True).encode(),
    "gzipped": gzip.compress,
    "sorted and gzipped": lambda data: gzip.compress(sorted_keys(data)),
    "UTF-16": lambda data: sorted_keys(data).decode().replace("\n", "\r\n").encode("utf-16"),
}


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("path", ["saved", "-"])
def test_saved_state_is_read_in_any_form(environment, tmp_path, state, form, path):
    data = FORMS[form](state.to_json())
    (tmp_path / "saved").write_bytes(data)
    environment.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(data)))
    diagnosis = diagnose(path)
    assert (diagnosis.state.state, diagnosis.clusters) == (state, ())


def test_two_saved_states_are_rejected(tmp_path, state):
    (tmp_path / "one").write_bytes(state.to_json())
    (tmp_path / "two").write_bytes(gzip.compress(state.to_json()))
    with pytest.raises(UsageError, match="two is a saved state; pass only one"):
        diagnose(["one", "two"])


def test_saved_state_below_a_directory_is_skipped_with_a_reason(tmp_path, state):
    (tmp_path / "old.json").write_bytes(sorted_keys(state.to_json()))
    with pytest.raises(UsageError, match="it is a saved state, which must be passed by itself"):
        diagnose(tmp_path)


@pytest.mark.parametrize("part", ["truncated", "without the mark", "readings", "one view"])
def test_part_of_a_saved_state_gets_no_reassuring_answer(tmp_path, state, part):
    document = json.loads(state.to_json())
    text = {
        "truncated": sorted_keys(state.to_json()).decode()[:-100],
        "without the mark": json.dumps({"readings": document["readings"]}, indent=2),
        "readings": json.dumps(document["readings"], indent=2),
        "one view": json.dumps(document["readings"][0]["views"][0], indent=2),
    }[part]
    (tmp_path / "part.json").write_text(text)
    with pytest.raises(UsageError, match=r"damaged|no gossip messages"):
        diagnose("part.json")


def test_json_log_that_starts_like_a_state_is_read_as_a_log(tmp_path):
    line = "2026-01-01T00:00:00.000Z [INFO]  memberlist: Suspect b has failed, no acks received"
    (tmp_path / "pod.json").write_text(json.dumps({"kubernetes": {"pod_name": "a"}, "log": line}))
    assert diagnose("pod.json").gossip_lines == 1
