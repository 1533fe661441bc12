"""Client requests for reading and writing ACL tokens, and the history of their outcomes."""

from collections.abc import Callable, Hashable, Mapping, Sequence
from enum import Enum
from typing import Literal

from msgspec.structs import replace

from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.nomad.timings import HOLD_TIME
from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.scenario.facts.facts import Facts, FeatureTopic
from swimnomad.scenario.facts.messages import ClientOperation, OperationOutcome
from swimnomad.scenario.facts.topic import on

ANSWER_TIME = HOLD_TIME + 3.0
"""A client's timeout in seconds, which is longer than a server waits for a leader."""


KEPT = "kept"
"""Name prefix of the tokens that are written once."""


class AccessKind(Enum):
    """The kind of a client operation."""

    READ = "read"
    WRITE = "write"


class AccessOutcome(Enum):
    """The outcome of an operation, as far as its client knows."""

    DONE = "done"
    NOT_DONE = "not done"
    """The operation failed, and will never take effect."""
    UNKNOWN = "unknown"
    """The outcome is indeterminate: the operation may have taken effect, or may do so later."""


_OUTCOMES: Mapping[AccessOutcome, OperationOutcome] = {
    AccessOutcome.DONE: "ok",
    AccessOutcome.NOT_DONE: "failed",
    AccessOutcome.UNKNOWN: "indeterminate",
}


class KeyAccess(Value, frozen=True):
    """One read or write of one key by one client.

    All times in a history are seconds on the same clock.
    """

    client: str
    key: str
    action: AccessKind
    value: Hashable
    """The value written or read. None means absent, so writing it deletes the key."""
    invoked: float
    returned: float | None
    """When the client learned the outcome; None if it never did."""
    outcome: AccessOutcome = AccessOutcome.DONE

    def __post_init__(self) -> None:
        """Reject impossible timestamps.

        Raises:
            UsageError: If it succeeded without returning, or returned before it was invoked.
        """
        if self.returned is None:
            if self.outcome is AccessOutcome.DONE:
                raise UsageError(f"{self}: a successful operation needs a return time")
        elif self.returned < self.invoked:
            raise UsageError(f"{self}: it returned before it was invoked")

    def __str__(self) -> str:
        end = "never" if self.returned is None else f"{self.returned:.3f}"
        text = f"{self.invoked:.3f} … {end}  {self.client}: {self.action.value} {self.value!r}"
        return text if self.outcome is AccessOutcome.DONE else f"{text}, {self.outcome.value}"


class TokenRequest(Value, frozen=True):
    """A request to create the token `name`, to rename or read `accessor`, or to list all."""

    action: Literal["create", "rename", "read", "list"]
    accessor: str = ""
    name: str = ""


class TokenAnswer(Value, frozen=True):
    """A response: the accessor ID of a created token, or the names that were read.

    A missing token has no name. `why` describes a failed or indeterminate outcome.
    """

    outcome: AccessOutcome
    accessor: str = ""
    names: tuple[str, ...] = ()
    why: str = ""


Then = Callable[[TokenAnswer], None]
"""A callback that receives one response. It must not call back into the cluster."""


class Workload(Value, frozen=True):
    """One execution of a `write` step: its position in the file, its `from` and its clients."""

    step: str
    source: str | None
    clients: str
    """The part of its clients' names before the last dot."""
    start: float
    end: float
    agents: tuple[str, ...] = ("*",)
    """The targets through which its clients send their requests."""


class WorkloadStarted(RunEvent, frozen=True):
    """The clients of a step start to send requests."""

    time: float
    workload: Workload


class WorkloadEnded(RunEvent, frozen=True):
    """The workload with this index in `History.workloads` stops, which had no planned end."""

    time: float
    number: int


class OperationStarted(RunEvent, frozen=True):
    """A client sends a request.

    Attributes:
        number: Identifies the operation; see `History.next_number`.
        is_kept: Whether it writes a token that is written only once.
        is_misdirected: Whether it goes to a stopped node while another one is running.
    """

    time: float
    number: int
    access: KeyAccess
    is_kept: bool
    is_misdirected: bool = False


class OperationEnded(ClientOperation, frozen=True):
    """A client read or write on `server` ended with `access.outcome`; see `OperationStarted`."""

    access: KeyAccess
    number: int = 0

    @property
    def summary(self) -> tuple[float, Literal["read", "write"], OperationOutcome]:
        """The start of the operation, its action and its outcome."""
        return self.access.invoked, self.access.action.value, _OUTCOMES[self.access.outcome]


class DataLossFound(RunEvent, frozen=True):
    """A check has found a lost or duplicated write, or a stale read."""

    time: float


class History(FeatureTopic):
    """The operations of all clients, in order. In-flight operations count as indeterminate."""

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self.workloads: list[Workload] = []
        self.misdirected: set[tuple[str, float]] = set()
        """The client and time of each request to a stopped node while another one was running."""
        self._registers: dict[int, KeyAccess] = {}
        self._kept: dict[int, KeyAccess] = {}
        self.next_number = 1
        self.lost_data = False

    @property
    def registers(self) -> Sequence[KeyAccess]:
        """The operations on tokens that are written repeatedly."""
        return tuple(self._registers.values())

    @property
    def kept(self) -> Sequence[KeyAccess]:
        """The writes of tokens that are written only once."""
        return tuple(self._kept.values())

    def next_name(self, prefix: str) -> str:
        """Return an unused token name."""
        return f"{prefix}-{self.next_number}"

    @on(WorkloadStarted)
    def _on_workload(self, event: WorkloadStarted) -> None:
        self.workloads.append(event.workload)

    @on(WorkloadEnded)
    def _on_workload_ended(self, event: WorkloadEnded) -> None:
        self.workloads[event.number] = replace(self.workloads[event.number], end=event.time)

    @on(OperationStarted)
    def _on_started(self, event: OperationStarted) -> None:
        self.next_number = event.number + 1
        (self._kept if event.is_kept else self._registers)[event.number] = event.access
        if event.is_misdirected:
            self.misdirected.add((event.access.client, event.access.invoked))

    @on(OperationEnded)
    def _on_ended(self, event: OperationEnded) -> None:
        (self._kept if event.number in self._kept else self._registers)[event.number] = event.access

    @on(DataLossFound)
    def _on_data_loss(self, event: DataLossFound) -> None:
        self.lost_data = True
