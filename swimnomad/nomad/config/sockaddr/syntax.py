"""What a template is made of.

A pipeline is a chain of commands: what one gives is the last argument of the next. `at` is the
place in the template, for messages.
"""

from __future__ import annotations

from swimnomad.base.names import Value


class Constant(Value, frozen=True):
    """A string, a number, true, false or nil."""

    value: str | int | bool | None


class Dot(Value, frozen=True):
    """`.`, the value that is looked at: at first all addresses of the host."""


class Variable(Value, frozen=True):
    """`$name`, or `$` for what the dot was at first."""

    name: str
    at: int


class Function(Value, frozen=True):
    """The name of a function."""

    name: str
    at: int


class TemplateField(Value, frozen=True):
    """`base.Name`: something that a value has, or answers when it is given arguments."""

    base: Operand
    name: str
    at: int


class TemplateCommand(Value, frozen=True):
    """A value, or a function or field with its arguments."""

    operands: tuple[Operand, ...]
    at: int


class Pipeline(Value, frozen=True):
    """Commands with `|` between them, and the variables that take the result.

    `declares` says that the variables are new ones (`:=`).
    """

    commands: tuple[TemplateCommand, ...]
    variables: tuple[str, ...] = ()
    declares: bool = True


class Text(Value, frozen=True):
    """Text outside of actions."""

    text: str


class TemplateAction(Value, frozen=True):
    """A pipeline whose result is written down, unless a variable takes it."""

    pipeline: Pipeline


class TemplateBlock(Value, frozen=True):
    """`if`, `with` or `range` (the `kind`) with its body, and what `else` has."""

    kind: str
    pipeline: Pipeline
    body: tuple[Node, ...]
    otherwise: tuple[Node, ...]
    at: int


Operand = Constant | Dot | Variable | Function | TemplateField | Pipeline
Node = Text | TemplateAction | TemplateBlock
