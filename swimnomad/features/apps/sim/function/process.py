"""One call of the application's `main`, with its member and its log."""

import asyncio
import gc
import math
import re
import threading
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field
from functools import partial
from itertools import count

import trio

from swimnomad.errors import UsageError
from swimnomad.features.apps.sim.confinement import is_thread_confined
from swimnomad.features.apps.sim.function.asyncio_main import AsyncioMain
from swimnomad.features.apps.sim.function.confined_thread import ConfinedThread
from swimnomad.features.apps.sim.function.loop_state import LoopState
from swimnomad.features.apps.sim.function.output import OutputCapture
from swimnomad.features.apps.sim.function.session import SimulatedMember
from swimnomad.features.apps.sim.function.trio_main import TrioMain
from swimnomad.features.apps.sim.member_list import (
    POLL_INTERVAL,
    Members,
    MembersListed,
    read_members,
)
from swimnomad.features.apps.sim.process import Process, running
from swimnomad.features.apps.sim.turns import Exit, Turn, Wakeup
from swimnomad.features.apps.sim.watchdog import Hang, watchdog
from swimnomad.live.embed.options import MemberOptions
from swimnomad.live.embed.thread import simulated
from swimnomad.sim.collector import collected_rarely, postpone_collections

TURNS_PER_COLLECTION = 20_000
"""Number of turns of all nodes after which garbage is collected, in the whole interpreter."""
CLOSE_ROUNDS = 100
"""Number of timers that clean-up code may wait for when its process is discarded."""
_ONE_AT_A_TIME = (threading.RLock(),)
"""Guards the root logger and the standard streams against simulations in other threads.

It is in a tuple, where the hooks do not replace it.
"""


@dataclass(slots=True)
class AppFunction:
    """What all processes of one run share."""

    main: Callable[[str], Awaitable[object]]
    library: str
    members: Members | None
    import_path: Sequence[str]
    thread: ConfinedThread
    turns: Iterator[int] = field(default_factory=lambda: count(1))
    has_threads: bool = False


class FunctionProcess(Process):
    """A process in the simulator's interpreter. Its `finally` blocks run only in `close`.

    It must be created on the thread of its function. The simulator's thread calls its methods.

    Args:
        function: What it runs.
        name: The name of its node.
        seed: The random seed of this start of the node.
        member_numbers: Counts the unnamed members of this node, across restarts.
    """

    is_isolated = False

    def __init__(
        self, function: AppFunction, name: str, seed: str, member_numbers: Iterator[int]
    ) -> None:
        super().__init__(name, seed)
        self.import_path = function.import_path
        self._function, self._member_numbers = function, member_numbers
        self._sessions: list[SimulatedMember] = []
        """The member, followed by any that waits for it to finish leaving."""
        self._listed = MembersListed({})
        self.output, self._loop_state = OutputCapture(self.emit), LoopState()
        self._is_interrupted = self._has_returned = False
        self._caller = threading.get_ident()
        """The thread that waits for the current turn."""
        self._runner = (TrioMain if function.library == "trio" else AsyncioMain)(self, self._call)

    # The interface to the simulator.

    def take_turn(self, wakeup: Wakeup) -> Turn:
        if not postpone_collections():
            with collected_rarely():
                return self.take_turn(wakeup)
        if next(self._function.turns) % TURNS_PER_COLLECTION == 0:
            gc.collect()
        turn = super().take_turn(wakeup)
        if self._is_interrupted:
            raise KeyboardInterrupt
        return turn

    def kill(self) -> None:
        """Do nothing: it is enough that the process gets no more turns."""

    def close(self) -> None:
        """Unwind the tasks and threads without effects."""
        self._turn, self.on_wake = Turn(0.0, 0.0), lambda: None
        if self._function.thread.is_available:
            with collected_rarely():
                postpone_collections()
                self._inside(self._unwind, Wakeup(0.0, (), (), {}, must_leave=True))
        while self.finalizers:
            self.finalizers.popitem()[1]()

    # The interface to `join` and the hooks.

    def default_name(self) -> str:
        """Return a new member name. As in a real process, it differs after every restart."""
        number = next(self._member_numbers)
        return self.name if number == 1 else f"{self.name}.{number}"

    def join(self, options: MemberOptions) -> SimulatedMember:
        """Start the member for a call of `swimnomad.join`."""
        if not all(one.is_leaving for one in self._sessions):
            text = "a simulated node has one member at a time; leave before joining again"
            self.fail_here(UsageError(text))
        self._sessions.append(SimulatedMember(options, self.emit))
        return self._sessions[-1]

    def must_adopt_locks(self) -> bool:
        had_threads, self._function.has_threads = self._function.has_threads, True
        return not had_threads

    def enter_thread(self) -> None:
        running.process = simulated.process = self

    def terminate(self, status: int) -> None:
        self.fail(SystemExit(status))
        super().terminate(status)

    def fail(self, error: BaseException, ago: float = 0.0) -> None:
        if BaseExceptionGroup("", [error]).subgroup(KeyboardInterrupt):
            self._is_interrupted = True
        if isinstance(error, SystemExit) and not error.code:
            return
        if type(error) is RuntimeError and re.search("async context|running event", repr(error)):
            error.add_note(
                f"The application ran on {self._function.library}; `app-loop` selects the library."
            )
        if running.process is self:
            self.output.end_lines()
        super().fail(error, ago)

    # Running.

    def _main(self) -> None:
        try:
            self._runner.run()
        except BaseException as error:
            self.fail(error)
        self._has_returned = True
        self.scheduler.wait_until(math.inf, lambda: self.scheduler.is_closing, is_poll=True)
        self._runner.close()

    async def _call(self) -> None:
        try:
            await self._function.main(self.name)
        except BaseException as error:
            group = BaseExceptionGroup("", [error])
            if group.split((asyncio.CancelledError, trio.Cancelled, GeneratorExit))[1] is None:
                raise
            self.fail(error)

    def restart_watchdog(self) -> None:
        watchdog.watch(self._caller, self._stop_hang)

    def _inside(self, function: Callable[[Wakeup], None], wakeup: Wakeup) -> None:
        """Also move to the application's thread, and capture what it prints."""
        self._caller, outer_turn = threading.get_ident(), watchdog.turn
        # On a confined thread, the garbage collector may close this during another run's turn.
        with nullcontext() if is_thread_confined() else _ONE_AT_A_TIME[0]:
            self.restart_watchdog()  # Only the main thread can install its signal handler.
            self.output.start()
            try:
                self._function.thread.call(partial(self._inside_own_loop, function, wakeup))
            except Hang as hang:
                self.fail(hang)
            finally:
                watchdog.turn = outer_turn  # A lost thread does not reset it.
                self.output.stop()

    def _inside_own_loop(self, function: Callable[[Wakeup], None], wakeup: Wakeup) -> None:
        """Call a function as the process that the hooks, `join`, asyncio and trio find."""
        outer = simulated.process
        self._loop_state.swap()
        try:
            simulated.process = self
            super()._inside(function, wakeup)
        finally:
            simulated.process = outer
            self._loop_state.swap()

    def _run_threads(self, wakeup: Wakeup) -> float:
        scheduler = self.scheduler
        if self._sessions:
            self._sessions[0].advance(scheduler.now, wakeup.events, wakeup.addresses)
        if wakeup.must_leave:
            self._runner.cancel()
        deadline = math.inf if self._has_returned else scheduler.run()
        is_running = not self._has_returned
        if self._function.members is not None and is_running:
            self._list_members(self._function.members)
            deadline = min(deadline, scheduler.now + POLL_INTERVAL)
        self.output.end_lines()
        if self._sessions:
            for session in () if is_running else self._sessions:
                session.leave()
            self._sessions = [session for session in self._sessions if not session.ended.done()]
        if self._sessions:
            deadline = min(deadline, self._sessions[0].end_turn(scheduler.now))
        elif not is_running:
            self.emit(Exit())
        return deadline

    def _list_members(self, members: Members) -> None:
        try:
            listed = read_members(members, self.name)
        except Exception as error:
            self.fail(error)
            return
        if listed != self._listed:
            self._listed = listed
            self.emit(listed)

    def _unwind(self, _: Wakeup) -> None:
        scheduler = self.scheduler
        if not scheduler.start_closing():
            return
        for _round in range(CLOSE_ROUNDS):
            while self._sessions:
                self._sessions.pop().close()
            self._runner.abort()
            deadline = scheduler.run_until_idle()
            if scheduler.main.is_done:
                break
            if deadline < math.inf:
                scheduler.advance(deadline, has_input=False)
        scheduler.kills_polls = True
        scheduler.run_until_idle()
