"""Recognizing Nomad servers among members, and the server tables."""

from collections.abc import Mapping

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad.base.names import Address
from swimnomad.nomad.config.tags import parse_server
from swimnomad.nomad.gossip.core import ServersOnly
from swimnomad.nomad.gossip.peers import NonServerSeen, ServerAdded, ServerRemoved, ServerTables
from swimnomad.protocol.serf.events import (
    Member,
    MemberFailed,
    MemberJoined,
    MemberLeft,
    MemberReaped,
    MemberUpdated,
    Status,
)

TAGS = {
    "role": "nomad",
    "region": "aws",
    "dc": "east-aws",
    "port": "10000",
    "vsn": "1",
    "build": "0.7.0+ent",
    "rpc_addr": "1.1.1.1",
    "raft_vsn": "2",
    "nonvoter": "1",
}


def member(
    tags: Mapping[str, str] = TAGS, name: str = "s1.aws", ip: bytes = b"\x7f\0\0\1"
) -> Member:
    return Member(name, ip, 4648, tags, Status.ALIVE, bytes((1, 5, 2, 2, 5, 4)))


def test_server_is_parsed_from_tags() -> None:
    """region-10"""
    server = parse_server(member())
    assert server is not None
    assert server.address == Address("127.0.0.1", 10_000)
    assert server.rpc_address == Address("1.1.1.1", 10_000)
    assert (server.region, server.datacenter, server.id) == ("aws", "east-aws", "unknown")
    assert (server.expect, server.is_bootstrap, server.is_nonvoter) == (0, False, True)
    assert (server.major_version, server.minor_version, server.raft_version) == (1, 0, 2)


@pytest.mark.parametrize("key", ["port", "vsn", "build", "role"])
def test_member_without_required_tag_is_not_a_server(key: str) -> None:
    """region-11"""
    assert parse_server(member({k: v for k, v in TAGS.items() if k != key})) is None


@pytest.mark.parametrize(
    "wrong",
    [
        {"role": "consul"},
        {"port": "x"},
        {"port": "\uff11"},
        {"vsn": "1.0"},
        {"expect": "three"},
        {"expect": ""},
        {"raft_vsn": "99999999999999999999"},
        {"build": "one"},
        {"build": "1..0"},
    ],
)
def test_member_with_invalid_tag_is_not_a_server(wrong: dict[str, str]) -> None:
    """region-11"""
    assert parse_server(member({**TAGS, **wrong})) is None


@pytest.mark.parametrize("build", ["1.0.4", "0.8.0-dev", "v1.2", "1.0.0-beta.1+ent", "2"])
def test_build_tag_accepts_all_version_formats(build: str) -> None:
    assert parse_server(member({**TAGS, "build": build})) is not None


def test_invalid_optional_tags_use_defaults() -> None:
    server = parse_server(member({**TAGS, "mvn": "x", "rpc_addr": "nonsense", "bootstrap": ""}))
    assert server is not None
    assert server.minor_version == 0
    assert server.rpc_address == Address("127.0.0.1", 10_000)
    assert server.is_bootstrap


@settings(max_examples=30)
@given(
    st.dictionaries(st.sampled_from([*TAGS, "expect", "mvn", "id"]), st.text(max_size=30)),
    st.binary(max_size=17),
)
def test_arbitrary_tags_never_raise(tags: dict[str, str], ip: bytes) -> None:
    parse_server(member({**TAGS, **tags}, ip=ip))


def test_single_non_server_member_aborts_pool_merge() -> None:
    """join-10"""
    stranger = member({"role": "web"}, name="web-1")
    assert ServersOnly().refuse([member()]) == ""
    assert ServersOnly().refuse([member(), stranger]) == "member 'web-1' is not a server"


def test_servers_are_listed_by_region_until_they_leave_or_fail() -> None:
    """region-1, region-2"""
    tables = ServerTables("aws")
    near, far = member(), member({**TAGS, "region": "gcp"}, "s2.gcp", b"\x7f\0\0\2")
    assert isinstance(tables.apply(MemberJoined(near)), ServerAdded)
    assert isinstance(tables.apply(MemberJoined(far)), ServerAdded)
    assert tables.regions == ["aws", "gcp"]
    assert list(tables.local_peers) == [Address("127.0.0.1", 10_000)]
    assert isinstance(tables.apply(MemberLeft(far)), ServerRemoved)
    assert tables.regions == ["aws"]
    assert isinstance(tables.apply(MemberFailed(near)), ServerRemoved)
    assert (tables.regions, dict(tables.local_peers)) == ([], {})


def test_address_change_replaces_server_entry() -> None:
    """region-22"""
    tables = ServerTables("aws")
    tables.apply(MemberJoined(member()))
    tables.apply(MemberJoined(member(ip=b"\x7f\0\0\x09")))
    assert list(tables.local_peers) == [Address("127.0.0.9", 10_000)]
    assert len(tables.peers["aws"]) == 1


@pytest.mark.parametrize(("stale", "live"), [("a", "b"), ("b", "a")])
def test_server_keeps_its_address_when_a_stale_entry_there_fails(stale: str, live: str) -> None:
    tables = ServerTables("aws")
    for name in "ab":
        tables.apply(MemberJoined(member(name=name)))
    tables.apply(MemberFailed(member(name=stale)))
    assert [server.name for server in tables.local_peers.values()] == [live]
    tables.apply(MemberFailed(member(name=live)))
    assert not tables.local_peers


def test_region_change_removes_server_from_old_region() -> None:
    tables = ServerTables("aws")
    tables.apply(MemberJoined(member()))
    tables.apply(MemberJoined(member({**TAGS, "region": "gcp"})))
    assert tables.regions == ["gcp"]
    assert dict(tables.local_peers) == {}


def test_address_used_only_by_other_regions_is_foreign() -> None:
    tables = ServerTables("aws")
    tables.apply(MemberJoined(member({**TAGS, "region": "gcp"}, "s1.gcp")))
    assert tables.foreign == {Address("127.0.0.1", 10_000)}
    tables.apply(MemberJoined(member()))
    assert tables.foreign == frozenset()


def test_tables_ignore_non_servers_and_updates() -> None:
    tables = ServerTables("aws")
    stranger = member({"role": "web"}, name="web-1")
    assert tables.apply(MemberJoined(stranger)) == NonServerSeen("web-1")
    assert tables.apply(MemberFailed(stranger)) is None
    tables.apply(MemberJoined(member()))
    updated = msgspec.structs.replace(member(), tags={**TAGS, "dc": "elsewhere"})
    assert tables.apply(MemberUpdated(updated)) is None
    assert tables.peers["aws"]["s1.aws"].datacenter == "east-aws"


def test_reap_removes_a_server_that_has_neither_failed_nor_left() -> None:
    tables = ServerTables("aws")
    tables.apply(MemberJoined(member()))
    assert tables.apply(MemberReaped(member())) == ServerRemoved(parse_server(member()))
    assert (tables.regions, tables.local_peers) == ([], {})
    assert tables.apply(MemberReaped(member())) is None


def test_region_change_updates_tables() -> None:
    tables = ServerTables("global")
    own, other = ({**TAGS, "region": each} for each in ("global", "global.swimnomad"))
    tables.apply(MemberJoined(member(other)))
    assert tables.apply(MemberUpdated(member({**other, "dc": "dc2"}))) is None
    assert isinstance(tables.apply(MemberUpdated(member(own))), ServerAdded)
    assert tables.regions == ["global"]
    assert len(tables.local_peers) == 1
