"""Validation errors, and the keys by which scenario files name fields."""

from collections.abc import Iterator
from functools import cache

import msgspec
from msgspec.structs import FieldInfo

from swimnomad.base.values import Value


class Problem(Value, frozen=True):
    """A validation error.

    Attributes:
        key: Dotted name of the value, such as `steps[2].kill.target`.
        text: What is wrong, and how to fix it.
        is_local: Whether the error is certain even if another step could not be read.
        needs_raft: Whether servers would resolve it.
        is_about_runs: Whether the real agents of `cluster up`, which runs no steps, are exempt.
    """

    key: str
    text: str
    is_local: bool = False
    needs_raft: bool = False
    is_about_runs: bool = False


Problems = Iterator[Problem]
NO_KEY = sentinel("NO_KEY")
"""Marks a field that files cannot set: `Annotated[int, NO_KEY]`."""


def key_of(args: msgspec.Struct, field: str) -> str:
    """Return the key of a field in scenario files, such as `seen-by` for `by`."""
    return next(key for key, one in fields_of(type(args)).items() if one.name == field)


@cache
def fields_of(kind: type[msgspec.Struct]) -> dict[str, FieldInfo]:
    """Return the fields of a class by their keys in scenario files.

    The result is cached, because msgspec takes longer to compute it than a scenario takes to load.
    """
    fields = msgspec.structs.fields(kind)
    marks = {one.name: getattr(one.type, "__metadata__", ()) for one in fields}
    return {
        one.encode_name: one
        for one in fields
        if NO_KEY not in marks[one.name] and not one.name.startswith("_")
    }


def changed_keys(section: msgspec.Struct) -> list[str]:
    """Return the keys of the fields that differ from their defaults."""
    usual, fields = type(section)(), fields_of(type(section)).items()
    return [key for key, one in fields if getattr(section, one.name) != getattr(usual, one.name)]
