"""Deliberate differences from memberlist, and how compat `upstream` disables them."""

import pytest

from swimnomad.protocol.swim.events import NodeJoined
from swimnomad.protocol.swim.inputs import DatagramReceived
from swimnomad.protocol.swim.timers import SuspicionTimeout
from swimnomad.protocol.wire.codec import encode
from swimnomad.protocol.wire.messages import Dead, NodeState, Suspect
from tests.helpers import Net, address_of
from tests.protocol.swim.swim_support import OTHER, PEER, Rig, alive, record, rig_with

# --- stale alive messages -------------------------------------------------------------------------


@pytest.mark.parametrize("incarnation", [4, 5])
def test_stale_alive_from_new_address_does_not_revive_member(incarnation: int) -> None:
    rig = rig_with("b")
    rig.hear(Dead("b", 5, "b"))
    rig.drain()
    rig.hear(alive("b", incarnation, host=OTHER.host))
    assert rig.entry("b").state is NodeState.LEFT
    assert rig.entry("b").incarnation == 5
    assert rig.events(NodeJoined) == []
    # The stored state is sent to the new address, so that the node can refute it.
    assert rig.sent() == [(OTHER, [Dead("b", 5, "b")])]
    rig.hear(alive("b", 6, host=OTHER.host))
    assert rig.entry("b").state is NodeState.ALIVE
    assert rig.entry("b").address == OTHER


def test_upstream_revives_member_on_stale_alive_from_new_address() -> None:
    rig = rig_with("b", compat="upstream")
    rig.hear(Dead("b", 5, "b"))
    rig.hear(alive("b", 2, host=OTHER.host))
    assert rig.entry("b").state is NodeState.ALIVE
    assert rig.entry("b").incarnation == 2
    assert len(rig.events(NodeJoined)) == 1


def test_upstream_keeps_a_dead_placeholder_for_incarnation_zero() -> None:
    rig = rig_with(compat="upstream")
    rig.hear(alive("b", 0))
    assert rig.entry("b").state is NodeState.DEAD
    assert rig.entry("b").incarnation == 0
    assert rig.events(NodeJoined) == []


# --- reminders for restarted members --------------------------------------------------------------


@pytest.mark.parametrize(
    ("memory", "answer"),
    [
        (Dead("b", 5, "c"), Dead("b", 5, "a")),
        (Dead("b", 5, "b"), Dead("b", 5, "b")),
        (Suspect("b", 5, "c"), Suspect("b", 5, "a")),
    ],
)
def test_stale_alive_sender_receives_its_stored_state(
    memory: Dead | Suspect, answer: Dead | Suspect
) -> None:
    rig = rig_with("b", "c")
    rig.hear(memory)
    rig.drain()
    rig.hear(alive("b", 1), source=OTHER)
    assert rig.sent() == [(PEER, [answer])]
    assert rig.node.counters["reminders"] == 1


def test_one_packet_triggers_at_most_one_reminder() -> None:
    rig = rig_with("b", "c")
    rig.hear(Dead("b", 5, "a"), Dead("c", 5, "a"))
    rig.hear(alive("c", 1, host=OTHER.host), alive("b", 1))
    assert rig.sent_first() == [(PEER, Dead("b", 5, "a"))]
    # A push/pull triggers no extra message, because the reply already has the full state.
    rig.merge(record("b", 1))
    assert rig.sent() == []


def test_stale_alive_for_live_member_triggers_no_reminder() -> None:
    rig = rig_with("b")
    rig.hear(alive("b", 5))
    assert rig.hear(alive("b", 1)) == []


def test_upstream_sends_no_reminder_to_restarted_member() -> None:
    rig = rig_with("b", compat="upstream")
    rig.hear(Dead("b", 5, "c"))
    assert rig.hear(alive("b", 1)) == []


@pytest.mark.parametrize(
    ("compat", "incarnation", "meta", "is_reminded"),
    [
        ("safe", 2, b"new", True),
        ("safe", 2, None, True),
        ("safe", 2, b"old", False),
        ("safe", 1, b"new", False),
        ("upstream", 2, b"new", False),
    ],
)
def test_member_receives_its_entry_if_a_push_pull_has_other_metadata_at_its_incarnation(
    compat, incarnation, meta, is_reminded
):
    rig = rig_with("b", compat=compat)
    stored = alive("b", 2, meta=b"old")
    rig.hear(stored)
    rig.drain()
    rig.merge(record("b", incarnation, meta=meta))
    assert rig.sent() == [(PEER, [stored])] * is_reminded
    assert rig.entry("b").meta == b"old"


def restart_unnoticed(compat: str) -> Net:
    """Kill n3 and restart it with one known member, with push/pull disabled."""
    net = Net()
    net.pool(4, compat=compat, push_pull_interval=0.0)
    net["n3"].crash()
    net.run_until(lambda: all(h.entry("n3").state is NodeState.DEAD for h in net), 30.0)
    net.run(10.0)  # Wait until the dead message is no longer gossiped.
    reborn = net.add(
        "n3", address=address_of(3), compat=compat, push_pull_interval=0.0, probe_interval=0.0
    )
    claim = encode(alive("n1", host=address_of(1).host))
    reborn.feed(DatagramReceived(claim, address_of(1)))
    assert reborn.node.own.incarnation == 1
    net.run(10.0)
    return net


def test_restarted_member_rejoins_without_push_pull() -> None:
    net = restart_unnoticed("safe")
    for host in net:
        if host.node.own.name != "n3":
            assert host.entry("n3").state is NodeState.ALIVE
    assert net["n3"].node.own.incarnation > 1


def test_upstream_restarted_member_stays_dead_without_push_pull() -> None:
    net = restart_unnoticed("upstream")
    assert net["n1"].entry("n3").state is NodeState.DEAD
    assert net["n3"].node.own.incarnation == 1


# --- suspicions learned from push/pull ------------------------------------------------------------


def crowd(compat: str) -> Rig:
    return rig_with(*"bcdefghij", compat=compat)


@pytest.mark.parametrize("state", [NodeState.SUSPECT, NodeState.DEAD])
def test_merged_suspicion_is_not_a_confirmation(state: NodeState) -> None:
    rig = crowd("safe")
    rig.hear(Suspect("b", 1, "c"))
    rig.drain()
    before = rig.at_of(SuspicionTimeout)
    rig.merge(record("b", 1, state))
    assert rig.at_of(SuspicionTimeout) == before
    assert rig.queued() == []
    # A failed local probe does count as a confirmation.
    rig.hear(Suspect("b", 1, "a"))
    assert rig.at_of(SuspicionTimeout) < before


@pytest.mark.parametrize("state", [NodeState.SUSPECT, NodeState.DEAD])
def test_merged_suspicion_marks_alive_member_suspect(state: NodeState) -> None:
    rig = crowd("safe")
    rig.merge(record("b", 1, state))
    assert rig.entry("b").state is NodeState.SUSPECT
    # The sender field is the suspect's own name, so that many copies count only once.
    assert rig.queued() == [Suspect("b", 1, "b")]
    longest = rig.at_of(SuspicionTimeout)
    rig.hear(Suspect("b", 1, "b"))
    rig.hear(Suspect("b", 1, "c"))
    assert rig.at_of(SuspicionTimeout) == longest
    rig.hear(Suspect("b", 1, "d"))
    assert rig.at_of(SuspicionTimeout) < longest


def test_upstream_attributes_merged_suspicion_to_local_node() -> None:
    rig = crowd("upstream")
    rig.merge(record("b", 1, NodeState.SUSPECT))
    assert rig.queued() == [Suspect("b", 1, "a")]
    rig = crowd("upstream")
    rig.hear(Suspect("b", 1, "c"))
    before = rig.at_of(SuspicionTimeout)
    rig.merge(record("b", 1, NodeState.DEAD))
    assert rig.at_of(SuspicionTimeout) < before
