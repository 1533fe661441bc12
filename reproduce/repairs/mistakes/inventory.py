"""What an operator knows about the machines without asking the cluster."""

from collections.abc import Iterable
from dataclasses import dataclass, field


@dataclass
class Machine:
    """One server's machine.

    Attributes:
        address: Its current IP address.
        old_addresses: The addresses that it had before it moved.
        is_running: Whether its process exists. A paused process does.
        was_wiped: Whether it has lost its data directory, and so its first node ID.
        has_original_data: Whether its Raft directory has the first write to the cluster.
        blocked_ports: The ports on which its firewall drops incoming TCP and UDP.
    """

    name: str
    address: str
    old_addresses: list[str] = field(default_factory=list)
    is_running: bool = False
    is_paused: bool = False
    is_destroyed: bool = False
    was_wiped: bool = False
    has_original_data: bool = False
    blocked_ports: set[int] = field(default_factory=set)

    @property
    def is_responsive(self) -> bool:
        return self.is_running and not self.is_paused

    @property
    def is_stopped(self) -> bool:
        """Whether it does not run, but can be started."""
        return not self.is_running and not self.is_destroyed


@dataclass
class Inventory:
    """All machines that have ever been part of a cluster, by name, and the product's ports."""

    raft_port: int
    gossip_port: int
    machines: dict[str, Machine] = field(default_factory=dict)

    def find(self, node: str) -> Machine | None:
        """Return the machine with a node name, or with a current or old address."""
        word = host_or_name(node)
        for machine in self.machines.values():
            if word in (machine.name, machine.address, *machine.old_addresses):
                return machine
        return None

    def find_all(self, nodes: Iterable[str]) -> list[Machine]:
        """Return the machines of those nodes that have one."""
        return [machine for machine in map(self.find, nodes) if machine is not None]

    @property
    def existing(self) -> list[str]:
        """The names of the machines that were not destroyed."""
        return [name for name, machine in self.machines.items() if not machine.is_destroyed]

    @property
    def responsive(self) -> list[str]:
        """The names of the servers that run and are not paused."""
        return [name for name, machine in self.machines.items() if machine.is_responsive]


def host_or_name(node: str) -> str:
    """Return a node's name or address without a port or Nomad's region."""
    return node.partition(":")[0].removesuffix(".global")
