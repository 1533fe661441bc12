"""How far a plan has brought a change to the pods, and what their controllers do next."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace

import msgspec

from swimnomad.clusters.kubernetes import controllers
from swimnomad.clusters.state.namespace import NamespaceFacts, PodFacts, WorkloadFacts
from swimnomad.tools.diagnose.state.model.changes import Change

Names = frozenset[str]


@dataclass(frozen=True)
class Rollout:
    """The state of the pods and workloads during a plan. The sets below hold their names.

    Attributes:
        objects: The objects as they were read.
        change: What the plan is to change.
        broken: The pods that still need the change in order to keep running.
        down: The pods that do not run, for whatever reason.
        has_quorum: Whether the servers may have a quorum, or will once the broken pods run.
        may_resize: Whether the plan is to resize the broken pods, instead of replacing them.
        starting: The repaired pods that need not be ready yet, since others are still broken.
        edited: The workloads whose templates have the change.
        held: The StatefulSets that the plan has switched to `OnDelete`.
        outdated: The pods that are older than their template.
        wiped: The pods whose data has been deleted with them.
        is_released: Whether Helm has made the change.
    """

    objects: NamespaceFacts
    change: Change
    broken: Names
    down: Names
    has_quorum: bool
    may_resize: bool = False
    starting: Names = frozenset()
    edited: Names = frozenset()
    held: Names = frozenset()
    outdated: Names = frozenset()
    wiped: Names = frozenset()
    is_released: bool = False

    @property
    def workloads(self) -> tuple[WorkloadFacts, ...]:
        """All workloads that the plan may change."""
        return (*self.change.workloads, *self.change.shared_with)

    def current(self, workload: WorkloadFacts) -> WorkloadFacts:
        """Return a workload with the strategy that it has now."""
        if workload.resource not in self.held:
            return workload
        policy = msgspec.structs.replace(workload.policy, strategy="OnDelete", rollout_group="")
        return msgspec.structs.replace(workload, updates=policy)

    def pods_in(self, workload: WorkloadFacts, names: Collection[str]) -> list[str]:
        """Return those of some pods that belong to a workload, in natural order."""
        return [pod.name for pod in self.objects.pods_of(workload) if pod.name in names]

    def select(self, names: Collection[str]) -> list[PodFacts]:
        """Return the pods with these names."""
        wanted = set(names)
        return [pod for pod in self.objects.pods if pod.name in wanted]

    def steps_left(self, workload: WorkloadFacts) -> int:
        """Return how many of a workload's three steps are left.

        The steps are to edit its template, to replace its pods, and to restore its strategy.
        """
        if workload.resource not in self.edited:
            return 3
        return 2 if self.pods_in(workload, self.outdated) else int(workload.resource in self.held)

    @property
    def focus(self) -> WorkloadFacts | None:
        """The workload to change next. Those with broken pods come first."""
        unfinished = [workload for workload in self.workloads if self.steps_left(workload)]
        urgent = (one for one in unfinished if self.pods_in(one, self.broken & self.down))
        return next(urgent, unfinished[0] if unfinished else None)

    # --- the controllers --------------------------------------------------------------------------

    def with_templates(self, workloads: Iterable[WorkloadFacts]) -> Rollout:
        """Return the state just after these workloads have got the change."""
        new = [workload for workload in workloads if workload.resource not in self.edited]
        pods = (pod for workload in new for pod in self.objects.pods_of(workload))
        return replace(
            self,
            edited=self.edited.union(workload.resource for workload in new),
            outdated=self.outdated.union(pod.name for pod in pods if self.change.outdates(pod)),
        )

    def doomed(self, workload: WorkloadFacts) -> list[str]:
        """Return the pods that a workload's controller may now delete, in its order."""
        workload = self.current(workload)
        if not controllers.is_automatic(workload.policy):
            return []
        return controllers.rollout_order(workload, self.pods_in(workload, self.outdated))

    def stopped_by_controllers(self) -> Names:
        """Return the running pods that the controllers may stop at the same time.

        A controller waits only until a new pod is ready, which does not prove that the server
        votes. All servers that it replaces therefore count as stopped at once. A controller never
        waits for the pods of another workload.
        """
        stopped: list[str] = []
        for workload in self.workloads:
            running = [pod for pod in self.doomed(workload) if pod not in self.down]
            total = len(self.objects.pods_of(workload))
            batch = total if workload.is_server else controllers.batch_size(workload, total)
            stopped += running[:batch]
        return frozenset(stopped)

    def after_controllers(self) -> Rollout:
        """Return the state after the controllers have replaced the pods that they are sure to.

        A StatefulSet may wait forever for a pod that is down, so the plan must delete such a pod.
        """
        state = self
        for workload in self.workloads:
            doomed = self.doomed(workload)
            stuck = self.down if workload.kind == "statefulset" else frozenset()
            state = state.after_deleting(doomed).with_new_pods(set(doomed) - stuck)
        return state

    def after_deleting(self, names: Collection[str]) -> Rollout:
        """Return the state with the data that is lost when some pods are deleted."""

        def loses_data(pod: PodFacts) -> bool:
            workload = self.objects.workload_of(pod)
            return workload.loses_data and (pod.name in self.down or not workload.flushes_on_stop)

        lost = (pod.name for pod in self.select(names) if loses_data(pod))
        return replace(self, wiped=self.wiped.union(lost))

    def with_new_pods(self, names: Collection[str]) -> Rollout:
        """Return the state in which some pods have been created from the changed template."""
        return replace(self.with_repaired(names), outdated=self.outdated.difference(names))

    def with_repaired(self, names: Collection[str]) -> Rollout:
        """Return the state in which these pods have the change, and so are no longer broken."""
        repaired = self.broken.intersection(names)
        broken, down = self.broken - repaired, self.down - repaired
        # A pod may be ready only once the others run: it needs a healthy ring, or a leader.
        starting = self.starting | repaired if broken & down else frozenset()
        return replace(self, broken=broken, down=down, starting=starting)

    # --- servers and ingesters --------------------------------------------------------------------

    @property
    def servers(self) -> Names:
        """The pods of all Raft servers."""
        pods = self.objects.pods
        return frozenset(pod.name for pod in pods if self.objects.workload_of(pod).is_server)

    def zones_of(self, names: Collection[str]) -> Names:
        """Return the zones of the ingesters among some pods. Without zones, each pod is one."""
        pairs = ((pod, self.objects.workload_of(pod)) for pod in self.select(names))
        return frozenset(
            workload.resource if workload.policy.rollout_group else pod.name
            for pod, workload in pairs
            if workload.is_ingester
        )
