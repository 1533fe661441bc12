"""Finds the targets in steps, checks and links. A field has targets if its type says so."""

from collections.abc import Callable, Iterator, Sequence
from functools import cache
from typing import Any, get_args, get_origin, get_type_hints

import msgspec

from swimnomad.scenario.spec.quantities import Target


@cache
def target_fields(kind: type[msgspec.Struct]) -> tuple[str, ...]:
    """Return the fields of a class that hold a `Target`, a tuple of them, or a tuple of those."""

    def has_targets(hint: object) -> bool:
        return hint == Target or (get_origin(hint) is tuple and has_targets(get_args(hint)[0]))

    hints = get_type_hints(kind, include_extras=True)
    return tuple(name for name in kind.__struct_fields__ if has_targets(hints[name]))


def target_lists(part: msgspec.Struct) -> Iterator[tuple[str, tuple[str, ...]]]:
    """Yield each list of targets that a struct has itself, with the name of its field."""
    for field in target_fields(type(part)):
        value = getattr(part, field)
        if isinstance(value, str):
            yield field, (value,) if value else ()
        else:
            yield from ((field, targets) for targets in (value if _is_nested(value) else (value,)))


def targets_in(part: object) -> Iterator[str]:
    """Yield the targets in any part of a scenario."""
    if isinstance(part, msgspec.Struct):
        for _, targets in target_lists(part):
            yield from targets
        part = msgspec.structs.astuple(part)
    for item in part if isinstance(part, tuple) else ():
        yield from targets_in(item)


def with_targets(
    part: Any,  # noqa: ANN401 - any part of a scenario
    change: Callable[[str], Sequence[str]],
    change_single: Callable[[str], str],
) -> Any:  # noqa: ANN401
    """Return a part of a scenario with other targets.

    Args:
        part: A struct or a tuple, which is searched at any depth.
        change: Returns the replacements for a target in a list.
        change_single: Returns the replacement for a target that is the whole value of its field.
    """
    if isinstance(part, tuple):
        return tuple(with_targets(item, change, change_single) for item in part)
    if not isinstance(part, msgspec.Struct):
        return part

    def changed(value: Any) -> object:  # noqa: ANN401 - the value of such a field
        if isinstance(value, str):
            return value and change_single(value)
        if _is_nested(value):
            return tuple(map(changed, value))
        return tuple(name for target in value for name in change(target))

    fields = target_fields(type(part))
    values = {
        name: changed(value) if name in fields else with_targets(value, change, change_single)
        for name, value in msgspec.structs.asdict(part).items()
    }
    return msgspec.structs.replace(part, **values)


def _is_nested(targets: tuple[object, ...]) -> bool:
    return any(isinstance(item, tuple) for item in targets[:1])
