"""Where a scenario runs, as the runner sees it: nodes by short name, actions, a clock.

The methods are async because real nodes make one wait. Those of the simulator never suspend, which
lets `run_to_end` carry the same runner through virtual time without an event loop.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import Any, Protocol, TypeVar

from swimnomad.base.faults import Latency, LinkFault
from swimnomad.base.names import Value
from swimnomad.protocol.serf.inputs import KeyAction
from swimnomad.scenario.runtime.tokens import Then, TokenRequest
from swimnomad.scenario.spec.cluster import DiskCrash, NetworkSpec, ScenarioCluster

T = TypeVar("T")

FIRST_KEY = bytes(range(32))
"""What nodes of an encrypted cluster begin with."""

OPERATION_TIMEOUT = 120.0
"""Seconds of cluster time until a join or leave that reports nothing counts as unknown."""


class Usage(Value, frozen=True):
    """What has been sent: datagrams and connections (None: not known), and their bytes."""

    messages: int | None
    bytes: int


class RaftInfo(Value, frozen=True):
    """What a server says of its region's Raft.

    `leader` and `peers` are names of nodes; a peer that is no node's present address keeps that.
    """

    leader: str | None
    term: int
    peers: tuple[str, ...]


class Backend(Protocol):
    """A cluster that can be acted upon; it reports what its nodes see to the `Facts` it was given.

    Actions raise `OperationError` if they fail and `UsageError` if they make no sense at present.
    """

    name: str

    @property
    def now(self) -> float:
        """Seconds since the cluster stood; before that negative or 0."""
        ...

    async def open(self, cluster: ScenarioCluster, network: NetworkSpec) -> None:
        """Start every node; when this returns the cluster stands: all run and are joining."""
        ...

    async def close(self) -> None:
        """End every node."""
        ...

    async def wait_until(self, time: float) -> None:
        """Let time pass; what nodes report meanwhile is in the facts afterwards."""
        ...

    def start_soon(self, action: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Let something go on beside the caller, at most until the backend is closed."""
        ...

    def do_at(self, time: float, action: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Do something that takes no cluster time at a time, whatever else goes on then."""
        ...

    async def start(self, name: str, region: str, join: Sequence[str], copy_of: str = "") -> None:
        """Boot a new node, with a copy of another server's disk if one is named."""
        ...

    async def announce(self, name: str, count: int) -> None:
        """Tell a node from outside of so many servers that do not exist."""
        ...

    async def restart(
        self,
        name: str,
        *,
        same_data: bool,
        new_address: bool,
        join: Sequence[str],
        label: str | None = None,
    ) -> None:
        """Boot a dead node again, with another label if one is given."""
        ...

    async def join(self, names: Sequence[str], to: Sequence[str]) -> None:
        """Let nodes join others, and wait for the outcome."""
        ...

    async def leave(self, names: Sequence[str]) -> None:
        """Let nodes leave, and wait until they are gone."""
        ...

    async def force_leave(self, by: str, name: str, *, prune: bool) -> None:
        """Let a node declare another left, or erase it."""
        ...

    async def kill(self, name: str) -> None:
        """End a node's process at once."""
        ...

    async def pause(self, name: str) -> None:
        """Stop a node's process by a signal."""
        ...

    async def resume(self, name: str) -> None:
        """Let it go on."""
        ...

    async def set_tags(self, name: str, changes: Mapping[str, str], remove: Sequence[str]) -> None:
        """Change a node's tags."""
        ...

    async def send_event(self, name: str, event: str, payload: bytes) -> None:
        """Broadcast a user event."""
        ...

    async def query(self, name: str, query: str, payload: bytes, relay: int) -> None:
        """Ask all nodes a query, and wait until its time is up."""
        ...

    async def change_keys(self, name: str, action: KeyAction, key: bytes) -> None:
        """Ask all nodes to change their keys; fails unless all have done so."""
        ...

    async def set_disk(self, name: str, *, crash: DiskCrash, full: bool, slow: float) -> None:
        """Give a node's disk these faults, and no others: as the step `disk`."""
        ...

    async def starve(self, name: str, delay: Latency) -> None:
        """Let a running node read late; each thing after a delay drawn anew."""
        ...

    async def limit_cpu(self, name: str, share: float) -> None:
        """Give a running node's process this share of one processor, and no more."""
        ...

    async def feed(self, name: str) -> None:
        """End both, if there is anything to end."""
        ...

    async def skew(
        self, name: str, *, rate: float | None, jump: float, drift: float, every: float
    ) -> None:
        """Let a node's clock run wrong: as the step `skew`."""
        ...

    async def start_twin(self, name: str, join: Sequence[str]) -> None:
        """Boot another node of the same name at another address."""
        ...

    async def kill_twin(self, name: str) -> None:
        """End it at once."""
        ...

    async def flood(
        self, name: str, rate: int, size: int, duration: float, rng: random.Random
    ) -> None:
        """Begin to send junk datagrams: so many a second, of so many bytes, for so long."""
        ...

    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        """Add a fault to a node's links, or replace the one of that name."""
        ...

    async def clear_fault(self, name: str, fault_name: str) -> None:
        """Remove a fault; unknown ones do not matter."""
        ...

    def host_of(self, name: str) -> str:
        """A node's IP address."""
        ...

    async def checksum(self, name: str) -> str:
        """Digest of a running node's member list: names and statuses."""
        ...

    async def health_score(self, name: str) -> int:
        """A running node's local health; 0 is healthy."""
        ...

    async def raft_views(self, names: Sequence[str]) -> dict[str, RaftInfo]:
        """What some running servers say of Raft; those that do not answer at once are missing."""
        ...

    def ask(self, name: str, request: TokenRequest, then: Then) -> None:
        """Let a client ask any node, running or not, for something; it waits `ANSWER_TIME`."""
        ...

    async def usage(self) -> dict[str, Usage]:
        """What each node has sent so far; those that do not run may be missing."""
        ...

    async def total_usage(self) -> Usage | None:
        """What all nodes have sent, the dead included; None if that is not known here."""
        return None

    async def collect_warnings(self) -> None:
        """Add the warnings that nodes only count to the facts. Called once, at the end."""
        return

    def busy_seconds(self) -> float | None:
        """For how long the machine kept nodes waiting; None where time itself would wait."""
        return None

    def violations(self) -> Sequence[str]:
        """Invariants broken so far, a line each, in order; empty if none are checked."""
        return ()

    def journal_sha256(self) -> str | None:
        """Hash of the run's journal; None where there is none."""
        return None


def run_to_end(coroutine: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine that never suspends, as those on the simulator do, and return its result."""
    try:
        coroutine.send(None)
    except StopIteration as stop:
        value: T = stop.value
        return value
    coroutine.close()
    raise AssertionError("the simulator's backend suspended")
