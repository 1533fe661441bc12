"""The record format: a class for each kind of line, with encoding and decoding.

A record is a JSON Lines file: a header object, one array `[time, kind, …]` per event, and a final
object with the result. See `docs/reference/records.md`.
"""

from collections.abc import Collection
from operator import attrgetter
from typing import Any, ClassVar, Literal

import msgspec

from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.scenario.facts.events import Outcome
from swimnomad.scenario.facts.messages import OperationOutcome

VERSION = 1
"""The format version. Adding a kind of line or a trailing field does not change it."""

Seen = Literal["alive", "suspect", "failed", "left", "none"]
Transport = Literal["udp", "tcp"]


class Header(Value, frozen=True, rename={"version": "swimnomad-record"}):
    """The first line of a record, which describes the run. `nodes` is the initial cluster size."""

    version: int
    program: str = ""
    scenario: str = ""
    description: str = ""
    backend: str = ""
    seed: int = 0
    profile: str = ""
    nodes: int = 0


class Ending(Value, frozen=True):
    """The last line of a record: the end time, and the result as written by `run --json`."""

    end: float
    result: dict[str, Any] | None = None


class RecordLine(Value, frozen=True, array_like=True, gc=False):
    """An event in a record. `time` is in seconds since the cluster became ready."""

    kind: ClassVar[str]
    time: float


class NodeLine(RecordLine, frozen=True, array_like=True):
    """A node declaration, which assigns the number that other lines use to refer to it."""

    kind = "node"
    number: int
    name: str
    region: str = ""


class LifeLine(RecordLine, frozen=True, array_like=True):
    """A change in the state of a node's process."""

    kind = "life"
    node: int
    life: Literal["running", "paused", "killed", "left"]


class CutLine(RecordLine, frozen=True, array_like=True):
    """A node became isolated by a partition or blocked link, or was reconnected."""

    kind = "cut"
    node: int
    is_cut: bool


class StepLine(RecordLine, frozen=True, array_like=True):
    """A scenario step ran. `text` describes it, and `until` is when its effect expires."""

    kind = "step"
    id: str
    word: str
    text: str
    nodes: tuple[int, ...] = ()
    until: float | None = None


class OverLine(RecordLine, frozen=True, array_like=True):
    """A step's effect ended, because it was healed or expired."""

    kind = "over"
    id: str


class CheckLine(RecordLine, frozen=True, array_like=True):
    """A check has its outcome. One that is `unknown` has neither passed nor failed."""

    kind = "check"
    name: str
    passed: bool
    expected: str
    measured: str
    unknown: bool = False

    @property
    def outcome(self) -> Outcome:
        """Whether the check has passed, has failed, or is unknown."""
        return "passed" if self.passed else "unknown" if self.unknown else "failed"


class MeetsLine(RecordLine, frozen=True, array_like=True):
    """`observer` marked all the `subjects` alive.

    A null observer stands for all the subjects, for example when a cluster starts converged.
    """

    kind = "meets"
    observer: int | None
    subjects: tuple[int, ...]


class SeesLine(RecordLine, frozen=True, array_like=True):
    """A member's status changed at an observer. `accuser` is a node, an unknown name, or null."""

    kind = "sees"
    observer: int
    subject: int
    seen: Seen
    incarnation: int | None = None
    accuser: int | str | None = None


class SuspicionLine(RecordLine, frozen=True, array_like=True):
    """A suspicion ended at an observer.

    Attributes:
        seconds_left: Time that remained before the member would have been marked failed.
        is_close_call: Whether the result counts it as a close call; null if not recorded.
        fault: With the remaining fields, the cause of a close call, as in the result. All four
            are null in any other line.
    """

    kind = "suspicion"
    observer: int
    subject: int
    confirmations: int
    seconds_left: float
    outcome: Literal["refuted", "failed", "left"]
    is_close_call: bool | None = None
    fault: str | None = None
    fault_node: int | None = None
    fault_start_s: float | None = None
    fault_had_ended: bool | None = None

    @property
    def has_cause(self) -> bool:
        """Whether the cause is recorded, even if that is no fault."""
        return self.fault_had_ended is not None


class RefutesLine(RecordLine, frozen=True, array_like=True):
    """A node refuted a false claim about itself."""

    kind = "refutes"
    node: int
    claim: str
    accuser: int | str | None
    incarnation: int


class HealthLine(RecordLine, frozen=True, array_like=True):
    """A node's Lifeguard health score changed; 0 is healthy."""

    kind = "health"
    node: int
    score: int


class LeadsLine(RecordLine, frozen=True, array_like=True):
    """A region's leader changed; null means that it has no leader."""

    kind = "leads"
    node: int | None
    term: int
    region: str = ""


class FollowsLine(RecordLine, frozen=True, array_like=True):
    """A server's leader or Raft peers changed. Each is a node, or an address that no node has.

    `peers` is null if the server has stopped responding.
    """

    kind = "follows"
    node: int
    leader: int | str | None
    peers: tuple[int | str, ...] | None


class LeavingLine(RecordLine, frozen=True, array_like=True):
    """An observer started or stopped listing a member as `leaving`, which `sees` shows as alive."""

    kind = "leaving"
    observer: int
    subject: int
    is_leaving: bool


class OperationLine(RecordLine, frozen=True, array_like=True):
    """A client operation, invoked at `time`; `latency` is in seconds."""

    kind = "operation"
    server: int
    action: Literal["read", "write"]
    outcome: OperationOutcome
    latency: float


class SentLine(RecordLine, frozen=True, array_like=True):
    """Cluster-wide message and byte counts by message type, since the last traffic line."""

    kind = "sent"
    kinds: dict[str, tuple[int, int]]


class QueuesLine(RecordLine, frozen=True, array_like=True):
    """The most messages in any node's queues, by kind, from `since` until this line."""

    kind = "queues"
    depths: dict[str, int]
    since: float
    is_notable: bool


class PoolLine(RecordLine, frozen=True, array_like=True):
    """A sample of a modelled pool, with the fields of `PoolSampled`.

    The last four are null in a record that was written before they were added.
    """

    kind = "pool"
    statuses: dict[str, float]
    stale: float
    depths: dict[str, int]
    messages: float
    bytes: int
    running: int | None = None
    failed_members: int | None = None
    fewest_peers: int | None = None
    most_peers: int | None = None


class MessageLine(RecordLine, frozen=True, array_like=True):
    """A single packet. `arrived` is null if it was lost.

    For an application's message, `app_bytes` is its size, and `contents` has the start of its text.
    """

    kind = "message"
    source: int
    target: int
    transport: Transport
    arrived: float | None
    contents: tuple[str, ...]
    app_bytes: int | None = None


class OmittedLine(RecordLine, frozen=True, array_like=True):
    """The application sent `count` messages from `time` to `until` that are not in the record."""

    kind = "omitted"
    until: float
    count: int


class ErrorLine(RecordLine, frozen=True, array_like=True):
    """An error at a node or in the run itself."""

    kind = "error"
    node: int | None
    text: str


class AppLogLine(RecordLine, frozen=True, array_like=True):
    """A line that the application on a node logged."""

    kind = "log"
    node: int
    level: str
    text: str


KINDS = {cls.kind: cls for cls in RecordLine.__subclasses__()}
"""The class for each kind of line."""
_ROWS = {cls: attrgetter("time", "kind", *cls.__struct_fields__[1:]) for cls in KINDS.values()}
"""For each line class, a function that returns the fields in file order."""
_ENCODER = msgspec.json.Encoder()


class RunRecord(Value, frozen=True):
    """A parsed record.

    `ending` is None if the run was interrupted. `lines` are in file order, which is chronological
    except for messages: those are written when they are delivered or lost.
    """

    header: Header
    lines: tuple[RecordLine, ...]
    ending: Ending | None = None

    @property
    def names(self) -> dict[int, str]:
        """Node names by number."""
        return {line.number: line.name for line in self.lines if isinstance(line, NodeLine)}


def encode_line(line: RecordLine | Header | Ending) -> bytes:
    """Encode one line as JSON, without a trailing newline."""
    return encode_lines([line])[:-1] if isinstance(line, RecordLine) else _ENCODER.encode(line)


def encode_lines(lines: Collection[RecordLine]) -> bytes:
    """Encode lines as JSON, each followed by a newline."""
    return _ENCODER.encode_lines([_ROWS[type(line)](line) for line in lines])


def decode_line(data: bytes) -> RecordLine | Ending | None:
    """Decode any line but the header; return None for a kind added by a later version.

    Raises:
        UsageError: If the line is malformed.
    """
    try:
        found = msgspec.json.decode(data)
        if isinstance(found, dict):
            return msgspec.convert(found, Ending)
        if not (isinstance(found, list) and len(found) > 1 and isinstance(found[1], str)):
            raise UsageError("expected an array that starts with a time and an event kind")
        cls = KINDS.get(found[1])
        return None if cls is None else msgspec.convert([found[0], *found[2:]], cls)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise UsageError(str(error)) from None


def decode_header(data: bytes) -> Header:
    """Decode the first line of a record.

    Raises:
        UsageError: If the line is not a record header, or the version is unsupported.
    """
    try:
        header = msgspec.json.decode(data, type=Header)
    except msgspec.DecodeError, UnicodeDecodeError:
        raise UsageError("not a run record: the first line is not a record header") from None
    if not 1 <= header.version <= VERSION:
        raise UsageError(
            f"unsupported record format version {header.version}; the latest supported is {VERSION}"
        )
    return header
