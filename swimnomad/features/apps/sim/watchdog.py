"""Interrupts application code that never gives control back to the simulator."""

import _thread
import ctypes
import os
import signal
import sys
import threading
import time
import traceback
from collections.abc import Callable
from contextlib import suppress

HANG_SECONDS = 10.0
"""CPU time that one turn may use, and real time for which it may wait in a system call."""
CHECKS = 10
"""Number of checks in that time."""
DEBUGGERS = ("bdb", "pdb", "cmd", "pydevd")
_SIGNAL = getattr(signal, "SIGVTALRM", None)


class Hang(BaseException):
    """The application hangs. Like `KeyboardInterrupt`, this passes `except Exception`."""

    def __str__(self) -> str:
        if self.args:
            return super().__str__()
        return (
            f"the code ran or blocked for {HANG_SECONDS:g} s of real time; "
            "simulated time passes only while every task waits"
        )


class Watchdog:
    """A thread that watches the current turn, and ends when there are no more.

    Attributes:
        turn: The thread of the current turn, and the function to call in it if it hangs.
        worker: The application's thread that it is waiting for, if any.
    """

    __slots__ = ("_hung", "_is_running", "_is_used", "_lock", "turn", "worker")

    def __init__(self) -> None:
        self.turn: tuple[int, Callable[[], None]] | None = None
        self.worker: int | None = None
        self._hung: object = None
        self._lock = _thread.allocate_lock()
        self._is_running = self._is_used = False

    def watch(self, thread: int, on_hang: Callable[[], None]) -> None:
        """Watch a turn until the caller resets `turn`."""
        self.turn, self._is_used = (thread, on_hang), True
        if self._is_running:  # It checks `turn` again before it ends.
            return
        with self._lock:
            must_start, self._is_running = not self._is_running, True
        if must_start:
            if _SIGNAL is not None and signal.getsignal(_SIGNAL) == signal.SIG_DFL:
                with suppress(ValueError):  # Only the main thread can handle signals.
                    signal.signal(_SIGNAL, self._on_signal)
            threading.Thread(target=self._run, name="swimnomad watchdog", daemon=True).start()

    def _run(self) -> None:
        watched, first, last, idle_checks = None, 0.0, 0.0, 0
        never = _thread.allocate_lock()
        never.acquire()
        while True:
            self._is_used = False
            never.acquire(timeout=HANG_SECONDS / CHECKS)  # A test may have mocked `time.sleep`.
            with self._lock:
                self._is_running = False
                if (turn := self.turn) is None and not self._is_used:
                    return
                self._is_running = True
            if turn is None:
                continue
            # Real time alone would also interrupt healthy code on a saturated CPU.
            thread = self.worker or turn[0]
            used = _cpu_seconds(thread)
            idle_checks = idle_checks + 1 if used == last else 0
            last = used
            if watched is None or turn is not watched[0] or thread != watched[1]:
                watched, first, idle_checks = (turn, thread), used, 0
            elif _is_debugged(thread):
                watched = None
            elif used - first >= HANG_SECONDS or idle_checks >= CHECKS:
                self._hung, watched = turn, None
                self._interrupt(turn[0])

    def _interrupt(self, thread: int) -> None:
        is_main = thread == threading.main_thread().ident
        if is_main and _SIGNAL is not None and signal.getsignal(_SIGNAL) == self._on_signal:
            signal.pthread_kill(thread, _SIGNAL)  # This also ends a system call.
        elif self.turn is self._hung:
            for hung in filter(None, (self.worker, thread)):
                raise_in(hung, Hang)

    def _on_signal(self, *_: object) -> None:
        if self.turn is not None and self.turn is self._hung:
            self.turn[1]()

    def forget_thread(self) -> None:
        """Reset the state in a forked child, which has none of its parent's threads."""
        self._lock, self._is_running = _thread.allocate_lock(), False


def raise_in(thread: int, error: type[BaseException]) -> None:
    """Raise an exception in another thread, as soon as that runs Python code."""
    set_exception = ctypes.pythonapi.PyThreadState_SetAsyncExc
    set_exception(ctypes.c_ulong(thread), ctypes.py_object(error))


def _cpu_seconds(thread: int) -> float:
    try:
        return time.clock_gettime(time.pthread_getcpuclockid(thread))
    except AttributeError, OSError:  # macOS and Windows
        return time.monotonic()


def _is_debugged(thread: int) -> bool:
    frames = traceback.walk_stack(sys._current_frames().get(thread))
    return any(frame.f_globals.get("__name__") in DEBUGGERS for frame, _ in frames)


watchdog = Watchdog()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=watchdog.forget_thread)
