"""Child processes. Those that run Python do not import from the current directory.

That directory may hold untrusted files, such as a `trio.py` that came with a scenario.
"""

import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

RESTART_HINT = "To start the program again when it exits, give it `restart-after: 1s`."
STDIN_HINT = "If it has a console, give it `stdin: open`."
STDIN_ENDED = f"The program reached the end of its standard input. {STDIN_HINT}"
_SAFE_PATH = "PYTHONSAFEPATH"
_SUPERVISOR = """
trap '' INT TERM HUP
"$@" </dev/null &
exec >/dev/null 2>&1
read -r _
kill -KILL $!
wait
"""


def module_command(module: str) -> list[str]:
    """Return the command that runs a module in this interpreter."""
    return [sys.executable, "-P", "-m", module]


def until_input_closes(command: Sequence[str]) -> list[str]:
    """Wrap a command so that it ends when its standard input closes, even if we are killed."""
    return ["/bin/sh", "-c", _SUPERVISOR, "sh", *command]


def scripts_directory() -> str:
    """Return the directory of this interpreter, which in a virtual environment has its scripts."""
    return os.path.dirname(sys.executable)


def base_interpreter() -> str:
    """Return the real file of this interpreter, outside any virtual environment. Run it with -I."""
    return os.path.realpath(getattr(sys, "_base_executable", sys.executable))


@contextmanager
def safe_path() -> Iterator[None]:
    """Apply `-P` to interpreters whose command we cannot change, as in `multiprocessing`."""
    previous = os.environ.get(_SAFE_PATH, "")
    os.environ[_SAFE_PATH] = "1"
    try:
        yield
    finally:
        os.environ[_SAFE_PATH] = previous
        if not previous:
            del os.environ[_SAFE_PATH]


def exit_text(status: int) -> str:
    """Describe the unexpected end of a node's program. A negative status is a signal."""
    if status < 0:
        return f"was killed by signal {-status}"
    return f"exited with status {status}" + ("" if status else "; it must stay in the foreground")
