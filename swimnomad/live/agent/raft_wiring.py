"""Raft at one live server: the task that owns the core, and what the rest of the agent asks of it.

One task owns the core, as one owns that of gossip: it waits on a bounded inbox until the earliest
deadline, feeds what came, then the timers that are due. A process that was stopped for a while
wakes up to overdue timers and to messages that came meanwhile. The tasks that read them run first,
else a follower would stand for election although its leader was never silent.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from functools import partial
from typing import Any, Final

import trio

from swimnomad.errors import OperationError
from swimnomad.live.logs.log import Level, LogWriter
from swimnomad.live.logs.raft_log import MODULE, RaftEventLog
from swimnomad.live.rpc.raft.connections import Contents
from swimnomad.live.rpc.raft.transport import RaftTransport
from swimnomad.live.runtime.alarm import AlarmClock
from swimnomad.live.runtime.hub import EventHub
from swimnomad.live.runtime.inbox import Inbox
from swimnomad.live.runtime.timers import LiveTime
from swimnomad.live.storage.raft_directory import RaftStore
from swimnomad.live.storage.write_queue import StoreWorker
from swimnomad.nomad.interfaces.raft_api import (
    DEADLINE_GRACE,
    TIMED_OUT,
    NotWritten,
    peers_of,
)
from swimnomad.nomad.server_core.calls import Consensus
from swimnomad.nomad.server_core.consensus import ConsensusCore
from swimnomad.nomad.server_core.operations import Then
from swimnomad.nomad.state.machine import Applier, Replace
from swimnomad.nomad.state.snapshot import replacement
from swimnomad.nomad.state.store import StateStore
from swimnomad.protocol.raft.config import RaftConfig
from swimnomad.protocol.raft.effects import Answer, ReceiveSnapshot, Send
from swimnomad.protocol.raft.inputs import RaftInput
from swimnomad.protocol.raft.messages import InstallSnapshot
from swimnomad.protocol.raft.node import RaftNode

INBOX_ITEMS: Final = 4096
INBOX_BYTES: Final = 64 * 1024 * 1024
INPUTS_PER_TURN: Final = 256
"""Fed to the node, and as many timers, before anybody else gets a turn."""
LATE: Final = 0.1
"""A timer that is overdue by so many seconds says that this process did not run meanwhile."""
CATCH_UP_TURNS: Final = 100
QUIET_TURNS: Final = 3
"""After so many turns in which nothing came, all that waited has been read."""


class LiveConsensus(Consensus):
    """Raft at one server.

    Attributes:
        hub: Where its events go, `LeadershipReady` and `WriteCommitted`.
        kept_peers: The servers that took part when it last ran.
    """

    def __init__(
        self,
        config: RaftConfig,
        store: RaftStore,
        machine: StateStore,
        make_transport: Callable[[Inbox], RaftTransport],
        *,
        rng: random.Random | None = None,
        write_log: LogWriter | None = None,
        protocol: int = 2,
        on_failure: Callable[[str], None] | None = None,
        replace: Replace = replacement,
        compute_inline: bool = False,
    ) -> None:
        """Take up what storage holds; nothing runs yet.

        Args:
            config: Of the node.
            store: Where it keeps what it must not forget; closed when `serve` ends.
            machine: What the log is for; restored here from the newest snapshot.
            make_transport: Given the inbox, makes the way to other servers.
            rng: Draws timeouts; None for a fresh one.
            write_log: Where log lines go.
            protocol: The version of Raft's protocol, for the statistics.
            on_failure: Told when the disk failed; the node is stopped then.
            replace: How a saved state takes the place of the machine's.
            compute_inline: Encode and decode snapshots without a thread, for virtual time.

        Raises:
            UsageError: What storage holds cannot be used.
        """
        self._store = store
        self._storage = StoreWorker(store, compute_inline=compute_inline)
        self._write_log = write_log
        self._log = None if write_log is None else RaftEventLog(write_log, trio.current_time)
        self._on_failure = on_failure
        self._inbox = Inbox(INBOX_ITEMS, INBOX_BYTES)
        self._time = LiveTime(self._inbox.hasten)
        self.transport = make_transport(self._inbox)
        self.hub = EventHub()
        stored = store.load()
        self.kept_peers = peers_of(stored.configuration)
        core = ConsensusCore(
            RaftNode(config, rng or random.Random(), stored),
            Applier(machine, replace),
            self._storage,
            self._time,
            self,
            stored.snapshot,
        )
        super().__init__(core, protocol)

    async def _ask(self, begin: Callable[[float, Then], None], deadline: float) -> Any:  # noqa: ANN401
        """Cancelled before a command found room in the inbox, it has not happened.

        Later, it goes on without a witness.
        """
        if self._inbox.is_full:
            with trio.move_on_at(deadline + DEADLINE_GRACE):
                await self._inbox.wait_for_room()
            if self._inbox.is_full:
                raise NotWritten(TIMED_OUT, may_have_happened=False)
        outcomes: list[object] = []
        done = trio.Event()

        def then(outcome: object) -> None:
            outcomes.append(outcome)
            done.set()

        begin(deadline - trio.current_time(), then)
        await done.wait()
        if isinstance(outcomes[0], OperationError):
            raise outcomes[0]
        return outcomes[0]

    # --- the owner --------------------------------------------------------------------------------

    async def serve(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run until cancelled; started once the node has had its first input.

        At the end the node is shut down, waiting callers get an error, and the store is closed.
        """
        try:
            AlarmClock.current()
            async with trio.open_nursery() as nursery:
                await nursery.start(self.transport.run)
                self._storage.run_in(nursery)
                self.core.start()
                task_status.started()
                try:
                    await self._own()
                finally:
                    self.core.shut_down()
        finally:
            self.core.end()
            self._time.clear()
            self.hub.close()
            self._store.close()

    def close(self) -> None:
        """Let go of the store, if `serve` never ran."""
        self._store.close()

    async def _own(self) -> None:
        while True:
            await self._inbox.wait(self._time.next_deadline())
            self._feed_inbox()
            now = trio.current_time()
            due = self._time.next_deadline()
            if due > now:
                continue
            if now - due > LATE:
                await self._let_others_read()
            self._time.fire_due(INPUTS_PER_TURN)

    async def _let_others_read(self) -> None:
        """Feed what came while this process did not run, before timers act on its absence."""
        quiet = 0
        for _ in range(CATCH_UP_TURNS):
            await trio.lowlevel.checkpoint()
            quiet = 0 if len(self._inbox) else quiet + 1
            self._feed_inbox()
            if quiet >= QUIET_TURNS:
                return

    def _feed_inbox(self) -> None:
        waiting = []
        for _ in range(INPUTS_PER_TURN):
            incoming = self._inbox.take()
            if incoming is None:
                break
            waiting.append(incoming)
        if waiting:
            self.core.give(*waiting)

    # --- what the core needs: see `ServerProcess` -------------------------------------------------

    def post(self, command: RaftInput) -> None:
        """Commands that come at the same time are handled together."""
        self._inbox.post(command)

    def announce(self, event: Any) -> None:  # noqa: ANN401 - cores have their own classes of events
        """Tell the log and all who listen."""
        if self._log is not None:
            self._log.note(event)
        self.hub.publish(event)

    def send(self, effect: Send) -> None:
        """Ask a server; the contents of a snapshot are read on their way."""
        contents: Contents | None = None
        if isinstance(effect.request, InstallSnapshot):
            contents = partial(self._storage.pieces, effect.request.snapshot)
        self.transport.send(effect.to, effect.request, effect.number, contents)

    def answer(self, effect: Answer) -> None:
        """Answer a server."""
        self.transport.answer(effect.ticket, effect.reply)

    def receive(self, effect: ReceiveSnapshot) -> None:
        """Take the contents of a snapshot; the transport reports the end."""
        self.transport.receive(effect.ticket, self._storage.sink(effect.ticket))

    def stop(self, reason: str) -> None:
        """The disk failed."""
        if self._write_log is not None:
            self._write_log(Level.ERROR, MODULE, "storage failed, Raft has stopped", error=reason)
        if self._on_failure is not None:
            self._on_failure(reason)
