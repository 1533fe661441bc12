"""Walks the nodes of a YAML document, and reports each error with its file, line and key."""

from collections.abc import Callable, Iterable
from functools import cached_property
from itertools import pairwise
from pathlib import Path
from typing import Any, NoReturn

import yaml

from swimnomad.base.texts import printable
from swimnomad.base.yaml_nodes import MERGE_TAG, is_empty
from swimnomad.errors import UsageError
from swimnomad.scenario.files.errors import Errors, FileError, InvalidFile
from swimnomad.scenario.files.shipped import library_folder
from swimnomad.scenario.spec.problem import Problem
from swimnomad.scenario.spec.units import comma_advice, invalid
lazy from swimnomad.base.redaction import redact
lazy from swimnomad.scenario.files.traces import Traces

_Node = yaml.Node


class Document:
    """One document that is being read.

    Args:
        source: The document's name in error messages.
        folder: The directory for relative file names; None if the document cannot refer to files.
        is_trusted: Whether errors may quote files outside that directory.

    Attributes:
        quotable: The directory whose files errors may quote; None if they may quote any.
        lines: The line of each value by its dotted name, for errors that are found later.
    """

    def __init__(self, source: str, folder: Path | None, *, is_trusted: bool) -> None:
        self.source, self.folder = source, folder
        self.lines: dict[str, int] = {}
        self._aliases: dict[str, str] = {}
        """Maps each field's dotted name, including aliases, to the name used in the file."""
        # With a built-in scenario, only the user can have named another file.
        is_built_in = folder is not None and folder.resolve().is_relative_to(library_folder())
        self.quotable = None if is_trusted or is_built_in else folder

    @cached_property
    def traces(self) -> Traces:
        """The traces of latencies that the file has named so far."""
        return Traces(self.folder)

    def fail(self, node: _Node, key: str, text: str) -> NoReturn:
        """Raise an error at the line of a node."""
        raise self._error(node.start_mark.line + 1, key, text)

    def fail_at(self, key: str, text: str) -> NoReturn:
        """Raise an error at the line of a dotted name, falling back to its nearest parent."""
        place = key = self._aliases.get(key, key)
        while place not in self.lines and place:
            place = place[: max(place.rfind("."), place.rfind("["), 0)]
        raise self._error(self.lines.get(place, 1), key, text)

    def alias(self, key: str, written: str) -> None:
        """Report the errors of a value under the dotted name that it has in the file."""
        self._aliases[key] = written

    def report(self, problems: Iterable[Problem]) -> None:
        """Raise `InvalidFile` with the first problem of each value, if there are any."""
        errors, seen = Errors(), set()
        for problem in problems:
            key = self._aliases.get(problem.key, problem.key)
            if key not in seen:
                seen.add(key)
                with errors.collect():
                    self.fail_at(problem.key, problem.text)
        errors.raise_any()

    def _error(self, line: int, key: str, text: str) -> InvalidFile:
        key, text = printable(redact(key)), printable(redact(text))
        return InvalidFile([FileError(self.source, line, key, text)])

    def pairs(self, node: _Node, key: str) -> dict[str, _Node]:
        """Return the values of a mapping by key. An empty value is an empty mapping."""
        self._note(node, key)
        if is_empty(node):
            return {}
        if not isinstance(node, yaml.MappingNode):
            self.fail(node, key, f"expected a mapping, got {show(node)}")
        self._check_commas(node, key)
        pairs: dict[str, _Node] = {}
        for name, value in node.value:
            if not isinstance(name, yaml.ScalarNode):
                where = key or "the top level"
                self.fail(name, where, f"a key must be text, got {show(name)}")
            full = f"{key}.{name.value}" if key else name.value
            if name.tag == MERGE_TAG:
                self.fail(
                    name, full, "merge keys are not supported; use an alias for the whole value"
                )
            if name.value in pairs:
                self.fail(name, full, "duplicate key")
            pairs[name.value] = value
            self._note(name, full)
        return pairs

    def _check_commas(self, node: yaml.MappingNode, key: str) -> None:
        """Reject `{after: 1,5s}`, which YAML reads as `after: 1` and a key `5s` with no value."""
        for (name, value), (rest, nothing) in pairwise(node.value):
            are_scalars = all(isinstance(one, yaml.ScalarNode) for one in (name, value, rest))
            if node.flow_style and are_scalars and is_empty(nothing):
                text = f"{value.value},{rest.value}"
                if comma_advice(text):
                    full = f"{key}.{name.value}" if key else name.value
                    self.fail(value, full, str(invalid(text, "a number")))

    def items(self, node: _Node, key: str) -> list[_Node]:
        """Return the elements of a list. A single element needs no brackets."""
        self._note(node, key)
        if isinstance(node, yaml.SequenceNode):
            return list(node.value)
        return [] if is_empty(node) else [node]

    def quantity(self, node: _Node, key: str, parse: Callable[[str], Any]) -> Any:  # noqa: ANN401 - what `parse` returns
        """Parse a scalar with `parse`, adding the file, line and key to its errors."""
        if not isinstance(node, yaml.ScalarNode):
            self.fail(node, key, f"expected a single value, got {show(node)}{_quote_advice(node)}")
        try:
            return parse(node.value)
        except InvalidFile as error:  # from a file that this value names
            line = node.start_mark.line + 1
            nested = (self._error(line, key, str(one)).errors[0] for one in error.errors)
            raise InvalidFile(nested) from None
        except UsageError as error:
            self.fail(node, key, str(error))

    def _note(self, node: _Node, key: str) -> None:
        # The empty node that is synthesized for a bare step name has no position.
        if node.start_mark is not None:
            self.lines.setdefault(key, node.start_mark.line + 1)


def show(node: _Node) -> str:
    """Return a short, one-line description of a node for an error message."""
    if isinstance(node, yaml.ScalarNode):
        return repr(redact(node.value)[:80])
    return "a list" if isinstance(node, yaml.SequenceNode) else "a mapping"


def _quote_advice(node: _Node) -> str:
    """Return advice for a placeholder such as `{name}`, which YAML reads as a mapping."""
    if isinstance(node, yaml.MappingNode) and node.flow_style and len(node.value) == 1:
        name, value = node.value[0]
        if isinstance(name, yaml.ScalarNode) and is_empty(value):
            return f'; if it is text, write "{{{name.value[:80]}}}" in quotes'
    return ""
