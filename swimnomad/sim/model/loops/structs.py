"""Declares the structs and the functions of the model in ordinary, type-checked Python."""

import ctypes
from collections.abc import Callable
from typing import Annotated, Any, NamedTuple, get_args, get_origin, get_type_hints

Int8 = Annotated[int, ctypes.c_int8]
Int16 = Annotated[int, ctypes.c_int16]
UInt16 = Annotated[int, ctypes.c_uint16]
Int32 = Annotated[int, ctypes.c_int32]
Float32 = Annotated[float, ctypes.c_float]
Struct = ctypes.Structure

LOOPS: list[Callable[..., object]] = []
"""The functions that compiled code may call."""

_C_TYPES: dict[type, Any] = {int: ctypes.c_int64, float: ctypes.c_double, bool: ctypes.c_bool}


class SameAs(NamedTuple):
    """Marks a field that shares the memory of another one, as the members of a C union do."""

    field: str


def loop[F: Callable[..., object]](function: F) -> F:
    """Mark a function as one that Numba compiles. It is returned unchanged."""
    LOOPS.append(function)
    return function


def prefetch(_item: Struct | list[float]) -> None:
    """Ask the CPU to load a struct into its cache. This has an effect only in compiled code."""


def struct[S: type[Struct]](cls: S) -> S:
    """Give a struct the fields in its annotations.

    `list[T]` is a pointer to a table of T, and `Annotated[list[T], 5]` is five T in the struct.
    """
    hints = get_type_hints(cls, include_extras=True)
    shared = {
        name: mark.field
        for name, hint in hints.items()
        for mark in getattr(hint, "__metadata__", ())
        if isinstance(mark, SameAs)
    }
    cls._fields_ = [(name, _c_type(hint)) for name, hint in hints.items() if name not in shared]
    for name, field in shared.items():
        setattr(cls, name, getattr(cls, field))
    return cls


def _c_type(hint: Any) -> Any:  # noqa: ANN401 - types
    if get_origin(hint) is list:
        return ctypes.POINTER(_c_type(get_args(hint)[0]))
    if get_origin(hint) is Annotated:
        inner, detail = get_args(hint)
        return _c_type(get_args(inner)[0]) * detail if isinstance(detail, int) else detail
    return _C_TYPES.get(hint, hint)
