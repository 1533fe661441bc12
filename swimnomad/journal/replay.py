"""Replay of one node from a journal, checking that it produces the same effects.

A journal records each core's recipe and every input with its time. A core depends on nothing else,
so it must reproduce the recorded effects exactly. A difference means that the code has changed or
that the core has a source of nondeterminism.

A truncated journal is compared up to its last complete line.
"""

import json
import re
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

import msgspec

from swimnomad.base.user_code import Module, Reference
from swimnomad.base.values import Value
from swimnomad.base.version import __version__
from swimnomad.errors import UsageError
from swimnomad.journal.ending import JournalEnding
from swimnomad.journal.hex_text import written_out
from swimnomad.journal.lines import errors_at, parse_line, read_fields, time_of
from swimnomad.journal.raft_recipe import RaftRecipe
from swimnomad.journal.recipe import make_core, read_recipe, with_policy
from swimnomad.journal.types import INPUTS, RAFT_INPUTS, read, read_struct
from swimnomad.journal.versions import (
    BEFORE_MARKS,
    LAST_WITH_PLAIN_HEX,
    is_before_marks,
    line_before_marks,
    make_raft_node,
    restore_rules,
    writer_of,
)
from swimnomad.journal.writer import FORMAT, line_of_effect, line_of_raft_effect
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.swim.config import PolicyChoice
from swimnomad.protocol.swim.effects import Core
from swimnomad.protocol.swim.inputs import Converge, KnownNode, Roster

_WORDING = re.compile(r'"(?:reason|text)":"(?:[^"\\]|\\.)*"')
"""The human-readable fields of Raft effects, which may be reworded between versions."""


class Difference(Value, frozen=True):
    """The first mismatch between a replay and the journal. None means that a line is missing."""

    line: int
    expected: str | None
    """The line recorded in the journal."""
    found: str | None
    """The line produced by the replay."""


class Replay(Value, frozen=True):
    """The result of a replay. The `raft_` counts are for the node's Raft core, if any.

    Leader duties are not replayed; their requests appear as Raft inputs. `cut` describes the
    truncation if the journal was read to the end and is incomplete. `written_by` is the version
    that wrote the journal. `changed_module` is the module of the node's policy, if its source has
    changed since then.
    """

    inputs: int
    effects: int
    difference: Difference | None
    raft_inputs: int = 0
    raft_effects: int = 0
    cut: str | None = None
    written_by: str = ""
    changed_module: str | None = None


LineOfEffect = Callable[[float, str, object], str | None]
ReadInput = Callable[[dict[str, Any], str], object]


class _Player:
    """A core being replayed, with the effects that have yet to be matched to journal lines."""

    def __init__(self, name: str, line_of: LineOfEffect) -> None:
        self.name = name
        self.core: Core | RaftNode | None = None
        self.inputs = 0
        self.effects = 0
        self.pending: deque[str] = deque()
        self.line_of = line_of

    def feed(self, line: dict[str, Any], read_input: ReadInput, where: str) -> None:
        if self.core is None:
            raise UsageError(f"{where}: input for a node that is not running")
        incoming: Any = read_input(line, where)
        with errors_at(where):
            now = time_of(line["time"])
            clock = time_of(line.get("clock", now))
        try:
            effects: Iterable[object] = self.core.handle(incoming, clock)
        except UsageError as error:
            raise UsageError(f"{where}: the core rejected this input: {error}") from None
        except Exception as error:
            error.add_note(f"journal {where}: node {self.name} was handling {incoming!r}"[:2000])
            raise
        self.inputs += 1
        self.pending.extend(filter(None, (self.line_of(now, self.name, one) for one in effects)))

    def compare(
        self, text: str, number: int, comparable: Callable[[str], str]
    ) -> Difference | None:
        """Compare a line with the next effect. `comparable` removes what may differ."""
        found = self.pending.popleft() if self.pending else None
        with errors_at(f"line {number}"):
            is_same = found == text or (found and comparable(found) == comparable(text))
        if is_same:
            self.effects += 1
            return None
        return Difference(number, text.rstrip("\n"), found and found.rstrip("\n"))

    def leftover(self, number: int) -> Difference | None:
        """Return a difference if the core produced an effect that the journal lacks."""
        return Difference(number, None, self.pending[0].rstrip("\n")) if self.pending else None


class _Node:
    """The node being replayed: its gossip core, and its Raft core if it has one."""

    def __init__(self, name: str, module: Module | None) -> None:
        self.name, self._module = name, module
        self.changed_module: str | None = None
        self.boots = 0
        self.written_by = ""
        self.format = FORMAT
        self.gossip = _Player(name, line_of_effect)
        self.raft = _Player(name, line_of_raft_effect)
        self.rosters: dict[int, Roster] = {}

    def take(self, line: dict[str, Any], text: str, number: int) -> Iterator[Difference | None]:
        """Process one journal line for this node."""
        where = f"line {number}"
        if "effect" in line:
            yield self.gossip.compare(text, number, self._in_own_format)
            return
        if "raft_effect" in line:
            yield self.raft.compare(text, number, self._without_wording)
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
            with errors_at(where):
                self._boot_raft(line["recipe"])
        elif fault in ("kill", "stop"):
            self.gossip.core = self.raft.core = None
        elif "fault" not in line:
            raise UsageError(f"{where}: expected an input, an effect or a fault")

    def _in_own_format(self, text: str) -> str:
        return written_out(text) if self.format <= LAST_WITH_PLAIN_HEX else text

    def _without_wording(self, text: str) -> str:
        is_same_version = self.written_by == __version__
        return self._in_own_format(text if is_same_version else _WORDING.sub("", text))

    def _boot(self, line: dict[str, Any], where: str) -> None:
        if line.get("recipe") is None:
            raise UsageError(f"{where}: cannot replay this node: its settings were not recorded")
        with errors_at(where):
            recipe, policy = read_recipe(line["recipe"])
        if policy is not None:
            recipe = with_policy(recipe, self._permitted(policy, where))
        with errors_at(where):
            self.gossip.core = core = make_core(recipe)
        restore_rules(core, self.format)
        self.boots += 1

    def _permitted(self, policy: PolicyChoice, where: str) -> PolicyChoice:
        """Return the journal's policy as it is defined in the module that the user has named."""
        name, recorded = policy.code.name, policy.code.module
        if self._module is None:
            raise UsageError(
                f"{where}: the node ran the policy {name!r} from {recorded.name!r}; "
                "to run that code again, name its file or module with --module"
            )
        if self._module.digest != recorded.digest:
            self.changed_module = self._module.name
        return PolicyChoice(Reference(self._module, name), policy.parameters)

    def _boot_raft(self, fields: Mapping[str, Any]) -> None:
        recipe, is_early = read_struct(RaftRecipe, fields), is_before_marks(fields)
        self.raft.core = make_raft_node(recipe, self.format, recalls=not is_early)
        if is_early:
            self.written_by = BEFORE_MARKS
            self.raft.line_of = line_before_marks

    def _gossip_input(self, line: dict[str, Any], where: str) -> object:
        kind = _kind_of(INPUTS, line["input"], where)
        with errors_at(where):
            if kind is Converge:
                randomizes_phases = read(line.get("randomizes_phases", False), bool)
                return Converge(self.rosters[line["roster"]], randomizes_phases)
            return read_fields(kind, line)


def _raft_input(line: dict[str, Any], where: str) -> object:
    kind = _kind_of(RAFT_INPUTS, line["raft_input"], where)
    with errors_at(where):
        return read_fields(kind, line)


def _kind_of(
    kinds: Mapping[str, type[msgspec.Struct]], name: object, where: str
) -> type[msgspec.Struct]:
    kind = kinds.get(str(name))
    if kind is None:
        raise UsageError(f"{where}: unknown input type {name!r}")
    return kind


def replay(lines: Iterable[str], node: str, module: Module | None = None) -> Replay:
    """Replay a node from the lines of a journal, up to the first difference.

    If the node had a policy, it is loaded from `module`.

    Raises:
        UsageError: The journal is malformed or the node cannot be replayed from it. The message
            names the line.
    """
    one, ending = _Node(node, module), JournalEnding()
    difference = None
    for difference in _differences(ending, lines, one):
        if difference is not None:
            break
    if not one.boots:
        raise UsageError(f"node {node!r} never starts in this journal")
    gossip, raft = one.gossip, one.raft
    cut = ending.cut if difference is None else None
    return Replay(
        gossip.inputs,
        gossip.effects,
        difference,
        raft.inputs,
        raft.effects,
        cut,
        one.written_by,
        one.changed_module,
    )


def _differences(
    ending: JournalEnding, lines: Iterable[str], one: _Node
) -> Iterator[Difference | None]:
    mark = f'"node":{json.dumps(one.name)},'
    number = 0
    for number, text in enumerate(ending.watch(lines), 1):
        where = f"line {number}"
        if number == 1:
            header = parse_line(text, where)
            one.written_by, one.format = writer_of(header), header["journal"]
        elif text.startswith('{"roster"'):
            line = parse_line(text, where)
            with errors_at(where):
                one.rosters[line["roster"]] = Roster(read(line["nodes"], tuple[KnownNode, ...]))
        elif mark in text[:300]:
            line = parse_line(text, where)
            if line.get("node") == one.name:
                yield from one.take(line, text, number)
    if not number:
        raise UsageError("not a journal: the file is empty")
    if ending.cut is None:
        yield one.gossip.leftover(number + 1)
        yield one.raft.leftover(number + 1)
