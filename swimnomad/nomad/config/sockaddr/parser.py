"""A parser for address templates.

It accepts Go's text/template syntax, except for `define`, `template` and `block`.
"""

import re
from collections.abc import Collection

from swimnomad.base.suggestions import did_you_mean
from swimnomad.nomad.config.sockaddr import syntax
from swimnomad.nomad.config.sockaddr.lexer import TemplateToken, place, tokens_of

TEMPLATE_CHARACTERS_MAX = 8192
INT_MAX = 2**63 - 1
DEPTH_MAX = 50
"""Maximum nesting depth of blocks and parentheses."""

_BLOCKS = ("if", "with", "range")
_CONSTANTS = {"true": True, "false": False, "nil": None}
_NOT_HERE = ("define", "template", "block", "break", "continue")
_ESCAPE = re.compile(
    r"\\(?:(?P<one>[abfnrtv\\\"])|x(?P<x>[0-9a-fA-F]{2})|u(?P<u>[0-9a-fA-F]{4})"
    r"|U(?P<U>[0-9a-fA-F]{8})|(?P<octal>[0-7]{3})|(?P<bad>.))"
)
_ESCAPED = dict(zip('abfnrtv\\"', '\a\b\f\n\r\t\v\\"', strict=True))


def parse(template: str, functions: Collection[str]) -> tuple[syntax.Node, ...]:
    """Parse a template into syntax nodes.

    Args:
        template: The template source.
        functions: The names of the available functions.

    Raises:
        TemplateError: The template is malformed.
    """
    if len(template) > TEMPLATE_CHARACTERS_MAX:
        raise syntax.TemplateError(f"template is longer than {TEMPLATE_CHARACTERS_MAX} characters")
    return _Parser(template, functions).read()


class _Parser:
    def __init__(self, template: str, functions: Collection[str]) -> None:
        self._template = template
        self._functions = functions
        self._tokens = list(tokens_of(template))
        self._next = 0
        self._variables = ["$"]
        self._depth = 0

    def read(self) -> tuple[syntax.Node, ...]:
        nodes, ending = self._nodes()
        if ending is not None:
            raise self._error(ending, f"unexpected {{{{{ending.text}}}}}")
        return nodes

    def _error(self, token: TemplateToken | int, reason: str) -> syntax.TemplateError:
        at = token if isinstance(token, int) else token.at
        return syntax.TemplateError(f"{place(self._template, at)}: {reason}")

    def _peek(self) -> TemplateToken:
        return self._tokens[self._next]  # safe: the lexer closes every action with an end token

    def _take(self) -> TemplateToken:
        self._next += 1
        return self._tokens[self._next - 1]

    def _expect_end(self) -> None:
        token = self._take()
        if token.kind != "end":
            raise self._error(token, f"unexpected {token.text!r}")

    def _nodes(self) -> tuple[tuple[syntax.Node, ...], TemplateToken | None]:
        """Parse nodes until `else`, `end` or EOF; return the nodes and the terminator."""
        nodes: list[syntax.Node] = []
        while self._next < len(self._tokens):
            token = self._peek()
            if token.kind == "text":
                nodes.append(syntax.Text(self._take().text))
            elif token.kind == "word" and token.text in ("else", "end"):
                return tuple(nodes), self._take()
            elif token.kind == "word" and token.text in _BLOCKS:
                nodes.append(self._block(self._take()))
            else:
                nodes.append(syntax.TemplateAction(self._pipeline()))
                self._expect_end()
        return tuple(nodes), None

    def _block(self, opening: TemplateToken) -> syntax.TemplateBlock:
        self._enter(opening)
        known = len(self._variables)
        block = self._rest_of_block(opening)
        del self._variables[known:]
        self._depth -= 1
        return block

    def _rest_of_block(self, opening: TemplateToken) -> syntax.TemplateBlock:
        pipeline = self._pipeline()
        self._expect_end()
        body, ending = self._nodes()
        otherwise: tuple[syntax.Node, ...] = ()
        if ending is not None and ending.text == "else":
            if self._peek().text in _BLOCKS:  # `else if` shares the outer block's `end`
                otherwise = (self._block(self._take()),)
                return syntax.TemplateBlock(opening.text, pipeline, body, otherwise, opening.at)
            self._expect_end()
            otherwise, ending = self._nodes()
        if ending is None or ending.text != "end":
            raise self._error(opening, f"{{{{{opening.text}}}}} has no {{{{end}}}}")
        self._expect_end()
        return syntax.TemplateBlock(opening.text, pipeline, body, otherwise, opening.at)

    def _enter(self, token: TemplateToken) -> None:
        self._depth += 1
        if self._depth > DEPTH_MAX:
            raise self._error(token, f"blocks or parentheses are nested more than {DEPTH_MAX} deep")

    def _pipeline(self) -> syntax.Pipeline:
        """Parse commands up to, but not including, a `)` or the end of the action."""
        variables, declares = self._assigned()
        commands = [self._command()]
        while self._peek().text == "|":
            bar = self._take()
            if self._peek().kind == "end":
                break  # Go allows a trailing |
            commands.append(self._command())
            if not isinstance(
                commands[-1].operands[0], syntax.Function | syntax.TemplateField | syntax.Variable
            ):
                raise self._error(bar, "expected a function after |")
        self._variables += variables if declares else ()
        return syntax.Pipeline(tuple(commands), variables, declares)

    def _assigned(self) -> tuple[tuple[str, ...], bool]:
        """Parse an optional leading `$a :=`, `$a =` or `$a, $b :=`."""
        start = self._next
        names: list[str] = []
        while self._peek().kind == "variable":
            names.append(self._take().text)
            sign = self._take()
            if sign.text in (":=", "="):
                return tuple(names), sign.text == ":="
            if sign.text != ",":
                break
        self._next = start
        return (), True

    def _command(self) -> syntax.TemplateCommand:
        first = self._peek()
        operands: list[syntax.Operand] = []
        while (token := self._peek()).kind != "end" and token.text not in ("|", ")"):
            if operands and not token.is_apart:
                raise self._error(token, f"unexpected {token.text!r}; expected a space before it")
            operands.append(self._operand())
        if not operands:
            raise self._error(first, "missing value for command")
        return syntax.TemplateCommand(tuple(operands), first.at)

    def _operand(self) -> syntax.Operand:
        operand = self._term(self._take())
        while (token := self._peek()).kind == "field" and not token.is_apart:
            operand = syntax.TemplateField(operand, self._take().text[1:], token.at)
        return operand

    def _term(self, token: TemplateToken) -> syntax.Operand:
        text = token.text
        match token.kind:
            case "string":
                return syntax.Constant(self._unquoted(token))
            case "raw":
                return syntax.Constant(text[1:-1])
            case "number":
                return syntax.Constant(self._number(token))
            case "field":
                return syntax.TemplateField(syntax.Dot(), text[1:], token.at)
            case "variable":
                if text not in self._variables:
                    raise self._error(token, f'undefined variable "{text}"')
                return syntax.Variable(text, token.at)
            case "word" if text in _CONSTANTS:
                return syntax.Constant(_CONSTANTS[text])
            case "word" if text not in (*_BLOCKS, *_NOT_HERE, "else", "end"):
                if text in self._functions:
                    return syntax.Function(text, token.at)
                close = did_you_mean(text, self._functions)
                raise self._error(token, f'function "{text}" not defined{close}')
            case "sign" if text == ".":
                return syntax.Dot()
            case "sign" if text == "(":
                return self._parenthesized(token)
        raise self._error(token, f"unexpected {text!r}")

    def _parenthesized(self, opening: TemplateToken) -> syntax.Pipeline:
        self._enter(opening)
        pipeline = self._pipeline()
        if self._take().text != ")":
            raise self._error(opening, "unclosed left parenthesis")
        self._depth -= 1
        return pipeline

    def _number(self, token: TemplateToken) -> int:
        digits = token.text.lstrip("+-")
        is_octal = digits.startswith("0") and digits[1:].isdigit()
        try:
            number = int(token.text, 8 if is_octal else 0)
        except ValueError:  # 08, or more digits than Python reads
            raise self._error(token, f"bad number syntax: {token.text[:20]}") from None
        if not -INT_MAX - 1 <= number <= INT_MAX:
            raise self._error(token, f"{token.text[:20]} overflows int")
        return number

    def _unquoted(self, token: TemplateToken) -> str:
        def decode(found: re.Match[str]) -> str:
            kind, digits = found.lastgroup, found[found.lastgroup or 0]
            if kind == "one":
                return _ESCAPED[digits]
            number = int(digits, 8 if kind == "octal" else 16) if kind != "bad" else -1
            if not 0 <= number <= 0x10FFFF:
                reason = (
                    f"invalid escape {found[0]} in a quoted string; use backquotes for a raw string"
                )
                raise self._error(token.at + 1 + found.start(), reason)
            return chr(number)

        return _ESCAPE.sub(decode, token.text[1:-1])
