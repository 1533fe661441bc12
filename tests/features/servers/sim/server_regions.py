"""A simulated Raft region with invariant checks, and helpers to write to it and wait for it."""

from collections.abc import Callable
from typing import Any

from swimnomad.errors import OperationError
from swimnomad.features.servers.sim.cluster import RaftCluster
from swimnomad.features.servers.sim.server import SimServer
from swimnomad.features.servers.sim.settings import RaftSettings
from swimnomad.journal.writer import Journal
from swimnomad.nomad.api.acl import Policy
from swimnomad.nomad.state.commands import Command, UpsertPolicies, Written
from swimnomad.protocol.raft.effects import Event
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.sim.cluster import CoreFactory, nomad_core
from swimnomad.sim.world import World

LEADER_SECONDS = 20.0
"""Time limit for a healthy region to have a ready leader."""
PATIENCE = 3.0


def write_of(name: str) -> Command:
    """Return a write command that is identified by its name."""
    return UpsertPolicies((Policy(name=name, rules='node { policy = "read" }'),))


class Region:
    """Servers `node-1` … of one region.

    Attributes:
        violations: Invariant violations, as (invariant, node, expected, found).
        events: Raft events, as (time, node, event).
    """

    def __init__(
        self,
        size: int = 3,
        seed: int | str = 1,
        settings: RaftSettings | None = None,
        journal: Journal | None = None,
        sabotage: Callable[[RaftNode], None] | None = None,
        profile: str = "local",
        make_core: CoreFactory = nomad_core,
    ) -> None:
        self.world = World(seed, journal)
        self.cluster = RaftCluster(self.world, settings or RaftSettings(), make_core)
        servers = self.cluster.servers
        assert servers is not None
        self.violations: list[tuple[str, str, str, str]] = []
        self.events: list[tuple[float, str, Event]] = []
        servers.report = lambda *violation: self.violations.append(violation)
        servers.observers.append(lambda *event: self.events.append(event))
        if sabotage is not None:
            servers.make_node = lambda *given: _broken(RaftNode(*given), sabotage)
        self.names = self.cluster.build({"global": size}, profile)

    def run(self, seconds: float) -> None:
        self.world.run_for(seconds)

    def run_until(self, condition: Callable[[], object], seconds: float = LEADER_SECONDS) -> None:
        until = self.world.now + seconds
        assert self.world.run_while(lambda: not condition(), until), f"not within {seconds} s"

    def server(self, name: str) -> SimServer:
        found = self.cluster.server(name)
        assert found is not None, f"{name} does not run"
        return found

    def running(self) -> list[SimServer]:
        found = map(self.cluster.server, self.cluster.specs)
        return [server for server in found if server is not None]

    def find_leader(self, other_than: str = "") -> SimServer | None:
        """Return the ready leader with the highest term, if any."""
        ready = [one for one in self.running() if one.is_ready and one.name != other_than]
        return max(ready, key=lambda one: one.term, default=None)

    def leader(self, other_than: str = "", seconds: float = LEADER_SECONDS) -> SimServer:
        self.run_until(lambda: self.find_leader(other_than), seconds)
        found = self.find_leader(other_than)
        assert found is not None
        return found

    def followers(self) -> list[SimServer]:
        leader = self.leader()
        return [one for one in self.running() if one is not leader]

    def write(self, server: SimServer, name: str, patience: float = PATIENCE) -> list[Any]:
        """Start a write and return a list that will receive its outcome."""
        outcomes: list[Any] = []
        server.propose(write_of(name), patience, outcomes.append)
        return outcomes

    def written(self, name: str) -> int:
        """Write on the leader, wait for completion and return the index."""
        outcomes = self.write(self.leader(), name)
        self.run_until(lambda: outcomes)
        (outcome,) = outcomes
        assert isinstance(outcome, Written), outcome
        return outcome.index

    def restart(self, name: str, *, same_data: bool = True, new_address: bool = False) -> None:
        others = [other for other in self.cluster.specs if other != name]
        self.cluster.restart(name, same_data=same_data, new_address=new_address, join=others)

    def agree(self) -> bool:
        """Return whether all running servers have applied the same entries."""
        servers = self.running()
        return (
            len({one.applied_index for one in servers}) == 1
            and len({one.state.snapshot() for one in servers}) == 1
        )

    def peers(self, server: SimServer) -> set[str]:
        """Return the names of the Raft peers."""
        hosts = {self.cluster.host(name).address.host: name for name in self.cluster.specs}
        return {hosts.get(peer.address.host, str(peer.address)) for peer in server.configuration}


def refusal(outcomes: list[Any]) -> OperationError:
    """Return the single outcome, which must be an error."""
    (outcome,) = outcomes
    assert isinstance(outcome, OperationError), outcome
    return outcome


def _broken(node: RaftNode, sabotage: Callable[[RaftNode], None]) -> RaftNode:
    sabotage(node)
    return node
