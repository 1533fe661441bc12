"""A simulated world: virtual time, a network and hosts; the same seed gives the same run."""

import random
from collections.abc import Callable, Sequence
from ipaddress import IPv4Address

from swimnomad.base.faults import LinkFault, Transport, partition_faults
from swimnomad.base.names import Address
from swimnomad.errors import UsageError
from swimnomad.protocol.swim.remarks import Remark
from swimnomad.sim.collector import collected_rarely
from swimnomad.sim.host import Host, Inspector, Observer, core_seed
from swimnomad.sim.network import Link, Network
from swimnomad.sim.schedule import Jump, new_schedule
from swimnomad.sim.streams import StreamNetwork
lazy from swimnomad.journal.writer import Journal

GOSSIP_PORT = 4648
HOSTS_MAX = 65_536
FIRST_ADDRESS = IPv4Address("10.0.0.1")
AGENTS_EPOCH = 1_600_000_000.0


class World:
    """The complete state of one simulation.

    Args:
        seed: Random seed. Each node's generator is seeded with `seed/name` and the network's with
            `seed/network`, so extra sampling in one place does not affect the others.
        journal: Journal to record the run in, or None, which is faster.
        rests: Whether nodes with nothing to gossip skip their gossip ticks. This only makes the run
            faster and omits those ticks from the journal.
    """

    def __init__(
        self, seed: int | str, journal: Journal | None = None, *, rests: bool = True
    ) -> None:
        self.seed = seed
        self.journal = journal
        self.rests = rests
        self.schedule = new_schedule()
        self.network = Network(self.schedule, random.Random(f"{seed}/network"), journal)
        self.hosts: dict[str, Host] = {}
        self.observers: list[Observer] = []
        self.remark_observers: list[Callable[[float, str, Remark], None]] = []
        """Like `observers`, for the diagnostics of the cores that report to `note_remark`."""
        self.boot_observers: list[Callable[[Host], None]] = []
        """Callbacks for each node whose process has started."""
        self.exit_observers: list[Callable[[str], None]] = []
        """Callbacks for the name of each node whose gossip core has been stopped or killed."""
        self.inspect: Callable[[Host], Inspector] | None = None
        """The value of `Host.inspect` for the hosts that are added from now on."""
        self.first_address = FIRST_ADDRESS
        self.epoch = AGENTS_EPOCH
        """The Unix time that agents show when their clock is at 0."""
        self.has_requests: Callable[[], bool] | None = None
        """Returns whether an HTTP request is in progress; None if the Agent API is not in use."""
        self.streams = StreamNetwork(self.network)
        self.links: list[Link] = []
        """The links that were set, other than the default."""
        self.jump: Jump | None = None
        """The idle time that is being skipped, if any."""
        self.next_ip: IPv4Address | None = None
        """What the next `new_address` returns, if the owner of a served cluster has chosen it."""
        self._addresses = 0

    @property
    def now(self) -> float:
        """Seconds since the simulation started."""
        return self.schedule.now

    @property
    def is_served(self) -> bool:
        """Whether the hosts have addresses of this machine, for real ports."""
        return self.first_address is not FIRST_ADDRESS

    @property
    def longest_delay(self) -> float:
        """The longest one-way delay of any link while there is no fault, in seconds."""
        return max(link.latency.longest for link in (self.network.default_link, *self.links))

    def add_host(self, name: str, region: str = "global") -> Host:
        """Add a host with a new address and no running process.

        Raises:
            UsageError: If the name is taken or no addresses are left.
        """
        if name in self.hosts:
            raise UsageError(f"a host named {name!r} already exists")
        host = self.hosts[name] = self.make_host(name, region)
        host.inspect = self.inspect
        return host

    def make_host(
        self, name: str, region: str = "global", *, is_observed: bool = True, ip: str = ""
    ) -> Host:
        """Return a host with a new address or the given `ip`, without adding it to `hosts`.

        Unless it `is_observed`, it appears in no journal, and its events reach no observer.
        """
        return Host(
            name,
            Address(ip, GOSSIP_PORT) if ip else self.new_address(),
            region,
            self.schedule,
            self.network,
            self.streams,
            self.journal if is_observed else None,
            self.observers if is_observed else [],
            rests=self.rests,
            seed=self.seed,
        )

    def new_address(self) -> Address:
        """Return an address that has not been used in this world.

        Raises:
            UsageError: If no addresses are left.
        """
        self.wake()
        if self.next_ip is not None:
            ip, self.next_ip = self.next_ip, None
            self._addresses = max(self._addresses, int(ip) - int(self.first_address) + 1)
            return Address(str(ip), GOSSIP_PORT)
        self._addresses += 1
        number = self._addresses
        if number > HOSTS_MAX:
            raise UsageError(f"a simulation can use at most {HOSTS_MAX} addresses")
        return Address(str(self.first_address + number - 1), GOSSIP_PORT)

    def has_used(self, ip: IPv4Address) -> bool:
        """Return whether `new_address` has returned this IP address."""
        return self.first_address <= ip < self.first_address + self._addresses

    def rng_for(self, name: str) -> random.Random:
        """Return the random generator for a host's next core, different on every restart."""
        host = self.hosts.get(name)
        return random.Random(core_seed(self.seed, name, host.boots if host else 0))

    def set_link(
        self, source: str, target: str, link: Link, transport: Transport | None = None
    ) -> None:
        """Set the link from one region or node to another; see `Network.set_link`."""
        self.network.set_link(source, target, link, transport)
        self.links.append(link)
        if self.journal is not None:
            self._note(source, "set-link", target=target, link=link, transport=transport)

    def set_fault(self, node: str, name: str, fault: LinkFault) -> None:
        """Add a fault to a node, replacing any fault with the same name."""
        self.wake()
        self.hosts[node].faults.set_fault(name, fault)
        self.network.release(node)
        if not fault.api:  # A journal has no HTTP requests.
            self._note(node, "set-fault", name=name, rule=fault)

    def clear_faults(self, node: str, name: str | None = None) -> int:
        """Remove one or all of a node's faults and return the number removed."""
        self._note(node, "clear-faults", name=name)
        count = self.hosts[node].faults.clear_faults(name)
        self.network.release(node)
        return count

    def partition(
        self, first: Sequence[str], second: Sequence[str], *, one_way: bool = False
    ) -> None:
        """Partition two groups of nodes from each other until `heal` is called.

        With `one_way`, only traffic from the first group to the second is blocked. Nodes in neither
        group can still reach both, which makes a partial partition.
        """
        hosts = self.hosts
        for node, fault in partition_faults(
            {name: hosts[name].address.host for name in first},
            {name: hosts[name].address.host for name in second},
            one_way=one_way,
        ).items():
            self.set_fault(node, f"partition {','.join(first)} {','.join(second)}", fault)

    def heal(self) -> None:
        """Remove every fault from every node."""
        for node, host in self.hosts.items():
            if host.faults.list_faults():
                self.clear_faults(node)

    def poll_later(self, delay: float, action: Callable[[], None]) -> None:
        """Schedule an observer's next poll, which is postponed while idle time is skipped."""
        if self.jump is not None:
            self.jump.polls.append(action)
        else:
            self.schedule.at(self.now + delay, action)

    def run_until(self, time: float) -> None:
        """Run the simulation until `time`, in seconds since the start."""
        with collected_rarely():
            self.schedule.run_until(time)

    def run_for(self, duration: float) -> None:
        """Run the simulation for `duration` seconds."""
        self.run_until(self.now + duration)

    def run_while(self, condition: Callable[[], bool], until: float) -> bool:
        """Run until `condition()` is false, checking it after every action.

        Returns:
            True if the condition became false, False if it is still true at `until`.
        """
        with collected_rarely():
            is_stopped = not condition() or not self.run(until, lambda: not condition())
            return is_stopped or not condition()

    def run(self, until: float, must_stop: Callable[[], object] | None) -> bool:
        """Run until a time and return True, unless `must_stop()` is true after an action."""
        schedule = self.schedule
        while must_stop and (due := schedule.next_time()) is not None and due <= until:
            schedule.step()
            if must_stop():
                return False
        schedule.run_until(until)
        return True

    def note_remark(self, node: str, remark: Remark) -> None:
        """Pass a core's diagnostic to the observers."""
        for observer in self.remark_observers:
            observer(self.now, node, remark)

    def note_boot(self, host: Host) -> None:
        """Notify the observers that all parts of a node's process have started."""
        for observer in self.boot_observers:
            observer(host)

    def wake(self) -> None:
        """End the current jump, if there is one."""
        if self.jump is not None:
            self.jump.wake()

    def _note(self, node: str, fault: str, **details: object) -> None:
        if self.journal is not None:
            self.journal.fault(self.now, node, fault, **details)
