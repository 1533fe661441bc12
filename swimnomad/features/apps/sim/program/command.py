"""Finds the interpreter and the code behind a command line."""

import os
import re
import shutil
from collections.abc import Sequence
from contextlib import suppress
from typing import Literal

from swimnomad.base.texts import printable
from swimnomad.base.values import Value
from swimnomad.errors import UsageError

_INTERPRETER = re.compile(r"python[\d.]*t?")
_FLAG = re.compile(r"-[bBOPqsu]+|-[WX].+")
_SHELL_SHEBANG = re.compile(r"""#!/bin/sh\n'''exec' ["']?(.+?)["']? "\$0\"""")
"""What installers write if the interpreter's path is too long for the first line."""


class PythonCommand(Value, frozen=True):
    """A command line in its parts."""

    interpreter: tuple[str, ...]
    """The executable and its options."""
    kind: Literal["script", "-m", "-c"]
    target: str
    """The path, the module or the code."""
    arguments: tuple[str, ...]


def parse_command(words: Sequence[str], search_path: str | None) -> PythonCommand:
    """Split a command line that starts with the path of an executable.

    Args:
        words: The command line.
        search_path: The program's `PATH`, if it has its own.

    Raises:
        UsageError: If it does not run Python, or has an option that cannot be simulated.
    """
    if not _is_interpreter(words[0]):
        words = [*_interpreter_of(words[0], search_path), *words]
    interpreter, rest = [words[0]], list(words[1:])
    while rest and rest[0].startswith("-") and rest[0] not in ("-m", "-c"):
        option = rest.pop(0)
        if option in ("-W", "-X") and rest:
            option += rest.pop(0)
        if not _FLAG.fullmatch(option):
            raise _refusal(f"Python's option {option} is not supported on sim")
        interpreter.append(option)
    kind = rest.pop(0) if rest[:1] in (["-m"], ["-c"]) else "script"
    if not rest:
        raise UsageError(printable(f"expected a script, -m or -c after {words[0]}"))
    return PythonCommand(tuple(interpreter), kind, rest[0], tuple(rest[1:]))  # type: ignore[arg-type]


def _is_interpreter(path: str) -> bool:
    return bool(_INTERPRETER.fullmatch(os.path.basename(path)))


def _interpreter_of(script: str, search_path: str | None) -> list[str]:
    """Return the interpreter and the options in the first line of a script."""
    start = ""
    with suppress(OSError), open(script, "rb") as file:
        start = os.fsdecode(file.read(4096))
    words = start[2:].partition("\n")[0].split() if start.startswith("#!") else []
    if long_path := _SHELL_SHEBANG.match(start):
        words = [long_path[1]]
    elif words[1:] and os.path.basename(words[0]) == "env":
        name, *options = (word for word in words[1:] if word != "-S")
        words = [shutil.which(name, path=search_path) or name, *options]
    if not (words and _is_interpreter(words[0])):
        raise _refusal(f"{os.path.basename(script)} is not a Python program, so sim cannot run it")
    return words


def _refusal(problem: str) -> UsageError:
    return UsageError(printable(f"{problem}; use --on hosts"))
