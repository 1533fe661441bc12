"""The rest of nodes that cannot report it: real agents, and the user's own code.

Only their member lists and their Raft state can be observed. They count as being at rest once these
look right, and nothing has changed for as long as their hidden timers can take.
"""

from collections.abc import Collection, Iterator, Sequence

from swimnomad.protocol.serf.bounds import ConvergenceBound, policy_disturbance
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.steps.base.backend import Backend
from swimnomad.sim.gossip_rest import removal
from swimnomad.sim.rest import Calm, Part, Sign, Unrest


class ObservedPart(Part):
    """Base class for the parts that are judged by the facts."""

    def __init__(self, backend: Backend, facts: Facts, cluster: ScenarioCluster) -> None:
        self._backend, self._facts, self._cluster = backend, facts, cluster

    @property
    def _bound(self) -> ConvergenceBound:
        return self._cluster.bound(self._facts.nodes.count)

    def _sides(self, calm: Calm) -> Sequence[Collection[str]]:
        return calm.sides or (self._facts.nodes.with_life("running"),)

    def _quiet(self, text: str, since: float, seconds: float) -> Iterator[Unrest]:
        """Yield an unrest until `seconds` have passed since a time."""
        if self._backend.now < since + seconds:
            yield Unrest(text, seconds + self._bound.total)


class OwnCode(ObservedPart):
    """The user's code, which can act at any time for as long as it runs."""

    def unrest(self, calm: Calm) -> Iterator[Unrest]:
        if self._facts.nodes.with_life("running"):
            yield Unrest("the application", self._bound.detection)


class ObservedGossip(ObservedPart):
    """The member lists."""

    @property
    def period(self) -> float:
        return max(self._bound.push_pull, self._cluster.rejoin_interval)

    @property
    def reaction_time(self) -> float:
        return self._bound.detection + self._bound.reconnect

    def disturbance(self) -> str:
        nodes = self._facts.nodes
        groups = {nodes.places.groups.get(name, "") for name in nodes.running}
        is_limited = any(self._cluster.group_named(one).cpu for one in groups)
        return "a CPU limit" if is_limited else policy_disturbance(self._cluster.policies)

    def unrest(self, calm: Calm) -> Iterator[Unrest]:
        facts, bound, config = self._facts, self._bound, self._cluster.serf_config
        if not facts.lists.has_membership:
            yield from self._quiet("the nodes to react", calm.since, bound.detection)
            return
        yield from self._wrong_lists(calm)
        suspects = facts.lists.suspects
        if count := sum(
            suspect in side
            for side in self._sides(calm)
            for name in side
            for suspect in suspects.get(name, ())
        ):
            patience = 2 * bound.detection + bound.margin
            yield Unrest("suspicions to end", patience, count, Sign.MISJUDGED)
        if not facts.lists.show_suspicions:
            ends = (fault.end for fault in facts.faults.all if fault.end <= calm.since)
            if (last_end := max(ends, default=None)) is not None:
                text = "suspicions that the nodes do not report"
                yield from self._quiet(text, last_end, facts.faults.timing.grace)
        # Serf waits for this long before it erases a member that is leaving.
        delay = config.broadcast_timeout + config.leave_propagate_delay
        yield from self._quiet("a prune", facts.nodes.pruned_at, bound.spread + delay)
        # A probe takes longer on a node whose local health score is above 0.
        probe = (max(facts.lists.health.values(), default=0) + 1) * config.swim.probe_interval
        seconds = probe + config.swim.probe_timeout + bound.spread
        yield from self._quiet("a quiet period", max(calm.since, facts.lists.changed_at), seconds)
        if not facts.faults.active_cuts() and (count := self._missing_events()):
            yield Unrest("user events to spread", bound.total, count)
        yield from removal("failed", config, len(facts.lists.tables.failed_members()))
        yield from removal("left", config, len(self._listed_as("left")))

    def _listed_as(self, status: str) -> set[str]:
        lists = (self._facts.lists.views.get(name, {}) for name in self._facts.nodes.running)
        return {name for views in lists for name, seen in views.items() if seen == status}

    def _wrong_lists(self, calm: Calm) -> Iterator[Unrest]:
        """Yield an unrest unless each node lists as alive exactly the nodes that it can reach."""
        nodes, lists, size = self._facts.nodes, self._facts.lists, self._facts.nodes.count
        paused, unreachable, misjudged = 0, 0, 0
        for side in self._sides(calm):
            for name in side:
                views = {**lists.views.get(name, {}), **lists.strangers.get(name, {})}
                alive = {member for member, seen in views.items() if seen == "alive"}
                silent = [member for member in alive if member not in side]
                paused += sum(nodes.lives.get(member) == "paused" for member in silent)
                unreachable += len(silent)
                misjudged += len(side) - 1 - (len(alive) - len(silent))
                misjudged += sum(lists.has_wrong_address(name, member) for member in alive)
        if unreachable:
            probing = self._cluster.bound(size, size - 1).detection + self._bound.margin
            text, sign = "unreachable members to be marked failed", Sign.STATUS
            sign = Sign.MISJUDGED if paused else sign
            yield Unrest(text, probing, unreachable, sign, can_recur=False)
        if misjudged:
            patience = self._bound.patience + self._bound.address_change
            yield Unrest("the member lists to settle", patience, misjudged, Sign.MISJUDGED)
        if disputed := self._listed_as("left") & self._listed_as("failed"):
            yield Unrest("leaves to reach all peers", self._bound.total, len(disputed), Sign.STATUS)

    def _missing_events(self) -> int:
        deliveries, running = self._facts.deliveries, self._facts.nodes.with_life("running")
        return sum(
            reasons["not-arrived"] + reasons["unknown"]
            for name in deliveries.by_name
            for reasons in deliveries.losses(name, running, self._cluster.event_buffer).values()
        )
