"""`diagnose`, `record` and scenarios read a product's member list in the same way."""

import json

import httpx
import pytest

from swimnomad.clusters.observing.http_sources import ConsulSource, NomadSource, nomad_members
from swimnomad.clusters.observing.source import Unavailable
from swimnomad.errors import MalformedMessage
from swimnomad.products.catalog import BY_NAME
from swimnomad.products.launch import LeaderSource
from swimnomad.products.listings import parse_leader, product_members
from swimnomad.products.state import consul, nomad
from swimnomad.products.state.hashicorp import parse_peers
from tests.clusters.fake_apis import member

OWN = member("a", "192.0.2.1", is_server=True)


def source_of(kind, members):
    def answer(request):
        is_list = request.url.path == "/v1/agent/members"
        return httpx.Response(200, json=members if is_list else {"Member": OWN})

    return kind(httpx.AsyncClient(transport=httpx.MockTransport(answer)), "http://agent")


def launched(product, members):
    return product_members(json.dumps(members).encode(), BY_NAME[product].launcher.parse_members)


@pytest.mark.parametrize(
    ("changes", "raft_address"),
    [
        ({}, "192.0.2.2:8300"),
        ({"Addr": "2001:db8::2"}, "[2001:db8::2]:8300"),
        ({"Tags": {"role": "node", "port": "8300"}}, ""),
        ({"Tags": {"role": "consul"}}, ""),
        ({"Tags": {"role": "consul", "port": "99999"}}, ""),
        ({"Tags": None}, ""),
    ],
)
async def test_consul_server_needs_its_role_and_a_valid_port(changes, raft_address):
    members = [OWN, member("b", "192.0.2.2", is_server=True) | changes]
    assert consul.parse_members(json.dumps(members).encode())[1].raft_address == raft_address
    observed = (await source_of(ConsulSource, members).snapshot()).members[1]
    assert observed.servers == ((raft_address,) if raft_address else ())


def test_ipv6_gossip_address_has_brackets():
    assert launched("consul", [member("a", "2001:db8::1")])[0].address == "[2001:db8::1]:8301"


async def test_member_without_a_status_is_not_listed():
    members = [OWN, member("b", "192.0.2.2", status=0)]
    assert len(consul.parse_members(json.dumps(members).encode())) == 1
    assert len((await source_of(ConsulSource, members).snapshot()).members) == 1
    assert len(launched("consul", members)) == 1
    reply = {"Members": [{"Name": "b.global", "Addr": None, "Status": "none"}]}
    assert nomad.parse_members(json.dumps(reply).encode()) == ()
    assert await nomad_members(source_of(NomadSource, reply)) == ()
    assert launched("nomad", reply) == []


async def test_unknown_status_is_an_error():
    members = [OWN, member("b", "192.0.2.2", status=9)]
    with pytest.raises(Unavailable, match="unexpected response"):
        await source_of(ConsulSource, members).snapshot()
    with pytest.raises(MalformedMessage, match="Status"):
        launched("consul", members)


@pytest.mark.parametrize(
    ("names", "own_name", "expected"),
    [("", "", True), ("b", "a", True), ("b", "", False), ("ab", "a", False)],
)
def test_consul_list_without_the_agent_itself_is_filtered(names, own_name, expected):
    reply = json.dumps([member(name, "192.0.2.1") for name in names]).encode()
    assert consul.is_filtered(consul.parse_members(reply), own_name) is expected


async def test_nomad_server_on_two_networks_has_both_addresses():
    tags = {"role": "nomad", "region": "eu", "dc": "dc1", "port": "4647", "rpc_addr": "192.0.2.9"}
    entry = {"Name": "a.eu", "Addr": "192.0.2.1", "Port": 4648, "Status": "leaving", "Tags": tags}
    (observed,) = await nomad_members(source_of(NomadSource, {"Members": [entry]}))
    assert (observed.name, observed.servers) == ("a.eu", ("192.0.2.1:4647", "192.0.2.9:4647"))
    assert launched("nomad", {"Members": [entry]}) == [
        ("a.eu", "alive", "192.0.2.1:4648", "eu", True)
    ]


def test_staging_server_does_not_vote():
    text = "[{Suffrage:Voter ID:x Address:a:1} {Suffrage:Staging ID:y Address:b:1}]"
    reply = json.dumps({"leader": "a:1", "peers": text}).encode()
    assert parse_leader(reply, LeaderSource(path="leader", peers="peers")).voters == ["a:1"]
    assert [peer.is_voter for peer in parse_peers(text)] == [True, False]
