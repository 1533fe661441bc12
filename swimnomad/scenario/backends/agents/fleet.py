"""The interface between `AgentsBackend` and the environment that runs the agents.

`AgentsBackend` has the common logic: it follows the agents' events, calls their HTTP API and
implements the steps. A `Fleet` starts and stops processes, network namespaces or containers.
"""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Protocol

import trio  # noqa: TID251 - real agents run in real time

from swimnomad.base.faults import LinkFault
from swimnomad.base.redaction import redact
from swimnomad.clusters.program_node import ProgramNode
from swimnomad.clusters.roster import Roster
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.node_settings import NodeSettings


class FaultInjector(Protocol):
    """The faults that every fleet can inject."""

    async def leave(self, name: str) -> None:
        """Ask a node to leave the pool, and wait until it has stopped."""

    async def kill(self, name: str) -> None:
        """Kill a running or paused node, as in a crash. This clears its link faults."""

    async def pause(self, name: str) -> None:
        """Pause a node, so that it keeps its sockets open but does not respond."""

    async def resume(self, name: str) -> None:
        """Resume a paused node."""

    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        """Add a fault to a running node's links, replacing any fault with the same name.

        `fault.hosts` are the addresses of nodes, and directions are relative to this node.
        """

    async def clear_fault(self, name: str, fault_name: str) -> None:
        """Remove a fault from a running node. Unknown fault names are ignored."""


class Fleet(ABC):
    """The nodes of one cluster, identified by their names in the scenario.

    Methods return once the action is complete. They raise `OperationError` on failure, and
    `UsageError` if the action is invalid in the current state or unsupported on this machine.
    """

    backend: str
    """The backend's name, as passed to `--on`."""
    roster: Roster[ProgramNode]
    """The nodes, once `up` has returned."""
    faults: FaultInjector
    """What injects their faults, once `up` has returned."""

    @abstractmethod
    async def up(self, cluster: ScenarioCluster) -> None:
        """Start all nodes, and wait until those with the same label see each other.

        Agents use `agent_settings(cluster)` with the cluster's profile and labels, and join
        automatically. `down` is called even if this method raises.
        """

    @abstractmethod
    async def down(self) -> None:
        """Stop all nodes, including paused ones, and clean up. Safe to call before `up`."""

    @abstractmethod
    async def add(self, name: str, settings: NodeSettings) -> None:
        """Add a stopped node with an unused address to the roster."""

    @abstractmethod
    async def move(self, name: str) -> None:
        """Give a stopped node an unused address."""

    @abstractmethod
    async def start(self, name: str, settings: NodeSettings, *, wipe: bool) -> None:
        """Start a stopped node, and wait until it responds.

        Args:
            name: The node to start.
            settings: Its settings. The label also determines the nodes that it joins, if any.
            wipe: Whether to delete its data first, making it a new node with the same name.
        """

    @abstractmethod
    async def save_logs(self, directory: Path) -> None:
        """Write what each node has logged during the run to `NAME.log` in a directory.

        This also works after `up` has failed.
        """

    async def logs(self) -> dict[str, str]:
        """Return what each node has logged during the run, without secrets."""
        with TemporaryDirectory(prefix="swimnomad-") as directory:
            await self.save_logs(Path(directory))
            paths = sorted(await trio.Path(directory).iterdir())
            return {path.stem: redact(await path.read_text(errors="replace")) for path in paths}

    def journals(self, name: str) -> Sequence[Path]:
        """Return a node's journals, one per agent process. Call this after `down`."""
        return ()


def can_replay(cluster: ScenarioCluster) -> bool:
    """Return whether the agents' journals can be replayed. Journals omit encryption keys."""
    return not cluster.encrypt
