"""What is sent where while the state of a cluster is read."""

import os

import pytest
import trio

from swimnomad.clusters.state import access
from swimnomad.clusters.state.access import Access, checked_url, why_not_contacted
from swimnomad.clusters.state.credentials import Credentials, addresses_in_environment
from swimnomad.clusters.state.detection import READABLE, detect_product
from swimnomad.clusters.state.reader import NODES_MAX, Interest, open_reader
from swimnomad.errors import SwimnomadError, UsageError
from swimnomad.products.catalog import BY_NAME, PRODUCTS
from tests.clusters.fake_apis import SERVERS, consul_cluster, member, send, serving

pytestmark = pytest.mark.live
N1, N2, N3 = SERVERS.values()
CONSUL = BY_NAME["consul"]


@pytest.fixture(autouse=True)
def environment(monkeypatch):
    for name in [name for name in os.environ if name.startswith(("CONSUL_", "NOMAD_"))]:
        monkeypatch.delenv(name)
    return monkeypatch


def read(*urls, **options):
    async def main():
        return await (await open_reader(urls, **options)).read()

    return {view.name: view for view in trio.run(main).views}


def test_other_servers_are_found_with_get_requests_for_listed_paths():
    with serving(consul_cluster()) as apis:
        assert list(read(apis.url("n1"))) == ["n1", "n2", "n3"]
    allowed = {path for one in READABLE for path in (*one.api.paths, *one.api.fingerprints)}
    assert {method for _, method, _, _ in apis.requests} == {"GET"}
    assert {path for _, _, path, _ in apis.requests} <= allowed
    assert not [path for path in allowed if "keyring" in path or "/acl" in path or "/kv" in path]


def test_every_product_with_an_api_is_detected():
    assert set(READABLE) == {product for product in PRODUCTS if product.api}


@pytest.mark.parametrize(("trusts", "hosts"), [(False, {N1}), (True, {N1, N2, N3})])
def test_token_goes_only_to_given_addresses_unless_members_are_trusted(environment, trusts, hosts):
    environment.setenv("CONSUL_HTTP_TOKEN", "consul-secret")
    environment.setenv("CONSUL_HTTP_AUTH", "user:password")
    environment.setenv("NOMAD_TOKEN", "nomad-secret")
    with serving(consul_cluster()) as apis:
        read(apis.url("n1"), trusts_members=trusts)
    assert apis.hosts_that_got("X-Consul-Token") == apis.hosts_that_got("Authorization") == hosts
    assert apis.hosts_that_got("X-Nomad-Token") == set()


def test_detection_sends_no_token(environment):
    environment.setenv("CONSUL_HTTP_TOKEN", "secret")
    with serving({N1: {"/memberlist": {"SortedMembers": []}}}) as apis:
        assert trio.run(detect_product, [apis.url("n1")]).name == "dskit"
    assert apis.hosts_that_got("X-Consul-Token") == set()


@pytest.mark.parametrize(
    ("variables", "is_trusted"),
    [
        ({"CONSUL_CACERT": "ca.pem"}, True),
        ({"CONSUL_CAPATH": "cas"}, True),
        ({"CONSUL_CACERT": "ca.pem", "CONSUL_HTTP_SSL_VERIFY": "false"}, False),
        ({}, False),
    ],
)
def test_member_gets_the_token_over_tls_only_if_a_private_ca_vouches(
    environment, variables, is_trusted
):
    for name, value in variables.items():
        environment.setenv(name, value)
    guard = Access(CONSUL, ["https://192.0.2.1:8501"]).recipients
    assert guard.include("https://192.0.2.2:8501") is is_trusted
    assert not guard.include("http://192.0.2.2:8500")


def test_denied_request_names_its_permission_and_why_the_token_was_withheld(environment):
    environment.setenv("CONSUL_HTTP_TOKEN", "secret")
    replies = consul_cluster()
    replies[N1]["/v1/operator/autopilot/health"] = lambda to: send(to, 403, b"no: secret")
    replies[N2]["/v1/agent/members"] = []
    with serving(replies) as apis:
        views = read(apis.url("n1"))
    (given,), (found,) = views["n1"].gaps, views["n2"].gaps
    assert (given.permission, given.problem) == ("operator:read", "status 403 no: <redacted>")
    assert found.permission == "node:read"
    assert "--trust-members" in found.problem


def test_redirect_is_not_followed():
    replies = consul_cluster() | {"127.63.0.9": {}}
    with serving(replies) as apis:
        replies[N2]["/v1/agent/self"] = lambda to: send(to, 307, Location=apis.url("127.63.0.9"))
        problem = read(apis.url("n1"))["n2"].gaps[0].problem
        assert problem == f"status 307, a redirect to {apis.url('127.63.0.9')}"
    assert "127.63.0.9" not in {host for host, *_ in apis.requests}


def test_long_and_malformed_replies_leave_gaps(environment):
    environment.setattr(access, "REPLY_BYTES_MAX", 10_000)
    replies = consul_cluster()
    replies[N2]["/v1/agent/members"] = ["x" * 10_000]
    replies[N3]["/v1/agent/members"] = lambda to: send(to, 200, b"[" * 9000)
    with serving(replies) as apis:
        views = read(apis.url("n1"))
    assert views["n2"].gaps[0].problem == "the reply is longer than 10,000 bytes"
    assert views["n3"].gaps[0].problem.startswith("unexpected reply")


@pytest.mark.parametrize(
    "host", ["169.254.0.1", "fe80::1", "::ffff:169.254.0.1", "0.0.0.0", "224.0.0.1", "name.invalid"]
)
def test_unsafe_announced_address_is_not_contacted(environment, host):
    real_get = Access.get

    async def only_loopback(self, url, *arguments, **options):
        assert url.startswith("http://127.63."), url
        return await real_get(self, url, *arguments, **options)

    environment.setattr(Access, "get", only_loopback)
    with serving(consul_cluster(member("odd", host))) as apis:
        assert read(apis.url("n1"))["odd"].contact == "skipped"


def test_remote_node_cannot_point_at_this_machines_loopback():
    assert "loopback" in why_not_contacted("127.0.0.1", "http://192.0.2.1:8500")
    assert not why_not_contacted("127.0.0.2", "http://localhost:8500")


@pytest.mark.parametrize(
    "url",
    ["http://169.254.0.1", "http://a:0", "http://a:x", "http://u:p@a", "http://a/?q", "http://"],
)
def test_invalid_or_link_local_url_is_rejected(url):
    with pytest.raises(UsageError) as error:
        trio.run(checked_url, url)
    assert "u:p" not in str(error.value)


def test_large_cluster_is_sampled():
    clients = [member(f"c{n}", f"127.64.{n // 250}.{n % 250 + 1}") for n in range(5000)]
    with serving(consul_cluster(*clients)) as apis:
        views = read(apis.url("n1"))
    assert len(views) == 3 + NODES_MAX[Interest.SAMPLE]
    assert len(views["n3"].members) == 5003


def test_reused_address_of_a_member_that_left_is_ignored():
    replies = consul_cluster(member("old", "127.63.0.9", is_server=True, status=3))
    stranger = {**replies[N1]["/v1/agent/self"], "Member": member("other", "127.63.0.9")}
    with serving(replies | {"127.63.0.9": {"/v1/agent/self": stranger}}) as apis:
        assert list(read(apis.url("n1"))) == ["n1", "n2", "n3"]


def test_server_with_two_addresses_is_read_as_one():
    replies = consul_cluster()
    replies[N1]["/v1/agent/self"]["DebugConfig"]["RetryJoinLAN"] = ["127.63.0.9"]

    async def read_all(url):
        return await (await open_reader([url])).read()

    with serving(replies | {"127.63.0.9": replies[N2]}) as apis:
        reading = trio.run(read_all, apis.url("n1"))
    assert [view.name for view in reading.views] == ["n1", "n2", "n3"]


def test_node_behind_a_tunnel_is_read_once():
    replies = consul_cluster()
    replies["127.63.0.9"] = replies.pop(N1)
    with serving(replies) as apis:
        views = read(apis.url("127.63.0.9"))
    assert [view.has_answered for view in views.values()] == [True] * 3


@pytest.mark.parametrize(
    ("replies", "expected"),
    [
        ({"/api/v1/status/buildinfo": {"data": {"application": "Grafana Mimir"}}}, "mimir"),
        ({"/status/version": "tempo, version 2.8.0", "/memberlist": "SortedMembers"}, "tempo"),
        ({"/api/v2/status": {"cluster": {}}}, "alertmanager"),
        ({"/v1/agent/health?type=client": {"client": {"ok": False}}}, "nomad"),
    ],
)
def test_product_is_detected(replies, expected):
    with serving({N1: replies}) as apis:
        assert trio.run(detect_product, [apis.url("n1")]).name == expected


def test_unknown_api_and_mixed_products_are_refused():
    replies = {N1: consul_cluster()[N1], N2: {"/api/v2/status": {"cluster": {}}}, N3: {}}
    with serving(replies) as apis:
        with pytest.raises(SwimnomadError, match="none of the APIs of Alertmanager, Consul"):
            trio.run(detect_product, [apis.url("n3")])
        with pytest.raises(UsageError, match="belong to Alertmanager and Consul"):
            trio.run(detect_product, [apis.url("n1"), apis.url("n2")])


def test_addresses_and_token_file_are_read_as_consul_reads_them(environment, tmp_path):
    (tmp_path / "token").write_text("secret\r\n", encoding="utf-16")
    environment.setenv("CONSUL_HTTP_TOKEN_FILE", str(tmp_path / "token"))
    environment.setenv("CONSUL_HTTP_ADDR", "192.0.2.1:8501")
    environment.setenv("CONSUL_HTTP_SSL", "True")
    assert addresses_in_environment() == {"CONSUL_HTTP_ADDR": "https://192.0.2.1:8501"}
    assert Credentials(CONSUL).headers == {"X-Consul-Token": "secret"}
    environment.setenv("CONSUL_CACERT", str(tmp_path / "missing"))
    with pytest.raises(UsageError, match="CONSUL_CACERT: cannot read"):
        _ = Credentials(CONSUL).context


def test_snapshot_counts_as_part_of_the_log():
    replies = consul_cluster()
    raft = replies[N2]["/v1/agent/self"]["Stats"]["raft"]
    raft |= {"last_log_term": "0", "last_log_index": "0"}
    raft |= {"last_snapshot_term": "3", "last_snapshot_index": "11"}
    with serving(replies) as apis:
        assert read(apis.url("n1"))["n2"].raft.last_log == (3, 11)
