"""One call of the application's `main`, with its event loop, its member and its log."""

from __future__ import annotations

import asyncio
import logging
import math
import re
import threading
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field

import trio

from swimnomad.base.names import Value
from swimnomad.errors import UsageError
from swimnomad.live.embed.options import MemberOptions
from swimnomad.live.embed.thread import simulated
from swimnomad.protocol.swim.effects import Event
from swimnomad.sim.app.loops import AsyncioLoop, TrioLoop
from swimnomad.sim.app.session import SimulatedMember
from swimnomad.sim.host import Host

ITERATIONS_MAX = 100_000
"""Maximum iterations of an event loop at one instant. More are taken for a busy loop."""
CLOSE_ROUNDS = 100
"""Number of timers that clean-up code may wait for when its process is discarded."""
_LOGGING = threading.RLock()
"""Guards the root logger, which simulations in several threads would otherwise restore wrongly."""


class Log(Value, frozen=True):
    """The effect of a call to `logging`."""

    level: str
    logger: str
    text: str


class Fail(Value, frozen=True):
    """The effect of an exception that was raised `ago` seconds earlier."""

    error: BaseException
    ago: float = 0.0
    is_fatal: bool = True


class Exit(Value, frozen=True):
    """The effect of `main` having ended without an error."""


@dataclass(slots=True)
class Turn:
    """What a process did at one instant, and when it must run next. Times are its host's."""

    time: float
    effects: list[Value] = field(default_factory=list)
    deadline: float = math.inf


class AppProcess:
    """A process that runs only during `take_turn`. To kill it, stop calling that.

    Attributes:
        turns: Its turns so far, if the caller records them.
        wake: Called when a task becomes ready between two turns.
    """

    def __init__(
        self,
        main: Callable[[str], Awaitable[object]],
        library: str,
        name: str,
        seed: str,
        numbers: Iterator[int],
    ) -> None:
        self.name, self.now = name, 0.0
        self.turns: list[Turn] = []
        self.wake: Callable[[], None] = lambda: None
        self._main, self._library = main, library
        self._numbers = numbers
        """Counts the unnamed members of this node, across restarts."""
        self._turn = Turn(0.0)
        self._iterations = 0
        self._sessions: list[SimulatedMember] = []
        """The member, followed by any that waits for it to finish leaving."""
        self._handler = _LogCapture(self)
        self._is_interrupted = False
        self._loop = TrioLoop(self, seed) if library == "trio" else AsyncioLoop(self)

    def take_turn(
        self, now: float, events: Sequence[Event], hosts: Mapping[str, Host], *, cancel: bool
    ) -> Turn:
        """Deliver the core's events, and run until every task waits."""
        if now > self.now:
            self.now, self._iterations = now, 0
        self._turn = turn = Turn(now)
        with self._entered():
            if self._sessions:
                self._sessions[0].advance(self.now, events, hosts)
            if cancel and self._loop.tasks:
                self._loop.cancel()
            try:
                turn.deadline = self._loop.run()
            except (UsageError, SystemExit, trio.TrioInternalError) as error:
                self.fail(error.__cause__ or error)
            for session in () if self._loop.tasks else self._sessions:
                session.leave()
            self._sessions = [one for one in self._sessions if not one.ended.done()]
            if self._sessions:
                turn.deadline = min(turn.deadline, self._sessions[0].end_turn(self.now))
            elif not self._loop.tasks:
                self.emit(Exit())
        if self._is_interrupted:
            raise KeyboardInterrupt
        return turn

    def close(self) -> None:
        """Unwind the tasks without effects. Garbage collection would do it outside their loop."""
        self._turn, self.wake = Turn(self.now), lambda: None
        self._iterations = 0
        with self._entered():
            with suppress(UsageError, SystemExit):
                for _ in range(CLOSE_ROUNDS):
                    while self._sessions:
                        self._sessions.pop().close()
                    if not self._loop.tasks:
                        break
                    self._loop.cancel(all_tasks=True)
                    if (deadline := self._loop.run()) < math.inf:
                        self.now = deadline
            self._loop.close()

    def emit(self, effect: Value) -> None:
        if simulated.process is not self:
            raise UsageError(f"only the application on {self.name} can send with its member")
        self._turn.effects.append(effect)

    def default_name(self) -> str:
        """Return a new member name. As in a real process, it differs after every restart."""
        number = next(self._numbers)
        return self.name if number == 1 else f"{self.name}.{number}"

    def join(self, options: MemberOptions) -> SimulatedMember:
        """Start the member for a call of `swimnomad.join`."""
        if not all(one.is_leaving for one in self._sessions):
            raise UsageError(
                "a simulated node has one member at a time; leave before joining again"
            )
        self._sessions.append(SimulatedMember(options, self.emit))
        return self._sessions[-1]

    async def main(self) -> None:
        try:
            await self._main(self.name)
        except BaseException as error:
            group = BaseExceptionGroup("", [error])
            if group.split((asyncio.CancelledError, trio.Cancelled, GeneratorExit))[1] is None:
                raise
            self.fail(error)

    def fail(self, error: BaseException, ago: float = 0.0) -> None:
        """End the process because of an exception."""
        if BaseExceptionGroup("", [error]).subgroup(KeyboardInterrupt):
            self._is_interrupted = True
        while isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
            error = error.exceptions[0]
        if isinstance(error, RuntimeError) and re.search("async context|running event", str(error)):
            error.add_note(
                f"The application ran on {self._library}; `app-loop` selects the library."
            )
        if not (isinstance(error, SystemExit) and not error.code):
            self._turn.effects.append(Fail(error, ago))

    def count_iteration(self) -> None:
        self._iterations += 1
        if self._iterations > ITERATIONS_MAX:
            raise UsageError(
                f"the event loop ran {ITERATIONS_MAX:,} times at one instant; simulated time "
                "passes only while every task waits, so a busy loop must sleep for more than 0 s"
            )

    @contextmanager
    def _entered(self) -> Iterator[None]:
        """Make this the process that `join`, `logging`, asyncio and trio find."""
        root = logging.root
        with _LOGGING, self._loop.entered():
            outer, level, self._handler.others = simulated.process, root.level, root.handlers
            try:
                simulated.process, root.handlers = self, [self._handler]
                root.setLevel(min(level, logging.INFO))
                yield
            finally:
                simulated.process, root.handlers = outer, self._handler.others
                root.setLevel(level)


class _LogCapture(logging.Handler):
    """Turns a process's log records into effects, and passes those of other threads to `others`."""

    def __init__(self, process: AppProcess) -> None:
        super().__init__()
        self._process = process
        self.others: list[logging.Handler] = []

    def emit(self, record: logging.LogRecord) -> None:
        if simulated.process is self._process:
            self._process.emit(Log(record.levelname, record.name, self.format(record)))
            return
        for handler in self.others:
            if record.levelno >= handler.level:
                handler.handle(record)
