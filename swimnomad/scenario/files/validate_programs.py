"""Validation of the definition of a program."""

import re
from collections.abc import Iterable, Sequence

from swimnomad.base.names import PORT_MAX
from swimnomad.base.suggestions import choices
from swimnomad.products.catalog import BUILT_IN
from swimnomad.products.launch import MemberSource, NodeRequest, placeholders_in
from swimnomad.products.program import PLACEHOLDERS, Program
from swimnomad.scenario.spec.problem import Problem, Problems, fields_of

_ONLY_PRODUCTS = ("binary", "args")
_ONLY_COMMANDS = ("port", "members", "leader", "leave-signal", "test", "stdin", "restart-after")
RESTART_AFTER_MIN = 0.1
"""Seconds within which a run notices an exit."""
_URL = re.compile(r"http://\{address\}(:\d{1,5})?([/?]\S*)?")


def definition_problems(program: Program, key: str, names: Iterable[str] = ()) -> Problems:
    """Yield the errors in one program; `names` are the scenario's own program names."""
    if bool(program.product) == bool(program.command):
        yield Problem(key, "expected either `product` or `command`")
        return
    if program.product and not program.launcher:
        known = choices(program.product, (*names, *BUILT_IN))
        what = "cannot start" if program.definition else "unknown program"
        yield Problem(key, f"{what} {program.product!r}; expected a command or one of {known}")
    fields = fields_of(Program)
    for name in _ONLY_COMMANDS if program.product else _ONLY_PRODUCTS:
        if getattr(program, fields[name].name) != fields[name].default:
            other = "command" if program.product else "product"
            yield Problem(f"{key}.{name}", f"allowed only with `{other}`")
    if not 1 <= program.port <= PORT_MAX:
        yield Problem(f"{key}.port", f"expected 1 to {PORT_MAX}, got {program.port}")
    if program.test and (program.members != MemberSource() or program.leader):
        yield Problem(f"{key}.test", "cannot be combined with `members` or `leader`")
    if program.restart_after is not None and program.test:
        yield Problem(f"{key}.restart-after", "cannot be combined with `test`")
    if program.restart_after is not None and program.restart_after < RESTART_AFTER_MIN:
        yield Problem(f"{key}.restart-after", f"must be at least {RESTART_AFTER_MIN:g} s")
    if program.timeout == 0:
        yield Problem(f"{key}.timeout", "must be greater than 0 s")
    for name in program.env:
        if not re.fullmatch(r"[^=\0]+", name):
            yield Problem(f"{key}.env", f"invalid variable name {name!r}")
    yield from _command(program.command, f"{key}.command")
    yield from _texts(program.args, f"{key}.args")
    yield from _texts((program.binary, program.directory, program.env_from), key)
    yield from _texts(program.env.values(), f"{key}.env")
    yield from _members(program.members, f"{key}.members")
    if leader := program.leader:
        yield from _request(leader, f"{key}.leader")
        if bool(leader.url) == bool(leader.command):
            yield Problem(f"{key}.leader", "expected either `url` or `command`")


def _members(source: MemberSource, key: str) -> Problems:
    yield from _request(source, key)
    ways = sum(map(bool, (source.url, source.command, source.log)))
    if ways > 1 or (not ways and source != MemberSource()):
        yield Problem(key, "expected exactly one of `url`, `command` and `log`")
    for status in ("alive", "failed", "left") if source.log else ():
        if pattern := getattr(source.log, status):
            try:
                if not re.compile(pattern).groups:
                    text = r"needs a group for the member's name or address, such as (\S+)"
                    yield Problem(f"{key}.log.{status}", text)
            except (re.error, OverflowError, RecursionError) as error:
                yield Problem(f"{key}.log.{status}", f"invalid regular expression: {error}")


def _request(request: NodeRequest, key: str) -> Problems:
    if request.url and not _URL.fullmatch(request.url):
        text = f"expected a URL such as http://{{address}}:8080/members, got {request.url!r}"
        yield Problem(f"{key}.url", text)
    yield from _texts((request.url,), f"{key}.url")
    yield from _command(request.command, f"{key}.command")


def _command(command: Sequence[str], key: str) -> Problems:
    if len(command) == 1 and re.search(r" [-{]", command[0]):
        text = 'is not run by a shell; write a list of arguments, such as [./node, "{name}"]'
        yield Problem(key, text)
    if command and (not command[0] or placeholders_in(command[0])):
        yield Problem(key, f"expected the name or path of a program first, got {command[0]!r}")
    yield from _texts(command, key)


def _texts(texts: Iterable[str], key: str) -> Problems:
    """Yield errors for unknown placeholders, and for text that no process can receive."""
    for text in texts:
        if "\0" in text:
            yield Problem(key, "must not contain a null character")
        for name in placeholders_in(text):
            if name not in PLACEHOLDERS:
                known = choices(name, PLACEHOLDERS)
                yield Problem(key, f"unknown placeholder {{{name}}}; expected one of {known}")
