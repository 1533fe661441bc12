"""Runs the threads of a process one at a time, and lets their computing take simulated time.

The main thread is a greenlet on the simulator's thread, and the others are real threads that wait
for their turn. A thread runs until it blocks or offers a switch. Then the scheduler picks one of
the ready threads at random. Switching to a greenlet is much faster than to a real thread.

Computing is charged in *steps*: a call that can block, or an iteration of an event loop. Within a
turn, the process's clock runs ahead of the simulator's by at most `QUANTUM`. Calls that never
block, such as reading a clock, are free until a thread makes many of them without a step.
"""

import _thread
import asyncio
import math
import threading
from collections import deque
from collections.abc import Callable
from random import Random

from swimnomad.errors import UsageError
from swimnomad.features.apps.sim.call_stack import CallStack
from swimnomad.features.apps.sim.watchdog import watchdog

QUANTUM = 0.001
"""Seconds of computing after which the simulator catches up with a process."""
STEP_SECONDS = 0.0001
"""Mean time of a step in which a process handles a request or a reply."""
TIGHT_STEP_SECONDS = 0.00001
"""Mean time of a step in a tight loop."""
FIRST_STEPS = 100
"""Number of steps without a pause after which a process counts as being in a tight loop."""
STEPS_MAX = 100_000
"""Number of steps without a pause or input that are taken for a busy loop."""
FREE_NS = 1_000_000
"""Cost of calls that never block, between two steps, from which a thread is charged for them."""
PAUSE_MIN = 0.00001
"""Shortest wait that counts as a pause, in seconds."""
KILLS_MAX = 100
"""Number of times that a thread may catch `Killed` before it is abandoned."""
_REAL_LOCK = (_thread.allocate_lock,)
"""In a tuple, where the hooks do not replace it."""
Condition = Callable[[], object]


class Killed(asyncio.CancelledError):
    """Raised in the blocking calls of a process that is being discarded."""


def _always() -> bool:
    return True


class Gate:
    """Lets one real thread pass for each call of `open`. Its slot keeps the hooks from its lock."""

    __slots__ = ("_lock",)

    def __init__(self) -> None:
        self._lock = _REAL_LOCK[0]()
        self._lock.acquire()

    def open(self) -> None:
        self._lock.release()

    def wait(self, seconds: float = -1) -> bool:
        return self._lock.acquire(timeout=seconds)


class SimulatedThread:
    """A thread, and what it waits for. `real` is None for the main thread.

    Attributes:
        unpaid_ns: The cost of its calls since its last step that it has not been charged for.
        sent_bytes: The size of the UDP packets that it has sent since it last had to wait.
    """

    __slots__ = (
        "condition",
        "deadline",
        "gate",
        "is_done",
        "is_polling",
        "kills",
        "real",
        "sent_bytes",
        "unpaid_ns",
    )

    def __init__(self, real: threading.Thread | None) -> None:
        self.real = real
        self.gate = Gate()
        self.condition: Condition = _always
        self.deadline = math.inf
        self.is_done = self.is_polling = False
        self.kills = self.unpaid_ns = self.sent_bytes = 0


class Scheduler:
    """The threads of one process.

    Args:
        main: The function of the main thread.
        rng: The source of the order of threads, and of the time that steps take.
        on_busy_loop: Called at each step beyond `STEPS_MAX`.
        has_exact_timers: Whether the first steps after a pause are free, unless `is_working`.

    Attributes:
        now: The time on the host's clock, in seconds.
        current: The thread that is running; None while the simulator's own code is.
        interruptions: The functions that the main thread calls as soon as it blocks.
        steps: The number of steps since the last pause or input.
        is_working: Whether it has used the network or started a thread since it was last idle.
        is_stopped: Whether no thread may run again.
        is_closing: Whether blocking calls raise `Killed`, except for the main thread's polls.
        kills_polls: Whether those do too.
    """

    def __init__(
        self,
        main: Callable[[], None],
        rng: Random,
        on_busy_loop: Callable[[], None],
        *,
        has_exact_timers: bool,
    ) -> None:
        self.now = self.cpu_seconds = 0.0
        self.main = SimulatedThread(None)
        self.threads = [self.main]
        self.current: SimulatedThread | None = None
        self.interruptions: deque[Callable[[], None]] = deque()
        self.is_stopped = self.is_closing = self.kills_polls = False
        self.steps = 0
        self._stack = CallStack(main)
        self._rng, self._on_busy_loop = rng, on_busy_loop
        self.is_working = self._always_works = not has_exact_timers
        self._turn_end = 0.0
        self._preempted: list[SimulatedThread] = []
        """The threads that have offered a switch. They may hold a lock that other nodes share."""
        self._returned = Gate()
        self._has_lost_thread = False

    # The simulator's side.

    def advance(self, now: float, *, has_input: bool) -> None:
        """Set the clock for a new turn."""
        if has_input or now - self.now >= PAUSE_MIN:
            self.steps = 0
        self.now = max(self.now, now)

    def run(self) -> float:
        """Run threads until all wait or the quantum is used, and return when to continue."""
        self._turn_end = self.now + QUANTUM
        while not self.is_stopped:
            ready, deadline = self._preempted, self.now
            if self.now <= self._turn_end:
                ready, deadline = [], math.inf
                for thread in self.threads:
                    if thread.deadline <= self.now or thread.condition() or self._must_wake(thread):
                        ready.append(thread)
                    elif thread.deadline < deadline:
                        deadline = thread.deadline
            if not ready:
                self.is_working = self._always_works or deadline <= self.now
                return deadline
            self._resume(ready[0] if len(ready) == 1 else self._rng.choice(ready))
        return math.inf

    def start_closing(self) -> bool:
        """Make blocking calls raise `Killed`. Return False if the threads cannot run any more."""
        self.is_closing, self.is_stopped, self.steps = True, self._has_lost_thread, 0
        return not self.is_stopped

    def run_until_idle(self) -> float:
        """Like `run`, but for any number of quanta."""
        while (deadline := self.run()) <= self.now:
            pass
        return deadline

    def _must_wake(self, thread: SimulatedThread) -> object:
        if self.is_closing:
            return self._must_raise(thread)
        return self.interruptions and thread is self.main

    def _must_raise(self, thread: SimulatedThread) -> bool:
        return self.kills_polls or not (thread.is_polling and thread is self.main)

    def _resume(self, thread: SimulatedThread) -> None:
        if thread in self._preempted:
            self._preempted.remove(thread)
        self.current = thread
        try:
            if thread.real is None:
                thread.is_done = self._stack.run()
            else:
                self._run_real(thread, thread.real)
        finally:
            self.current = None
            if thread.is_done:
                self.threads.remove(thread)

    def _run_real(self, thread: SimulatedThread, real: threading.Thread) -> None:
        outer_worker, watchdog.worker = watchdog.worker, real.ident
        thread.gate.open()
        try:
            while not self._returned.wait(1):  # The watchdog cannot end a longer wait.
                pass
        except BaseException:
            self.is_stopped = self._has_lost_thread = True  # The thread may still be running.
            raise
        finally:
            watchdog.worker = outer_worker
        if thread.is_done:
            threading.Thread.join(real)  # Its thread-local objects may have finalizers.

    # The side of the threads.

    def add(self, thread: SimulatedThread) -> None:
        """Add a thread that has been started, and waits at its `gate`."""
        self.is_working = True
        self.threads.append(thread)

    def finish(self, thread: SimulatedThread) -> None:
        """End a thread other than the main one. This must be its last call."""
        thread.is_done = True
        self._returned.open()

    def spend(self, seconds: float) -> None:
        self.now += seconds
        self.cpu_seconds += seconds

    def step(self) -> None:
        """Charge for one step, and let the simulator catch up if the quantum is used."""
        self.steps += 1
        if self.current is not None:
            self.current.unpaid_ns = 0
        if self.steps > FIRST_STEPS:
            self.spend(2 * TIGHT_STEP_SECONDS * self._rng.random())
        elif self.is_working:
            self.spend(2 * STEP_SECONDS * self._rng.random())
        if self.steps > STEPS_MAX:
            self._on_busy_loop()
        if self.now > self._turn_end or self.is_stopped:
            self._suspend(_always, math.inf)

    def retry(self) -> None:
        """Take a step for a call that would have blocked, and may be repeated in a loop."""
        self.step()
        self._handle_interruptions()

    def compute(self, cost_ns: int) -> None:
        """Count a call that never blocks. In a loop of them, let everything happen that is due."""
        if (thread := self.current) is None:
            return
        thread.unpaid_ns += cost_ns
        if (seconds := (thread.unpaid_ns - FREE_NS) / 1e9) >= STEP_SECONDS:
            self.is_working = True
            self.spend(seconds)
            self.wait(0)
            thread.unpaid_ns = FREE_NS

    def offer_switch(self) -> None:
        """Let any ready thread run next, which may be this one."""
        if self.current is not None and len(self.threads) > 1 and not self.is_closing:
            self._preempted.append(self.current)
            self._suspend(_always, math.inf)
            self._handle_interruptions()

    def wait(self, seconds: float, condition: Condition = bool) -> bool:
        """Block until `condition()` is true or for `seconds`, and return whether it is true."""
        return self.wait_until(self.now + seconds, condition)

    def wait_until(self, deadline: float, condition: Condition, *, is_poll: bool = False) -> bool:
        """Like `wait`. A poll of the main thread continues when the process starts closing."""
        thread = self.current
        if thread is None:
            raise UsageError("this function must not block, because it runs between two turns")
        thread.is_polling = is_poll
        self.step()
        # Without a switch, a thread that never has to wait would keep the others from running.
        if len(self.threads) > 1 and (self.now >= deadline or condition()):
            self._suspend(_always, math.inf)
        while True:
            if self.interruptions:
                self._handle_interruptions()
            if self.is_closing and self._must_raise(thread):
                self._raise_killed(thread)
            if condition():
                return True
            if self.now >= deadline:
                return False
            thread.sent_bytes = 0
            self._suspend(condition, deadline)

    def _handle_interruptions(self) -> None:
        while self.interruptions and self.current is self.main:
            self.interruptions.popleft()()

    def halt(self) -> None:
        """Never run the current thread again."""
        assert self.current is not None
        self.threads.remove(self.current)
        self._suspend(bool, math.inf)

    def _raise_killed(self, thread: SimulatedThread) -> None:
        thread.kills += 1
        if thread.kills > KILLS_MAX:
            self.halt()
        raise Killed

    def _suspend(self, condition: Condition, deadline: float) -> None:
        if (thread := self.current) is None:
            return
        thread.condition, thread.deadline = condition, deadline
        if thread.real is None:
            self._stack.suspend()
        else:
            self._returned.open()
            thread.gate.wait()
