"""Starting a node as a member of an already converged cluster."""

from typing import Any

import pytest

from swimnomad.base.names import ip_of_host
from swimnomad.errors import UsageError
from swimnomad.protocol.swim.config import VERSIONS_PLAIN
from swimnomad.protocol.swim.inputs import Converge, KnownNode, Roster
from swimnomad.protocol.swim.timers import GossipTick, ProbeTick, PushPullTick
from swimnomad.protocol.wire.messages import NodeState
from tests.protocol.swim.swim_support import OWN, Rig, alive, host


def known(name: str, number: int) -> KnownNode:
    return KnownNode(name, ip_of_host(host(number)), OWN.port, b"", VERSIONS_PLAIN, 3)


def roster(size: int) -> Roster:
    """Return a roster of nodes a, b, c, …"""
    return Roster(tuple(known(chr(96 + number), number) for number in range(1, size + 1)))


def converged(size: int = 5, seed: str = "rig", **settings: Any) -> Rig:
    rig = Rig(seed=seed, **settings)
    rig.feed(Converge(roster(size)))
    return rig


def test_converged_node_has_all_members_alive_and_no_broadcasts() -> None:
    rig = converged(5)
    assert sorted(entry.name for entry in rig.node.table) == ["a", "b", "c", "d", "e"]
    assert {entry.state for entry in rig.node.table} == {NodeState.ALIVE}
    assert (rig.node.node_count, rig.node.live_count, rig.node.queue_length) == (5, 5, 0)
    assert rig.entry("c").incarnation == 3
    assert rig.entry("c").address.host == host(3)
    assert rig.entry("a") is rig.node.own
    assert not rig.sent()
    assert not rig.dialed()
    assert rig.has_timer(ProbeTick)
    assert rig.has_timer(GossipTick)


def test_nodes_sharing_a_roster_have_independent_state_and_order() -> None:
    shared = roster(9)
    first, second = Rig(seed="1"), Rig(seed="2")
    first.feed(Converge(shared))
    second.feed(Converge(shared))
    orders = [[entry.name for entry in rig.node.table] for rig in (first, second)]
    assert orders[0] != orders[1]
    first.hear(alive("c", 9, host(3), OWN.port))
    assert (first.entry("c").incarnation, second.entry("c").incarnation) == (9, 3)


def test_first_push_pull_is_at_a_random_time_within_the_interval() -> None:
    waits = [converged(100, seed=f"{n}").at_of(PushPullTick) for n in range(40)]
    interval = 30.0 * 3  # scaled for 100 nodes
    assert all(0 <= wait < interval for wait in waits)
    assert min(waits) < 0.2 * interval
    assert max(waits) > 0.8 * interval
    rig = converged(100)
    rig.fire(PushPullTick)
    assert len(rig.dialed()) == 1


def test_disabled_push_pull_stays_disabled() -> None:
    assert not converged(5, push_pull_interval=0.0).has_timer(PushPullTick)


def test_converge_is_rejected_if_node_already_has_peers() -> None:
    rig = converged(3)
    with pytest.raises(UsageError, match="already knows other members"):
        rig.feed(Converge(roster(3)))


def test_roster_must_include_self_and_have_no_duplicates() -> None:
    rig = Rig(name="stranger")
    with pytest.raises(UsageError, match="does not include the local node 'stranger'"):
        rig.feed(Converge(roster(3)))
    with pytest.raises(UsageError, match="duplicate node name"):
        rig.feed(Converge(Roster((known("stranger", 1), known("b", 2), known("b", 3)))))
    assert rig.node.node_count == 1
