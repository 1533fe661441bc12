"""The signal handlers of a process. Those of the simulator's own process are never touched."""

import signal
import sys
from collections.abc import Callable
from functools import partial
from typing import Any

from swimnomad.features.apps.sim.net.table import SocketTable
from swimnomad.features.apps.sim.scheduler import Scheduler

_HARMLESS = ("SIGCHLD", "SIGCONT", "SIGPIPE", "SIGURG", "SIGWINCH")
"""The signals that a Python program ignores by default."""


class Signals:
    """Delivers signals as CPython does: to the wakeup socket, and then to the main thread.

    Args:
        scheduler: The threads of the process.
        sockets: Its sockets.
        terminate: Ends the process with a status.

    Attributes:
        handled: The number of signals for which a handler was called.
        wakeup_descriptor: The value given to `signal.set_wakeup_fd`.
    """

    def __init__(
        self, scheduler: Scheduler, sockets: SocketTable, terminate: Callable[[int], None]
    ) -> None:
        self.handlers: dict[int, Any] = {signal.SIGINT: signal.default_int_handler}
        self.wakeup_descriptor = -1
        self.handled = 0
        self._scheduler, self._sockets, self._terminate = scheduler, sockets, terminate

    def handler_of(self, number: int) -> Any:  # noqa: ANN401 - a function, SIG_DFL or SIG_IGN
        return self.handlers.get(number, signal.SIG_DFL)

    def send(self, number: int) -> None:
        handler = self.handler_of(number)
        if not callable(handler):
            if handler == signal.SIG_DFL and signal.Signals(number).name not in _HARMLESS:
                self._terminate(-number)
            return
        wakeup = self._sockets.states.get(self.wakeup_descriptor)
        if wakeup is not None and wakeup.partner is not None:
            wakeup.partner.received.append(number)
            wakeup.partner.notify()
        if self._scheduler.current is self._scheduler.main:
            self._handle(number)
        else:
            self._scheduler.interruptions.append(partial(self._handle, number))

    def _handle(self, number: int) -> None:
        if callable(handler := self.handler_of(number)):
            self.handled += 1
            handler(int(number), sys._getframe())
