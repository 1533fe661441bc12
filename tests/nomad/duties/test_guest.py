"""In a real Nomad region, a server becomes a guest and does not join Raft."""

import pytest

from swimnomad.nomad.api.status import NOMAD
from swimnomad.nomad.duties.messages import (
    AskPeers,
    BootstrapRaft,
    DutyEffect,
    GossipAs,
    Log,
    PeersReported,
    RegionIsForeign,
    Started,
)
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.protocol.serf.events import (
    MemberFailed,
    MemberJoined,
    MemberLeft,
    MemberUpdated,
    Status,
)
from tests.nomad.duties.duty_support import World, address, member, only, peer, world


def among_nomad_servers(expect: int, *peers: RaftPeer) -> World:
    """Return one swimnomad server with two real Nomad servers."""
    found = world(member(1), member(2), member(3), expect=expect, peers=peers)
    found.answers = {address(2): NOMAD, address(3): NOMAD}
    return found


def told(found: World, effects: list[DutyEffect], *peers: str) -> list[DutyEffect]:
    """Answer the peer query on behalf of a real Nomad server."""
    (ask,) = only(AskPeers, effects)
    return found.feed(PeersReported(ask.number, {ask.servers[0].name: peers}))


@pytest.mark.parametrize("expect", [0, 3])
def test_guest_logs_its_status_and_advertises_another_region(expect: int) -> None:
    found = among_nomad_servers(expect)
    effects = told(found, found.feed(Started()), "10.0.0.2:4647", "10.0.0.3:4647")
    assert only(GossipAs, effects) == [GossipAs("global.swimnomad")]
    (log,) = only(Log, effects)
    assert log.level == "error"
    assert log.message.startswith("region global is run by real Nomad servers")
    found.view.put(member(4), member(5))
    assert not only(BootstrapRaft, found.pass_time(600.0))
    assert not only(GossipAs, found.effects)[1:]


def test_single_server_leader_also_becomes_guest() -> None:
    found = among_nomad_servers(0, peer(1))
    found.feed(Started())
    found.node.servers.lead(found.now)
    effects = found.announce(MemberJoined(member(2)))
    assert only(GossipAs, told(found, effects, "10.0.0.2:4647"))


def test_real_servers_without_peers_do_not_trigger_guest_mode() -> None:
    found = among_nomad_servers(3)
    assert not only(GossipAs, told(found, found.feed(Started())))


def test_established_swimnomad_region_does_not_become_guest() -> None:
    found = world(member(1), member(2), member(4), peers=(peer(1), peer(2)), leads=True)
    found.answers = {address(4): NOMAD}
    assert not only(AskPeers, found.announce(MemberJoined(member(4))))


def guest(expect: int = 0) -> World:
    """Return a server that has announced itself as a guest; s2 and s3 are real servers."""
    found = among_nomad_servers(expect)
    found.feed(RegionIsForeign(), Started())
    found.view.put(member(1, region="global.swimnomad"))
    return found


def back(effects: list[DutyEffect]) -> bool:
    return GossipAs("global") in effects


def test_guest_mode_ends_when_real_servers_leave() -> None:
    found = guest(expect=1)
    assert not back(found.announce(MemberFailed(member(2, Status.FAILED))))
    assert not back(found.announce(MemberLeft(member(2, Status.LEFT))))
    effects = found.announce(MemberLeft(member(3, Status.LEFT)))
    assert back(effects)
    (log,) = only(Log, effects)
    assert "no longer has any real Nomad servers" in log.message
    assert not only(BootstrapRaft, effects)  # not until the change has been gossiped
    assert only(BootstrapRaft, found.announce(MemberUpdated(member(1))))


def test_guest_mode_ends_when_only_swimnomad_servers_remain() -> None:
    found = guest(expect=1)
    found.announce(MemberFailed(member(2, Status.FAILED)))
    found.announce(MemberFailed(member(3, Status.FAILED)))
    assert back(found.announce(MemberJoined(member(4))))
    assert not only(BootstrapRaft, found.announce(MemberUpdated(member(1))))


def test_guest_mode_persists_with_real_servers_or_no_members() -> None:
    found = guest()
    assert not back(found.announce(MemberJoined(member(4))))
    found = world(member(1, region="global.swimnomad"))
    assert only(GossipAs, found.feed(RegionIsForeign(), Started()))
    assert not back(found.pass_time(3600.0))


def test_leader_admits_former_guest() -> None:
    found = world(member(1), member(2, region="global.swimnomad"), peers=(peer(1),), leads=True)
    found.announce(MemberUpdated(member(2)))
    assert found.view.peers == (peer(1), peer(2))
