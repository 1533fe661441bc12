"""A simulated server that leaves on purpose, by the rules of `nomad.leaving`.

Those are written as a coroutine that asks for one thing after the other. Here whatever it awaits is
a `Wait`: it begins something in the simulated world, which later calls back and lets it go on.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Generator
from functools import partial
from typing import Any

from swimnomad.base.names import Address, Operation, Value
from swimnomad.errors import OperationError
from swimnomad.nomad.process.leaving import LeaveStep, leave
from swimnomad.nomad.server_core.calls import Consensus
from swimnomad.protocol.swim.effects import Event
from swimnomad.sim.servers.server import SimServer

Wake = Callable[[Any], None]
Command = Callable[[Callable[[Operation], Value], Callable[[Event], None]], object]
"""Gives the node's gossip core a command, and passes on its outcome."""


class Wait:
    """Something that takes simulated time; `begin` is given what to call at its end."""

    def __init__(self, begin: Callable[[Wake], None]) -> None:
        self.begin = begin

    def __await__(self) -> Generator[Wait, Any, Any]:
        """What it ends with; an `OperationError` is raised."""
        outcome = yield self
        if isinstance(outcome, OperationError):
            raise outcome
        return outcome


def _go_on(work: Coroutine[Wait, Any, Any], done: Callable[[], None], outcome: object) -> None:
    try:
        waiting = work.send(outcome)
    except StopIteration:
        done()
        return
    waiting.begin(partial(_go_on, work, done))


class _Leaver:
    """What the rules need of a server besides Raft: its gossip, its time."""

    def __init__(self, server: SimServer, command: Command) -> None:
        self._server = server
        self._command = command

    def now(self) -> float:
        return self._server.loop.now

    async def sleep(self, seconds: float) -> None:
        loop = self._server.loop
        await Wait(lambda wake: loop.set_timer("leaving", loop.now + seconds, partial(wake, None)))

    async def begin_leave_step(self, step: LeaveStep) -> None:
        """Nothing to record: simulated servers always rejoin the members that they knew."""

    async def execute(self, make: Callable[[Operation], Value]) -> Event:
        def begin(wake: Wake) -> None:
            self._command(make, wake)

        event: Event = await Wait(begin)
        return event


class _SimConsensus(Consensus):
    async def _ask(self, begin: Callable[[float, Wake], None], deadline: float) -> object:
        return await Wait(partial(begin, deadline - self.clock.now))


def leave_raft_and_gossip(server: SimServer, command: Command, done: Callable[[], None]) -> None:
    """Let a server leave; `done` is called when its process may end.

    It never is if the process ends before.
    """
    leaver = _Leaver(server, command)
    own: Address = server.address
    _go_on(leave(own, leaver, _SimConsensus(server.core)), done, None)
