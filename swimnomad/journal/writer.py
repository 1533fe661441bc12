"""The journal writer: one JSON line per input, effect and fault, plus a running hash.

The same seed produces the same bytes: fields are in class order, bytes are hex, and times use the
shortest representation that round-trips. No line depends on the process, its hash seed or its
memory layout.

A closed journal ends with an end marker. A journal without one was truncated by a killed process or
a full disk.
"""

import hashlib
from collections.abc import Callable, Iterable
from functools import lru_cache
from pathlib import Path

from swimnomad.base.names import MEMBERS_CACHED
from swimnomad.base.output_kinds import SIMULATED_JOURNAL, OutputKind
from swimnomad.base.outputs import OutputFile
from swimnomad.base.version import __version__
from swimnomad.errors import DISK_FULL
from swimnomad.journal.rendering import render, render_number, rest_of_line
from swimnomad.protocol.swim.inputs import Converge, Roster

FORMAT = 12
"""The journal format version; increment it when the meaning of a line changes."""
FLUSH_LINES = 512

OnLines = Callable[[Iterable[str]], None]
"""A reader that is given the lines of a journal whenever they are flushed."""
_render_name = lru_cache(maxsize=MEMBERS_CACHED)(render)


class Journal:
    """A journal that hashes its lines and optionally writes them to an owner-only file.

    If the process is killed, up to `FLUSH_LINES` unflushed lines are lost.

    With `on_disk_full`, a full disk is not an error: the partial file is removed to free its
    space, the function is called, and hashing continues.

    Raises:
        OSError: If the file cannot be written. All further writes are skipped.
    """

    def __init__(
        self,
        seed: int | str,
        path: Path | None = None,
        on_disk_full: Callable[[OSError], None] | None = None,
        on_lines: OnLines | None = None,
        kind: OutputKind = SIMULATED_JOURNAL,
    ) -> None:
        self._on_lines = on_lines
        self._hash = hashlib.sha256()
        self._on_disk_full = on_disk_full
        self._file: OutputFile | None = None
        try:
            self._file = OutputFile(path, kind) if path else None
        except OSError as error:
            self._give_up(error)
        header = f'"journal":{FORMAT},"seed":{render(seed)},"program":{render(__version__)}'
        self._lines: list[str] = [f"{{{header}}}\n"]
        self._flushed = 0
        self._last_start = -1.0, "", ""
        """Time, node and prefix of the last line. An input and its effects share a prefix."""
        self._rosters: dict[Roster, int] = {}

    def input(self, now: float, node: str, incoming: object, clock: float | None = None) -> None:
        """Record an input that is about to be passed to a core.

        `clock` is the time passed to the core, if it differs from `now`.
        """
        start = self._start(now, node)
        if clock is not None:
            start = f'{start}clock":{clock!r},"'
        if type(incoming) is Converge:
            number = self._roster_number(incoming.roster)
            fields = f'"roster":{number},"randomizes_phases":{render(incoming.randomizes_phases)}'
            self._add(f'{start}input":"Converge",{fields}}}\n')
        else:
            self._add(f'{start}input":{rest_of_line(incoming)}')

    def effects(self, now: float, node: str, effects: Iterable[object]) -> None:
        """Record the effects that a core returned for the last input."""
        self._add_each(self._start(now, node) + 'effect":', effects)

    def raft_input(self, now: float, node: str, incoming: object, clock: float | None) -> None:
        """Record an input that is about to be passed to a Raft core; see `input`."""
        start = self._start(now, node)
        if clock is not None:
            start = f'{start}clock":{clock!r},"'
        self._add(f'{start}raft_input":{rest_of_line(incoming)}')

    def raft_effects(self, now: float, node: str, effects: Iterable[object]) -> None:
        """Record the effects that a Raft core returned for the last input."""
        self._add_each(self._start(now, node) + 'raft_effect":', effects)

    def step(self, now: float, node: str, incoming: object, effects: Iterable[object]) -> None:
        """Record an input and its effects, for a driver that shares the core's clock."""
        self.input(now, node, incoming)
        self.effects(now, node, effects)

    def fault(self, now: float, node: str, fault: str, **details: object) -> None:
        """Record a fault on `node`, such as a kill, a pause, a dropped packet or a link rule."""
        fields = "".join(f',"{key}":{render(value)}' for key, value in details.items())
        self._add(f'{self._start(now, node)}fault":{render(fault)}{fields}}}\n')

    def sha256(self) -> str:
        """Return the hex SHA-256 that the file would have if it were closed now."""
        self.flush()
        whole = self._hash.copy()
        whole.update(self._end_line())
        return whole.hexdigest()

    def flush(self) -> None:
        """Write buffered lines to the OS, so that they survive if the process is killed."""
        lines, self._lines = self._lines, []
        data = "".join(lines).encode("ascii")
        self._flushed += len(lines)
        self._hash.update(data)
        self._write(data)
        if self._on_lines is not None:
            self._on_lines(lines)

    def close(self) -> None:
        """Flush the remaining lines, write the end marker and close the file."""
        self.flush()
        self._write(self._end_line())
        if self._file:
            try:
                self._file.finish()
            except OSError as error:
                self._give_up(error)
            self._file = None

    def _roster_number(self, roster: Roster) -> int:
        """Return a roster's number, writing its definition line on first use."""
        number = self._rosters.get(roster)
        if number is None:
            number = self._rosters[roster] = len(self._rosters) + 1
            self._add(f'{{"roster":{number},"nodes":{render(roster.nodes)}}}\n')
        return number

    def _start(self, now: float, node: str) -> str:
        last_time, last_node, start = self._last_start
        if now != last_time or node != last_node:
            start = f'{{"time":{render_number(now)},"node":{_render_name(node)},"'
            self._last_start = now, node, start
        return start

    def _add_each(self, start: str, values: Iterable[object]) -> None:
        lines = self._lines
        for value in values:
            lines.append(start + rest_of_line(value))
        if len(lines) >= FLUSH_LINES:
            self.flush()

    def _add(self, line: str) -> None:
        self._lines.append(line)
        if len(self._lines) >= FLUSH_LINES:
            self.flush()

    def _end_line(self) -> bytes:
        """Return the end marker, which holds the number of preceding lines."""
        return f'{{"end":{self._flushed}}}\n'.encode()

    def _write(self, data: bytes) -> None:
        if self._file is None:
            return
        try:
            self._file.write(data)
            self._file.flush()
        except OSError as error:
            self._give_up(error)

    def _give_up(self, error: OSError) -> None:
        """Continue without the file if the caller allows it; otherwise raise `error`."""
        on_disk_full = self._on_disk_full if error.errno in DISK_FULL else None
        if self._file is not None:
            self._file.abandon(keeps_log=on_disk_full is None)
            self._file = None
        if on_disk_full is None:
            raise error
        on_disk_full(error)


def line_of_effect(now: float, node: str, effect: object) -> str:
    """Return the journal line for a gossip effect."""
    return f'{{"time":{now!r},"node":{render(node)},"effect":{rest_of_line(effect)}'


def line_of_raft_effect(now: float, node: str, effect: object) -> str:
    """Return the journal line for a Raft effect."""
    return f'{{"time":{now!r},"node":{render(node)},"raft_effect":{rest_of_line(effect)}'
