"""What changes in a run with servers: roles as targets, readiness, and rollouts that write."""

import math
import random
from collections.abc import Container, Mapping, Sequence

import msgspec

from swimnomad.base.prose import some_names
from swimnomad.errors import UsageError
from swimnomad.features.servers.access import RaftAccess, leading
from swimnomad.features.servers.facts import RaftStates
from swimnomad.features.servers.history import History, Workload, WorkloadEnded, WorkloadStarted
from swimnomad.features.servers.outage_watch import OutageWatch
from swimnomad.features.servers.raft_clusters import check_join, check_relabel
from swimnomad.features.servers.workload import Clients
from swimnomad.scenario.running.overseer import Overseer
from swimnomad.scenario.running.rollout_driver import INTERVAL, RolloutDriver
from swimnomad.scenario.spec.capabilities import capabilities, runs_raft
from swimnomad.scenario.spec.target_fields import target_lists
from swimnomad.scenario.spec.targets import raft_role
from swimnomad.scenario.steps.base.backend import ability
from swimnomad.scenario.steps.base.step_context import StepContext

ELECTION_TIME, ELECTION_POLL = 5.0, 0.5
"""Seconds for which a step on real agents waits for a leader, and between two requests."""


class ServerOverseer(Overseer):
    """Waits for a leader at the start, and then has the causes of outages sampled."""

    def __init__(self, run: StepContext) -> None:
        super().__init__(run)
        self._outages = OutageWatch(run)

    def awaited(self) -> str:
        nodes, known = self._facts.nodes, self._facts.of(RaftStates).views
        voters = nodes.running_servers if runs_raft(self._run.cluster, self._backend.name) else []
        for servers in nodes.groups(voters):
            views = {name: known[name] for name in servers if name in known}
            leaders = {views[name].leader if name in views else None for name in servers}
            if len(leaders) > 1 or not leaders <= set(servers):
                return "all servers to agree on a leader"
            for view in views.values():
                if others := [name for name in servers if name not in view.voters]:
                    return f"{some_names(others)} to get a vote"
        return ""

    def start(self) -> None:
        self._outages.start()

    def take_turn(self) -> None:
        self._outages.poll()

    @property
    def is_hopeless(self) -> bool:
        return self._facts.of(RaftStates).lost_quorum

    def stop(self) -> None:
        self._outages.stop()


class ServerContext(StepContext):
    """Resolves `leader` and `follower`, and keeps steps from forming or merging Raft clusters."""

    _leaders: Mapping[str, str | None] = frozendict()
    """The leader that this step has waited for, by the first server of its group. Real agents that
    are busy may not respond in time to a second query."""

    def check_join(self, names: Sequence[str]) -> None:
        if runs_raft(self.cluster, self.backend.name):
            check_join(self, names)

    def check_relabel(self, name: str, label: str) -> None:
        check_relabel(self, name, label)

    async def wait_for_targets(self, args: msgspec.Struct) -> None:
        """Let real agents finish an election, which any stall of their machine can cause."""
        if capabilities(self.backend.name).is_simulated:
            return
        limit = self.backend.now + ELECTION_TIME
        while self.backend.now < limit and await self._lacks_leader(args):
            await self.backend.wait_until(self.backend.now + ELECTION_POLL)

    async def _lacks_leader(self, args: msgspec.Struct) -> bool:
        """Return whether the arguments name a Raft role while running servers have no leader."""
        if not any(raft_role(target) for _, targets in target_lists(args) for target in targets):
            return False
        groups = self.facts.nodes.groups(self.facts.nodes.running_servers)
        self._leaders = {servers[0]: await leading(self.backend, servers) for servers in groups}
        return None in self._leaders.values()

    async def _resolve_target(self, target: str, taken: Container[str]) -> Sequence[str]:
        facts = self.facts
        if (role := raft_role(target, facts.nodes.places)) is None:
            return await super()._resolve_target(target, taken)
        chosen: list[str] = []
        for servers in facts.nodes.groups(facts.nodes.running_servers):
            if role.region not in ("", facts.nodes.regions.get(servers[0])):
                continue
            leader = self._leaders.get(servers[0]) or await leading(self.backend, servers)
            if leader is None:
                raise UsageError(f"{target}: there is no leader at this point of the run")
            place_of = {
                name: facts.nodes.places[name] if role.selects_zone else name for name in servers
            }
            leaders_place = place_of[leader]
            others = [
                place
                for place in place_of.values()
                if place != leaders_place and place not in taken
            ]
            if not role.is_leader and not others:
                raise UsageError(f"{target}: no matching node at this point of the run")
            chosen.append(leaders_place if role.is_leader else self.rng.choice(others))
        if not chosen:
            raise UsageError(f"{target}: no server is running in that region")
        return chosen


class ServerRollout(RolloutDriver):
    """Also waits for the servers, and measures the outage by writing through each of them."""

    _is_writing = False

    @property
    def _has_raft(self) -> bool:
        return runs_raft(self._run.cluster, self._backend.name)

    async def roll_out(self, names: Sequence[str]) -> None:
        if not self._has_raft:
            await super().roll_out(names)
            return
        position = await self._start_writing()
        try:
            await super().roll_out(names)
        finally:
            self._is_writing = False
            self._run.stream.emit(WorkloadEnded(self._backend.now, position))

    async def _are_ready(self, batch: Sequence[str]) -> bool:
        are_running = await super()._are_ready(batch)
        if not are_running or self._args.ready == "running":
            return are_running
        access = ability(self._backend, RaftAccess)
        if any(name not in self._facts.nodes.places.servers for name in batch):
            return await leading(self._backend, self._facts.nodes.running_servers) is not None
        views = await access.raft_views(batch)
        if len(views) < len(batch):  # A real server may not respond yet.
            return False
        if self._args.ready == "voter" and any(name not in views[name].voters for name in batch):
            return False
        return all(view.leader for view in views.values())

    async def _has_recovered(self) -> bool:
        has_converged = await super()._has_recovered()
        if not (has_converged and self._has_raft):
            return has_converged
        servers = self._facts.nodes.running_servers
        views = await ability(self._backend, RaftAccess).raft_views(servers)
        are_led = (view.leader and set(view.voters) == set(servers) for view in views.values())
        return len(views) == len(servers) and all(are_led)

    async def _start_writing(self) -> int:
        """Write through every server once that can succeed, and return the workload's index."""
        backend, facts = self._backend, self._facts
        await self._wait_for(self._has_recovered, self._args.timeout)
        rng = random.Random(self._run.rng.getrandbits(64))
        clients = Clients(None, self._place, backend, self._run.stream, rng)
        start, position = backend.now, len(facts.of(History).workloads)
        workload = Workload(self._place, None, clients.prefix, start, math.inf)
        self._run.stream.emit(WorkloadStarted(start, workload))
        self._is_writing = True

        async def write() -> None:
            if not self._is_writing:
                return
            servers = [name for name in facts.nodes.current if name in facts.nodes.places.servers]
            for name in facts.nodes.running_servers or servers:
                clients.write_through(name)
            backend.do_at(backend.now + INTERVAL, write)

        backend.do_at(start, write)
        await self._sleep(INTERVAL)  # A write from before the first restart must survive too.
        return position
