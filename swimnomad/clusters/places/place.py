"""Where a cluster runs.

A `Place` lists the nodes, connects to their ports and reads their logs. Only a `ControlledPlace`
has methods that change anything.
"""

from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

import trio

from swimnomad.base.faults import LinkFault
from swimnomad.base.values import Value
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.ledger import ContainerState, Ledger
from swimnomad.clusters.roster import Roster
from swimnomad.clusters.state.reader import StateReader
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.products.program import Program
from swimnomad.protocol.cluster_views import OutsideReport

Use = Literal["run", "change", "read", "watch"]
"""How a command uses a cluster. Changes take turns, and are refused during a `run`.

`watch` is like `read` until `RunningCluster.take_control` makes it a run.
"""
LinkFaults = Mapping[str, Mapping[str, LinkFault]]
"""The link faults of each node, by name."""


class AttachOptions(Value, frozen=True):
    """The values of `--attach` and of the options that go with it."""

    target: str
    program: str = ""
    key_file: Path | None = None
    allow_commands: bool = False
    allow_remote_engine: bool = False
    keep_faults: bool = False
    trust_members: bool = False
    wait: float | None = None
    """Seconds for which to retry if no node responds."""
    datacenter: str = ""
    """The selected Consul datacenter or Nomad region."""


class Place(ABC):
    """The nodes of a running cluster. Methods raise `OperationError` if they fail.

    Args:
        title: The cluster's name in messages, such as `the Compose project demo`.
        target: The value of `--attach` that selects it.
        nodes: The nodes, in natural order.

    Attributes:
        notes: Sentences about what was assumed.
        reads_views: Whether `refresh` gives each node its `view`, and nothing else asks it.
        knows_members: Whether it has set each member's name, address and role without asking.
    """

    reads_views = False
    knows_members = False

    def __init__(self, title: str, target: str, nodes: Sequence[AttachedNode]) -> None:
        self.title, self.target = title, target
        self.roster = Roster(nodes)
        self.notes: list[str] = []

    @abstractmethod
    async def refresh(self) -> None:
        """Read the condition and address of every node, which other commands may have changed."""

    @abstractmethod
    async def save_logs(self, directory: Path, *, is_whole: bool) -> None:
        """Write `NAME.log` for every node: its whole log, or the part since it was attached."""

    # The defaults below suit a place whose nodes can be reached from this machine.

    def state_reader(self) -> StateReader | None:
        """Return a reader for the members' HTTP APIs; None if their product has none."""
        members = [node for node in self.roster.members.values() if node.host]
        product = members[0].program.definition if members else None
        if product is None or product.api is None:
            return None
        urls = {node.api_url(node.host): node.name for node in members}
        reader = StateReader(product, urls, finds_others=False)
        for node in members:
            if not node.has_advertise_setting:
                reader.container_hosts[node.api_url(node.host)] = tuple(node.networks.values())
        return reader

    def bind(self, nursery: trio.Nursery) -> None:
        """Route the sockets of the current event loop to the nodes, and run tasks in `nursery`."""
        return

    async def connect(self) -> None:
        """Prepare for requests to the running members."""
        return

    async def join_network(self, members: Collection[AttachedNode]) -> None:
        """Open this event loop's sockets at an address that these members can reach."""
        return

    async def reload(self) -> None:
        """Read what other commands have changed since the place was opened."""
        await self.refresh()

    async def find_added(self) -> list[AttachedNode]:
        """Add the nodes that the user has started since the last call, and return them."""
        return []

    def follow_log(self, node: AttachedNode, since: float) -> None:
        """Start passing a node's log lines from a Unix time on to its `note_line`."""
        return

    def outside(self) -> OutsideReport | None:
        """Return the real members of a simulated cluster; None unless its gossip ports are open."""
        return None

    def generated_names(self) -> dict[str, str]:
        """Map opaque host names, such as container IDs, to node names."""
        return {}

    def close(self) -> None:
        """Release the resources that connect to the nodes."""
        return


OpenPlace = Callable[[AttachOptions, Use, Callable[[], Program | None]], Awaitable[Place]]
"""Finds the place of a target. The last argument returns the user's program, or None to detect it.

It raises `UsageError` for invalid options, and `ClusterRefusal` if there is no such cluster.
"""


@dataclass
class FaultLimits:
    """Why a place cannot take each kind of fault; empty if it can.

    `delays` stands for the link faults that a firewall cannot inject. The fields for clients apply
    only if Nomad's clients take part.
    """

    links: str = ""
    delays: str = ""
    tcp_loss: str = ""
    flood: str = ""
    leave: str = ""
    growth: str = ""
    client_links: str = ""
    client_delays: str = ""


class ControlledPlace(Place):
    """A place that can take faults. Only `Faults` changes it, and so keeps the ledger complete."""

    ledger: Ledger

    def simultaneously(self) -> AbstractContextManager[None]:
        """Return a context whose changes of processes may take effect together, at its end."""
        return nullcontext()

    @abstractmethod
    async def limits(self) -> FaultLimits:
        """Return the faults that cannot be injected. Call `Survey.examine` first."""

    @abstractmethod
    async def check_unused(self) -> None:
        """Raise `ClusterRefusal` if a run is active that does not share our ledger."""

    @abstractmethod
    def describe_process(self, node: AttachedNode) -> str:
        """Describe a node's process, as in `process 4711` or `container demo-s1-1`."""

    @abstractmethod
    async def kill(self, node: AttachedNode) -> None: ...

    @abstractmethod
    async def leave(self, node: AttachedNode) -> None:
        """Make a node leave the cluster, and wait until it has stopped."""

    @abstractmethod
    async def pause(self, node: AttachedNode) -> None: ...

    @abstractmethod
    async def resume(self, node: AttachedNode) -> None: ...

    @abstractmethod
    def check_startable(self, names: Collection[str]) -> None:
        """Raise `UsageError` if it is certain that these stopped nodes cannot be started."""

    @abstractmethod
    async def start(self, node: AttachedNode) -> None:
        """Start a node with its data, at its previous address if possible. Do not wait."""

    @abstractmethod
    async def wait_ready(self, node: AttachedNode) -> None:
        """Wait until a started node has taken up its role."""

    @abstractmethod
    def shim_part(self, fault: LinkFault) -> LinkFault | None:
        """Return the part of a fault that no firewall injects, and that is left to the agent."""

    @abstractmethod
    async def set_firewalls(
        self, nodes: Collection[AttachedNode], faults: LinkFaults, *, is_forced: bool
    ) -> None:
        """Apply the faults between these nodes. `is_forced` reinstalls unchanged rules too."""

    async def shim_faults(self, names: Collection[str]) -> LinkFaults:
        """Return the faults that these agents inject themselves."""
        faults = {}

        async def read(name: str) -> None:
            faults[name] = await self.roster.nodes[name].shim_faults() or {}

        await run_for_each(read, names)
        return faults

    async def check_real_time(self) -> None:
        """Raise `ClusterRefusal` if this machine's clock cannot measure what the nodes do."""
        return

    # The defaults below suit a place without containers.

    async def mark_used(self, *, is_used: bool) -> None:
        """Make the `check_unused` of other commands fail, or stop that. A `run` needs no call."""
        return

    async def container_states(self) -> dict[str, ContainerState]:
        """Read the state of every container by name, including those that are not nodes."""
        return {}

    def sidecars(self, node: AttachedNode) -> tuple[str, ...]:
        """Return the running containers that lose their network if a node stops."""
        return ()

    async def reconnect(self, node: AttachedNode, sidecars: Collection[str]) -> None:
        """Give a restarted node's network back to its sidecars, including these earlier ones."""
        return


class GrowingPlace(ControlledPlace):
    """A place whose nodes we may create. Its methods raise `UsageError` if they cannot."""

    @abstractmethod
    def add(self, names: Sequence[str], *, are_clients: bool = False) -> None:
        """Add stopped nodes at unused addresses."""

    @abstractmethod
    def move(self, node: AttachedNode, host: str = "") -> None:
        """Give a stopped node this IP address, or an unused one."""

    @abstractmethod
    def remove(self, node: AttachedNode) -> None:
        """Forget a stopped node, and delete its data."""


def running(nodes: Mapping[str, AttachedNode]) -> list[AttachedNode]:
    """Return the nodes that are neither paused nor stopped."""
    return [node for node in nodes.values() if node.condition == "running"]
