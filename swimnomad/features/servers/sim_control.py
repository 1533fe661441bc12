"""Implements the `Servers` of `access.py` on simulated nodes."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Literal

from swimnomad.errors import OperationError, UsageError
from swimnomad.features.servers.access import RaftEvent
from swimnomad.features.servers.history import ANSWER_TIME
from swimnomad.features.servers.sim.cluster import RaftCluster
from swimnomad.features.servers.sim.recovery import recovery_problem
from swimnomad.features.servers.sim.server import SimServer
from swimnomad.protocol.raft.effects import Event
from swimnomad.protocol.raft.events import BecameLeader, ConfigurationChanged, ElectionStarted
from swimnomad.scenario.backends.shared.virtual_tasks import VirtualAlarm
from swimnomad.scenario.facts.facts import Facts

EVENTS = {"election": ElectionStarted, "leader": BecameLeader, "peers": ConfigurationChanged}


def _on_answer(on_refusal: Callable[[str], None], answer: object) -> None:
    if isinstance(answer, OperationError) and not answer.may_have_happened:
        on_refusal(str(answer))


class SimServers:
    """The Raft servers of a simulated run."""

    def __init__(self, cluster: RaftCluster, facts: Facts) -> None:
        self._cluster, self._servers, self._facts = cluster, cluster.servers, facts

    async def next_event(self, event: RaftEvent, limit: float) -> str | None:
        found: list[str] = []

        def observe(_now: float, node: str, emitted: Event) -> None:
            if type(emitted) is EVENTS[event] and node in self._facts.nodes.lives:
                found.append(node)

        self._servers.observers.append(observe)
        await VirtualAlarm().wait(limit, lambda: not found)
        self._servers.observers.remove(observe)
        return found[0] if found else None

    def transfer_leadership(self, name: str, on_refusal: Callable[[str], None]) -> None:
        for leader, server_id in self._leaders_of(name, on_refusal):
            leader.core.transfer_leadership(server_id, ANSWER_TIME, partial(_on_answer, on_refusal))

    def remove_peer(self, name: str, on_refusal: Callable[[str], None]) -> None:
        for leader, server_id in self._leaders_of(name, on_refusal):
            leader.core.remove_server(server_id, ANSWER_TIME, partial(_on_answer, on_refusal))
        if budget := self._servers.budgets.get(self._facts.nodes.regions[name]):
            budget.note_loss()

    def _leaders_of(
        self, name: str, on_refusal: Callable[[str], None]
    ) -> list[tuple[SimServer, str]]:
        """Return each server that claims to lead a server's region, and the latter's Raft ID."""
        if (server := self._cluster.server(name)) is None:
            raise UsageError(f"{name} is not a server")
        pool_of = self._facts.nodes.pool_of
        leaders = [
            (other, server.node.config.id)
            for other in self._servers.running.values()
            if other.leads and pool_of(other.name) == pool_of(name)
        ]
        if not leaders:
            on_refusal("there was no leader")
        return leaders

    def repair_of(self, name: str) -> Literal["same", "empty", "empty-log"]:
        if self._cluster.is_copy(name):
            return "empty"
        return "empty-log" if self._cluster.disk(name).is_damaged else "same"

    def problem(self, names: Sequence[str]) -> str:
        running = self._servers.running
        if exited := [name for name in names if self._cluster.server(name) is None]:
            return f"{exited[0]} has exited"
        return recovery_problem([running[name] for name in names])
