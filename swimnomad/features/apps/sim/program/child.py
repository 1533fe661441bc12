"""The process of a node, as it runs in a child of the template."""

import atexit
import gc
import io
import logging
import math
import os
import runpy
import signal
import sys
import tempfile
import threading
import time
import traceback
import zipfile
from contextlib import suppress
from itertools import count
from pathlib import Path
from types import ModuleType

from msgspec.structs import replace

from swimnomad.base.redaction import KnownSecrets
from swimnomad.features.apps.sim.hooks.exceptions import watch_stream
from swimnomad.features.apps.sim.hooks.pipes import open_stream
from swimnomad.features.apps.sim.hooks.sqlite import forget_randomness
from swimnomad.features.apps.sim.process import Process
from swimnomad.features.apps.sim.program.channel import Channel
from swimnomad.features.apps.sim.program.command import PythonCommand
from swimnomad.features.apps.sim.program.imports import Arguments, tracker
from swimnomad.features.apps.sim.program.messages import Start
from swimnomad.features.apps.sim.tracebacks import ProgramError, describe
from swimnomad.features.apps.sim.turns import Exit, Fail, Wakeup
from swimnomad.sim.collector import collected_rarely, postpone_collections

TURNS_PER_COLLECTION = 2000
"""Number of turns after which cyclic garbage is collected."""


class ProgramProcess(Process):
    """Runs a command as the interpreter would, from its start to its exit."""

    is_isolated = True

    def __init__(self, start: Start) -> None:
        super().__init__(start.name, start.seed, start.clock_origin)
        self._start = start
        self._secrets = KnownSecrets(start.given_variables)
        self._turns = count(1)
        self._is_leaving = self.has_exited_normally = False

    def _run_threads(self, wakeup: Wakeup) -> float:
        if next(self._turns) % TURNS_PER_COLLECTION == 0:
            gc.collect()
        if wakeup.must_leave:
            self._is_leaving = True
            self.signals.send(self._start.leave_signal)
        return self.scheduler.run()

    def _main(self) -> None:
        started = vars(logging)["_startTime"]
        vars(logging)["_startTime"] = time.time_ns() if isinstance(started, int) else time.time()
        self._open_standard_streams()
        status = 0
        try:
            _run(self._start.command)
        except SystemExit as exit_:
            status = _status_of(exit_)
        except KeyboardInterrupt:
            if not self._is_leaving:
                raise
        except Exception:
            if not self._start.is_restarted:
                raise
            traceback.print_exc()  # As a logged exception, an assertion still fails the run.
            status = 1
        self._shut_down()
        self.emit(Exit(status))
        self.has_exited_normally = not self.scheduler.is_stopped
        self.scheduler.is_stopped = True

    def _open_standard_streams(self) -> None:
        if self._start.has_open_input:
            reading, _never_closed = os.pipe()
            os.dup2(reading, 0)
            os.close(reading)
        self.sockets.pipes.update((0, 1, 2))
        binary = open_stream(0, "rb", closefd=False)
        binary.raw.name = sys.stdin.name
        text = io.TextIOWrapper(binary, sys.stdin.encoding, sys.stdin.errors)
        vars(text)["mode"] = "r"
        vars(sys).update(stdin=text, __stdin__=text)

    def _shut_down(self) -> None:
        """Wait for the threads that are not daemons, and call the exit functions."""
        callbacks = vars(threading)["_threading_atexits"]  # They end the thread pools.
        while callbacks:
            callbacks.pop()()
        threads = self.scheduler.threads
        self.scheduler.wait(
            math.inf, lambda: all(one.real is None or one.real.daemon for one in threads)
        )
        atexit._run_exitfuncs()


def _run(command: PythonCommand) -> None:
    """Run the user's code in a new `__main__`. Unlike with `runpy`, that module then stays."""
    kind, target = command.kind, command.target
    sys.argv = Arguments([target if kind == "script" else kind, *command.arguments])
    sys.modules["__main__"] = main = ModuleType("__main__")
    run_module = vars(runpy)["_run_module_as_main"]  # It is what the interpreter calls for -m.
    if kind == "script" and (os.path.isdir(target) or zipfile.is_zipfile(target)):
        sys.path.insert(0, os.path.abspath(target))
        run_module("__main__", alter_argv=False)
        return
    if not sys.flags.safe_path:
        directory = os.path.dirname(os.path.realpath(target))
        sys.path.insert(0, {"script": directory, "-m": os.getcwd(), "-c": ""}[kind])
    if kind == "-m":
        run_module(target)
    elif kind == "-c":
        exec(compile(target, "<string>", "exec", dont_inherit=True), vars(main))
    else:
        main.__file__ = path = os.path.abspath(target)
        exec(compile(Path(path).read_bytes(), path, "exec", dont_inherit=True), vars(main))


def _status_of(exit_: SystemExit) -> int:
    if exit_.code is None or isinstance(exit_.code, int):
        return (exit_.code or 0) % 256
    print(exit_.code, file=sys.stderr)
    return 1


def serve_turns(start: Start, channel: Channel) -> None:
    """Take turns until the program exits. After a return, the interpreter must exit too.

    That closes the channel as its very last step, for which the simulator waits.
    """
    output = os.open(start.output, os.O_WRONLY | os.O_APPEND)
    for descriptor in (1, 2):
        os.dup2(output, descriptor)
    os.close(output)
    watch_stream(sys.stdout)
    watch_stream(sys.stderr)
    os.chdir(start.directory)
    os.environ.clear()
    os.environ.update(start.environment)
    tracker.environment, tracker.own_variables = start.environment, start.own_variables
    tempfile.tempdir = None  # The template has cached its own.
    forget_randomness()
    process = ProgramProcess(start)
    with collected_rarely(), suppress(EOFError, ConnectionError):
        postpone_collections()
        while not process.scheduler.is_stopped:
            turn = process.take_turn(channel.receive_wakeup())
            turn.effects = [
                replace(one, error=ProgramError(describe(one.error)))
                if isinstance(one, Fail)
                else one
                for one in turn.effects
            ]
            if preload := tracker.take_shareable():
                turn.effects.append(preload)
            channel.send_turn(turn)
        if process.has_exited_normally:
            return
    os.kill(os.getpid(), signal.SIGKILL)  # No more of the program's code may run.
