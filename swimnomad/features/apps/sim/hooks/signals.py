"""`signal`, and the calls with which a process ends itself."""

import errno
import math
import signal
from typing import Any

from swimnomad.features.apps.sim.hooks.redirect import Simulated
from swimnomad.features.apps.sim.net.state import os_error
from swimnomad.features.apps.sim.process import Process

_UNCATCHABLE = [getattr(signal, name, None) for name in ("SIGKILL", "SIGSTOP")]


def _check_number(number: int) -> None:
    if not 0 < number < signal.NSIG:
        raise ValueError("signal number out of range")


def _signal(process: Process, number: int, handler: object) -> Any:  # noqa: ANN401 - a handler
    if process.scheduler.current is not process.scheduler.main:
        raise ValueError("signal only works in main thread of the main interpreter")
    _check_number(number)
    if not (callable(handler) or handler in (signal.SIG_DFL, signal.SIG_IGN)):
        raise TypeError("signal handler must be SIG_IGN, SIG_DFL, or a callable object")
    if number in _UNCATCHABLE:
        raise os_error(errno.EINVAL)
    previous = process.signals.handler_of(number)
    process.signals.handlers[number] = handler
    return previous


def _set_wakeup_fd(process: Process, descriptor: int, **_: object) -> int:
    previous, process.signals.wakeup_descriptor = process.signals.wakeup_descriptor, descriptor
    return previous


def _kill(process: Process, pid: int, number: int) -> None:
    if pid != process.pid:
        process.refuse("signals to other processes")
    if number:
        process.signals.send(number)


def _interrupt_main(process: Process, number: int = signal.SIGINT) -> None:
    _check_number(number)
    if callable(process.signals.handler_of(number)):
        process.signals.send(number)


def _pause(process: Process) -> None:
    handled = process.signals.handled
    process.scheduler.wait(math.inf, lambda: process.signals.handled > handled)


def _alarm(process: Process, seconds: float) -> int:
    if seconds:
        process.refuse("alarms")
    return 0


def _setitimer(process: Process, which: int, seconds: float, interval: float = 0) -> object:
    return _alarm(process, seconds), 0.0


FUNCTIONS: dict[str, Simulated] = {
    "signal:signal": _signal,
    "signal:getsignal": lambda process, number: process.signals.handler_of(number),
    "signal:set_wakeup_fd": _set_wakeup_fd,
    "signal:siginterrupt": lambda *_: None,
    "signal:raise_signal": lambda process, number: process.signals.send(number),
    "signal:pause": _pause,
    "signal:alarm": _alarm,
    "signal:setitimer": _setitimer,
    "_thread:interrupt_main": _interrupt_main,
    "os:kill": _kill,
    "os:_exit": lambda process, status: process.terminate(status),
    "os:abort": lambda process: process.terminate(-signal.SIGABRT),
}
