"""Encoding of profiles as text and as files for `go tool pprof`.

The files are gzipped protobuf. No maintained library writes them, and only a small part of protobuf
is needed: varints and length-delimited fields.

Source: github.com/google/pprof proto/profile.proto; for the text, Go's runtime/pprof.
"""

import gzip
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from swimnomad.base.values import Value

Kind = tuple[str, str]
"""A sample type and its unit, such as `("cpu", "nanoseconds")`."""


class CodeFrame(NamedTuple):
    """A stack frame. `first_line` is the line on which the function starts.

    Unknown line numbers are 0.
    """

    function: str
    file: str = ""
    line: int = 0
    first_line: int = 0


Stack = tuple[CodeFrame, ...]
"""The frames of a call stack, innermost first."""


class Samples(Value, frozen=True):
    """The samples of a profile.

    `stacks` has one value for each of `kinds`. One sample represents `period` units of
    `period_kind`. `time_ns` is the profile's start as Unix time in nanoseconds, and `duration_ns`
    is its length.
    """

    kinds: tuple[Kind, ...]
    stacks: Mapping[Stack, tuple[int, ...]]
    period_kind: Kind
    period: int = 1
    time_ns: int = 0
    duration_ns: int = 0


class Activity(Value, frozen=True):
    """The current state and stack of a task or thread."""

    name: str
    state: str
    stack: Stack


def count_stacks(kind: str, activities: Iterable[Activity]) -> Samples:
    """Count tasks or threads by stack."""
    counts: dict[Stack, int] = {}
    for activity in activities:
        counts[activity.stack] = counts.get(activity.stack, 0) + 1
    stacks = {stack: (count,) for stack, count in counts.items()}
    return Samples(((kind, "count"),), stacks, (kind, "count"))


def encode_samples(samples: Samples) -> bytes:
    """Encode samples as a pprof file."""
    return gzip.compress(_ProfileWriter().write(samples), compresslevel=6, mtime=0)


def samples_text(name: str, samples: Samples) -> str:
    """Format samples as text, heaviest first, with each frame's function, file and line.

    Samples with two values (objects and bytes) use Go's heap profile format, and others use its
    count format. Frame numbers take the place of addresses.
    """
    numbers: dict[CodeFrame, int] = {}
    totals = [sum(values) for values in zip(*samples.stacks.values(), strict=True)]
    totals = totals or [0] * len(samples.kinds)
    if len(totals) == 1:
        lines = [f"{name} profile: total {totals[0]}"]
    else:
        lines = [f"heap profile: {_heap_counts(totals)} @ heap/{samples.period}"]
    heaviest = sorted(samples.stacks.items(), key=lambda entry: entry[1][::-1], reverse=True)
    for stack, values in heaviest:
        places = [numbers.setdefault(frame, len(numbers) + 1) for frame in stack]
        counted = str(values[0]) if len(values) == 1 else _heap_counts(values)
        lines.append(f"{counted} @ {' '.join(map(hex, places))}")
        lines += [
            f"#\t{number:#x}\t{frame.function}+0x0\t{frame.file}:{frame.line}"
            for number, frame in zip(places, stack, strict=True)
        ]
        lines.append("")
    return "\n".join(lines) + "\n"


def activities_text(activities: Iterable[Activity]) -> str:
    """Format each task or thread like a goroutine in a Go panic."""
    parts = []
    for number, activity in enumerate(activities, 1):
        lines = [f"goroutine {number} [{activity.state}, {activity.name}]:"]
        for frame in activity.stack:
            lines += [f"{frame.function}()", f"\t{frame.file}:{frame.line} +0x0"]
        parts.append("\n".join(lines) + "\n")
    return "\n".join(parts)


def _heap_counts(values: Iterable[int]) -> str:
    """Format objects and bytes twice, because Go reports both in-use and total allocations."""
    objects, size = values
    return f"{objects}: {size} [{objects}: {size}]"


class _ProfileWriter:
    """A writer for one `Profile` message, which deduplicates strings, functions and locations."""

    def __init__(self) -> None:
        self._texts = {"": 0}
        self._functions: dict[tuple[str, str, int], int] = {}
        self._locations: dict[CodeFrame, int] = {}
        self._tables = bytearray()

    def write(self, samples: Samples) -> bytes:
        written = bytearray()
        for kind in samples.kinds:
            written += _record(1, self._kind(kind))
        for stack, values in samples.stacks.items():
            places = b"".join(varint(self._location(frame)) for frame in stack)
            numbers = b"".join(map(varint, values))
            written += _record(2, _record(1, places) + _record(2, numbers))
        # Declare one mapping that already has function names, files and lines. Otherwise pprof
        # would look for a binary with symbols.
        names = _number(5, self._text("python"))
        written += _record(3, _number(1, 1) + names + b"".join(_number(n, 1) for n in (7, 8, 9)))
        written += self._tables
        written += _number(9, samples.time_ns) + _number(10, samples.duration_ns)
        written += _record(11, self._kind(samples.period_kind)) + _number(12, samples.period)
        for text in self._texts:  # Written last, when the string table is complete.
            written += _record(6, text.encode("utf-8", "replace"))
        return bytes(written)

    def _kind(self, kind: Kind) -> bytes:
        return _number(1, self._text(kind[0])) + _number(2, self._text(kind[1]))

    def _text(self, text: str) -> int:
        return self._texts.setdefault(text, len(self._texts))

    def _location(self, frame: CodeFrame) -> int:
        known = self._locations.get(frame)
        if known is not None:
            return known
        number = self._locations[frame] = len(self._locations) + 1
        line = _number(1, self._function(frame)) + _number(2, frame.line)
        self._tables += _record(4, _number(1, number) + _number(2, 1) + _record(4, line))
        return number

    def _function(self, frame: CodeFrame) -> int:
        key = (frame.function, frame.file, frame.first_line)
        known = self._functions.get(key)
        if known is not None:
            return known
        number = self._functions[key] = len(self._functions) + 1
        name = self._text(frame.function)
        self._tables += _record(
            5,
            _number(1, number)
            + _number(2, name)
            + _number(3, name)
            + _number(4, self._text(frame.file))
            + _number(5, frame.first_line),
        )
        return number


def _number(field: int, value: int) -> bytes:
    return varint(field << 3) + varint(value) if value else b""


def _record(field: int, content: bytes | bytearray) -> bytes:
    """Encode a length-delimited protobuf field."""
    return varint(field << 3 | 2) + varint(len(content)) + content


def varint(value: int) -> bytes:
    """Encode a non-negative integer as a protobuf varint."""
    if value < 0x80:
        return bytes((value,))
    written = bytearray()
    while value >= 0x80:
        written.append(value & 0x7F | 0x80)
        value >>= 7
    written.append(value)
    return bytes(written)
