"""The syntax tree of an address template, and the errors that a template can have.

A pipeline is a chain of commands, each passing its result as the last argument of the next. `at` is
a node's offset in the template, for error messages.
"""

from swimnomad.base.values import Value
from swimnomad.errors import UsageError


class Constant(Value, frozen=True):
    """A string, a number, true, false or nil."""

    value: str | int | bool | None


class Dot(Value, frozen=True):
    """The current value, `.`, which is initially the list of all host addresses."""


class Variable(Value, frozen=True):
    """A variable: `$name`, or `$` for the initial value of the dot."""

    name: str
    at: int


class Function(Value, frozen=True):
    """The name of a function."""

    name: str
    at: int


class TemplateField(Value, frozen=True):
    """A field access or method call, `base.Name`."""

    base: Operand
    name: str
    at: int


class TemplateCommand(Value, frozen=True):
    """A value, or a function or field with its arguments."""

    operands: tuple[Operand, ...]
    at: int


class Pipeline(Value, frozen=True):
    """Commands separated by `|`, and the variables that receive the result.

    `declares` is true for `:=` and false for `=`.
    """

    commands: tuple[TemplateCommand, ...]
    variables: tuple[str, ...] = ()
    declares: bool = True


class Text(Value, frozen=True):
    """Text outside of actions."""

    text: str


class TemplateAction(Value, frozen=True):
    """A pipeline whose result is output unless it is assigned to a variable."""

    pipeline: Pipeline


class TemplateBlock(Value, frozen=True):
    """An `if`, `with` or `range` block with its body and `else` branch."""

    kind: str
    pipeline: Pipeline
    body: tuple[Node, ...]
    otherwise: tuple[Node, ...]
    at: int


Operand = Constant | Dot | Variable | Function | TemplateField | Pipeline
Node = Text | TemplateAction | TemplateBlock


class TemplateError(UsageError):
    """A template failed to parse or evaluate. The message includes the position."""


class EvaluationError(UsageError):
    """A template function received an invalid argument. The caller adds the position."""
