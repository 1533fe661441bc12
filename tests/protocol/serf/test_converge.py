"""A Serf node that starts in a converged cluster and suspends its idle ticks."""

import random

import pytest

from swimnomad.base.names import Address
from swimnomad.base.timers import SetTimer, TimerFired
from swimnomad.errors import UsageError
from swimnomad.protocol.serf.events import Status
from swimnomad.protocol.serf.inputs import SendUserEvent
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.effects import Effect
from swimnomad.protocol.swim.inputs import Converge, KnownNode, LetTicksRest, Roster, Start
from swimnomad.protocol.swim.timers import GossipTick
from tests.protocol.serf.helpers import serf_config


def pool() -> list[SerfNode]:
    """Return three nodes that started converged."""
    nodes = [
        SerfNode(serf_config(name, tags={"role": name}), random.Random(name)) for name in "abc"
    ]
    for number, node in enumerate(nodes, 1):
        node.handle(Start(Address(f"10.0.0.{number}", 7946)), 0.0)
    owns = [node.swim.own for node in nodes]
    roster = Roster(tuple(KnownNode(o.name, o.ip, o.port, o.meta, o.versions) for o in owns))
    for node in nodes:
        assert not [e for e in node.handle(Converge(roster), 0.0) if not isinstance(e, SetTimer)]
    return nodes


def gossip_ticks(effects: list[Effect]) -> list[float]:
    return [
        effect.at
        for effect in effects
        if isinstance(effect, SetTimer) and isinstance(effect.timer, GossipTick)
    ]


def test_converged_nodes_share_member_records_and_tags() -> None:
    first, second, _ = pool()
    assert list(first.members) == ["a", "b", "c"]
    assert first.members["b"].tags == {"role": "b"}
    assert {member.status for member in first.members.values()} == {Status.ALIVE}
    assert first.members["b"] is second.members["b"]
    assert first.members is not second.members
    assert first.local_member.name == "a"
    assert first.stats()["member_time"] == "2"


def test_rejected_roster_leaves_members_unchanged() -> None:
    node = SerfNode(serf_config("a"), random.Random(1))
    node.handle(Start(Address("10.0.0.1", 7946)), 0.0)
    with pytest.raises(UsageError, match="does not include"):
        node.handle(Converge(Roster(())), 0.0)
    assert list(node.members) == ["a"]


def test_user_event_resumes_suspended_ticks() -> None:
    node = SerfNode(serf_config("a"), random.Random(1))
    (tick,) = gossip_ticks(node.handle(Start(Address("10.0.0.1", 7946)), 0.0))
    node.handle(Converge(Roster((KnownNode("a", b"\x0a\0\0\x01", 7946, b"", bytes(6)),))), 0.0)
    node.handle(LetTicksRest(True), 0.0)
    node.handle(TimerFired(GossipTick()), tick)
    assert node.swim.is_resting
    (tick,) = gossip_ticks(node.handle(SendUserEvent(1, "deploy", b""), 5.0))
    assert 5.0 < tick <= 5.1
    assert not node.swim.is_resting
