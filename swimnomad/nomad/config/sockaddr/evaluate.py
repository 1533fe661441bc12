"""Evaluation of address templates against a host's interfaces."""

from collections.abc import Iterator

from swimnomad.nomad.config.sockaddr import syntax
from swimnomad.nomad.config.sockaddr.builtins import BUILTINS
from swimnomad.nomad.config.sockaddr.functions import checked, functions_of
from swimnomad.nomad.config.sockaddr.host import HostAddresses
from swimnomad.nomad.config.sockaddr.lexer import place
from swimnomad.nomad.config.sockaddr.parser import parse
from swimnomad.nomad.config.sockaddr.values import field_of, is_true, kind_of, written

STEPS_MAX = 200_000
"""Limit on commands, loop iterations and addresses scanned, to bound nested loops."""
TEXT_CHARACTERS_MAX = 16_384
"""Maximum length of any intermediate string and of the template's output."""


def evaluate(template: str, host: HostAddresses) -> str:
    """Evaluate a template against a host's interfaces and return its output.

    Raises:
        TemplateError: The template failed to parse or evaluate.
    """
    run = _Run(template, host)
    return run.text(parse(template, run.functions))


class _Run:
    """The state of one template evaluation."""

    def __init__(self, template: str, host: HostAddresses) -> None:
        self._template = template
        self._own = functions_of(host)
        self.functions = (*self._own, *BUILTINS)
        self._variables: list[tuple[str, object]] = [("$", host.addresses)]
        self._steps = 0
        self._written = 0

    def text(self, nodes: tuple[syntax.Node, ...]) -> str:
        return "".join(self._write(nodes, self._variables[0][1]))

    def _error(self, at: int, reason: str) -> syntax.TemplateError:
        return syntax.TemplateError(f"{place(self._template, at)}: {reason}")

    def _write(self, nodes: tuple[syntax.Node, ...], dot: object) -> Iterator[str]:
        for node in nodes:
            match node:
                case syntax.Text(text):
                    yield self._counted(text)
                case syntax.TemplateAction(pipeline):
                    value = self._pipeline(pipeline, dot)
                    if not pipeline.variables:
                        yield self._counted(written(value))
                case syntax.TemplateBlock():
                    known = len(self._variables)
                    yield from self._block(node, dot)
                    del self._variables[known:]

    def _counted(self, text: str) -> str:
        self._written += len(text)
        if self._written > TEXT_CHARACTERS_MAX:
            raise syntax.TemplateError(f"output exceeds {TEXT_CHARACTERS_MAX} characters")
        return text

    def _count(self, steps: int, at: int) -> None:
        self._steps += steps
        if self._steps > STEPS_MAX:
            raise self._error(at, f"evaluation exceeds {STEPS_MAX} steps")

    def _block(self, block: syntax.TemplateBlock, dot: object) -> Iterator[str]:
        value = self._pipeline(block.pipeline, dot)
        if block.kind == "range":
            yield from self._range(block, dot, value)
        elif is_true(value):
            yield from self._write(block.body, value if block.kind == "with" else dot)
        else:
            yield from self._write(block.otherwise, dot)

    def _range(self, block: syntax.TemplateBlock, dot: object, value: object) -> Iterator[str]:
        if not isinstance(value, tuple):
            raise self._error(block.at, f"range can't iterate over {kind_of(value)}")
        names = block.pipeline.variables
        for number, item in enumerate(value):
            self._count(1, block.at)
            known = len(self._variables)
            # One variable receives the item; two receive the index and the item.
            taken = (item,) if len(names) == 1 else (number, item)
            self._variables += zip(names, taken, strict=False)
            yield from self._write(block.body, item)
            del self._variables[known:]
        if not value:
            yield from self._write(block.otherwise, dot)

    def _pipeline(self, pipeline: syntax.Pipeline, dot: object) -> object:
        last: tuple[object, ...] = ()
        for command in pipeline.commands:
            last = (self._command(command, dot, last),)
        for name in pipeline.variables:
            if pipeline.declares:
                self._variables.append((name, last[0]))
            else:
                self._variables[self._place_of(name, pipeline.commands[0].at)] = (name, last[0])
        return last[0]

    def _place_of(self, name: str, at: int) -> int:
        for number in reversed(range(len(self._variables))):
            if self._variables[number][0] == name:
                return number
        raise self._error(at, f'undefined variable "{name}"')

    def _command(
        self, command: syntax.TemplateCommand, dot: object, last: tuple[object, ...]
    ) -> object:
        self._count(1, command.at)
        first, *others = command.operands
        if isinstance(first, syntax.Pipeline):
            # Newer Go versions reject arguments after a parenthesis; older ones ignore them.
            # go-sockaddr's tests and real configurations use `if ($x | len) gt 0`.
            return self._pipeline(first, dot)
        arguments = (*(self._operand(operand, dot) for operand in others), *last)
        if isinstance(first, syntax.Function):
            return self._call(first, arguments)
        if isinstance(first, syntax.TemplateField):
            return self._field(first, dot, arguments)
        if first == syntax.Constant(None):
            raise self._error(command.at, "nil is not a command")
        if arguments:
            raise self._error(command.at, "can't give arguments to a non-function")
        return self._operand(first, dot)

    def _operand(self, operand: syntax.Operand, dot: object) -> object:
        match operand:
            case syntax.Constant(value):
                return value
            case syntax.Dot():
                return dot
            case syntax.Variable(name, at):
                return self._variables[self._place_of(name, at)][1]
            case syntax.Function():
                return self._call(operand, ())
            case syntax.TemplateField():
                return self._field(operand, dot, ())
            case syntax.Pipeline():
                return self._pipeline(operand, dot)

    def _field(
        self, field: syntax.TemplateField, dot: object, arguments: tuple[object, ...]
    ) -> object:
        value = self._operand(field.base, dot)
        try:
            return field_of(value, field.name, arguments)
        except LookupError:
            raise self._error(field.at, f"{kind_of(value)} has no .{field.name}") from None
        except syntax.EvaluationError as error:
            raise self._error(field.at, str(error)) from None

    def _call(self, function: syntax.Function, arguments: tuple[object, ...]) -> object:
        lists = (value for value in arguments if isinstance(value, tuple))
        self._count(sum(map(len, lists)), function.at)
        value = self._result(function, arguments)
        if isinstance(value, str) and len(value) > TEXT_CHARACTERS_MAX:
            reason = f"{function.name} returned more than {TEXT_CHARACTERS_MAX} characters"
            raise self._error(function.at, reason)
        return value

    def _result(self, function: syntax.Function, arguments: tuple[object, ...]) -> object:
        name, at = function.name, function.at
        try:
            if name in BUILTINS:
                call, fewest, most = BUILTINS[name]
                self._check_count(function, len(arguments), fewest, most)
                return call(*arguments)
            call, kinds = self._own[name]
            self._check_count(function, len(arguments), len(kinds), len(kinds))
            return call(*map(checked, kinds, arguments, strict=True))
        except syntax.EvaluationError as error:
            raise self._error(at, f"{name}: {error}") from None

    def _check_count(
        self, function: syntax.Function, count: int, fewest: int, most: int | None
    ) -> None:
        if fewest <= count and (most is None or count <= most):
            return
        wanted = f"{fewest}" if fewest == most else f"at least {fewest}"
        reason = f"wrong number of args for {function.name}: want {wanted} got {count}"
        raise self._error(function.at, reason)
