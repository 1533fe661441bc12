"""Actions on Kubernetes' workloads and pods. They are possible only in a model with a `Rollout`.

`keys` is empty in all of them, since a pod that has never started is no node of the cluster.
"""

import dataclasses
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from typing import Self

from msgspec.structs import replace

from swimnomad.clusters.kubernetes import controllers
from swimnomad.clusters.state.namespace import WorkloadFacts
from swimnomad.tools.diagnose.state.commands import Shell, Steps
from swimnomad.tools.diagnose.state.model.changes import RaiseMemory, Undo
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import EMPTY, Node, Process, keys_of
from swimnomad.tools.diagnose.state.model.rollout import Names, Rollout
from swimnomad.tools.diagnose.state.planning.actions.action import (
    LOST_UNFLUSHED,
    OUTAGE,
    Action,
    Loss,
)
from swimnomad.tools.diagnose.state.planning.actions.processes import restarted
from swimnomad.tools.diagnose.state.pod_commands import PodCommands

SERVERS_FOR_ROLLOUT = 3
"""The smallest number of servers that keep their quorum while one is stopped."""
_LOST_RAFT_DATA = "The Raft data in {names} is lost, since it is on no persistent volume."
_UNKNOWN_LOSS = "What is lost with {names} is unknown, since this saved state lacks the volumes."
_ELECTION = Loss("Writes pause for an election when the leader is replaced.")


def _rollout(cluster: Cluster) -> Rollout:
    assert cluster.rollout is not None
    return cluster.rollout


def _focus(cluster: Cluster) -> WorkloadFacts:
    workload = _rollout(cluster).focus
    assert workload is not None
    return workload


def _has_focus(cluster: Cluster) -> bool:
    """Return whether a plan that replaces pods has a workload left to change."""
    rollout = cluster.rollout
    return rollout is not None and not rollout.may_resize and rollout.focus is not None


def _advanced(cluster: Cluster, after: Rollout) -> Cluster:
    """Return a model with a later state of the pods, in which the repaired ones have started."""
    nodes = []
    for pod in after.select(_rollout(cluster).down - after.down):
        if (node := cluster.node_in(pod)) and node.process is not Process.RUNNING:
            is_emptied = node.is_server and pod.name in after.wiped
            nodes.append(restarted(replace(node, raft=EMPTY) if is_emptied else node))
    return dataclasses.replace(cluster.with_nodes(nodes), rollout=after)


def _data_losses(cluster: Cluster, names: Collection[str]) -> Iterator[Loss]:
    """Say what is lost with some pods that are down, and so cannot save their data."""
    rollout = _rollout(cluster)
    for pod in rollout.select(names):
        if rollout.objects.workload_of(pod).is_ingester is None:
            yield Loss(_UNKNOWN_LOSS, pods=(pod.name,))
    pods = rollout.select(rollout.down.intersection(names))
    for pod in (pod for pod in pods if rollout.objects.workload_of(pod).loses_data):
        if rollout.objects.workload_of(pod).is_server:
            node = cluster.node_in(pod)
            keys = keys_of([node] if node else [])
            yield Loss(_LOST_RAFT_DATA, keys, is_raft_data=True, pods=(pod.name,))
        else:
            yield Loss(LOST_UNFLUSHED, pods=(pod.name,))


class ChangeRelease(Action):
    """Makes the change with Helm, in all workloads at once."""

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        rollout = cluster.rollout
        if rollout is None or rollout.may_resize or rollout.is_released:
            return
        # Helm 3 would restore the strategy of a held workload, and Helm 4 would refuse to run.
        held = (workload for workload in rollout.workloads if workload.resource in rollout.held)
        if rollout.change.release and not any(workload.sets_strategy for workload in held):
            yield cls(())

    def _changed(self, cluster: Cluster) -> Rollout:
        rollout = dataclasses.replace(_rollout(cluster), is_released=True)
        if rollout.change.helm_changes_more:
            rollout = dataclasses.replace(rollout, edited=frozenset())
        return rollout.with_templates(rollout.workloads)

    def apply(self, cluster: Cluster) -> Cluster:
        return _advanced(cluster, self._changed(cluster).after_controllers())

    def stopped_pods(self, cluster: Cluster) -> Names:
        return self._changed(cluster).stopped_by_controllers()

    def losses(self, cluster: Cluster) -> Iterator[Loss]:
        # Only a rollback must replace the broken pods of several zones at once.
        rollout = self._changed(cluster)
        for workload in rollout.workloads:
            if isinstance(rollout.change, Undo) or len(rollout.workloads) == 1:
                yield from _data_losses(cluster, rollout.doomed(workload))

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        return PodCommands(self._changed(cluster), shell).change_release()


class EditTemplate(Action):
    """Makes the change with kubectl, in one workload."""

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        if not _has_focus(cluster):
            return
        rollout = _rollout(cluster)
        if not rollout.change.needs_helm and _focus(cluster).resource not in rollout.edited:
            yield cls(())

    def _changed(self, cluster: Cluster) -> Rollout:
        return _rollout(cluster).with_templates([_focus(cluster)])

    def apply(self, cluster: Cluster) -> Cluster:
        return _advanced(cluster, self._changed(cluster).after_controllers())

    def stopped_pods(self, cluster: Cluster) -> Names:
        return self._changed(cluster).stopped_by_controllers()

    def losses(self, cluster: Cluster) -> Iterator[Loss]:
        return _data_losses(cluster, self._changed(cluster).doomed(_focus(cluster)))

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        return PodCommands(self._changed(cluster), shell).edit(_focus(cluster))


class HoldRollout(Action):
    """Switches a StatefulSet to `OnDelete`, so that the plan decides which pod stops when."""

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        if not _has_focus(cluster):
            return
        rollout = _rollout(cluster)
        workload = rollout.current(_focus(cluster))
        is_rolling = workload.kind == "statefulset" and workload.policy.strategy != "OnDelete"
        if is_rolling and workload.resource not in rollout.edited:
            yield cls(())

    def apply(self, cluster: Cluster) -> Cluster:
        rollout = _rollout(cluster)
        held = rollout.held | {_focus(cluster).resource}
        return _advanced(cluster, dataclasses.replace(rollout, held=held))

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        return PodCommands(_rollout(cluster), shell).hold(_focus(cluster))


class ResumeRollout(Action):
    """Restores the update strategy of a held StatefulSet, once all of its pods are replaced."""

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        if _has_focus(cluster) and _rollout(cluster).steps_left(_focus(cluster)) == 1:
            yield cls(())

    def apply(self, cluster: Cluster) -> Cluster:
        rollout = _rollout(cluster)
        held = rollout.held - {_focus(cluster).resource}
        return _advanced(cluster, dataclasses.replace(rollout, held=held))

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        return PodCommands(_rollout(cluster), shell).resume(_focus(cluster))


@dataclass(frozen=True)
class ReplaceBroken(Action):
    """Deletes the pods that are down for lack of the change, if no controller replaces them."""

    pods: tuple[str, ...]

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        if not _has_focus(cluster):
            return
        rollout = _rollout(cluster)
        workload = rollout.current(_focus(cluster))
        pods = rollout.pods_in(workload, rollout.outdated & rollout.broken & rollout.down)
        # The controller may not have replaced any other pod yet.
        own = rollout.objects.pods_of(workload)
        outdated = [pod.name for pod in own if rollout.change.outdates(pod)]
        if pods and all(controllers.returns_updated(workload, pod, outdated) for pod in pods):
            yield cls((), tuple(pods))

    def apply(self, cluster: Cluster) -> Cluster:
        after = _rollout(cluster).after_deleting(self.pods).with_new_pods(self.pods)
        return _advanced(cluster, after)

    def losses(self, cluster: Cluster) -> Iterator[Loss]:
        return _data_losses(cluster, self.pods)

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        return PodCommands(_rollout(cluster), shell).replace_broken(_focus(cluster), self.pods)


@dataclass(frozen=True)
class ReplaceRunning(Action):
    """Deletes the outdated pods that run, one at a time, each once the cluster can spare it."""

    pods: tuple[str, ...]
    waits_for_quorum = True

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        if not _has_focus(cluster):
            return
        rollout = _rollout(cluster)
        workload = rollout.current(_focus(cluster))
        pods = rollout.pods_in(workload, rollout.outdated - rollout.down)
        if pods and workload.kind == "statefulset" and workload.policy.strategy == "OnDelete":
            yield cls((), tuple(reversed(pods)))

    def apply(self, cluster: Cluster) -> Cluster:
        rollout = _rollout(cluster)
        if _focus(cluster).is_server:  # An ingester is flushed first.
            rollout = rollout.after_deleting(self.pods)
        return _advanced(cluster, rollout.with_new_pods(self.pods))

    def stopped_pods(self, cluster: Cluster) -> Names:
        # The pods stop one at a time, and are interchangeable, so the first stands for all.
        return frozenset(self.pods[:1])

    def _can_keep_quorum(self, cluster: Cluster) -> bool:
        return len(_rollout(cluster).servers) >= SERVERS_FOR_ROLLOUT

    def losses(self, cluster: Cluster) -> Iterator[Loss]:
        if _focus(cluster).is_server and _rollout(cluster).has_quorum:
            yield _ELECTION if self._can_keep_quorum(cluster) else OUTAGE

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        rollout, workload = _rollout(cluster), _focus(cluster)
        is_gated = workload.is_server and rollout.has_quorum and self._can_keep_quorum(cluster)
        return PodCommands(rollout, shell).replace_running(workload, self.pods, is_gated=is_gated)


class Resize(Action):
    """Raises the memory limit of the broken pods in place, which keeps their `emptyDir` volumes."""

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        rollout = cluster.rollout
        if rollout and rollout.may_resize and rollout.broken:
            yield cls(())

    def apply(self, cluster: Cluster) -> Cluster:
        rollout = _rollout(cluster)
        return _advanced(cluster, rollout.with_repaired(rollout.broken))

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        rollout = _rollout(cluster)
        assert isinstance(rollout.change, RaiseMemory)
        return PodCommands(rollout, shell).resize(rollout.change)


POD_ACTIONS = (
    *(ChangeRelease, EditTemplate, ReplaceBroken, ReplaceRunning),
    *(HoldRollout, ResumeRollout, Resize),
)
"""The actions of this module, the preferred ones first."""
