"""A simulated process: the state that an operating system keeps for it, and its turns."""

import sys
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from random import Random
from typing import ClassVar, NoReturn
from weakref import WeakKeyDictionary

from msgspec.structs import replace

from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.features.apps.sim import scheduler as scheduling
from swimnomad.features.apps.sim.clock import Clocks
from swimnomad.features.apps.sim.exceptions import CaughtExceptions
from swimnomad.features.apps.sim.net.table import SocketTable
from swimnomad.features.apps.sim.scheduler import Scheduler
from swimnomad.features.apps.sim.signals import Signals
from swimnomad.features.apps.sim.tracebacks import TaskSampler, traceback_to
from swimnomad.features.apps.sim.turns import Exit, Fail, Note, Turn, Wakeup
from swimnomad.features.apps.sim.watchdog import Hang, raise_in, watchdog

FIRST_PID = 5_000_000
"""Higher than any process ID on Linux, so that no real process is meant by mistake."""
SAMPLED_STEPS = 10
"""Number of steps of a busy loop during which its task is looked for."""


class _Running(threading.local):
    process: Process | None = None


running = _Running()
"""Holds the process whose code the current thread is running, if any."""


class Process(ABC):
    """A process that runs only during `take_turn`.

    Args:
        name: The name of its node.
        seed: The random seed of this start of the node.
        clock_origin: The value of its monotonic clock when the simulation starts, in seconds.

    Attributes:
        random: The generator behind the functions of `random`, which the application may seed.
        entropy: The generator behind `os.urandom`.
        task_order: The generator with which trio shuffles its tasks.
        numbers: Numbers for objects whose hash or name would otherwise differ between runs.
        observations: How often it has asked for randomness, or for the identity of a node.
        pools: Its own copy of each thread pool, if nodes share their globals.
        finalizers: The functions that make the hooks forget it.
    """

    is_isolated: ClassVar[bool]
    """Whether it has an interpreter to itself, rather than sharing the simulator's."""

    def __init__(self, name: str, seed: str, clock_origin: int = 0) -> None:
        self.name = name
        self.on_wake: Callable[[], None] = lambda: None
        self._has_hung = False
        self.random, self.entropy = Random(f"{seed}/random"), Random(f"{seed}/entropy")
        self.task_order, rng = Random(f"{seed}/tasks"), Random(f"{seed}/threads")
        self.pid = FIRST_PID + rng.randrange(10**6)
        self.scheduler = scheduler = Scheduler(
            self._run_main_thread, rng, self._on_busy_loop, has_exact_timers=not self.is_isolated
        )
        self.clocks = Clocks(scheduler, clock_origin)
        self.sockets = SocketTable(name, self.emit, lambda: scheduler.now)
        self.signals = Signals(scheduler, self.sockets, self.terminate)
        self.exceptions = CaughtExceptions(scheduler, self.fail)
        self.numbers = count(1)
        self.observations = 0
        self.pools = WeakKeyDictionary[ThreadPoolExecutor, ThreadPoolExecutor]()
        self.finalizers: dict[object, Callable[[], object]] = {}
        self._turn = Turn(0.0, 0.0)
        self._is_in_turn = False
        self._failure: Fail | None = None
        self._abandoned_descriptors: list[int] = []
        self._notes: set[str] = set()
        self._sampler: TaskSampler | None = None

    @abstractmethod
    def _main(self) -> None:
        """Run the user's code on the main thread."""

    @abstractmethod
    def _run_threads(self, wakeup: Wakeup) -> float:
        """Handle what is not for sockets, run the scheduler, and return when to continue."""

    # The interface to the simulator.

    def take_turn(self, wakeup: Wakeup) -> Turn:
        """Deliver what has arrived, and run until every thread waits or the quantum is used."""
        self._turn = turn = Turn(wakeup.now, wakeup.now)
        self.sockets.addresses = wakeup.addresses
        self._inside(self._advance, wakeup)
        turn.end, turn.resets = self.scheduler.now, tuple(self.sockets.resets)
        if self._failure is not None:
            is_new = not self.exceptions.has_reported(self._failure.error)
            turn.effects.append(replace(self._failure, is_new=is_new))
            if self._has_hung:  # How far its clock got depends on the speed of this machine.
                turn.has_hung, turn.end = True, turn.time
        return turn

    def _advance(self, wakeup: Wakeup) -> None:
        self.scheduler.advance(wakeup.now, has_input=bool(wakeup.inputs or wakeup.events))
        if self._sampler is not None and self.scheduler.steps:
            self._sampler.start()
        else:
            self._sampler = None
        for incoming in wakeup.inputs:
            self.sockets.handle(incoming)
        if self._abandoned_descriptors:
            self._close_abandoned()
        self._turn.deadline = self._run_threads(wakeup)
        if self._abandoned_descriptors:
            self._close_abandoned()
        if self.exceptions.has_work:
            fatal = self._failure.error if self._failure else None
            effects, deadline = self.exceptions.end_turn(fatal)
            self._turn.effects[:0] = effects  # An exit must be the last effect.
            self._turn.deadline = min(self._turn.deadline, deadline)

    def _inside(self, function: Callable[[Wakeup], None], wakeup: Wakeup) -> None:
        """Call a function as the process that the hooks find."""
        # The garbage collector may close one simulation in the middle of another's turn.
        outer, outer_turn = running.process, watchdog.turn
        self.restart_watchdog()
        try:
            running.process, self._is_in_turn = self, True
            function(wakeup)
        except Hang as hang:
            self.fail(hang)
        finally:
            if self._sampler is not None:
                self._sampler.stop()
            running.process, self._is_in_turn, watchdog.turn = outer, False, outer_turn

    def _close_abandoned(self) -> None:
        while self._abandoned_descriptors:
            self.sockets.close(self._abandoned_descriptors.pop(0))

    def _run_main_thread(self) -> None:
        try:
            self._main()
        except BaseException as error:
            self.fail(error)

    # The interface to the hooks.

    def must_adopt_locks(self) -> bool:
        """Return whether locks from outside any process may need wrapping, as a thread starts."""
        return False

    def enter_thread(self) -> None:
        """Make a new real thread part of this process."""
        running.process = self

    def emit(self, effect: Value) -> None:
        if running.process is not self:
            raise UsageError(
                f"only the application on {self.name} can send with its member or its sockets"
            )
        if not self.scheduler.is_stopped:
            self._turn.effects.append(effect)

    def note(self, text: str) -> None:
        """Add a sentence to the result, about something that was not simulated."""
        if text not in self._notes:
            self._notes.add(text)
            self.emit(Note(text))

    def wake(self) -> None:
        """Arrange a turn, because a test or another node has made a thread ready."""
        if not self._is_in_turn:
            self.on_wake()

    def close_descriptor(self, descriptor: int) -> None:
        """Close a socket. The garbage collector may do that while the process is not running."""
        if running.process is self:
            self.sockets.close(descriptor)
        else:
            self._abandoned_descriptors.append(descriptor)
            self.wake()

    def terminate(self, status: int) -> None:
        """End the process at once, without running any more of its code."""
        self.emit(Exit(status))
        self.scheduler.is_stopped = True
        if self.scheduler.current is not None:
            self.scheduler.wait(float("inf"))

    def refuse(self, what: str, way_out: str = "") -> NoReturn:
        """Fail the run. `way_out` is a remedy to offer before the general one."""
        remedy = (
            "use --on hosts" if self.is_isolated else "give the application a fake in its place"
        )
        remedy = f"{way_out}, or {remedy}" if way_out else remedy
        self.fail_here(UsageError(f"{what} are not simulated; {remedy}"))

    def fail_here(self, error: UsageError | Hang) -> NoReturn:
        """Raise an error that fails the run even if the application catches it."""
        self.fail(type(error)(*error.args).with_traceback(traceback_to(sys._getframe())))
        raise error

    def fail(self, error: BaseException, ago: float = 0.0) -> None:
        """End the process because of an exception. Only the first one counts."""
        while isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
            error = error.exceptions[0]
        self._has_hung |= isinstance(error, Hang)
        if self._failure is None and not self.scheduler.is_closing:
            self._failure, self.scheduler.is_stopped = Fail(error, ago), True

    # Hangs.

    def restart_watchdog(self) -> None:
        watchdog.watch(threading.get_ident(), self._stop_hang)

    def _stop_hang(self) -> NoReturn:
        """Interrupt the current thread. The watchdog calls this on the simulator's thread."""
        if worker := watchdog.worker:
            self.fail(Hang().with_traceback(traceback_to(sys._current_frames().get(worker))))
            raise_in(worker, Hang)
        elif self._has_hung and self.scheduler.current is not None:
            self.scheduler.halt()  # It has caught the exception, so it must never run again.
        self.fail(Hang().with_traceback(traceback_to(sys._getframe())))
        raise Hang

    def _on_busy_loop(self) -> None:
        if self.scheduler.is_closing:
            self.scheduler.halt()
        elif self._sampler is None:
            self._sampler = TaskSampler()
            self._sampler.start()
        elif self.scheduler.steps > scheduling.STEPS_MAX + SAMPLED_STEPS:
            text = (
                f"the code polled {scheduling.STEPS_MAX:,} times without a pause; "
                "a busy loop takes too long to simulate, so it must sleep for longer"
            )
            where = self._sampler.deepest or traceback_to(sys._getframe())
            self.fail(Hang(text).with_traceback(where))
