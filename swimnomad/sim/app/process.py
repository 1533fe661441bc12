"""One call of the application's `main`, with its event loop, sockets, member and log."""

from __future__ import annotations

import asyncio
import math
import re
import threading
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from random import Random
from typing import NoReturn

import trio

from swimnomad.base.names import Value
from swimnomad.errors import UsageError
from swimnomad.live.embed.options import MemberOptions
from swimnomad.protocol.swim.effects import Event
from swimnomad.sim.app.asyncio_loop import AsyncioLoop
from swimnomad.sim.app.call_stack import CallStack
from swimnomad.sim.app.member_list import POLL_INTERVAL, Members, MembersListed, read_members
from swimnomad.sim.app.net.messages import SocketInput
from swimnomad.sim.app.net.table import SocketTable
from swimnomad.sim.app.output import Log, OutputCapture
from swimnomad.sim.app.running import running
from swimnomad.sim.app.session import SimulatedMember
from swimnomad.sim.app.tracebacks import coroutine_traceback, current_traceback
from swimnomad.sim.app.trio_loop import TrioLoop
from swimnomad.sim.app.watchdog import Hang, watchdog
from swimnomad.sim.host import Host

ITERATIONS_MAX = 100_000
"""Maximum loop iterations in a simulated second without input. More are taken for a busy loop."""
CLOSE_ROUNDS = 100
"""Number of timers that clean-up code may wait for when its process is discarded."""
_ONE_AT_A_TIME = threading.RLock()
"""Guards the root logger and the standard streams against simulations in other threads."""


class Program(Value, frozen=True):
    """What all processes of an application run."""

    main: Callable[[str], Awaitable[object]]
    library: str
    members: Members | None
    import_path: Sequence[str]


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
        thread: The thread that ran its last turn.
        random: The generator behind the functions of `random`, which the application may seed.
        entropy: The generator behind `os.urandom`.
    """

    def __init__(self, program: Program, name: str, seed: str, numbers: Iterator[int]) -> None:
        self.name, self.now, self.thread = name, 0.0, 0
        self.turns: list[Turn] = []
        self.wake: Callable[[], None] = lambda: None
        self.sockets = SocketTable(name, self.emit)
        self.random, self.entropy = Random(f"{seed}/random"), Random(f"{seed}/entropy")
        self.import_path = program.import_path
        self.has_hung = False
        self._program = program
        self._numbers = numbers
        """Counts the unnamed members of this node, across restarts."""
        self._turn = Turn(0.0)
        self._iterations, self._counted_since = 0, 0.0
        self._events: list[Event] = []
        self._sessions: list[SimulatedMember] = []
        """The member, followed by any that waits for it to finish leaving."""
        self._listed = MembersListed({})
        self._output, self._stack = OutputCapture(), CallStack()
        self._partial_lines: dict[str, str] = {}
        self._failure: Fail | None = None
        self._is_interrupted = self._must_cancel = self._is_closing = False
        self._loop = TrioLoop(self, seed) if program.library == "trio" else AsyncioLoop(self)

    # The interface to the simulator.

    def take_turn(
        self,
        now: float,
        events: Sequence[Event],
        inputs: Sequence[SocketInput],
        hosts: Mapping[str, Host],
        *,
        cancel: bool,
    ) -> Turn:
        """Deliver the core's events and the network's inputs, and run until every task waits."""
        if now > self.now:
            self.now = now
            if events or inputs or now > self._counted_since + 1:
                self._iterations, self._counted_since = 0, now
        self._turn = turn = Turn(now)
        self._events += events
        self._must_cancel |= cancel
        self.sockets.hosts = hosts
        for incoming in inputs:
            self.sockets.handle(incoming)
        self._enter(self._run)
        if self._is_interrupted:
            raise KeyboardInterrupt
        if self._failure is not None:
            turn.effects.append(self._failure)
        return turn

    def close(self) -> None:
        """Unwind the tasks without effects. Garbage collection would do it outside their loop."""
        self._turn, self.wake = Turn(self.now), lambda: None
        self._iterations, self._is_closing = 0, True
        with suppress(UsageError):
            if self._stack.suspended is not None:
                self._enter(self._run)
            self._enter(self._unwind)

    # The interface to the application.

    def emit(self, effect: Value) -> None:
        if running.process is not self:
            raise UsageError(
                f"only the application on {self.name} can send with its member or its sockets"
            )
        if self._failure is None:
            self._turn.effects.append(effect)

    def write(self, stream: str, text: str) -> None:
        """Log the complete lines that were written to `stdout` or `stderr`."""
        lines, _, rest = (self._partial_lines.pop(stream, "") + text).rpartition("\n")
        if lines:
            self.emit(Log("INFO", stream, lines))
        if rest:
            self._partial_lines[stream] = rest

    def block(self, seconds: float, is_ready: Callable[[], object] = lambda: False) -> bool:
        """Stop all tasks until `is_ready()` or for `seconds`, and return whether it is ready."""
        deadline = self.now + seconds
        while not is_ready():
            if self.now >= deadline:
                return False
            self._iterations += 1
            if self._iterations > ITERATIONS_MAX:
                self._stop_hang(_busy_loop())
            if self._is_closing:
                raise asyncio.CancelledError
            self._turn.deadline = deadline
            self._stack.suspend()
        return True

    def refuse(self, what: str) -> NoReturn:
        text = f"{what} are not simulated; give the application a fake in its place"
        self.fail_here(UsageError(text))

    def fail_here(self, error: UsageError) -> NoReturn:
        """Raise an error that fails the run even if the application catches it."""
        self.fail(UsageError(*error.args).with_traceback(current_traceback()))
        raise error

    def default_name(self) -> str:
        """Return a new member name. As in a real process, it differs after every restart."""
        number = next(self._numbers)
        return self.name if number == 1 else f"{self.name}.{number}"

    def join(self, options: MemberOptions) -> SimulatedMember:
        """Start the member for a call of `swimnomad.join`."""
        if not all(one.is_leaving for one in self._sessions):
            text = "a simulated node has one member at a time; leave before joining again"
            self.fail_here(UsageError(text))
        self._sessions.append(SimulatedMember(options, self.emit))
        return self._sessions[-1]

    async def main(self) -> None:
        try:
            await self._program.main(self.name)
        except BaseException as error:
            group = BaseExceptionGroup("", [error])
            if group.split((asyncio.CancelledError, trio.Cancelled, GeneratorExit))[1] is None:
                raise
            self.fail(error)

    def fail(self, error: BaseException, ago: float = 0.0) -> None:
        """End the process because of an exception. Only the first one counts."""
        if BaseExceptionGroup("", [error]).subgroup(KeyboardInterrupt):
            self._is_interrupted = True
        while isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
            error = error.exceptions[0]
        if type(error) is RuntimeError and re.search("async context|running event", repr(error)):
            error.add_note(
                f"The application ran on {self._program.library}; `app-loop` selects the library."
            )
        self.has_hung |= isinstance(error, Hang)
        if self._failure is None and not (isinstance(error, SystemExit) and not error.code):
            if running.process is self:
                self._flush()
            self._failure = Fail(error, ago)

    # Running.

    def _enter(self, function: Callable[[], None]) -> None:
        """Run a function as the process that `join`, the hooks, asyncio and trio find."""
        with _ONE_AT_A_TIME:
            # The garbage collector may close one simulation in the middle of another's turn.
            outer, outer_turn = running.process, watchdog.turn
            self.thread = threading.get_ident()
            watchdog.watch(self.thread, self._stop_hang)
            self._loop.state.swap()
            self._output.start()
            try:
                running.process = self
                self._stack.run(function)
            except (Hang, SystemExit, trio.TrioInternalError) as error:
                self.fail(error.__cause__ or error)
                self.emit(Exit())
            finally:
                running.process, watchdog.turn = outer, outer_turn
                self._output.stop()
                self._loop.state.swap()

    def _run(self) -> None:
        loop, turn = self._loop, self._turn
        self._deliver()
        while self._turn is turn and self._failure is None and loop.step():
            self._iterations += 1
            if self._iterations > ITERATIONS_MAX:
                self._report_busy_loop()
        # After a blocking call, another turn delivers what has arrived in the meantime.
        deadline = loop.deadline() if self._turn is turn else self.now
        if self._program.members is not None and loop.tasks:
            self._list_members(self._program.members)
            deadline = min(deadline, self.now + POLL_INTERVAL)
        if self._partial_lines:
            self._flush()
        if self._sessions:
            for session in () if loop.tasks else self._sessions:
                session.leave()
            self._sessions = [session for session in self._sessions if not session.ended.done()]
        if self._sessions:
            deadline = min(deadline, self._sessions[0].end_turn(self.now))
        elif not loop.tasks:
            self.emit(Exit())
        self._turn.deadline = deadline

    def _deliver(self) -> None:
        events, self._events = self._events, []
        if self._sessions:
            self._sessions[0].advance(self.now, events, self.sockets.hosts)
        if self._must_cancel and self._loop.tasks:
            self._loop.cancel()
        self._must_cancel = False

    def _list_members(self, members: Members) -> None:
        try:
            listed = read_members(members, self.name)
        except Exception as error:
            self.fail(error)
            return
        if listed != self._listed:
            self._listed = listed
            self.emit(listed)

    def _flush(self) -> None:
        for stream in list(self._partial_lines):
            self.write(stream, "\n")

    def _report_busy_loop(self) -> None:
        coroutine = self._loop.busy_coroutine()
        # Wait a few iterations for a task to blame; a loop of callbacks has none.
        if coroutine is not None or self._iterations > ITERATIONS_MAX + 10:
            self.fail(_busy_loop().with_traceback(coroutine_traceback(coroutine)))

    def _stop_hang(self, error: Hang | None = None) -> NoReturn:
        while self.has_hung:  # It has caught the exception, so it must never run again.
            self._stack.suspend()
        self.fail((error or Hang()).with_traceback(current_traceback()))
        raise Hang

    def _unwind(self) -> None:
        loop = self._loop
        for _ in range(CLOSE_ROUNDS):
            while self._sessions:
                self._sessions.pop().close()
            had_tasks = bool(loop.tasks)
            loop.cancel(all_tasks=True)
            loop.disconnect()
            with suppress(SystemExit):
                while self._iterations < ITERATIONS_MAX and loop.step():
                    self._iterations += 1
            if not (had_tasks or loop.tasks):
                break
            if (deadline := loop.deadline()) < math.inf:
                self.now = deadline
        loop.close()


def _busy_loop() -> Hang:
    return Hang(
        f"the event loop ran {ITERATIONS_MAX:,} times within a second; simulated time "
        "passes only while every task waits, so a busy loop must sleep for longer"
    )
