"""The driver of an embedded member inside a simulated process."""

import math
import types
from collections.abc import Callable, Coroutine, Generator, Iterable, Mapping
from concurrent.futures import Future
from itertools import count
from typing import Any

from swimnomad.base.names import Address, Operation
from swimnomad.base.values import Value
from swimnomad.live.embed.options import MemberOptions
from swimnomad.live.embed.session import Job, MemberSession
from swimnomad.nomad.gossip.joining import find_targets
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.inputs import JoinTarget, Shutdown
from swimnomad.sim.world import GOSSIP_PORT

FIRST_OPERATION = 1 << 30
"""An operation number that the commands of scenario steps never reach."""
_Running = Coroutine[Any, Any, None]


class Bind(Value, frozen=True):
    """The effect that boots a member's core, and stores it as the session's `node`."""

    session: MemberSession


@types.coroutine
def _suspend(keep: Callable[[_Running], object]) -> Generator[object, Event, Event]:
    """Pass the current coroutine to `keep`, and return the event with which it is resumed."""
    return (yield keep)


class SimulatedMember(MemberSession):
    """A simulated member. It passes `Bind`, its core's commands and `Shutdown` to `emit`."""

    def __init__(self, options: MemberOptions, emit: Callable[[Value], None]) -> None:
        super().__init__(options)
        self.is_leaving = self._is_bound = False
        self._emit = emit
        self._now = 0.0
        self._addresses: Mapping[str, str] = {}
        self._operations = count(FIRST_OPERATION)
        self._waiting: dict[object, _Running] = {}
        """The jobs that wait for an outcome, by operation."""
        self._sleeping: dict[_Running, float] = {}
        self._lone_jobs: list[_Running] = []
        """The jobs that act only while the member has no peers. Losing a peer is an event."""

    def advance(self, now: float, events: Iterable[Event], addresses: Mapping[str, str]) -> None:
        """Handle the core's events, and resume the jobs that are due."""
        self._now, self._addresses = now, addresses
        for event in events:
            if not self.ended.done():
                self._on_event(event)
            if job := self._waiting.pop(getattr(event, "operation", None), None):
                self._resume(job, event)
        for job, due in list(self._sleeping.items()):
            if due <= now and job in self._sleeping:
                del self._sleeping[job]
                self._resume(job)

    def end_turn(self, now: float) -> float:
        """Start the member if it is new, and return the time at which to call `advance`."""
        if not self._is_bound:
            self._is_bound = True
            self._emit(Bind(self))
            self._lone_jobs = [self._stay_joined(), self._enforce_timeout()]
            self._sleeping = dict.fromkeys(self._lone_jobs, now)
        elif self.ready.done() and self._has_peers():
            times = (due for job, due in self._sleeping.items() if job not in self._lone_jobs)
            return min(times, default=math.inf)
        return min(self._sleeping.values(), default=math.inf)

    def check_process(self) -> None:
        """Allow any caller, so that a test can look at a member."""

    def leave(self) -> Future[None]:
        async def leave() -> None:
            if self._is_bound and self._has_peers():
                await self._announce_leave()
            self._abort()

        if not self.is_leaving:
            self.is_leaving = True
            self._start_soon(leave, lambda: None)
        return self.ended

    def _start_soon(self, job: Job, refuse: Callable[[], None]) -> None:
        if self.ended.done():
            refuse()
        else:
            self._resume(job())

    def _resume(self, job: _Running, event: Event | None = None) -> None:
        try:
            keep = job.send(event)
        except StopIteration:
            return
        keep(job)

    async def _command(self, make_command: Callable[[Operation], Value]) -> Event:
        operation = next(self._operations)
        self._emit(make_command(operation))
        return await _suspend(lambda job: self._waiting.setdefault(operation, job))

    async def _sleep(self, seconds: float) -> None:
        await _suspend(lambda job: self._sleeping.setdefault(job, self._now + seconds))

    async def _find_seeds(self) -> list[JoinTarget | str]:
        async def resolve(name: str, _: int) -> list[str]:
            if name not in self._addresses:
                raise OSError("no simulated node with this name has started")
            return [self._addresses[name]]

        # A host has one member, so any port means that member.
        return [
            one
            if isinstance(one, str)
            else JoinTarget(Address(one.address.host, GOSSIP_PORT), one.name)
            for one in await find_targets(self.options.seeds, GOSSIP_PORT, resolve)
        ]

    def close(self) -> None:
        """Stop the member without leaving."""
        jobs = [*self._waiting.values(), *self._sleeping]
        self._waiting, self._sleeping = {}, {}
        for job in jobs:
            job.close()
        if not self.ended.done():
            if self._is_bound:
                self._emit(Shutdown())
            self._finish()

    _abort = close
