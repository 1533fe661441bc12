"""The events of a run that mainly its sinks use; see also `cluster_events.py`.

An event that only one topic of the facts needs is defined next to that topic.
"""

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Literal, NamedTuple

from msgspec.structs import replace

from swimnomad.base.faults import Transport
from swimnomad.base.values import Value
from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.protocol.cluster_views import RaftInfo
from swimnomad.scenario.spec.units import show_seconds

if TYPE_CHECKING:
    from swimnomad.scenario.spec.initial_conditions import Setup

ShownPacket = tuple[float, str, str, Transport, float | None, tuple[str, ...]]
"""Send time, source, target, transport, arrival time (None if lost) and contents of a packet."""


class AppMessage(NamedTuple):
    """A UDP packet or TCP write of an application. `arrived` is None if it was lost."""

    sent: float
    source: str
    target: str
    transport: Transport
    arrived: float | None
    size: int
    """Size of the payload in bytes."""
    text: str
    """The start of the payload, printable and with secrets masked."""


Outcome = Literal["passed", "failed", "unknown"]


class CheckResult(Value, frozen=True):
    """The result of one check. `expected` and `measured` are human-readable text.

    `after_s`: seconds from its step (or from the start of the step's processes) until it passed;
    null unless it passed within a time limit. `limit_s`: that limit, or null. `step`: the ID of
    its step, or null. `late_s`: seconds by which it missed its limit, if it passed later.
    `limit_from`: the moment from which the limit counts, as human-readable text, or null.
    `unknown`: whether the run could not decide the check. It has then not passed, and `measured`
    says what would decide it.
    """

    name: str
    passed: bool
    expected: str
    measured: str
    after_s: float | None = None
    limit_s: float | None = None
    step: str | None = None
    late_s: float | None = None
    limit_from: str | None = None
    unknown: bool = False

    @property
    def outcome(self) -> Outcome:
        """Whether the check has passed, has failed, or is unknown."""
        return "passed" if self.passed else "unknown" if self.unknown else "failed"

    def as_unknown(self, measured: str) -> CheckResult:
        """Return the result as one that the run could not decide, for the reason in `measured`."""
        return replace(self, passed=False, unknown=True, measured=measured, after_s=None)


ObservedState = Literal["members", "raft"]


class Unobserved(Value, frozen=True):
    """A period in which the member list or the Raft state of a running agent was not known."""

    node: str
    state: ObservedState
    start_s: float
    end_s: float

    @property
    def text(self) -> str:
        """The period as part of a sentence."""
        what = "Raft state" if self.state == "raft" else "member list"
        start, end = show_seconds(self.start_s), show_seconds(self.end_s)
        return f"the {what} of {self.node} could not be observed from {start} to {end}"


class RunStarted(RunEvent, frozen=True):
    """The first event, and the only one for which an observer may raise to abort the run."""

    scenario: Setup
    backend: str
    seed: int


class ClusterReady(RunEvent, frozen=True):
    """The cluster has started. The scenario's `at` counts from `origin`."""

    time: float
    origin: float


class RunClosed(RunEvent, frozen=True):
    """The last event, sent whether the run finished or was aborted."""


class ApiListening(RunEvent, frozen=True):
    """A real agent serves its HTTP API at `url`."""

    node: str
    url: str


class StepStarted(RunEvent, frozen=True):
    """A step is about to run. `StepDone` follows with the details."""

    time: float
    word: str
    text: str


class StepEnded(RunEvent, frozen=True):
    """A step has ended. `StepDone` follows, and has the time of the step's start."""

    time: float


class RaftViewChanged(RunEvent, frozen=True):
    """A server's leader or peers changed. `view` is None if it has stopped responding."""

    time: float
    server: str
    view: RaftInfo | None


class LeavingChanged(RunEvent, frozen=True):
    """A simulated node started or stopped listing a member as `leaving`."""

    time: float
    observer: str
    subject: str
    is_leaving: bool


class NetworkStalled(RunEvent, frozen=True):
    """A stall configured in the `network` section started. The fields match `StepDone`."""

    time: float
    name: str
    text: str
    nodes: Sequence[str]
    until: float


class NetworkLossSet(RunEvent, frozen=True):
    """The `network` section causes packet loss on these nodes' links for the whole run."""

    time: float
    name: str
    text: str
    nodes: Sequence[str]


class CheckDecided(RunEvent, frozen=True):
    """A check has its outcome."""

    time: float
    result: CheckResult


class AppLogged(RunEvent, frozen=True):
    """The application on a node logged a `line`. `text` also names its logger."""

    time: float
    node: str
    level: str
    text: str
    line: str = ""


class StartedConverged(RunEvent, frozen=True):
    """The cluster starts with each of these nodes listing all the others as alive."""

    time: float
    nodes: Sequence[str]


class PoolSampled(RunEvent, frozen=True):
    """The state of a modelled pool, and its traffic since the previous sample.

    Attributes:
        statuses: The number of members with each status in the list of an average running node.
        stale: The fraction of the entries in the lists of running nodes that are not correct.
        depths: The most messages in any node's queues, by kind.
        messages: The packets and connections per running node and second.
        bytes: Their bytes.
        running: The number of running nodes.
        failed_members: The number of members that at least one running node lists as failed.
        fewest_peers: The fewest running nodes that list one of those members as failed, or 0.
        most_peers: The most running nodes that list one of those members as failed, or 0.
    """

    time: float
    statuses: dict[str, float]
    stale: float
    depths: dict[str, int]
    messages: float
    bytes: int
    running: int
    failed_members: int
    fewest_peers: int
    most_peers: int


class PacketsCaptured(RunEvent, frozen=True):
    """Packets that explain a suspicion or refutation, reported some time after they were sent."""

    packets: Sequence[ShownPacket]


class AppMessagesCaptured(RunEvent, frozen=True):
    """An application's messages, reported some time after they were sent.

    `omitted` more were sent from `omitted_from` to `omitted_until`, but exceed the limits.
    """

    describe: Callable[[], Sequence[AppMessage]]
    """Returns the messages. Masking their secrets takes time, so call it only to show them."""
    omitted: int
    omitted_from: float
    omitted_until: float


OnProgress = Callable[[str], None]
"""Callback that receives a status line whenever the run enters a new phase."""


class ProgramPrinted(RunEvent, frozen=True):
    """The program on a node has printed a line."""

    time: float
    node: str
    line: str


class ProgramFinished(RunEvent, frozen=True):
    """A node's process has ended by itself, without an error."""

    time: float
    node: str


class ProgramExited(RunEvent, frozen=True):
    """A program with `restart-after` has exited by itself, and is due again in `delay` seconds."""

    time: float
    node: str
    delay: float
