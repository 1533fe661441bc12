"""The interface between the runner and a cluster, whether simulated or real.

The methods are async because nodes take time. Real agents run on trio, and simulated ones on
`VirtualTasks`.

Every backend implements `Backend`. The other protocols are optional: a step or check names the one
that it uses as `NEEDS`, and is accepted on the backends whose class has its methods. A protocol
that only one step uses is defined next to that step. One that a feature defines is implemented by
that feature.
"""

from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from typing import Any, Protocol, cast, runtime_checkable

from swimnomad.base.faults import LinkFault
from swimnomad.base.values import Value
from swimnomad.protocol.cluster_views import OutsideReport
from swimnomad.protocol.serf.inputs import KeyAction
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.sim.rest import Part
lazy from swimnomad.scenario.steps.base.links import LinkRule
lazy from swimnomad.sim.excess import Excess
lazy from swimnomad.sim.idle import IdleSkipper

Work = Callable[[], Coroutine[Any, Any, None]]


class Usage(Value, frozen=True):
    """Traffic sent: UDP packets plus TCP connections (None if unknown), and their bytes."""

    messages: int | None
    bytes: int
    added_bytes: int = 0
    """The part of `bytes` that was not sent, but that the product would have sent."""
    connections: int | None = None
    """The TCP connections among `messages`; None if unknown."""
    cross_zone_bytes: int | None = None
    """The part of `bytes` that went to other zones; None if unknown, or if there is one zone."""
    stream_bytes: int | None = None
    """The part of `bytes` that was not in packets; None if unknown."""
    update_bytes: int | None = None
    """The part of `bytes` that was gossiped updates; None if that was not counted."""


class Alarm(Protocol):
    """A wait of one task, which another task can end early."""

    def wait(self, time: float, condition: Callable[[], bool] | None = None) -> Awaitable[None]:
        """Wait until `time` or the next `ring`. On `sim`, a false `condition` ends it too."""
        ...

    def ring(self) -> None:
        """End the current wait, if there is one."""
        ...


class Backend(Protocol):
    """A cluster that the runner controls. It emits what its nodes observe to an `EventStream`.

    Actions raise `OperationError` if they fail, and `UsageError` if a node is in the wrong state.
    """

    name: str
    parts: Sequence[Part]
    """The parts of the cluster that can be asked whether they are at rest, once it is open."""

    @property
    def now(self) -> float:
        """Seconds since the cluster was ready; zero or negative before that."""
        ...

    async def open(self, cluster: ScenarioCluster, network: NetworkSpec) -> None:
        """Start every node, and return when all are running and joining."""
        ...

    async def start_tools(self) -> None:
        """Start the nodes that use the cluster, if `open` has left them out. It is ready now."""
        return

    async def close(self) -> None:
        """Stop every node."""
        ...

    def new_alarm(self) -> Alarm:
        """Return an alarm on this backend's clock."""
        ...

    async def wait_until(self, time: float) -> None:
        """Suspend the current task until `time`."""
        await self.new_alarm().wait(time)

    async def start_task(self, work: Work) -> None:
        """Start a task, and return when it first waits. Closing the backend cancels it."""
        ...

    def do_at(self, time: float, action: Work) -> None:
        """Schedule an action that never waits in virtual time, and that no run waits for."""
        ...

    async def for_each[T](self, work: Callable[[T], Awaitable[None]], items: Sequence[T]) -> None:
        """Do the work for all items: in order in virtual time, and otherwise concurrently."""
        for item in items:
            await work(item)

    def inspect_nodes(self) -> None:
        """Update what depends on the age of observations, and raise a program's failure."""
        return

    @classmethod
    def is_needed(cls, cluster: ScenarioCluster) -> bool:
        """Return whether a cluster that uses the feature of a subclass needs that subclass."""
        return True

    def ability(self, kind: type) -> object:
        """Return what implements an optional protocol: the backend, or the part of a feature."""
        return self

    async def prepare(self, name: str, settings: NodeSettings) -> None:
        """Give a new node its machine and its address, before `Growth.start`."""
        return

    async def restart(
        self,
        name: str,
        settings: NodeSettings,
        *,
        same_data: bool,
        new_address: bool,
        join: Sequence[str],
    ) -> None:
        """Restart a dead node with these settings."""
        ...

    async def join(self, names: Sequence[str], to: Sequence[str]) -> None:
        """Join nodes to others, and wait for the result."""
        ...

    async def leave(self, names: Sequence[str]) -> None:
        """Make nodes leave gracefully, and wait until they have stopped."""
        ...

    async def kill(self, name: str) -> None:
        """Kill a node's process."""
        ...

    async def pause(self, name: str) -> None:
        """Suspend a node's process, as SIGSTOP does."""
        ...

    async def resume(self, name: str) -> None:
        """Resume a paused process."""
        ...

    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        """Add a fault to a node's links, replacing any fault with the same name."""
        ...

    async def clear_fault(self, name: str, fault_name: str) -> None:
        """Remove a link fault, ignoring unknown names."""
        ...

    def host_of(self, name: str) -> str:
        """Return a node's IP address."""
        ...

    def api_name_of(self, name: str) -> str:
        """Return the name that a node has in member lists or, for a Nomad client, in node lists."""
        return name

    async def usage(self) -> dict[str, Usage]:
        """Return the traffic of each node so far. Stopped nodes may be missing."""
        ...

    async def total_usage(self) -> Usage | None:
        """Return the traffic of all nodes, including dead ones; None if it is unknown."""
        return None

    async def take_samples(self) -> None:
        """Emit what the backend reads only at intervals. Called before the last checks."""
        return

    async def collect_warnings(self) -> None:
        """Emit the nodes' new warnings. Called for each result."""
        return

    def report_counters(self) -> None:
        """Emit the counters that are too frequent for an event each. Called for each summary."""
        return

    def outside(self) -> OutsideReport | None:
        """Return the real members of a simulated cluster; None unless its gossip ports are open."""
        return None

    def busy_seconds(self) -> float | None:
        """Return how long the machine's CPUs were saturated; None in virtual time."""
        return None

    def journal_sha256(self) -> str | None:
        """Return the hash of the run's journal, or None if it has none."""
        return None


@runtime_checkable
class UserEvents(Protocol):
    """A backend whose nodes can send Serf's user events."""

    async def send_event(self, name: str, event: str, payload: bytes) -> None:
        """Broadcast a user event."""
        ...


@runtime_checkable
class ForcedLeaves(Protocol):
    """A backend whose nodes can force a member to leave."""

    async def force_leave(self, by: str, name: str, *, prune: bool) -> None:
        """Ask the node `by` to force a member to leave, and optionally to prune it."""
        ...


@runtime_checkable
class SerfRequests(Protocol):
    """A backend that can send Serf's other requests to its nodes."""

    async def query(self, name: str, query: str, payload: bytes, relay: int) -> None:
        """Send a query to all nodes, and wait for its timeout."""
        ...

    async def change_keys(self, name: str, action: KeyAction, key: bytes) -> None:
        """Change the keyring of all nodes; fail unless every node confirms it."""
        ...


@runtime_checkable
class Growth(Protocol):
    """A backend that can add nodes."""

    async def start(
        self, name: str, settings: NodeSettings, region: str, join: Sequence[str], copy_of: str = ""
    ) -> None:
        """Boot a new node, with a copy of the disk of the server `copy_of` if that is given."""
        ...


@runtime_checkable
class AddressReuse(Protocol):
    """A backend that can give a new node the address of one that will never start again."""

    def pass_address(self, old: str, new: str) -> None:
        """Let the node `new`, which is about to start, have the address of a stopped node."""
        ...


@runtime_checkable
class CpuLimits(Protocol):
    """A backend that can limit the CPU time of a node."""

    async def limit_cpu(self, name: str, share: float) -> None:
        """Limit a running node's process to this fraction of one CPU."""
        ...


@runtime_checkable
class GracePeriods(Protocol):
    """A backend that can kill a node whose graceful leave takes too long, as orchestrators do."""

    def limit_leave(self, name: str, seconds: float) -> None:
        """Set the time that the next leave of a node may take."""
        ...


@runtime_checkable
class Inspection(Protocol):
    """A backend that sees every input of every node, and so every error."""

    def violations(self) -> Sequence[str]:
        """Return one line for each invariant violation so far; empty if none are checked."""
        ...

    def undecided_invariants(self) -> Mapping[str, float]:
        """Return the invariants that were not due yet; see `Invariants.times_to_decide`."""
        ...

    def excesses(self) -> Sequence[Excess]:
        """Return the first faults that exceeded what the servers promise to survive."""
        ...


@runtime_checkable
class PoolTraffic(Protocol):
    """A backend that counts the traffic of all nodes together, and so has no `Backend.usage`."""

    def pool_traffic(self) -> tuple[Usage, float]:
        """Return the traffic so far, and the seconds for which all nodes together have run."""
        ...


@runtime_checkable
class LinkRules(Protocol):
    """A backend that applies each link rule as a whole, and so has no `Backend.set_fault`."""

    def set_rules(self, rules: Mapping[str, LinkRule]) -> None:
        """Replace all active rules. A rule keeps its name when it admits a new node."""
        ...


@runtime_checkable
class IdleSkipping(Protocol):
    """A backend that can skip the time in which nothing changes."""

    def skip_idle(self, planned: float) -> IdleSkipper:
        """Skip idle time from now on, in a run of at least `planned` seconds."""
        ...


def ability[T](backend: Backend, kind: Callable[..., T]) -> T:
    """Return an optional protocol of a backend, which validation has found in it."""
    return cast("T", backend.ability(cast("type", kind)))


def run_to_end[T](coroutine: Coroutine[Any, Any, T]) -> T:
    """Return the result of a coroutine that never suspends, such as a query of the simulator."""
    try:
        coroutine.send(None)
    except StopIteration as stop:
        value: T = stop.value
        return value
    coroutine.close()
    raise AssertionError("the simulator's backend suspended")
