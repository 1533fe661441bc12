"""Samples the voters' states after each fault, while there is no leader and while clients write."""

from swimnomad.features.servers.access import RaftAccess
from swimnomad.features.servers.facts import CausesSampled, OutageCause, QuorumLost, RaftStates
from swimnomad.features.servers.history import History, Workload
from swimnomad.features.servers.leadership import Leadership, LeadershipClaimed
from swimnomad.protocol.cluster_events import LifeChanged, RunEvent
from swimnomad.scenario.facts.faults import FaultInjected
from swimnomad.scenario.facts.nodes import ClientLifeChanged
from swimnomad.scenario.spec.capabilities import runs_raft
from swimnomad.scenario.spec.targets import matching
from swimnomad.scenario.steps.base.backend import ability
from swimnomad.scenario.steps.base.step_context import StepContext
lazy from swimnomad.features.servers.voter_states import VoterStates

INTERVAL = 0.5
"""Seconds between two samples after a change."""
BACKOFF = 0.25
"""Later, that time is this fraction of the time since the change."""
QUORUM_WAIT = 15.0
"""Seconds without a leader after which the quorum counts as lost, if that is the cause so far."""


class OutageWatch:
    """Emits the causes of a run's outages. It does not delay the run's steps."""

    def __init__(self, run: StepContext) -> None:
        self._run, self._backend, self._facts = run, run.backend, run.facts
        self._is_watching = self._is_repeating = self._is_sample_pending = False
        self._situation: object = None
        self._changed_at = self._next_sample_at = 0.0

    def start(self) -> None:
        """Watch the running cluster, if it has Raft."""
        self._is_watching = runs_raft(self._run.cluster, self._backend.name)
        for kind in (FaultInjected, LifeChanged, ClientLifeChanged):
            self._run.stream.listen(kind, self._on_fault)
        self._run.stream.listen(LeadershipClaimed, self._on_claim)

    def stop(self) -> None:
        """Schedule no further samples."""
        self._is_watching = False

    def poll(self, delay: float = 0.0) -> None:
        """Start sampling regularly if an outage may be in progress."""
        if not self._is_watching or self._is_repeating:
            return
        regions = self._facts.of(Leadership).regions.values()
        if self._workloads() or any(region.leaderless_since is not None for region in regions):
            self._is_repeating = True
            self._backend.do_at(self._backend.now + delay, self._repeat)

    async def leaderless_causes(self) -> dict[str, OutageCause]:
        """Return the cause for each region that has no leader now."""
        causes, has_raft = {}, runs_raft(self._run.cluster, self._backend.name)
        for pool, servers in self._pools().items() if has_raft else ():
            if self._leader_of(pool) is not None:
                continue
            cause = (await self._states(servers)).election_cause()
            region = self._facts.of(Leadership).regions.get(pool)
            if not cause.lost_quorum and region and region.leaderless_since is not None:
                # The quorum may have returned only just now.
                log = self._facts.of(RaftStates).election_causes(pool)
                cause = log.main_cause(region.leaderless_since, self._backend.now) or cause
            causes[pool] = cause
        return causes

    def _on_fault(self, event: RunEvent) -> None:
        has_ended = isinstance(event, LifeChanged | ClientLifeChanged) and event.life == "running"
        if not has_ended:
            self._sample_soon()

    def _on_claim(self, event: LeadershipClaimed) -> None:
        # The next election can be over before `poll` sees that there is no leader.
        if not event.is_leader:
            self._sample_soon()

    def _sample_soon(self) -> None:
        if self._is_watching and not self._is_sample_pending:
            self._is_sample_pending = True
            self._backend.do_at(self._backend.now, self._sample)

    async def _repeat(self) -> None:
        facts, now = self._facts, self._backend.now
        situation = (
            [fault.end for fault in facts.faults.recent(now)],
            [self._leader_of(pool) for pool in facts.of(Leadership).regions],
            facts.lists.converged_since,
            len(facts.of(History).workloads),
        )
        if situation != self._situation:
            self._situation, self._changed_at, self._next_sample_at = situation, now, now
        if now >= self._next_sample_at:
            self._next_sample_at = now + BACKOFF * (now - self._changed_at)
            await self._sample()
        self._check_quorum()
        self._is_repeating = False
        self.poll(INTERVAL)

    def _check_quorum(self) -> None:
        facts, now = self._facts, self._backend.now
        for pool, region in facts.of(Leadership).regions.items():
            since = region.leaderless_since
            if since is not None and now - since >= QUORUM_WAIT:
                cause = facts.of(RaftStates).election_causes(pool).main_cause(since, now)
                if cause is not None and cause.lost_quorum and not facts.of(RaftStates).lost_quorum:
                    self._run.stream.emit(QuorumLost(now))

    async def _sample(self) -> None:
        self._is_sample_pending = False
        regions = {pool: await self._states(servers) for pool, servers in self._pools().items()}
        facts, now = self._facts, self._backend.now
        # Also with a leader: a partitioned one turns out only later to have been deposed.
        elections = {pool: states.election_cause() for pool, states in regions.items()}
        writes: dict[str, OutageCause | None] = {}
        for workload in self._workloads():
            causes = (
                regions[pool].write_cause(self._leader_of(pool), agents)
                for agents in facts.nodes.groups(self._agents_of(workload))
                if (pool := facts.nodes.pool_of(agents[0])) in regions
            )
            writes[workload.step] = next(filter(None, causes), None)
        self._run.stream.emit(CausesSampled(now, elections, writes))

    async def _states(self, servers: list[str]) -> VoterStates:
        running = [name for name in servers if self._facts.nodes.lives[name] == "running"]
        views = await ability(self._backend, RaftAccess).raft_views(running)
        return VoterStates(self._run, servers, views)

    def _pools(self) -> dict[str, list[str]]:
        nodes = self._facts.nodes
        if not (servers := nodes.places.servers):
            return {}
        groups = nodes.groups(name for name in nodes.lives if name in servers)
        return {nodes.pool_of(group[0]): group for group in groups}

    def _leader_of(self, pool: str) -> str | None:
        region = self._facts.of(Leadership).regions.get(pool)
        return region.claimant if region and region.leaderless_since is None else None

    def _workloads(self) -> list[Workload]:
        return [one for one in self._facts.of(History).workloads if self._backend.now < one.end]

    def _agents_of(self, workload: Workload) -> list[str]:
        nodes, places = self._facts.nodes.current, self._facts.nodes.places
        return [name for target in workload.agents for name in matching(target, nodes, places)]
