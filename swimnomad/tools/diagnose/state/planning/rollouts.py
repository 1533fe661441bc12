"""Plans how to bring a change to the pods of some workloads."""

import dataclasses
from collections.abc import Collection, Iterator
from enum import IntEnum, auto

from swimnomad.clusters.state.namespace import NamespaceFacts
from swimnomad.tools.diagnose.state.model.changes import Change
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.rollout import Rollout
from swimnomad.tools.diagnose.state.planning.actions.action import Action
from swimnomad.tools.diagnose.state.planning.actions.pods import POD_ACTIONS
from swimnomad.tools.diagnose.state.planning.assumptions import relevant_part
from swimnomad.tools.diagnose.state.planning.search import Moves, find_moves


class Extent(IntEnum):
    """How far a plan applies a change. Each extent includes the previous ones."""

    RUNNING = auto()
    """The broken pods have the change."""
    ROLLED_OUT = auto()
    """All pods of the affected workloads have the change, and the strategies are restored."""
    RELEASED = auto()
    """The Helm release has the change too, and so do the other workloads that share the value."""


class RolloutGoal:
    """The extent that a plan must reach."""

    def __init__(self, extent: Extent) -> None:
        self._extent = extent

    def distance(self, cluster: Cluster) -> int:
        """Estimate how many actions a plan still needs; 0 if it has reached the goal."""
        rollout = cluster.rollout
        assert rollout is not None
        if self._extent is Extent.RUNNING:
            return len(rollout.broken)
        if self._extent is Extent.ROLLED_OUT:
            return len(rollout.broken) + sum(map(rollout.steps_left, rollout.change.workloads))
        steps = sum(map(rollout.steps_left, rollout.workloads))
        return len(rollout.broken) + steps + int(not rollout.is_released)

    def actions(self, cluster: Cluster) -> Iterator[Action]:
        """Yield the possible actions on workloads and pods."""
        for action_type in POD_ACTIONS:
            yield from action_type.possible(cluster, ())


def plan_rollout(
    cluster: Cluster, change: Change, broken: Collection[str] = (), *, may_resize: bool = False
) -> Moves:
    """Return the safe plan with the greatest `Extent`, or an empty plan if none is safe.

    Args:
        cluster: A model with Kubernetes' objects.
        change: What to change.
        broken: The pods that run once they have the change.
        may_resize: Whether to resize those pods, and replace none.
    """
    assert cluster.objects is not None
    down = _down_pods(cluster.objects, broken)
    is_leaderless = bool(cluster.running) and all(n.raft.leader == "" for n in cluster.running)
    rollout = Rollout(
        cluster.objects,
        change,
        frozenset(broken),
        down,
        has_quorum=not is_leaderless or bool(down),
        may_resize=may_resize,
    )
    witnesses = cluster.find_witnesses()
    start = dataclasses.replace(relevant_part(cluster), rollout=rollout, witnesses=witnesses)
    for extent in [Extent.RUNNING] if may_resize else reversed(Extent):
        if extent is Extent.RELEASED and change.release is None:
            continue
        if moves := find_moves(start, RolloutGoal(extent)):
            return moves
    return ()


def _down_pods(objects: NamespaceFacts, broken: Collection[str]) -> frozenset[str]:
    """Return the pods that do not work. A running one may be unready only for lack of its peers."""
    return frozenset(
        pod.name
        for pod in objects.pods
        if pod.is_terminating or not pod.is_running or (pod.name in broken and not pod.is_ready)
    )
