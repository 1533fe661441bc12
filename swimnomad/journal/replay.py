"""A node from a journal once more: the same inputs to the same core, and whether it does the same.

A journal tells with which recipe a node's core was made, and every input with its time. A core
knows nothing else, so it must ask for the very effects that the journal holds; where it does not,
the program has changed since, or something got into the core that is no input.

Of a journal that was cut off, what is there must be equal.
"""

from __future__ import annotations

import json
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

import msgspec

from swimnomad.base.names import Value
from swimnomad.errors import UsageError
from swimnomad.journal.ending import JournalEnding
from swimnomad.journal.recipe import RaftRecipe, Recipe, make_core, make_raft_node
from swimnomad.journal.types import INPUTS, RAFT_INPUTS, read, read_struct
from swimnomad.journal.versions import BEFORE_MARKS, is_before_marks, line_before_marks, writer_of
from swimnomad.journal.writer import line_of_effect, line_of_raft_effect
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.swim.core import Core
from swimnomad.protocol.swim.inputs import Converge, KnownNode, Roster

LATEST = 1e10
"""Seconds: some 300 years."""


class Difference(Value, frozen=True):
    """The first line at which a replay departs from a journal; None: a line that is not there."""

    line: int
    expected: str | None
    """What the journal says."""
    found: str | None
    """What the core asked for."""


class Replay(Value, frozen=True):
    """How a replay went; the numbers with `raft` are of the Raft core, if the node had one.

    A server's duties are not in the journal: what they asked of Raft is among its inputs. `cut`
    says what is missing if the journal was read to its end and is not whole. `written_by` is
    the version that wrote the journal.
    """

    inputs: int
    effects: int
    difference: Difference | None
    raft_inputs: int = 0
    raft_effects: int = 0
    cut: str | None = None
    written_by: str = ""


LineOfEffect = Callable[[float, str, object], str | None]
ReadInput = Callable[[dict[str, Any], str], object]


class _Player:
    """A core that is given its inputs again, and its effects that are still to be found."""

    def __init__(self, name: str, line_of: LineOfEffect) -> None:
        self.name = name
        self.core: Core | RaftNode | None = None
        self.inputs = 0
        self.effects = 0
        self.pending: deque[str] = deque()
        self.line_of = line_of

    def feed(self, line: dict[str, Any], read_input: ReadInput, where: str) -> None:
        if self.core is None:
            raise UsageError(f"{where}: an input of a node that does not run")
        incoming: Any = read_input(line, where)
        with _told_of_line(where):
            now = _time(line["time"])
            clock = _time(line.get("clock", now))
        try:
            effects: Iterable[object] = self.core.handle(incoming, clock)
        except UsageError as error:
            raise UsageError(f"{where}: the core refuses this input: {error}") from None
        except Exception as error:
            error.add_note(f"{where} of the journal: node {self.name} given {incoming!r}"[:2000])
            raise
        self.inputs += 1
        self.pending.extend(filter(None, (self.line_of(now, self.name, one) for one in effects)))

    def compare(self, text: str, number: int) -> Difference | None:
        found = self.pending.popleft() if self.pending else None
        if found == text:
            self.effects += 1
            return None
        return Difference(number, text.rstrip("\n"), found and found.rstrip("\n"))

    def leftover(self, number: int) -> Difference | None:
        """An effect that the journal should have held before this line."""
        return Difference(number, None, self.pending[0].rstrip("\n")) if self.pending else None


class _Node:
    """The node being replayed: its gossip core, and its Raft core if it has one."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.boots = 0
        self.written_by = ""
        self.gossip = _Player(name, line_of_effect)
        self.raft = _Player(name, line_of_raft_effect)
        self.rosters: dict[int, Roster] = {}

    def take(self, line: dict[str, Any], text: str, number: int) -> Iterator[Difference | None]:
        """Take one line about the node."""
        where = f"line {number}"
        if "effect" in line:
            yield self.gossip.compare(text, number)
            return
        if "raft_effect" in line:
            yield self.raft.compare(text, number)
            return
        yield self.gossip.leftover(number)
        yield self.raft.leftover(number)
        fault = line.get("fault")
        if "input" in line:
            self.gossip.feed(line, self._gossip_input, where)
        elif "raft_input" in line:
            self.raft.feed(line, _raft_input, where)
        elif fault == "boot":
            self._boot(line, where)
        elif fault == "raft-boot":
            with _told_of_line(where):
                self._boot_raft(line["recipe"])
        elif fault in ("kill", "stop"):
            self.gossip.core = self.raft.core = None
        elif "fault" not in line:
            raise UsageError(f"{where}: neither an input nor an effect nor a fault")

    def _boot(self, line: dict[str, Any], where: str) -> None:
        if line.get("recipe") is None:
            raise UsageError(f"{where}: this node's core is of no kind that can be made again")
        with _told_of_line(where):
            self.gossip.core = make_core(read_struct(Recipe, line["recipe"]))
        self.boots += 1

    def _boot_raft(self, fields: Mapping[str, Any]) -> None:
        recipe, is_early = read_struct(RaftRecipe, fields), is_before_marks(fields)
        self.raft.core = make_raft_node(recipe, recalls=not is_early)
        if is_early:
            self.written_by = BEFORE_MARKS
            self.raft.line_of = line_before_marks

    def _gossip_input(self, line: dict[str, Any], where: str) -> object:
        kind = _kind_of(INPUTS, line["input"], where)
        with _told_of_line(where):
            return (
                Converge(self.rosters[line["roster"]])
                if kind is Converge
                else _read_fields(kind, line)
            )


def _time(value: float) -> float:
    """A time that a clock can show: with others, cores cannot compute their next ticks."""
    time = float(value)
    if not abs(time) <= LATEST:
        raise ValueError(f"{value!r} is no time in seconds")
    return time


def _raft_input(line: dict[str, Any], where: str) -> object:
    kind = _kind_of(RAFT_INPUTS, line["raft_input"], where)
    with _told_of_line(where):
        return _read_fields(kind, line)


def _kind_of(
    kinds: Mapping[str, type[msgspec.Struct]], name: object, where: str
) -> type[msgspec.Struct]:
    kind = kinds.get(str(name))
    if kind is None:
        raise UsageError(f"{where}: {name!r} is no input of a core")
    return kind


def _read_fields(kind: type, line: Mapping[str, Any]) -> object:
    return read_struct(kind, {key.removesuffix("_"): value for key, value in line.items()})


def replay(lines: Iterable[str], node: str) -> Replay:
    """Replay a node from the lines of a journal, up to the first difference.

    Raises:
        UsageError: If they are no journal of this format, or the node cannot be replayed from it;
            names the line.
    """
    one, ending = _Node(node), JournalEnding()
    difference = None
    for difference in _differences(ending, lines, one):
        if difference is not None:
            break
    if not one.boots:
        raise UsageError(f"no node {node!r} boots in this journal")
    gossip, raft = one.gossip, one.raft
    cut = ending.cut if difference is None else None
    return Replay(
        gossip.inputs, gossip.effects, difference, raft.inputs, raft.effects, cut, one.written_by
    )


def _differences(
    ending: JournalEnding, lines: Iterable[str], one: _Node
) -> Iterator[Difference | None]:
    mark = f'"node":{json.dumps(one.name)},'
    number = 0
    for number, text in enumerate(ending.watch(lines), 1):
        where = f"line {number}"
        if number == 1:
            one.written_by = writer_of(_parse(text, where))
        elif text.startswith('{"roster"'):
            line = _parse(text, where)
            with _told_of_line(where):
                one.rosters[line["roster"]] = Roster(read(line["nodes"], tuple[KnownNode, ...]))
        elif mark in text[:300]:
            line = _parse(text, where)
            if line.get("node") == one.name:
                yield from one.take(line, text, number)
    if not number:
        raise UsageError("an empty file is no journal")
    if ending.cut is None:
        yield one.gossip.leftover(number + 1)
        yield one.raft.leftover(number + 1)


@contextmanager
def _told_of_line(where: str) -> Iterator[None]:
    """Turn whatever comes of a line with wrong or missing values into a refusal of that line."""
    try:
        yield
    except UsageError as error:
        raise UsageError(f"{where}: {error}") from None
    except (KeyError, TypeError, ValueError, AttributeError, OverflowError) as error:
        found = f"{type(error).__name__}: {error}"[:200]
        raise UsageError(f"{where}: not a line of a journal: {found}") from None


def _parse(text: str, where: str) -> dict[str, Any]:
    try:
        line = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise UsageError(f"{where}: not a line of a journal: {error}") from None
    if not isinstance(line, dict):
        raise UsageError(f"{where}: not a line of a journal")
    return line
