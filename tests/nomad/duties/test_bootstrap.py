"""Bootstrapping a region's initial Raft configuration."""

import msgspec
import pytest

from swimnomad.base.timers import TimerFired
from swimnomad.nomad.duties.bootstrap import PATIENCE
from swimnomad.nomad.duties.messages import (
    AskPeers,
    BootstrapRaft,
    DutyEffect,
    DutyTimer,
    LeadBegan,
    Log,
    PeersReported,
    Started,
)
from swimnomad.nomad.interfaces.raft_api import RaftStatus
from swimnomad.protocol.serf.events import Member, MemberJoined
from tests.nomad.duties.duty_support import World, address, member, only, peer, world


def three(**tags: str) -> list[Member]:
    return [member(number, **tags) for number in (1, 2, 3)]


def asked(effects: list[DutyEffect]) -> AskPeers:
    (found,) = only(AskPeers, effects)
    return found


def all_empty(ask: AskPeers) -> PeersReported:
    return PeersReported(ask.number, {server.name: () for server in ask.servers})


def test_single_server_bootstraps_at_startup() -> None:
    found = world(member(1, expect="1", bootstrap="1"), expect=1)
    (bootstrap,) = only(BootstrapRaft, found.feed(Started()))
    assert bootstrap.peers == (peer(1),)
    assert not only(BootstrapRaft, found.feed(Started()))


def test_bootstrap_waits_for_all_expected_servers() -> None:
    """region-4"""
    found = world(member(1), member(2))
    assert not only(AskPeers, found.feed(Started()))
    ask = asked(found.announce(MemberJoined(member(3))))
    assert [server.name for server in ask.servers] == ["s1.global", "s2.global", "s3.global"]
    (bootstrap,) = only(BootstrapRaft, found.feed(all_empty(ask)))
    assert bootstrap.peers == (peer(1), peer(2), peer(3))
    # Servers that join later are added by the leader.
    assert not only(AskPeers, found.announce(MemberJoined(member(4))))


def test_all_servers_bootstrap_same_configuration() -> None:
    configurations = []
    for own in (1, 2, 3):
        order = [member(number, raft_vsn="3") for number in (own, 1, 2, 3)]
        found = world(*order, own_name=f"s{own}.global")
        ask = asked(found.feed(Started()))
        (bootstrap,) = only(BootstrapRaft, found.feed(all_empty(ask)))
        configurations.append(bootstrap.peers)
    assert configurations[0] == configurations[1] == configurations[2]
    assert [each.id for each in configurations[0]] == ["id-1", "id-2", "id-3"]


def test_old_protocol_server_forces_address_based_ids() -> None:
    found = world(member(1, raft_vsn="3"), member(2, raft_vsn="2"), member(3, raft_vsn="3"))
    (bootstrap,) = only(BootstrapRaft, found.feed(all_empty(asked(found.feed(Started())))))
    assert bootstrap.peers == (peer(1), peer(2), peer(3))


def test_nonvoters_are_included_but_not_counted() -> None:
    """region-6"""
    found = world(member(1), member(2), member(4, nonvoter="1"))
    assert not only(AskPeers, found.feed(Started()))
    ask = asked(found.announce(MemberJoined(member(3))))
    (bootstrap,) = only(BootstrapRaft, found.feed(all_empty(ask)))
    assert [each.is_voter for each in bootstrap.peers] == [True, True, True, False]


@pytest.mark.parametrize(
    ("odd", "text"),
    [
        (member(3, expect="5"), "peer has a conflicting expect value"),
        (member(3, expect="", bootstrap="1"), "peer has bootstrap mode. Expect disabled"),
    ],
)
def test_conflicting_bootstrap_expect_aborts_bootstrap(odd: Member, text: str) -> None:
    """region-7"""
    found = world(member(1), member(2))
    found.feed(Started())
    (log,) = only(Log, found.announce(MemberJoined(odd)))
    assert log.message.startswith(text)
    assert asked(found.announce(MemberJoined(member(3))))


def test_server_without_bootstrap_expect_is_counted() -> None:
    found = world(member(1), member(2), member(3, expect=""))
    assert asked(found.feed(Started()))


def test_server_without_bootstrap_expect_does_not_bootstrap() -> None:
    """region-8"""
    found = world(member(1, expect=""), expect=0)
    effects = found.feed(Started())
    effects += found.announce(MemberJoined(member(2, expect="")))
    assert not only(AskPeers, effects)
    assert not only(BootstrapRaft, effects)


def test_existing_peers_disable_bootstrap() -> None:
    found = world(*three())
    ask = asked(found.feed(Started()))
    (log,) = found.feed(PeersReported(ask.number, {"s2.global": ("10.0.0.9:4647",)}))
    assert isinstance(log, Log)
    assert log.message.startswith("disabling bootstrap mode because existing Raft peers")
    assert not only(AskPeers, found.announce(MemberJoined(member(4))))
    assert not found.feed(all_empty(ask))


def test_nonempty_log_disables_bootstrap() -> None:
    for view in ({"raft": RaftStatus(last_log_index=3)}, {"peers": (peer(1),)}):
        found = world(*three(), **view)
        assert not only(AskPeers, found.feed(Started()))
        assert found.node.servers.bootstrapping.expect == 0
    found = world(member(1), member(2))
    found.feed(Started())
    found.view.raft = RaftStatus(last_log_index=1)
    assert not only(AskPeers, found.announce(MemberJoined(member(3))))
    assert found.node.servers.bootstrapping.expect == 0


def test_log_received_during_peer_query_is_kept() -> None:
    found = world(*three())
    ask = asked(found.feed(Started()))
    found.view.peers = (peer(1),)
    assert not only(BootstrapRaft, found.feed(all_empty(ask)))


def silent(found: World, ask: AskPeers) -> list[DutyEffect]:
    """Answer the peer query for every server except s3."""
    answers: dict[str, tuple[str, ...] | None] = {server.name: () for server in ask.servers}
    return found.feed(PeersReported(ask.number, {**answers, "s3.global": None}))


def test_unanswered_peer_query_is_retried_with_backoff() -> None:
    found = world(*three())
    ask = asked(found.feed(Started()))
    pauses = []
    for _ in range(7):
        effects = silent(found, ask)
        assert only(Log, effects)[0].message == "failed to confirm peer status: peers=s3.global"
        assert not only(BootstrapRaft, effects)
        pauses.append(found.timers.pop(DutyTimer.ASK_AGAIN) - found.now)
        ask = asked(found.feed(TimerFired(DutyTimer.ASK_AGAIN)))
    assert pauses == [1, 2, 4, 8, 16, 32, 32]
    assert only(BootstrapRaft, found.feed(all_empty(ask)))


def test_bootstrap_ignores_unverified_servers() -> None:
    """The forged members have a different expected count, bootstrap mode, or valid tags."""
    found = world(member(1), member(2))
    found.answers = {address(number): None for number in (7, 8, 9)}
    found.feed(Started())
    invented = member(7, expect="5"), member(8, bootstrap="1"), member(9)
    effects = [effect for each in invented for effect in found.announce(MemberJoined(each))]
    assert not only(AskPeers, effects)
    assert [log.message.partition(":")[0] for log in only(Log, effects)] == [
        "skipping Raft peer"
    ] * 3
    ask = asked(found.announce(MemberJoined(member(3))))
    (bootstrap,) = only(BootstrapRaft, found.feed(all_empty(ask)))
    assert bootstrap.peers == (peer(1), peer(2), peer(3))


def test_clone_is_excluded_from_initial_configuration() -> None:
    """Each server, including the clone, makes this decision independently."""
    members = [member(1), member(2), member(3, id="id-2")]
    for own in (1, 2):
        found = world(*members, own_name=f"s{own}.global")
        effects = found.feed(Started())
        assert not only(AskPeers, effects)
        (log,) = only(Log, effects)
        assert "s3.global address=10.0.0.3:4647: it has the same node ID as s2" in log.message
    copy = world(*members, own_name="s3.global")
    (log,) = only(Log, copy.feed(Started()))
    assert log.message.startswith("this server has the same node ID as s2.global")
    assert not only(AskPeers, copy.announce(MemberJoined(member(4))))
    found.announce(MemberJoined(member(4)))
    assert [each.name for each in only(AskPeers, found.effects)[0].servers] == [
        "s1.global",
        "s2.global",
        "s4.global",
    ]


def test_bootstrap_waits_for_pending_servers_until_timeout() -> None:
    """Otherwise each server would bootstrap with whichever peers responded first."""
    found = world(*three())
    found.mute.add(address(4))
    found.know(4)
    assert not only(AskPeers, found.feed(Started()))
    assert len(asked(found.pass_time(PATIENCE)).servers) == 3


def test_leader_does_not_bootstrap() -> None:
    found = world(member(1), member(2))
    found.feed(Started(), LeadBegan())
    assert not only(AskPeers, found.announce(MemberJoined(member(3))))
    assert not found.feed(TimerFired(DutyTimer.ASK_AGAIN))


def test_other_regions_and_non_servers_are_not_counted() -> None:
    found = world(member(1), member(2))
    assert not found.announce(MemberJoined(member(3, region="eu")))
    stranger = msgspec.structs.replace(member(4), tags={})
    assert not found.announce(MemberJoined(stranger))
