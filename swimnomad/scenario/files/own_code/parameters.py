"""The parameters that a user's function or policy can have."""

import types
import typing
from typing import Annotated, Any, Literal

from swimnomad.scenario.spec.scalars import QUANTITIES, SCALARS

Seconds = Annotated[float, "duration"]
"""The type of a parameter that a file writes as a duration, such as `1.5s`."""
Fraction = Annotated[float, "share"]
"""The type of a parameter from 0 to 1, which a file can write as `20%`."""
NodeName = Annotated[str, "target"]
"""The type of a parameter that selects one node. The function gets its name."""
NodeNames = tuple[NodeName, ...]
"""The type of a parameter with targets, such as a zone or `random 3`. The function gets names."""

SINGLE_TYPES = "int, float, bool, str, a Literal of strings, Seconds or Fraction"
ALL_TYPES = f"NodeName, NodeNames, {SINGLE_TYPES}, a tuple[…, ...] of these, or one of these | None"


def is_single(hint: Any) -> bool:  # noqa: ANN401 - any annotation
    """Return whether a type is one of `SINGLE_TYPES`."""
    origin, parts = typing.get_origin(hint), typing.get_args(hint)
    if origin is Literal:
        return all(isinstance(part, str) for part in parts)
    return parts[1] in QUANTITIES if origin is Annotated else hint in SCALARS


def is_readable(hint: Any) -> bool:  # noqa: ANN401 - any annotation
    """Return whether a type is one of `ALL_TYPES`."""
    origin, parts = typing.get_origin(hint), typing.get_args(hint)
    if origin is tuple and parts[1:] == (...,):
        return parts[0] == NodeName or is_single(parts[0])
    if origin is types.UnionType and parts[1:] == (types.NoneType,):
        return is_single(parts[0])
    return hint == NodeName or is_single(hint)
