"""The simulator's end of a template, and the templates that are kept between runs."""

import atexit
import importlib.util
import os
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Mapping, Sequence
from contextlib import suppress
from multiprocessing.connection import Connection
from multiprocessing.reduction import send_handle
from pathlib import Path

from swimnomad.base.texts import printable
from swimnomad.errors import OperationError, UsageError, error_text
from swimnomad.features.apps.sim.confinement import is_unconfined_allowed, unconfined_error
from swimnomad.features.apps.sim.program.messages import Preload, Reap, Start

IDLE_TEMPLATES_MAX = 4
"""Number of templates without children that are kept for later runs."""
PRELOAD_VARIABLE = "SWIMNOMAD_PRELOAD"
"""If this is 0 in a program's environment, every start imports all of its packages."""
_START_UP_VARIABLES = ("PYTHON", "LANG", "LC_", "LD_", "TZ", "OPENSSL", PRELOAD_VARIABLE)
"""Prefixes of the environment variables that are read when an interpreter starts."""
_BOOTSTRAP = """
import sys
descriptor, version, *paths = sys.argv[1:]
if "%d.%d" % sys.version_info[:2] != version:
    sys.exit("it is Python %d.%d, but swimnomad runs on " % sys.version_info[:2] + version)
sys.path[:] = [path for path in sys.path if path]
borrowed = [path for path in paths if path not in sys.path]
sys.path += borrowed
from swimnomad.features.apps.sim.program.server import serve
serve(int(descriptor), borrowed)
"""


def _own_paths() -> list[str]:
    """Return the directories that another environment needs in order to import swimnomad."""
    packages = ("swimnomad", "anyio", "greenlet", "msgspec", "time_machine", "trio")
    specs = filter(None, map(importlib.util.find_spec, packages))
    return list(dict.fromkeys(str(Path(spec.origin or "").parents[1]) for spec in specs))


def _key_of(start: Start) -> object:
    """Return what must be equal in two starts for them to share a template."""
    command, environment = start.command, start.environment
    variables = {
        name: value for name, value in environment.items() if name.startswith(_START_UP_VARIABLES)
    }
    return command.interpreter, command.kind, command.target, start.directory, variables


class Template:
    """An interpreter from which the processes of one program are forked.

    Raises:
        UsageError: If it cannot start, or the system cannot keep its C extensions off the network.
    """

    def __init__(self, start: Start, *, preloads: bool) -> None:
        self.key, self.children = _key_of(start), 0
        self._preloads = preloads and start.environment.get(PRELOAD_VARIABLE) != "0"
        self._modules: set[str] = set()
        self._variables: dict[str, str | None] = {}
        """The environment variables that its modules have read."""
        self._lock = threading.RLock()
        self.is_fit = True
        ours, theirs = socket.socketpair()
        with ours, theirs:
            self._process = _spawn(start, theirs.fileno())
            self._control = Connection(ours.detach())
        assert self._process.stderr is not None
        with self._process.stderr as errors:
            try:
                is_confined: bool = self._control.recv()
            except EOFError:
                why = errors.read().decode(errors="replace").strip().rpartition("\n")[2]
                self.close()
                text = f"cannot simulate {start.command.interpreter[0]}: {why}"
                remedy = "install swimnomad in the program's environment, or use --on hosts"
                raise UsageError(printable(f"{text}; {remedy}")) from None
            except BaseException:
                self.close()
                raise
        if not (is_confined or is_unconfined_allowed()):
            self.close()
            raise unconfined_error()

    def suits(self, start: Start) -> bool:
        return self.is_fit and self.key == _key_of(start) and self._agrees(start.environment)

    def _agrees(self, environment: Mapping[str, str]) -> bool:
        return all(environment.get(name) == value for name, value in self._variables.items())

    def fork(self, start: Start, pipes: Sequence[int]) -> int | None:
        """Start a child, and return its process ID, or None if preloading has gone wrong."""
        with self._lock:
            pid = self._ask(start, pipes)
            self.is_fit = pid is not None
            self.children += self.is_fit
            return pid

    def reap(self, pid: int) -> int:
        """Kill a child unless it has exited, and return its exit status."""
        with self._lock:
            self.children -= 1
            return self._ask(Reap(pid)) or 0

    def preload(self, request: Preload, environment: Mapping[str, str]) -> None:
        """Import what a child with this environment has imported, without waiting for that."""
        with self._lock:
            modules = [name for name in request.modules if name not in self._modules]
            if modules and self._preloads and self._agrees(environment):
                self._modules.update(modules)
                self._variables |= request.variables
                with suppress(OSError):  # The next request reports that it has exited.
                    self._control.send(Preload(modules, request.variables))

    def close(self) -> None:
        """End the template and its children."""
        self.is_fit = False
        self._control.close()
        self.kill()
        self._process.wait()

    def kill(self) -> None:
        if self._process.poll() is None:
            os.killpg(self._process.pid, signal.SIGKILL)

    def _ask(self, request: Start | Reap, descriptors: Sequence[int] = ()) -> int | None:
        try:
            self._control.send(request)
            for descriptor in descriptors:
                send_handle(self._control, descriptor, self._process.pid)
            reply: int | None = self._control.recv()
        except EOFError, OSError:
            self.close()
            return None
        except BaseException:  # A late reply would be taken for the next one.
            self.close()
            raise
        return reply


def _spawn(start: Start, descriptor: int) -> subprocess.Popen[bytes]:
    version = "{}.{}".format(*sys.version_info)
    shared = {
        name: value
        for name, value in start.environment.items()
        if name not in start.own_variables or name.startswith(_START_UP_VARIABLES)
    }
    try:
        return subprocess.Popen(
            [*start.command.interpreter, "-c", _BOOTSTRAP, str(descriptor), version, *_own_paths()],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            cwd=start.directory,
            env=shared,
            pass_fds=[descriptor],
            start_new_session=True,  # Ctrl-C is for the simulator.
        )
    except OSError as error:
        text = f"cannot start {start.command.interpreter[0]}: {error_text(error)}"
        raise UsageError(printable(text)) from None


_templates: list[Template] = []
"""The templates of this process, with the most recently used one last."""


def fork_child(start: Start, pipes: Sequence[int]) -> tuple[Template, int]:
    """Start a child that takes its turns on `pipes`, and return its template and process ID.

    Raises:
        UsageError: If the program's interpreter cannot run swimnomad.
        OperationError: If no process can be created.
    """
    kept = next((one for one in reversed(_templates) if one.suits(start)), None)
    if kept is None or (pid := kept.fork(start, pipes)) is None:
        # A package that behaves differently in the template must not be preloaded again.
        kept = Template(start, preloads=kept is None)
        _templates.append(kept)
        if (pid := kept.fork(start, pipes)) is None:
            raise OperationError(f"cannot fork {start.name}", may_have_happened=False)
    _templates.remove(kept)
    _templates.append(kept)
    for idle in [one for one in _templates if not one.children][:-IDLE_TEMPLATES_MAX]:
        _templates.remove(idle)
        idle.close()
    return kept, pid


def kill_templates() -> None:
    """Kill all programs without waiting, as a signal handler must."""
    for template in _templates:
        template.kill()


@atexit.register
def close_templates() -> None:
    while _templates:
        _templates.pop().close()


os.register_at_fork(after_in_child=_templates.clear)
