"""Who gets a token from `record` and `--attach`. For `diagnose`, see `test_state_access.py`."""

import signal
from functools import partial

import httpx
import pytest
import trio

from swimnomad.base.names import Address
from swimnomad.cli.common.output import echo_line
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.cluster import bind
from swimnomad.clusters.observing.serf_rpc import SerfConnection
from swimnomad.clusters.observing.serf_source import SerfSource, serf_url
from swimnomad.clusters.observing.source import Unavailable
from swimnomad.clusters.recipients import Recipients
from swimnomad.clusters.trust import Trust
from swimnomad.products.program import Program
from tests.cli.cli_support import CommandLine
from tests.cli.test_record_command import ANSWERS
from tests.clusters.fake_apis import SERVERS, consul_cluster, page, send, serving
from tests.clusters.test_places import ReadOnlyPlace

pytestmark = pytest.mark.live
N1, N2, _ = SERVERS.values()
NOMAD, CONSUL = "X-Nomad-Token", "X-Consul-Token"


@pytest.fixture
def swimnomad(capsys, monkeypatch, tmp_path):
    """The command line with both tokens. It stops when it has found that it cannot follow N2."""

    def echo_and_interrupt(text, *, err=False):
        echo_line(text, err=err)
        if text.startswith(f"cannot follow http://{N2}"):
            signal.raise_signal(signal.SIGINT)

    command_line = CommandLine(capsys, monkeypatch)
    monkeypatch.setattr("swimnomad.cli.simulate.record.echo_line", echo_and_interrupt)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("NOMAD_TOKEN", "nomad-secret")
    monkeypatch.setenv("CONSUL_HTTP_TOKEN", "consul-secret")
    return command_line


def own_agent():
    replies = {
        request.removeprefix("GET "): partial(send, status=200, body=answer.body)
        for request, answer in ANSWERS.items()
    }
    members = [
        {"Name": f"s{number}.global", "Status": "alive", "Addr": host}
        for number, host in enumerate((N1, N2), 1)
    ]
    return replies | {"/v1/agent/members": {"Members": members}}


def consul_agent():
    replies = consul_cluster()[N1]
    del replies["/v1/agent/members"][2:]

    def log_that_stays_open(handler):
        send(handler, 200, **{"Content-Length": 1})
        handler.rfile.read()

    return replies | {"/v1/agent/monitor?loglevel=info": log_that_stays_open}


@pytest.mark.parametrize(("agent", "header"), [(own_agent, NOMAD), (consul_agent, CONSUL)])
@pytest.mark.parametrize(("flags", "hosts"), [((), {N1}), (("--trust-members",), {N1, N2})])
def test_record_sends_the_token_to_members_only_on_request(swimnomad, agent, header, flags, hosts):
    refusing = dict.fromkeys(agent(), page("Permission denied", 403))
    with serving({N1: agent(), N2: refusing}) as apis:
        outcome = swimnomad("record", "--address", apis.url(N1), *flags)
    assert apis.hosts_that_got(header) == hosts
    assert not apis.hosts_that_got(CONSUL if header == NOMAD else NOMAD)
    assert ("add --trust-members" in outcome.err) == (not flags)


def test_record_sends_no_token_to_an_unknown_program(swimnomad):
    with serving({N1: {}}) as apis:
        outcome = swimnomad("record", "--address", apis.url(N1))
    assert "expected an agent of swimnomad, Nomad or Consul" in outcome.err
    assert not apis.hosts_that_got(NOMAD) | apis.hosts_that_got(CONSUL)


@pytest.mark.parametrize("trusts_members", [False, True])
async def test_serf_token_goes_to_members_only_on_request(monkeypatch, trusts_members):
    commands = []

    async def ask(self, command, *_, **__):
        commands.append(command)
        if command == "members":
            raise Unavailable("end of the test")

    async def gets_token(source):
        commands.clear()
        with pytest.raises(Unavailable, match="end of the test"):
            await source.snapshot()
        return "auth" in commands

    monkeypatch.setattr(SerfConnection, "ask", ask)
    with serving({N1: {}, N2: {}}) as listening:
        address = Address(N1, listening.port)
        recipients = Recipients(lambda: [serf_url(address)], trusts_members=trusts_members)
        first = SerfSource(address, "secret", recipients)
        assert await gets_token(first)
        assert await gets_token(first.at(N2)) is trusts_members


@pytest.mark.parametrize(("reads_views", "hosts"), [(False, {N1}), (True, set())])
async def test_attached_client_sends_the_token_only_to_nodes_of_a_named_project(
    monkeypatch, reads_views, hosts
):
    monkeypatch.setenv("CONSUL_HTTP_TOKEN", "secret")
    place = ReadOnlyPlace("", "", [AttachedNode("n1", N1, Program(product="consul"))])
    place.reads_views = reads_views
    with serving({N1: {}, N2: {}}) as apis:
        async with httpx.AsyncClient(trust_env=False, verify=False) as http:
            async with trio.open_nursery() as nursery:
                bind(place, http, nursery)
            for host in (N1, N2):
                await http.get(apis.url(host))
    assert apis.hosts_that_got(CONSUL) == hosts


@pytest.mark.parametrize(
    ("url", "is_recipient"),
    [
        ("http://consul.example:80/v1/agent/self", True),
        ("http://consul.example:8500/", False),
        ("http://consul.example.other.example/", False),
        ("http://192.0.2.2/", False),
        ("https://192.0.2.2/", True),
    ],
)
def test_recipient_has_a_given_origin_or_a_verified_certificate(url, is_recipient):
    recipients = Recipients(lambda: ["http://Consul.example"], Trust(ca_cert="ca.pem"))
    assert recipients.include(url) is is_recipient
