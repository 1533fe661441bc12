"""Execution traces in the Go 1.23 format, readable by `go tool trace` 1.23 and later.

A file consists of a header followed by batches. A batch holds either the clock's frequency,
strings, stacks, or events of one thread. An event consists of its type, the time since the previous
event, and its arguments, all as varints. This writer has one thread and one generation.

Source: Go 1.26, src/internal/trace: tracev2/events.go, batch.go (readBatch), generation.go.
"""

import enum
from collections.abc import Hashable

from swimnomad.nomad.telemetry.pprof import CodeFrame, Stack, varint

HEADER = b"go 1.23 trace\0\0\0"
THREAD = 1
NO_THREAD = 2**64 - 1

# Go's reader rejects a file that exceeds one of these.
BATCH_BYTES_MAX = 64 * 1024
STRING_BYTES_MAX = 1024
FRAMES_MAX = 128

_GENERATION = 1


class GoEvent(enum.IntEnum):
    """The event types that this module writes, with their arguments."""

    BATCH = 1  # generation, thread, time, length
    STACKS = 2
    STACK = 3  # ID, frames, and for each frame: address, function, file, line
    STRINGS = 4
    STRING = 5  # ID, length, bytes
    FREQUENCY = 8  # ticks per second
    PROCS_CHANGE = 9  # Ps, stack
    PROC_START = 10  # P, sequence number
    PROC_STOP = 11
    PROC_STATUS = 13  # P, status
    CREATE = 14  # goroutine, its stack, the creator's stack
    START = 16  # goroutine, sequence number
    DESTROY = 17
    STOP = 19  # reason, stack
    BLOCK = 20  # reason, stack
    UNBLOCK = 21  # goroutine, sequence number, the waker's stack
    LOG = 44  # user task, category, message, stack
    STATUS = 48  # goroutine, thread, status, stack


class GoStatus(enum.IntEnum):
    """The states of a goroutine."""

    RUNNABLE = 1
    RUNNING = 2
    WAITING = 4


class GoTraceWriter:
    """A writer for trace events, which must be added in time order. `size` is in bytes."""

    def __init__(self, start_ns: int) -> None:
        self.size = 0
        self._last_ns = start_ns
        self._strings: dict[str, int] = {}
        self._frames: dict[CodeFrame, int] = {}
        self._stacks: dict[Stack, int] = {}
        # The start time and contents of each batch, keyed by the prefix of its batch type.
        self._batches: dict[bytes, list[tuple[int, bytearray]]] = {}
        self._append(_varints(GoEvent.FREQUENCY), varint(10**9))

    def event(self, kind: GoEvent, time_ns: int, *arguments: int) -> None:
        """Add an event; strings and stacks are given by their IDs, 0 for none."""
        self._append(b"", _varints(kind, time_ns - self._last_ns, *arguments))
        self._last_ns = time_ns

    def string(self, text: str) -> int:
        """Intern a string and return its ID."""
        if text not in self._strings:
            data = text.encode("utf-8", "replace")[:STRING_BYTES_MAX]
            head = _varints(GoEvent.STRING, _id_in(self._strings, text), len(data))
            self._append(_varints(GoEvent.STRINGS), head + data)
        return self._strings[text]

    def stack(self, stack: Stack) -> int:
        """Intern a stack and return its ID."""
        if len(stack) > FRAMES_MAX:  # The outermost frame names the goroutine.
            stack = (*stack[: FRAMES_MAX - 1], stack[-1])
        if stack not in self._stacks:
            entry = _varints(GoEvent.STACK, _id_in(self._stacks, stack), len(stack))
            for frame in stack:
                function, file = self.string(frame.function), self.string(frame.file)
                entry += _varints(_id_in(self._frames, frame), function, file, frame.line)
            self._append(_varints(GoEvent.STACKS), entry)
        return self._stacks[stack]

    def encode(self) -> bytes:
        """Return the complete trace file."""
        return HEADER + b"".join(
            _varints(GoEvent.BATCH, _GENERATION, THREAD, time_ns, len(contents)) + contents
            for batches in self._batches.values()
            for time_ns, contents in batches
        )

    def _append(self, prefix: bytes, entry: bytes) -> None:
        batches = self._batches.setdefault(prefix, [])
        if not batches or len(batches[-1][1]) + len(entry) > BATCH_BYTES_MAX:
            batches.append((self._last_ns, bytearray(prefix)))
        batches[-1][1].extend(entry)
        self.size += len(entry)


def _id_in[Key: Hashable](table: dict[Key, int], key: Key) -> int:
    return table.setdefault(key, len(table) + 1)


def _varints(*numbers: int) -> bytes:
    return b"".join(map(varint, numbers))
