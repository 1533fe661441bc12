"""The graceful leave procedure for simulated servers, with the live server's coroutine."""

from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any

from swimnomad.base.names import Address, Operation
from swimnomad.base.values import Value
from swimnomad.features.servers.sim.server import SimServer
from swimnomad.features.servers.sim.waits import SimConsensus, Wait, Wake
from swimnomad.nomad.process.leaving import LeaveStep, leave
from swimnomad.protocol.swim.effects import Event

Command = Callable[[Callable[[Operation], Value], Callable[[Event], None]], object]
"""Sends a command to the node's gossip core and passes the outcome to a callback."""


def _advance(work: Coroutine[Wait, Any, Any], done: Callable[[], None], outcome: object) -> None:
    try:
        waiting = work.send(outcome)
    except StopIteration:
        done()
        return
    waiting.begin(partial(_advance, work, done))


class _Leaver:
    """The gossip commands and the clock that the leave procedure needs."""

    def __init__(self, server: SimServer, command: Command) -> None:
        self._server = server
        self._command = command

    def now(self) -> float:
        return self._server.loop.now

    async def sleep(self, seconds: float) -> None:
        loop = self._server.loop
        await Wait(lambda wake: loop.set_timer("leaving", loop.now + seconds, partial(wake, None)))

    async def begin_leave_step(self, step: LeaveStep) -> None:
        """Wait as the product does. The cluster updates the Serf snapshot when the process ends."""
        shutdown = self._server.settings.shutdown
        waits = {LeaveStep.GOSSIP: shutdown.wan_leave_time, LeaveStep.REMOVAL: shutdown.drain_time}
        if seconds := waits.get(step):
            await self.sleep(seconds)

    async def execute(self, make: Callable[[Operation], Value]) -> Event:
        def begin(wake: Wake) -> None:
            self._command(make, wake)

        event: Event = await Wait(begin)
        return event


def leave_raft_and_gossip(server: SimServer, command: Command, done: Callable[[], None]) -> None:
    """Start a graceful leave and call `done` once the process may exit.

    `done` is never called if the process dies first.
    """
    leaver = _Leaver(server, command)
    own: Address = server.address
    work = leave(
        own,
        leaver,
        SimConsensus(server.core),
        transfers=server.settings.transfers,
        removal_timeout=server.settings.graceful_timeout,
        guards_quorum=not server.settings.is_upstream,
    )
    _advance(work, done, None)
