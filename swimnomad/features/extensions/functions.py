"""Turns a user's function into the class of a check or a step, with a field for each parameter.

The fields have a prefix, so that no parameter can hide an attribute of the engine's class.
"""

import inspect
import typing
from collections.abc import Callable
from typing import Any, ClassVar

import msgspec

from swimnomad.base.user_code import Reference
from swimnomad.base.user_code.modules import Definition, resolve
from swimnomad.scenario.files.own_code.parameters import ALL_TYPES, is_readable
from swimnomad.scenario.files.writing import written_value
from swimnomad.scenario.spec.problem import fields_of

PREFIX = "argument_"


class OwnFunction:
    """Mixin of the structs that `class_of` makes."""

    __slots__ = ()
    FUNCTION: ClassVar[Callable[..., object]]
    DEFINITION: ClassVar[Definition]

    @property
    def _struct(self) -> msgspec.Struct:
        assert isinstance(self, msgspec.Struct)
        return self

    @property
    def code(self) -> Reference:
        return self.DEFINITION.reference

    @property
    def call_text(self) -> str:
        """The name with the arguments that differ from their defaults, as a file has them."""
        arguments = ", ".join(
            f"{key} {_text(written_value(value, field.type))}"
            for key, field in fields_of(type(self._struct)).items()
            if (value := getattr(self, field.name)) != field.default
        )
        return f"{self.DEFINITION.word} ({arguments})" if arguments else self.DEFINITION.word

    def arguments(self) -> dict[str, Any]:
        """Return the keyword arguments of the function."""
        values = msgspec.structs.asdict(self._struct)
        return {name.removeprefix(PREFIX): value for name, value in values.items()}

    def __reduce__(self) -> tuple[object, ...]:
        # The class has no name that another process could import.
        return _rebuilt, (self.code, msgspec.structs.asdict(self._struct))


def _rebuilt(code: Reference, values: dict[str, object]) -> object:
    return resolve(code).value(**values)


def _text(value: object) -> str:
    return " ".join(map(str, value)) if isinstance(value, list) else str(value)


def word_for(name: str) -> str:
    """Return the key of a function or a parameter in scenario files."""
    return name.strip("_").replace("_", "-")


def summary_of(function: Callable[..., object]) -> str:
    """Return the first line of a function's docstring as a clause; empty if there is none."""
    line = (inspect.getdoc(function) or "").partition("\n")[0].removesuffix(".")
    return line[0].lower() + line[1:] if line[1:2].islower() or line[1:2] == " " else line


def check_plain(function: Callable[..., object]) -> None:
    """Raise `TypeError` unless a call of the function executes its body."""
    kinds = inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction
    if not inspect.isfunction(function) or any(is_kind(function) for is_kind in kinds):
        raise TypeError(f"expected a plain function without async or yield, got {function!r}")


def class_of(base: type[msgspec.Struct], function: Callable[..., object], first: str) -> Any:  # noqa: ANN401 - a subclass
    """Return a subclass for a function, whose first parameter takes an object of the class `first`.

    Raises:
        TypeError: If a file could not give the function its arguments.
    """
    check_plain(function)
    name, parameters = function.__name__, list(inspect.signature(function).parameters.values())
    if not parameters:
        raise TypeError(f"{name}() needs a first parameter of the type {first}")
    hints, fields = typing.get_type_hints(function, include_extras=True), []
    for one in parameters[1:]:
        is_keyword = one.kind in (one.POSITIONAL_OR_KEYWORD, one.KEYWORD_ONLY)
        if not (is_keyword and is_readable(hints.get(one.name))):
            raise TypeError(f"the parameter `{one.name}` of {name}() needs a type: {ALL_TYPES}")
        default = msgspec.NODEFAULT if one.default is one.empty else one.default
        field = msgspec.field(default=default, name=word_for(one.name))
        fields.append((PREFIX + one.name, hints[one.name], field))
    # `true` already stands for a call without arguments.
    short = [word_for(one.name) for one in parameters[1:2] if hints[one.name] is not bool]
    return msgspec.defstruct(
        name,
        fields,
        bases=(base,),
        namespace={"FUNCTION": staticmethod(function), "SHORT": "".join(short)},
        tag=word_for(name),
        tag_field=PREFIX,
        kw_only=True,
    )
