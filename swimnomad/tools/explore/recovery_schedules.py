"""Generate fault schedules for servers that must recover, for a scenario that ends with `recover`.

Each run picks a few kinds of fault, a size, a Raft protocol and one of the usual configurations.
After a fault that costs a voter, the next such fault mostly waits for the recovery, as a careful
operator would. The simulator notices the runs that lose their quorum nevertheless.

A step may find its node in the wrong state, since faults follow Raft's events. The run continues.
"""

import random
from collections.abc import Mapping

from msgspec.structs import replace

from swimnomad.features.servers import steps as servers
from swimnomad.features.servers.access import RaftEvent
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.steps import boots, links, nodes
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import StepKind, TimedStep
from swimnomad.tools.explore.recovery_faults import LENGTHS, Draft, random_fault
from swimnomad.tools.explore.repertoire import Repertoire

WAITS = (0.0, 0.01, 0.3, 1.0, 3.0, 12.0)
REACTION_MAX = 0.035
"""Maximum seconds from a Raft event to the fault that follows it."""
LAG = 4.0
"""Seconds that are usually enough for an election and some writes."""
EVENTS: tuple[RaftEvent, ...] = ("election", "leader", "peers")
COMMON = ("kill", "partition", "empty-data", "new-address", "other-address")
"""Each run has two of these kinds, since most bugs need a lagging server or a changed identity."""
COMPOSE_SETTINGS: Mapping[str, object] = {
    "dead_node_reclaim_time": 1.0,
    "push_pull_interval": 5.0,
    "graceful_timeout": 25.0,
    "migrate_raft_ids": True,
    "remove_unknown_peers": True,
    "server_stabilization_time": 2.0,
}
"""The settings of containers/compose.hcl, besides its profile."""
FREQUENT_SNAPSHOTS: Mapping[str, object] = {
    "raft_snapshot_interval": 1.0,
    "raft_snapshot_threshold": 8,
    "raft_trailing_logs": 3,
}


def random_recovery_scenario(
    base: Scenario, rng: random.Random, repertoire: Repertoire
) -> Scenario:
    """Return the base scenario with random faults before its last step, and a varied cluster."""
    cluster = _varied(base.cluster, rng)
    common = [kind for kind in COMMON if kind in repertoire.faults]
    kinds = rng.sample(common, min(2, len(common)))
    kinds += rng.choices(repertoire.faults, k=rng.randint(1, 4))
    if "upgrade" in repertoire.faults and _has_address_ids(cluster) and rng.random() < 0.3:
        kinds.append("upgrade")
    *first, recover = base.steps
    draft = Draft(rng, cluster, kinds, list(cluster.node_regions))
    schedule = _Schedule(draft, repertoire, replace(recover, id="", at=None))
    schedule.add_opening()
    for _ in range(rng.randint(1, 7)):
        schedule.add_fault(rng.choice(kinds))
    schedule.add_writes(1.0, after=rng.choice(WAITS[2:]))
    steps = (*first, *schedule.steps, replace(recover, after=1.0, at=None))
    # `recover` has waited for all that matters, so any `duration` saves the time after it.
    schedule_only = replace(base, description="", cluster=cluster, steps=steps, exact_timing=True)
    return replace(schedule_only, duration=base.duration or 1.0)


class _Schedule:
    """Places faults in the situations in which Raft has the least to spare."""

    def __init__(self, draft: Draft, repertoire: Repertoire, recover: TimedStep) -> None:
        self.steps: list[TimedStep] = []
        self._draft, self._rng = draft, draft.rng
        self._may_start = "start" in repertoire.faults
        self._may_isolate = {"kill", "partition"} <= set(repertoire.faults)
        self._recover = recover
        self._is_careful = self._rng.random() < 0.8
        self._has_lost_voter = False

    def add_opening(self) -> None:
        """Wait for the first leader, or disturb the bootstrap."""
        roll = self._rng.random()
        if roll < 0.7:
            self.steps.append(TimedStep(servers.AwaitRaftStep("leader")))
            self.add_writes(1.0, after=self._draft.pick(0.0, 0.2, 0.2, 2.0))
        elif roll < 0.85 and self._may_isolate:
            self._add_silent_crash("leader")
        elif roll < 0.95 and self._may_start:
            self._add(random_fault(self._draft, "start", ""), self._reaction())

    def add_fault(self, kind: str) -> None:
        """Add a fault of this kind in a random situation."""
        draft, roll = self._draft, self._rng.random()
        if roll < 0.15 and self._may_isolate:
            self._add_between_quorums(kind)
        elif roll < 0.2 and self._may_isolate:
            self._add_silent_crash(draft.pick(*EVENTS))
        elif roll < 0.45:
            self._add_after_event(kind)
        elif roll < 0.5 or (kind == "upgrade" and roll < 0.8):
            for name in self._rng.sample(draft.names, len(draft.names)):
                self._add_after_wait(kind, name, draft.pick(*WAITS[:-1]))
        else:
            self._add_after_wait(kind, draft.pick(*draft.names), draft.pick(*WAITS))

    def add_writes(self, seconds: float, after: float = 0.0) -> None:
        """Add writes, which continue during the next steps."""
        self._add([servers.WriteStep(rate=4, lasting=seconds)], after)

    def _add_after_wait(self, kind: str, name: str, wait: float) -> None:
        faults = self._prepare(kind, name)
        self.add_writes(min(wait + 1, 4.0))
        self._add(faults, wait)

    def _add_after_event(self, kind: str) -> None:
        step_id = f"event-{len(self.steps)}"
        faults = self._prepare(kind, f"of {step_id}")
        self.add_writes(1.0)
        self.steps.append(TimedStep(servers.AwaitRaftStep(self._draft.pick(*EVENTS)), id=step_id))
        self._add(faults, self._draft.pick(0.0, self._reaction()))

    def _add_silent_crash(self, event: RaftEvent) -> None:
        """Kill a server after an event, with entries on its disk that it could not send."""
        step_id = f"event-{len(self.steps)}"
        target = (f"of {step_id}",)
        self.steps.append(TimedStep(servers.AwaitRaftStep(event), id=step_id))
        self._add([links.PartitionStep(target, one_way=True, lasting=1.0)], self._reaction())
        downtime = self._draft.pick(*LENGTHS[2:])
        self._add([nodes.KillStep(target, downtime)], 0.3)
        self.add_writes(1.0, after=self._draft.pick(0.0, downtime))

    def _add_between_quorums(self, kind: str) -> None:
        """Let a minority miss writes. Then leave only it and the target of the fault running."""
        names = list(self._draft.names)
        lagging = tuple(self._rng.sample(names, max(1, (len(names) - 1) // 2)))
        target = self._draft.pick(*names)
        faults = self._prepare(kind, target)
        self._add([nodes.KillStep(lagging, LAG)])
        self.add_writes(LAG)
        others = [name for name in names if name != target and name not in lagging]
        self._add([*(nodes.KillStep((name,), 2 * LAG) for name in others), *faults], LAG)
        self.add_writes(1.0, after=LAG)

    def _prepare(self, kind: str, target: str) -> list[StepKind]:
        """Return a fault. If it costs another voter, a careful run waits for the recovery first."""
        faults = random_fault(self._draft, kind, target)
        if any(_costs_a_voter(fault, self._draft.cluster) for fault in faults):
            if self._has_lost_voter and self._is_careful:
                self.steps.append(self._recover)
            self._has_lost_voter = True
        return faults

    def _add(self, steps: list[StepKind], wait: float = 0.0) -> None:
        for step in steps:
            is_slow = isinstance(step, nodes.GracefulLeaveStep | nodes.ForceLeaveStep)
            self.steps.append(TimedStep(step, after=wait or None, background=is_slow))
            wait = 0.0

    def _reaction(self) -> float:
        return round(self._rng.uniform(0, REACTION_MAX), 3)


def _has_address_ids(cluster: ScenarioCluster) -> bool:
    return bool(cluster.agent_values["raft_protocol"] == 2)


def _costs_a_voter(step: StepKind, cluster: ScenarioCluster) -> bool:
    if not isinstance(step, boots.RestartStep):
        return step.replaces_nodes
    changes_id = bool(step.overrides) or step.address == "new"
    return step.data != "same" or (changes_id and _has_address_ids(cluster))


def _varied(cluster: ScenarioCluster, rng: random.Random) -> ScenarioCluster:
    """Return a cluster of at most this size, with random values for the settings that it omits."""
    if isinstance(cluster.nodes, int) and cluster.nodes > 3 and not cluster.has_clients:
        cluster = replace(cluster, nodes=rng.choice((3, rng.randint(3, cluster.nodes))))
    if cluster.product:
        return cluster
    settings: dict[str, object] = {}
    if cluster.raft_protocol is None:
        settings["raft_protocol"] = rng.choice((2, 3, 3))
    if cluster.cleanup is None:
        settings["cleanup_dead_servers"] = rng.random() < 0.5
    if rng.random() < 0.4:
        settings |= COMPOSE_SETTINGS
    if rng.random() < 0.6:
        settings |= FREQUENT_SNAPSHOTS
    if rng.random() < 0.15:
        settings["raft_prevote_disabled"] = True
    return replace(cluster, overrides={**settings, **cluster.overrides})
