"""The current public interface, in the format of `1/surface.json`."""

from __future__ import annotations

import importlib
import inspect
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import click

from swimnomad.cli.root import CONTEXT, root

DOCS = Path(__file__).resolve().parents[2] / "docs"


def commands() -> dict[str, list[str]]:
    """Return the flags of every command, by the command's full name."""
    found = {}
    todo: list[tuple[str, click.Command]] = [("", root)]
    while todo:
        words, command = todo.pop()
        context = click.Context(command, **CONTEXT)
        options = [one for one in command.get_params(context) if isinstance(one, click.Option)]
        flags = [flag for one in options for flag in (*one.opts, *one.secondary_opts)]
        found[words or "swimnomad"] = flags
        if isinstance(command, click.Group):
            for name in command.list_commands(context):
                below = command.get_command(context, name)
                assert below is not None
                todo.append((f"{words} {name}".strip(), below))
    return found


def routes() -> dict[str, list[str]]:
    """Return the parameters of each route, from the generated OpenAPI document."""
    paths = json.loads((DOCS / "openapi.json").read_text())["paths"]
    return {
        f"{method.upper()} {path}": [
            one.get("name", one.get("$ref", "")) for one in operation.get("parameters", [])
        ]
        for path, methods in paths.items()
        for method, operation in methods.items()
        if isinstance(operation, dict)
    }


def scenario_words() -> set[str]:
    """Keys of scenario files."""

    def words(schema: object) -> Iterator[str]:
        if isinstance(schema, dict):
            yield from schema.get("properties") or {}
            for value in schema.values():
                yield from words(value)
        elif isinstance(schema, list):
            for value in schema:
                yield from words(value)

    return set(words(json.loads((DOCS / "scenario.schema.json").read_text())))


def python_name(dotted: str) -> dict[str, list[str]] | None:
    """Return the arguments and members of a public name, or None if it no longer exists."""
    module, _, name = dotted.rpartition(".")
    value: Any = getattr(importlib.import_module(module), name, None)
    if value is None:
        return None
    members = []
    if name in ("steps", "checks"):  # These are instances of builder classes.
        value = type(value)
    if inspect.isclass(value):
        for member, found in inspect.getmembers(value):
            if inspect.isfunction(found):
                members.append(f"{member}({', '.join(inspect.signature(found).parameters)})")
            else:
                members.append(member)
    try:
        arguments = list(inspect.signature(value).parameters)
    except (TypeError, ValueError):
        arguments = []
    return {"arguments": arguments, "members": members}
