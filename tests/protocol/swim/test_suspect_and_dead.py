"""Handling of suspect and dead messages."""

import pytest

from swimnomad.base.timers import CancelTimer, TimerFired
from swimnomad.protocol.swim.events import NodeJoined, NodeLeft, NodeSuspected
from swimnomad.protocol.swim.timers import SuspicionTimeout
from swimnomad.protocol.wire.messages import Alive, Dead, NodeState, Suspect
from tests.protocol.swim.swim_support import Rig, alive, rig_with


def crowd(**settings: object) -> Rig:
    """A node that knows nine others, so that suspicions wait for confirmations."""
    return rig_with(*"bcdefghij", **settings)


def test_suspect_for_unknown_node_or_old_incarnation_is_ignored() -> None:
    """gossip-35: a suspicion of an unknown node or of an old incarnation is ignored."""
    rig = rig_with()
    assert rig.hear(Suspect("b", 1, "c")) == []
    rig.hear(alive("b", 5))
    rig.drain()
    assert rig.hear(Suspect("b", 4, "c")) == []
    assert rig.entry("b").state is NodeState.ALIVE
    assert rig.queued() == []


def test_first_suspicion_marks_node_and_is_rebroadcast_once() -> None:
    """gossip-35: sets the state and timestamp and queues one broadcast; a repeat is ignored."""
    rig = rig_with("b", "c")
    rig.now += 5
    rig.hear(Suspect("b", 1, "c"))
    entry = rig.entry("b")
    assert (entry.state, entry.state_change) == (NodeState.SUSPECT, rig.now)
    (event,) = rig.events(NodeSuspected)
    assert (event.name, event.accuser) == ("b", "c")
    assert rig.queued() == [Suspect("b", 1, "c")]
    rig.drain()
    rig.now += 1
    assert rig.hear(Suspect("b", 1, "c")) == []
    assert entry.state_change == rig.now - 1
    assert rig.queued() == []


def test_expired_suspicion_marks_node_dead_and_replaces_suspect_broadcast() -> None:
    """gossip-35: expiry marks the node dead and replaces the queued suspect message."""
    rig = rig_with("b", "c")
    rig.hear(Suspect("b", 1, "c"))
    assert rig.at_of(SuspicionTimeout) == 4.0
    rig.fire(SuspicionTimeout)
    assert rig.entry("b").state is NodeState.DEAD
    assert [event.on_purpose for event in rig.events(NodeLeft)] == [False]
    assert rig.queued() == [Dead("b", 1, "a")]
    assert "degraded.timeout" not in rig.node.counters


def test_expiry_with_too_few_confirmations_is_counted() -> None:
    rig = crowd()
    rig.hear(Suspect("b", 1, "c"))
    assert rig.at_of(SuspicionTimeout) == 24.0
    rig.fire(SuspicionTimeout)
    assert rig.node.counters["degraded.timeout"] == 1


def test_confirmations_shorten_deadline_and_are_rebroadcast() -> None:
    rig = crowd()
    rig.hear(Suspect("b", 1, "c"))
    rig.drain()
    rig.hear(Suspect("b", 2, "d"))
    assert rig.at_of(SuspicionTimeout) == pytest.approx(11.381)
    assert rig.entry("b").incarnation == 1
    assert rig.queued() == [Suspect("b", 2, "d")]
    rig.drain()
    rig.hear(Suspect("b", 1, "d"))
    rig.hear(Suspect("b", 1, "c"))
    assert rig.queued() == []
    rig.hear(Suspect("b", 1, "e"))
    assert rig.at_of(SuspicionTimeout) == pytest.approx(4.0)
    rig.drain()
    assert rig.hear(Suspect("b", 1, "f")) == []


def test_late_confirmation_expires_suspicion_immediately_and_only_once() -> None:
    """gossip-26: if a confirmation leaves no time, the timer fires immediately and only once."""
    rig = crowd()
    rig.hear(Suspect("b", 1, "c"))
    rig.hear(Suspect("b", 1, "d"))
    rig.now += 5.0
    rig.hear(Suspect("b", 1, "e"))
    assert rig.entry("b").state is NodeState.DEAD
    assert len(rig.events(NodeLeft)) == 1
    assert rig.queued() == [Dead("b", 1, "a")]
    assert not rig.has_timer(SuspicionTimeout)
    assert rig.feed(TimerFired(SuspicionTimeout("b", 1))) == []


def test_refuted_suspicion_does_not_expire() -> None:
    rig = rig_with("b", "c")
    rig.hear(Suspect("b", 1, "c"))
    rig.hear(alive("b", 2))
    assert rig.of(CancelTimer) == [CancelTimer(SuspicionTimeout("b", 1))]
    # The driver may already have queued the timer.
    assert rig.feed(TimerFired(SuspicionTimeout("b", 1))) == []
    rig.hear(Suspect("b", 2, "c"))
    assert rig.feed(TimerFired(SuspicionTimeout("b", 1))) == []
    assert rig.feed(TimerFired(SuspicionTimeout("nobody", 1))) == []
    assert rig.entry("b").state is NodeState.SUSPECT


def test_unknown_or_stale_dead_message_is_ignored() -> None:
    """gossip-36: a dead message for an unknown node or an old incarnation is ignored."""
    rig = rig_with()
    assert rig.hear(Dead("b", 1, "c")) == []
    rig.hear(alive("b", 5))
    rig.drain()
    assert rig.hear(Dead("b", 4, "c")) == []
    assert rig.entry("b").state is NodeState.ALIVE


@pytest.mark.parametrize(
    ("accuser", "state"), [("b", NodeState.LEFT), ("c", NodeState.DEAD), ("a", NodeState.DEAD)]
)
def test_dead_message_from_node_itself_means_left(accuser: str, state: NodeState) -> None:
    """gossip-36: the node is marked left if From equals Node, and dead otherwise."""
    rig = rig_with("b")
    rig.now += 1
    rig.hear(Dead("b", 4, accuser))
    entry = rig.entry("b")
    assert (entry.state, entry.incarnation, entry.state_change) == (state, 4, rig.now)
    assert [event.on_purpose for event in rig.events(NodeLeft)] == [state is NodeState.LEFT]
    assert rig.queued() == [Dead("b", 4, accuser)]
    assert rig.node.live_count == 1


@pytest.mark.parametrize("second", ["b", "c"])
def test_duplicate_dead_message_is_ignored(second: str) -> None:
    """gossip-36: a duplicate dead message is ignored and emits no event."""
    rig = rig_with("b")
    rig.hear(Dead("b", 1, "c"))
    rig.drain()
    assert rig.hear(Dead("b", 2, second)) == []
    assert rig.entry("b").state is NodeState.DEAD
    assert rig.queued() == []


def test_replayed_alive_does_not_revive_dead_node() -> None:
    """gossip-36: a replayed alive with the same incarnation does not revive the node."""
    rig = rig_with("b")
    rig.hear(Dead("b", 1, "c"))
    rig.drain()
    rig.hear(alive("b", 1))
    assert rig.entry("b").state is NodeState.DEAD
    assert rig.events(NodeJoined) == []
    assert not [m for m in rig.queued() if isinstance(m, Alive)]


def test_dead_message_ends_suspicion() -> None:
    rig = rig_with("b", "c")
    rig.hear(Suspect("b", 1, "c"))
    rig.hear(Dead("b", 1, "c"))
    assert not rig.has_timer(SuspicionTimeout)
    assert rig.hear(Suspect("b", 1, "c")) == []


def test_suspicion_settings_are_applied() -> None:
    rig = crowd(lha_suspicion=False)
    rig.hear(Suspect("b", 1, "c"))
    assert rig.at_of(SuspicionTimeout) == 4.0
    rig = crowd(suspicion_min_fixed=9.0, suspicion_confirmations=1)
    rig.hear(Suspect("b", 1, "c"))
    assert rig.at_of(SuspicionTimeout) == 54.0
    rig.hear(Suspect("b", 1, "d"))
    assert rig.at_of(SuspicionTimeout) == 9.0
