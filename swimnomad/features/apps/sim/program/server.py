"""The main loop of a template: an interpreter with the hooks, from which nodes are forked."""

import faulthandler
import gc
import importlib
import os
import resource
import select
import selectors
import signal
import sys
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from multiprocessing.connection import Connection
from multiprocessing.reduction import recv_handle

from swimnomad.features.apps.sim.confinement import confine_process
from swimnomad.features.apps.sim.hooks.install import install_hooks
from swimnomad.features.apps.sim.hooks.locks import adopt_locks
from swimnomad.features.apps.sim.process import Process
from swimnomad.features.apps.sim.program.channel import Channel
from swimnomad.features.apps.sim.program.child import serve_turns
from swimnomad.features.apps.sim.program.imports import tracker
from swimnomad.features.apps.sim.program.messages import Preload, Reap, Start
from swimnomad.features.apps.sim.turns import Wakeup


class _Preloader(Process):
    """Imports modules, so that the locks which they create are simulated ones."""

    is_isolated = True

    def __init__(self, modules: Sequence[str]) -> None:
        super().__init__("template", "template")
        self._modules = modules

    def restart_watchdog(self) -> None:
        """Do nothing: a process with another thread cannot be forked safely."""

    def _main(self) -> None:
        for name in self._modules:
            importlib.import_module(name)

    def _run_threads(self, wakeup: Wakeup) -> float:
        return self.scheduler.run()


def _preload(request: Preload) -> bool:
    """Import modules, and return whether that has left the template fit for every node."""
    for name, value in request.variables.items():
        if value is None:
            os.environ.pop(name, None)
        else:
            os.environ[name] = value
    tracker.environment = dict(os.environ)
    tempfile.tempdir = None
    process = _Preloader(request.modules)
    turn = process.take_turn(Wakeup(0.0, (), (), {"template": "10.0.0.1"}, must_leave=False))
    tracker.take_shareable()
    gc.collect()
    gc.freeze()  # A child's collections would otherwise copy all of these pages.
    return process.scheduler.main.is_done and not (turn.effects or tracker.unshareable)


def _reap(pid: int) -> int:
    os.kill(pid, signal.SIGKILL)
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def _prepare(borrowed_paths: Sequence[str]) -> bool:
    """Set up the interpreter, and return whether C extensions are kept off the network."""
    install_hooks()
    adopt_locks()
    tracker.install()
    sys.path[:] = [path for path in sys.path if path not in borrowed_paths]
    if not hasattr(select, "epoll"):
        selectors.DefaultSelector = selectors.PollSelector  # type: ignore[assignment, misc]
    with tempfile.TemporaryFile() as output:  # The tracker notices output by the file's size.
        for descriptor in (1, 2):
            os.dup2(output.fileno(), descriptor)
    resource.setrlimit(resource.RLIMIT_CORE, (0, resource.getrlimit(resource.RLIMIT_CORE)[1]))
    faulthandler.enable(2, all_threads=False, c_stack=False)
    faulthandler.register(signal.SIGSYS, 2, all_threads=False, chain=True)
    gc.freeze()
    return confine_process()


def serve(descriptor: int, borrowed_paths: Sequence[str]) -> None:
    """Answer the simulator's requests until it closes the connection, or this becomes a child.

    Args:
        descriptor: The connection.
        borrowed_paths: The entries of `sys.path` that were added only to import swimnomad.
    """
    control, children, is_fit = Connection(descriptor), set[int](), True
    control.send(_prepare(borrowed_paths))
    with suppress(EOFError, ConnectionError):
        while True:
            request: Preload | Reap | Start = control.recv()
            match request:
                case Preload():
                    is_fit = is_fit and _preload(request)
                case Reap(pid):
                    children.remove(pid)
                    control.send(_reap(pid))
                case Start() as start:
                    pipes = recv_handle(control), recv_handle(control)
                    if (child := os.fork() if is_fit else None) == 0:
                        control.close()
                        serve_turns(start, Channel(*pipes))
                        return
                    for pipe in pipes:
                        os.close(pipe)
                    children.update(filter(None, [child]))
                    control.send(child)
    for pid in children:
        _reap(pid)
    os._exit(0)
