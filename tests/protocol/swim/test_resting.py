"""Idle gossip ticks can be suspended."""

import pytest

from swimnomad.protocol.swim.inputs import LetTicksRest, Shutdown
from swimnomad.protocol.swim.timers import GossipTick, PushPullTick
from tests.protocol.swim.swim_support import Hooks, Rig, alive, host, rig_with

INTERVAL = 0.2


def resting(delegate: Hooks | None = None) -> Rig:
    """Return a node whose gossip tick is suspended."""
    rig = rig_with("b", "c", delegate=delegate)
    rig.feed(LetTicksRest(True))
    rig.fire(GossipTick)
    assert rig.node.is_resting
    assert not rig.has_timer(GossipTick)
    return rig


def test_ticks_are_not_suspended_unless_enabled() -> None:
    rig = rig_with("b", "c")
    rig.fire(GossipTick)
    assert not rig.node.is_resting
    assert rig.has_timer(GossipTick)


def test_new_broadcast_resumes_ticks_in_phase() -> None:
    waker, restless = rig_with("b", "c"), rig_with("b", "c")
    waker.feed(LetTicksRest(True))
    waker.fire(GossipTick)
    for _ in range(1000):
        restless.fire(GossipTick)
    waker.now = restless.now + INTERVAL / 3
    waker.hear(alive("d", host=host(4)))
    assert not waker.node.is_resting
    assert waker.now + waker.at_of(GossipTick) == pytest.approx(restless.timers[GossipTick()])
    assert waker.timers[GossipTick()] == restless.timers[GossipTick()]
    assert waker.fire(GossipTick)
    assert len(waker.sent()) > 0


def test_push_pull_advances_suspended_gossip_tick_in_phase() -> None:
    kept, neglected = resting(), resting()
    for _ in range(5):
        kept.fire(PushPullTick)
    assert kept.node.is_resting
    assert 0 < kept.node._gossiper._ticker.due - kept.now <= INTERVAL
    neglected.now = kept.now
    for rig in (kept, neglected):
        rig.hear(alive("d", host=host(4)))
    assert kept.timers[GossipTick()] == neglected.timers[GossipTick()]


def test_user_broadcast_resumes_ticks_at_next_input() -> None:
    hooks = Hooks()
    rig = resting(hooks)
    hooks.payloads.append(b"news")
    rig.feed(LetTicksRest(True))
    assert rig.at_of(GossipTick) > 0
    assert not rig.node.is_resting


def test_ticks_resume_when_suspension_is_disabled() -> None:
    rig = resting()
    rig.now += 10 * INTERVAL
    rig.feed(LetTicksRest(False))
    assert 0 < rig.at_of(GossipTick) <= INTERVAL
    rig.feed(LetTicksRest(False))
    assert rig.effects == []
    rig.fire(GossipTick)
    assert rig.has_timer(GossipTick)


def test_late_tick_delays_suspension_by_one_tick() -> None:
    rig = rig_with("b", "c", compression=True)
    rig.feed(LetTicksRest(True))
    rig.now = rig.timers[GossipTick()] + INTERVAL
    rig.fire(GossipTick)
    assert not rig.node.is_resting
    rig.fire(GossipTick)
    assert rig.node.is_resting


def test_shutdown_never_resumes_suspended_ticks() -> None:
    rig = resting()
    rig.feed(Shutdown())
    assert not rig.node.is_resting
    rig.feed(LetTicksRest(False))
    assert rig.effects == []
