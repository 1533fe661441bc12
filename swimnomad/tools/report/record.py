"""The record of a run: one class for each kind of line, and how lines are written and read.

A record is a JSON Lines file: an object that says what was run, then one array for each thing that
happened, `[time, kind, …]`, then an object with the result. See `docs/reference/records.md`.
"""

from __future__ import annotations

from collections.abc import Collection
from operator import attrgetter
from typing import Any, ClassVar, Literal

import msgspec

from swimnomad.base.names import Value
from swimnomad.errors import UsageError

VERSION = 1
"""Of the format. New kinds of lines, and new fields at their ends, need no new number."""

Seen = Literal["alive", "suspect", "failed", "left", "none"]
Transport = Literal["udp", "tcp"]
OperationOutcome = Literal["ok", "failed", "indeterminate"]


class Header(Value, frozen=True, rename={"version": "swimnomad-record"}):
    """The first line: what was run. `nodes`: how many there are at the beginning."""

    version: int
    program: str = ""
    scenario: str = ""
    description: str = ""
    backend: str = ""
    seed: int = 0
    profile: str = ""
    nodes: int = 0


class Ending(Value, frozen=True):
    """The last line: when the run ended, and its result as `run --json` writes it."""

    end: float
    result: dict[str, Any] | None = None


class RecordLine(Value, frozen=True, array_like=True, gc=False):
    """Something that happened; `time` in seconds since the cluster stood."""

    kind: ClassVar[str]
    time: float


class NodeLine(RecordLine, frozen=True, array_like=True):
    """A node gets its number, by which all other lines name it."""

    kind = "node"
    number: int
    name: str
    region: str = ""


class LifeLine(RecordLine, frozen=True, array_like=True):
    """What a node's process is from now on."""

    kind = "life"
    node: int
    life: Literal["running", "paused", "killed", "left"]


class CutLine(RecordLine, frozen=True, array_like=True):
    """A partition or a blocked link cuts a node off, or no longer does."""

    kind = "cut"
    node: int
    is_cut: bool


class StepLine(RecordLine, frozen=True, array_like=True):
    """The scenario did something: `text` in a few words, `until` when it ends by itself."""

    kind = "step"
    id: str
    word: str
    text: str
    nodes: tuple[int, ...] = ()
    until: float | None = None


class OverLine(RecordLine, frozen=True, array_like=True):
    """What a step did has ended: it was healed, or its time was up."""

    kind = "over"
    id: str


class CheckLine(RecordLine, frozen=True, array_like=True):
    """A check was decided."""

    kind = "check"
    name: str
    passed: bool
    expected: str
    measured: str


class MeetsLine(RecordLine, frozen=True, array_like=True):
    """`observer` sees all of these as alive from now on.

    Null stands for each of them: so a cluster begins whose nodes know one another.
    """

    kind = "meets"
    observer: int | None
    subjects: tuple[int, ...]


class SeesLine(RecordLine, frozen=True, array_like=True):
    """A view changed. `accuser` is a node, a name that belongs to no node, or null."""

    kind = "sees"
    observer: int
    subject: int
    seen: Seen
    incarnation: int | None = None
    accuser: int | str | None = None


class SuspicionLine(RecordLine, frozen=True, array_like=True):
    """A suspicion is over at this observer.

    `seconds_left`: how much later it would have declared the member failed.
    `is_close_call`: whether the result counts it as one; null if the record does not say.
    """

    kind = "suspicion"
    observer: int
    subject: int
    confirmations: int
    seconds_left: float
    outcome: Literal["refuted", "failed", "left"]
    is_close_call: bool | None = None


class RefutesLine(RecordLine, frozen=True, array_like=True):
    """A node answered a wrong claim about itself."""

    kind = "refutes"
    node: int
    claim: str
    accuser: int | str | None
    incarnation: int


class HealthLine(RecordLine, frozen=True, array_like=True):
    """A node's own local health; 0 is healthy."""

    kind = "health"
    node: int
    score: int


class LeadsLine(RecordLine, frozen=True, array_like=True):
    """The leader of a region from now on, null for none."""

    kind = "leads"
    node: int | None
    term: int
    region: str = ""


class OperationLine(RecordLine, frozen=True, array_like=True):
    """A client operation, invoked at `time`; `latency` is in seconds."""

    kind = "operation"
    server: int
    action: Literal["read", "write"]
    outcome: OperationOutcome
    latency: float


class SentLine(RecordLine, frozen=True, array_like=True):
    """What all nodes sent since the last such line: kind to messages and bytes."""

    kind = "sent"
    kinds: dict[str, tuple[int, int]]


class MessageLine(RecordLine, frozen=True, array_like=True):
    """One packet; `arrived` is null if it was lost."""

    kind = "message"
    source: int
    target: int
    transport: Transport
    arrived: float | None
    contents: tuple[str, ...]


class ErrorLine(RecordLine, frozen=True, array_like=True):
    """Something failed, at a node or in the run."""

    kind = "error"
    node: int | None
    text: str


KINDS = {cls.kind: cls for cls in RecordLine.__subclasses__()}
"""The class for each kind of line."""
_ROWS = {cls: attrgetter("time", "kind", *cls.__struct_fields__[1:]) for cls in KINDS.values()}
"""Makes of a line what stands in the file."""
_ENCODER = msgspec.json.Encoder()


class RunRecord(Value, frozen=True):
    """A record that was read.

    `ending` is None if the run was cut short. `lines` are in the order of the file: by time, except
    messages, which are written when their fate is known.
    """

    header: Header
    lines: tuple[RecordLine, ...]
    ending: Ending | None = None

    @property
    def names(self) -> dict[int, str]:
        """Number of each node to its name."""
        return {line.number: line.name for line in self.lines if isinstance(line, NodeLine)}


def encode_line(line: RecordLine | Header | Ending) -> bytes:
    """The line as it stands in the file, without its end."""
    return encode_lines([line])[:-1] if isinstance(line, RecordLine) else _ENCODER.encode(line)


def encode_lines(lines: Collection[RecordLine]) -> bytes:
    """Lines as they stand in the file, each with its end."""
    return _ENCODER.encode_lines([_ROWS[type(line)](line) for line in lines])


def decode_line(data: bytes) -> RecordLine | Ending | None:
    """A line after the first; None for a kind that a later version has added.

    Raises:
        UsageError: If it is none; says what is wrong.
    """
    try:
        found = msgspec.json.decode(data)
        if isinstance(found, dict):
            return msgspec.convert(found, Ending)
        if not (isinstance(found, list) and len(found) > 1 and isinstance(found[1], str)):
            raise UsageError("found no array that begins with a time and a word")
        cls = KINDS.get(found[1])
        return None if cls is None else msgspec.convert([found[0], *found[2:]], cls)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise UsageError(str(error)) from None


def decode_header(data: bytes) -> Header:
    """The first line.

    Raises:
        UsageError: If this is no record, or one of a later version.
    """
    try:
        header = msgspec.json.decode(data, type=Header)
    except (msgspec.DecodeError, UnicodeDecodeError):
        raise UsageError(
            "this is not the record of a run: its first line does not say so"
        ) from None
    if not 1 <= header.version <= VERSION:
        raise UsageError(
            f"this record has version {header.version} of the format; readable are 1 to {VERSION}"
        )
    return header
