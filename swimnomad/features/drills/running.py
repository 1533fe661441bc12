"""Runs a scenario with `drill: true`: injects one fault at a time, and measures its cost."""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import reduce

from msgspec.structs import replace

from swimnomad.base.prose import some_names
from swimnomad.base.texts import printable
from swimnomad.features.drills.figures import FaultCost
from swimnomad.features.drills.results import DrillReporter
from swimnomad.products.program import OWN_AGENT
from swimnomad.protocol.cluster_views import RaftInfo
from swimnomad.scenario.facts.faults import Fault
from swimnomad.scenario.facts.node_set import NodeSet
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.facts.tables import Reports
from swimnomad.scenario.files.aliases import with_aliases
from swimnomad.scenario.results.reporter import Reporter
from swimnomad.scenario.running.checker import Checker
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.spec.capabilities import runs_raft
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.agenda import POLL
from swimnomad.scenario.steps.base.backend import Backend, ability
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import STEP_TIMEOUT, TimedStep
lazy from swimnomad.features.servers.access import RaftAccess
lazy from swimnomad.features.servers.history import AccessOutcome, TokenAnswer, TokenRequest
lazy from swimnomad.features.servers.leadership import Leadership, RegionLeadership

INTERVAL = 0.5
"""Seconds between two writes, and between two reads of the Raft state."""
WRITE_TIME = 30.0
"""Seconds to wait for a write on a healthy cluster, before the drill stops writing."""


@dataclass
class _Trial:
    """The observations from one fault until the next."""

    word: str
    running: NodeSet
    leaders: dict[str, str]
    voters: dict[str, list[str]]
    gap_counts: dict[str, int]
    """The number of earlier leaderless periods, by Raft cluster like the two fields above."""
    nodes: tuple[str, ...] = ()
    fault: Fault | None = None
    reports: dict[str, Reports] = field(default_factory=dict)
    """The failure events about each of the `nodes`."""
    voters_lost: set[str] = field(default_factory=set)
    recovered_at: float | None = None

    @property
    def end(self) -> float:
        return self.fault.end if self.fault else math.inf

    def detection_time(self) -> float | None:
        """Return the seconds until all peers had detected the fault; None if some have not."""
        peers, last = reduce(NodeSet.without, self.nodes, self.running), -math.inf
        for name in self.nodes:
            reports = self.reports.get(name)
            if not (reports and (span := reports.span(name))) or peers - reports.observers(name):
                return None
            last = max(last, span.last)
        return round(last - self.fault.start, 6) if self.fault and self.nodes and peers else None


class _Writer:
    """Rewrites one key or token, and measures how long a write waits until any succeeds."""

    def __init__(self, backend: Backend) -> None:
        self._backend = backend
        self._count = 0
        self.accessor = ""
        """The key or token; empty until a write has succeeded."""
        self.problem = "no reply"
        self.waiting_since: float | None = None
        self.longest_wait = 0.0
        self.succeeded_at = -math.inf

    def write(self, nodes: list[str]) -> None:
        """Write through the next of these nodes."""
        self._count += 1
        if self.waiting_since is None:
            self.waiting_since = self._backend.now
        name, node = f"drill-{self._count}", nodes[self._count % len(nodes)]
        request = TokenRequest("rename" if self.accessor else "create", self.accessor, name)
        ability(self._backend, RaftAccess).ask(node, request, self._on_answer, is_local=True)

    def _on_answer(self, answer: TokenAnswer) -> None:
        if answer.outcome is AccessOutcome.DONE:
            self.accessor = self.accessor or answer.accessor
            self.succeeded_at = self._backend.now
            self.longest_wait, self.waiting_since = self.outage(), None
        else:
            self.problem = answer.why

    def outage(self) -> float:
        """Return the longest wait in seconds, including one that has not ended."""
        if self.waiting_since is None:
            return self.longest_wait
        return max(self.longest_wait, self._backend.now - self.waiting_since)


class DrillRun[B: Backend](Run[B]):
    """A run that measures each kill, pause and partition, and waits for the recovery."""

    def __init__(
        self,
        scenario: Scenario,
        backend: B,
        stream: EventStream,
        seed: int,
        checker: type[Checker],
    ) -> None:
        super().__init__(scenario, backend, stream, seed, checker)
        self._has_raft = runs_raft(scenario.cluster, backend.name)
        self._costs: list[FaultCost] = []
        self._trial: _Trial | None = None
        self._voters: dict[str, list[str]] = {}
        self._raft_wait = "a leader" if self._has_raft else ""
        """The unmet Raft condition at the last read, such as `a leader`; empty if healthy."""
        self._raft_read_at = self._raft_healthy_since = 0.0
        self._writer = _Writer(backend)
        self._why_no_writes = _why_no_writes(scenario) if self._has_raft else "needs Raft"
        self.loop.before_poll = self._report_wait

    # --- steps ------------------------------------------------------------------------------------

    async def open(self) -> None:
        await super().open()
        if self._has_raft:
            self.backend.do_at(self.backend.now, self._sample)

    async def wait_for(self, step: TimedStep, label: str) -> None:
        await super().wait_for(step, label)
        if step.args.DETECTED_NODES:
            await self.wait_for_recovery()

    def _report_wait(self) -> None:
        trial = self._trial
        if trial and trial.end > self.backend.now:
            if trial.detection_time() is None:
                fault = f"the {trial.word} of {some_names(trial.nodes)}"
                self.stream.on_progress(f"waiting for all peers to detect {fault}")
        elif self.facts.lists.converged_since is None:
            self.stream.on_progress("waiting for membership to converge")

    async def _execute(self, step: TimedStep, place: str) -> tuple[str, ...]:
        if not step.args.DETECTED_NODES:
            return await super()._execute(step, place)
        self._costs, leaders = self._all_costs(), self._leaders()
        gaps = {pool: len(region.gaps) for pool, region in self._regions.items()}
        running = self.facts.nodes.with_life("running")
        trial = _Trial(step.word, running, leaders, dict(self._voters), gaps)
        self._trial, self._writer.longest_wait = trial, 0.0
        # The leaders are known. Asking for them again could time out on a busy machine.
        aliases = {f"leader {pool}": name for pool, name in leaders.items()}
        if len(leaders) == 1:
            aliases["leader"] = next(iter(leaders.values()))
        trial.nodes = await super()._execute(with_aliases(step, aliases), place)
        trial.fault = self.log.executed[-1].fault
        for outage in self.facts.detection.ongoing():
            if outage.place == place:
                trial.reports |= dict.fromkeys(outage.subjects, outage.failed)
        return trial.nodes

    async def wait_for_recovery(self) -> None:
        trial, limit = self._trial, self.backend.now + STEP_TIMEOUT
        if trial and trial.end > self.backend.now:
            return  # The scenario lets its faults overlap, or never ends this one.
        while awaited := self._awaited():
            if self.backend.now >= limit:
                expected = f"the cluster is healthy within {show_seconds(STEP_TIMEOUT)}"
                self.log.fail("recovery", expected, f"still waiting for {awaited}")
            self.stream.on_progress(f"waiting for {awaited}")
            await self.wait_until(self.backend.now + POLL)
        if trial:
            converged_since = self.facts.lists.converged_since or 0.0
            trial.recovered_at = max(trial.end, converged_since, self._raft_healthy_since)
        await self._wait_for_write()

    def _awaited(self) -> str:
        """Return the condition that the next fault waits for; empty if the cluster is healthy."""
        if (converged_since := self.facts.lists.converged_since) is None:
            return "membership to converge"
        if self._raft_wait or not self._has_raft:
            return self._raft_wait
        if self._raft_read_at < max(converged_since, self._trial.end if self._trial else 0.0):
            return "the leader to list its voters"
        return ""

    async def _wait_for_write(self) -> None:
        """Wait for a write before the first fault, so that later failures are due to faults."""
        start = self.backend.now
        while not self._why_no_writes and self._writer.succeeded_at < start:
            if self.backend.now >= start + WRITE_TIME:
                self._why_no_writes = f"failed although there was a leader: {self._writer.problem}"
            self.stream.on_progress("waiting for a write to succeed")
            await self.wait_until(self.backend.now + POLL)

    # --- measuring --------------------------------------------------------------------------------

    @property
    def _regions(self) -> Mapping[str, RegionLeadership]:
        return self.facts.of(Leadership).regions if self._has_raft else {}

    def _leaders(self) -> dict[str, str]:
        regions = self._regions
        return {pool: region.claimant for pool, region in regions.items() if region.claimant}

    async def _sample(self) -> None:
        facts, now = self.facts, self.backend.now
        self.backend.do_at(now + INTERVAL, self._sample)
        if not self._why_no_writes:
            faulty = self._trial.nodes if self._trial else ()
            healthy = [name for name in facts.nodes.running if name not in faulty]
            servers = [name for name in healthy if name in facts.nodes.places.servers]
            self._writer.write(servers or healthy or facts.nodes.current)
        views = await ability(self.backend, RaftAccess).raft_views(facts.nodes.running_servers)
        leaders = [name for name in self._leaders().values() if name in facts.nodes.running]
        if all(name in views for name in leaders):  # A slow reply says nothing about Raft.
            awaited = self._note_raft(views)
            if self._raft_wait and not awaited:
                self._raft_healthy_since = now
            self._raft_wait, self._raft_read_at = awaited, now

    def _note_raft(self, views: Mapping[str, RaftInfo]) -> str:
        """Record the voters. Return the Raft condition that is not met yet, or an empty string."""
        facts, leaders, awaited = self.facts, self._leaders(), ""
        for servers in facts.nodes.groups(
            name for name in facts.nodes.current if name in facts.nodes.places.servers
        ):
            pool = facts.nodes.pool_of(servers[0])
            if (leader := leaders.get(pool, "")) not in views:
                awaited = "a leader"
                continue
            if any(views[name].leader != leader for name in servers if name in views):
                awaited = "all servers to follow the leader"
            voters = self._voters[pool] = [name for name in servers if name in views[leader].voters]
            if self._trial and (lost := set(self._trial.voters.get(pool, ())) - set(voters)):
                self._trial.voters_lost |= lost
                awaited = f"{some_names(sorted(lost))} to get the vote back"
        return awaited

    def _all_costs(self) -> list[FaultCost]:
        """Return the costs of the earlier faults, and that of the latest so far."""
        trial = self._trial
        if trial is None or trial.fault is None:
            return self._costs
        recovery = None if trial.recovered_at is None else round(trial.recovered_at - trial.end, 6)
        cost = FaultCost(trial.word, trial.nodes, trial.detection_time(), recovery)
        pool = self.facts.nodes.pool_of(trial.nodes[0])
        if region := self._regions.get(pool):
            gaps = region.gaps[trial.gap_counts.get(pool, 0) :]
            if region.leaderless_since is not None:
                gaps.append(self.backend.now - region.leaderless_since)
            cost = replace(
                cost,
                leader_before=trial.leaders.get(pool),
                leader_after=region.claimant,
                leaderless_s=round(max(gaps, default=0.0), 6),
                voters_lost=tuple(sorted(trial.voters_lost)) if trial.voters.get(pool) else None,
                write_outage_s=None if self._why_no_writes else round(self._writer.outage(), 6),
            )
        return [*self._costs, cost]

    def reporters(self) -> list[Reporter]:
        note = ""
        if self._has_raft and self._why_no_writes:
            which = "Later write" if self._writer.accessor else "Write"
            note = printable(f"{which} outages were not measured: writing {self._why_no_writes}.")
        return [*super().reporters(), DrillReporter(self, self._all_costs(), note)]


def _why_no_writes(scenario: Scenario) -> str:
    """Return a phrase that says why a drill cannot write; empty if it can try."""
    cluster, program = scenario.cluster, scenario.cluster.main_program
    if len(cluster.sizes) > 1 or cluster.labels:
        return "is not supported with several regions or labelled clusters"
    if program.definition is not OWN_AGENT.definition and "write" not in program.features:
        return f"is not supported for {program.title}"
    return scenario.attached.refusals.get("write", "") if scenario.attached else ""
