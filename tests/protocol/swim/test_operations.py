"""Join, leave, metadata update, start and shutdown: commands and their outcomes."""

import random

import pytest

from swimnomad.base.names import Address, Stream, ip_of_host
from swimnomad.base.timers import CancelTimer, SetTimer, TimerFired
from swimnomad.errors import UsageError
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.effects import OpenStream
from swimnomad.protocol.swim.events import (
    JoinFinished,
    LeaveFinished,
    NodeJoined,
    NodeLeft,
    NodeUpdated,
    SelfRefuted,
    UpdateFinished,
)
from swimnomad.protocol.swim.inputs import (
    DatagramReceived,
    Join,
    JoinTarget,
    Leave,
    SendUserMessage,
    Shutdown,
    Start,
    StreamEnded,
    StreamFailed,
    StreamOpened,
    StreamReceived,
    SwimInput,
    Timer,
    UpdateMeta,
)
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.swim.timers import (
    GossipTick,
    OperationDeadline,
    ProbeTick,
    PushPullTick,
    StreamDeadline,
)
from swimnomad.protocol.wire.messages import Ack, Alive, Dead, NodeState, Ping, PushPull
from tests.protocol.swim.swim_support import (
    OTHER,
    OWN,
    PEER,
    Hooks,
    Rig,
    alive,
    host,
    record,
    rig_with,
)

TARGETS = (JoinTarget(PEER, "b"), JoinTarget(OTHER))


def fresh(**settings: object) -> SwimNode:
    return SwimNode(SwimConfig(name="a", **settings), random.Random(1))  # type: ignore[arg-type]  # settings by name


# --- start ----------------------------------------------------------------------------------------


def test_start_adds_self_at_advertised_address() -> None:
    """gossip-51: the advertised address and port appear in our own member entry."""
    node = fresh(meta=b"m")
    advertised = Address("203.0.113.7", 4648)
    effects = node.handle(Start(advertised, 3), 5.0)
    assert node.address == advertised
    assert node.own.ip == ip_of_host("203.0.113.7")
    assert (node.own.state, node.own.incarnation, node.own.meta) == (NodeState.ALIVE, 3, b"m")
    events = [effect.event for effect in effects if hasattr(effect, "event")]
    assert [type(event) for event in events] == [NodeJoined]
    timers = {type(effect.timer) for effect in effects if isinstance(effect, SetTimer)}
    assert timers == {ProbeTick, GossipTick, PushPullTick}
    assert (node.node_count, node.live_count, node.queue_length) == (1, 1, 1)
    assert node.health_score == 0


def test_first_alive_carries_incarnation_one_and_is_queued() -> None:
    rig = Rig(meta=b"m")
    assert rig.queued() == [alive("a", 1, host=OWN.host, meta=b"m")]


@pytest.mark.parametrize(
    ("start", "reason"),
    [
        (Start(Address("10.0.0.1", 0)), "port must not be 0"),
        (Start(OWN, 0), "incarnation .* got 0"),
        (Start(OWN, 1 << 32), "incarnation .* got 4294967296"),
        (Start(Address("here", 1)), "not an IP address"),
    ],
)
def test_invalid_start_is_rejected(start: Start, reason: str) -> None:
    node = fresh()
    with pytest.raises(UsageError, match=reason):
        node.handle(start, 0.0)
    assert node.handle(Start(OWN), 0.0)
    with pytest.raises(UsageError, match="already started"):
        node.handle(Start(OWN), 0.0)


def test_start_fails_if_delegate_rejects_local_node() -> None:
    hooks = Hooks()
    hooks.alive_refusal = lambda node: f"never {node.name}"
    node = SwimNode(SwimConfig(name="a"), random.Random(1), delegate=hooks)
    with pytest.raises(UsageError, match="never a"):
        node.handle(Start(OWN), 0.0)
    assert node.node_count == 0


COMMANDS: list[SwimInput] = [Leave(1), UpdateMeta(1, b""), SendUserMessage(PEER, b"x")]
FACTS: list[SwimInput] = [
    DatagramReceived(b"\x00\x80", PEER),
    StreamOpened(Stream(True, 1), PEER),
    StreamReceived(Stream(True, 1), b"x"),
    StreamEnded(Stream(True, 1)),
    StreamFailed(Stream(True, 1), "x"),
    TimerFired(GossipTick()),
]


@pytest.mark.parametrize("command", [*COMMANDS, Join(1, TARGETS)])
def test_commands_before_start_are_rejected(command: SwimInput) -> None:
    with pytest.raises(UsageError, match="not started"):
        fresh().handle(command, 0.0)


@pytest.mark.parametrize("fact", FACTS)
def test_inputs_before_start_are_ignored(fact: SwimInput) -> None:
    assert fresh().handle(fact, 0.0) == []


# --- join -----------------------------------------------------------------------------------------


def join_answer(*names: str) -> PushPull:
    nodes = [record(name, host=host(ord(name) - ord("a") + 1)) for name in names]
    return PushPull(True, tuple(nodes))


def test_join_tries_every_target_in_order() -> None:
    """gossip-45: a join counts its successes and reports its failures."""
    rig = Rig()
    rig.feed(Join(7, TARGETS))
    ((to, message),) = rig.dialed()
    assert to == PEER
    assert isinstance(message, PushPull)
    assert message.is_join
    rig.reply(rig.opened(), join_answer("b"))
    assert rig.events(JoinFinished) == []
    assert [to for to, _ in rig.dialed()] == [OTHER]
    rig.feed(StreamFailed(rig.opened(), "connection refused"))
    failures = ((TARGETS[1], "connection refused"),)
    assert rig.events(JoinFinished) == [JoinFinished(7, 1, failures)]


def test_join_times_out_on_unresponsive_listener() -> None:
    """gossip-45: joining an unresponsive TCP listener fails within tcp_timeout."""
    rig = Rig(tcp_timeout=2.5)
    rig.feed(Join(7, TARGETS[:1]))
    stream = rig.opened()
    started = rig.now
    rig.fire(StreamDeadline)
    assert rig.now == started + 2.5
    assert rig.closed() == [stream]
    assert rig.events(JoinFinished) == [JoinFinished(7, 0, ((TARGETS[0], "i/o timeout"),))]


def test_join_without_addresses_returns_immediately() -> None:
    """gossip-45: joining an empty address list is a no-op, not an error."""
    rig = Rig()
    rig.feed(Join(7, ()))
    assert rig.events(JoinFinished) == [JoinFinished(7, 0, ())]


def test_join_fails_if_local_merge_hook_rejects_it() -> None:
    """gossip-46: the join fails if the joining node's merge hook rejects it."""
    hooks = Hooks()
    hooks.merge_refusal = "wrong region"
    rig = Rig(delegate=hooks)
    rig.feed(Join(7, TARGETS[:1]))
    rig.reply(rig.opened(), join_answer("b"))
    assert rig.events(JoinFinished) == [JoinFinished(7, 0, ((TARGETS[0], "wrong region"),))]
    assert rig.node.node_count == 1


def test_join_succeeds_even_if_alive_hook_rejects_peer() -> None:
    """gossip-46: if the alive hook rejects the peer, the join succeeds without adding it."""
    hooks = Hooks()
    hooks.alive_refusal = lambda node: "" if node.name == "a" else "strangers"
    rig = Rig(delegate=hooks)
    rig.feed(Join(7, TARGETS[:1]))
    rig.reply(rig.opened(), join_answer("b"))
    assert rig.events(JoinFinished) == [JoinFinished(7, 1, ())]
    assert rig.node.node_count == 1


def test_member_events_precede_join_completion() -> None:
    rig = Rig()
    rig.feed(Join(7, TARGETS[:1]))
    rig.reply(rig.opened(), join_answer("b", "c"))
    events = [effect.event for effect in rig.effects if hasattr(effect, "event")]
    assert [type(event) for event in events] == [NodeJoined, NodeJoined, JoinFinished]


# --- leave ----------------------------------------------------------------------------------------


def test_leave_completes_when_broadcast_finishes() -> None:
    rig = rig_with("b")
    rig.feed(Leave(3))
    assert rig.own.state is NodeState.LEFT
    assert [(event.name, event.on_purpose) for event in rig.events(NodeLeft)] == [("a", True)]
    assert rig.events(LeaveFinished) == []
    sent: list[object] = []
    while not rig.events(LeaveFinished):
        rig.fire(GossipTick)
        sent += [m for _, messages in rig.sent() for m in messages]
    assert sent == [Dead("a", 1, "a")] * 4
    assert rig.events(LeaveFinished) == [LeaveFinished(3, True)]
    assert not rig.has_timer(OperationDeadline)


def test_leave_reports_broadcast_timeout() -> None:
    rig = rig_with("b", gossip_interval=0.0)
    rig.feed(Leave(3))
    assert rig.at_of(OperationDeadline) == 5.0
    rig.fire(OperationDeadline)
    assert rig.events(LeaveFinished) == [LeaveFinished(3, False)]
    assert rig.feed(TimerFired(OperationDeadline(3))) == []


def test_leave_without_timeout_waits_indefinitely() -> None:
    rig = rig_with("b", gossip_interval=0.0, leave_timeout=0.0)
    rig.feed(Leave(3))
    assert not rig.has_timer(OperationDeadline)


def test_single_node_leaves_immediately() -> None:
    rig = Rig()
    rig.feed(Leave(3))
    assert rig.events(LeaveFinished) == [LeaveFinished(3, True)]
    # The broadcast may still reach a later member, but the leave does not wait for it.
    rig.hear(alive("b"))
    for _ in range(5):
        rig.fire(GossipTick)
        assert rig.events(LeaveFinished) == []


def test_second_leave_completes_immediately() -> None:
    rig = rig_with("b")
    rig.feed(Leave(3))
    rig.feed(Leave(4))
    assert rig.events(LeaveFinished) == [LeaveFinished(4, True)]
    assert rig.events(NodeLeft) == []


def test_node_that_left_still_answers_probes() -> None:
    """gossip-49: a node that has left keeps answering probes until shutdown."""
    rig = rig_with("b")
    rig.feed(Leave(3))
    rig.hear(Ping(9, "a"))
    assert rig.sent_first() == [(PEER, Ack(9))]


# --- metadata -------------------------------------------------------------------------------------


def test_update_increments_incarnation_and_emits_event() -> None:
    rig = rig_with("b", meta=b"old")
    rig.feed(UpdateMeta(5, b"new"))
    assert (rig.own.incarnation, rig.own.meta) == (2, b"new")
    assert [event.meta for event in rig.events(NodeUpdated)] == [b"new"]
    assert rig.events(UpdateFinished) == []
    for _ in range(3):
        rig.fire(GossipTick)
        assert rig.sent() == [(PEER, [alive("a", 2, host=OWN.host, meta=b"new")])]
    rig.fire(GossipTick)
    assert rig.events(UpdateFinished) == [UpdateFinished(5, True)]


def test_update_with_unchanged_metadata_emits_no_event() -> None:
    rig = Rig(meta=b"same")
    rig.feed(UpdateMeta(5, b"same"))
    assert rig.own.incarnation == 2
    assert rig.events(NodeUpdated) == []
    assert rig.events(UpdateFinished) == [UpdateFinished(5, True)]


def test_update_takes_effect_despite_broadcast_timeout() -> None:
    rig = rig_with("b", gossip_interval=0.0)
    rig.feed(UpdateMeta(5, b"new"))
    rig.fire(OperationDeadline)
    assert rig.events(UpdateFinished) == [UpdateFinished(5, False)]
    assert rig.own.meta == b"new"


def test_invalid_updates_are_rejected_without_state_change() -> None:
    rig = rig_with("b")
    with pytest.raises(UsageError, match="512 bytes, got 513"):
        rig.feed(UpdateMeta(5, bytes(513)))
    assert rig.own.incarnation == 1
    rig.own.incarnation = 0xFFFF_FFFF
    with pytest.raises(UsageError, match="at its maximum"):
        rig.feed(UpdateMeta(5, b"x"))
    rig.feed(Leave(1))
    with pytest.raises(UsageError, match="has left"):
        rig.feed(UpdateMeta(5, b"x"))
    assert rig.own.meta == b""


def test_refutation_carries_updated_metadata() -> None:
    rig = rig_with("b")
    rig.feed(UpdateMeta(5, b"new"))
    rig.hear(Dead("a", 2, "b"))
    (claim,) = rig.queued()
    assert isinstance(claim, Alive)
    assert (claim.incarnation, claim.meta) == (3, b"new")
    assert len(rig.events(SelfRefuted)) == 1
    # The refutation replaced the update's broadcast and carries the same metadata.
    assert rig.events(UpdateFinished) == [UpdateFinished(5, True)]


# --- shutdown -------------------------------------------------------------------------------------


def test_shutdown_closes_streams_and_reports_pending_operations() -> None:
    rig = rig_with("b")
    rig.feed(Join(1, TARGETS))
    outbound = rig.opened()
    inbound = rig.accept(1)
    rig.feed(UpdateMeta(2, b"new"))
    rig.feed(Leave(3))
    # The leave broadcast supersedes the update's broadcast.
    assert rig.events(UpdateFinished) == [UpdateFinished(2, True)]
    rig.feed(Shutdown())
    assert rig.closed() == [outbound, inbound]
    reason = "this node is shut down"
    failures = tuple((target, reason) for target in TARGETS)
    assert rig.events(JoinFinished) == [JoinFinished(1, 0, failures)]
    assert rig.events(LeaveFinished) == [LeaveFinished(3, False)]
    assert rig.timers == {}


def test_no_effects_after_shutdown() -> None:
    rig = rig_with("b")
    rig.feed(Shutdown())
    assert {type(effect) for effect in rig.effects} == {CancelTimer}
    for fact in FACTS:
        assert rig.feed(fact) == []
    assert rig.feed(Shutdown()) == []
    for command in (*COMMANDS, Start(OWN)):
        with pytest.raises(UsageError, match="shut down"):
            rig.feed(command)
    rig.feed(Join(9, TARGETS[:1]))
    assert rig.of(OpenStream) == []
    assert rig.events(JoinFinished) == [
        JoinFinished(9, 0, ((TARGETS[0], "this node is shut down"),))
    ]


def test_shutdown_before_start_is_final() -> None:
    node = fresh()
    assert node.handle(Shutdown(), 0.0) == []
    with pytest.raises(UsageError, match="shut down"):
        node.handle(Start(OWN), 0.0)


def test_unknown_timer_raises() -> None:
    with pytest.raises(UsageError, match=r"unknown .* timer"):
        Rig().feed(TimerFired(Timer()))
