"""Validation errors, and the keys by which scenario files name fields."""

from collections.abc import Iterator
from functools import cache

import msgspec
from msgspec.structs import FieldInfo

from swimnomad.base.names import Value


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


def key_of(args: msgspec.Struct, field: str) -> str:
    """Return the key of a field in scenario files, such as `seen-by` for `by`."""
    return next(key for key, one in fields_of(type(args)).items() if one.name == field)


@cache
def fields_of(kind: type[msgspec.Struct]) -> dict[str, FieldInfo]:
    """Return the fields of a class by their keys in scenario files.

    The result is cached, because msgspec takes longer to compute it than a scenario takes to load.
    """
    fields = msgspec.structs.fields(kind)
    return {one.encode_name: one for one in fields}
