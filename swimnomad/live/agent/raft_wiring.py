"""The Raft driver of a live server: the task that owns the core, and its interface.

As with gossip, a single task owns the core. It waits on a bounded inbox until the earliest
deadline, then feeds the core the inputs followed by the due timers. After a pause, the process
wakes to both overdue timers and unread messages. The reader tasks run first; otherwise a follower
would start an election even though its leader never went silent.
"""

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
from swimnomad.nomad.server_core.identity import (
    ANY_SERVER,
    Recipient,
)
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
"""Maximum number of inputs (and of timers) handled before yielding to other tasks."""
LATE: Final = 0.1
"""Seconds by which a timer must be overdue to indicate that the process was paused."""
CATCH_UP_TURNS: Final = 100
QUIET_TURNS: Final = 3
"""Consecutive idle loop iterations after which the backlog is considered drained."""


class LiveConsensus(Consensus):
    """The Raft driver of one server.

    Attributes:
        hub: Publishes Raft events, including `LeadershipReady` and `WriteCommitted`.
        kept_peers: The Raft peers stored by the previous run.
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
        identity: Recipient = ANY_SERVER,
        on_failure: Callable[[str], None] | None = None,
        replace: Replace = replacement,
        compute_inline: bool = False,
    ) -> None:
        """Load the stored state without starting Raft.

        Args:
            config: The Raft configuration.
            store: Durable storage, closed when `serve` returns.
            machine: The state machine, restored here from the latest snapshot.
            make_transport: Creates the transport, given the inbox.
            rng: Random generator for timeouts, or None for a new one.
            write_log: Receives log lines.
            protocol: The Raft protocol version, reported in the statistics.
            identity: This server's region and node ID.
            on_failure: Called after a disk failure has stopped the node.
            replace: Swaps a restored state into the state machine.
            compute_inline: Encode and decode snapshots without a thread, for virtual time.

        Raises:
            UsageError: If the stored state is unusable.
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
        try:
            stored = store.load()
        except BaseException:
            store.close()  # Release the lock, so that the caller can repair the log and retry.
            raise
        self.kept_peers = peers_of(stored.configuration)
        core = ConsensusCore(
            RaftNode(config, rng or random.Random(), stored),
            Applier(machine, replace),
            self._storage,
            self._time,
            self,
            stored.snapshot,
        )
        core.identity = identity
        self.transport.check_recipient = core.check_recipient
        super().__init__(core, protocol)

    async def _ask(self, begin: Callable[[float, Then], None], deadline: float) -> Any:  # noqa: ANN401
        """Submit a command and wait for its outcome.

        Cancelling has an effect only until the command is queued; after that, it runs regardless.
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
        """Run Raft until cancelled, signalling readiness after the node's first input.

        On exit the node is shut down, waiting callers get an error and the store is closed.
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
        """Close the store; needed only if `serve` never ran."""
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
                await self._drain_input()
            self._time.fire_due(INPUTS_PER_TURN)

    async def _drain_input(self) -> None:
        """Process the input that arrived during a pause before any timer fires."""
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

    # --- `ServerProcess` implementation -----------------------------------------------------------

    def post(self, command: RaftInput) -> None:
        """Queue a command; commands that arrive together are handled as a batch."""
        self._inbox.post(command)

    def announce(self, event: Any) -> None:  # noqa: ANN401 - cores have their own classes of events
        """Log an event and publish it to subscribers."""
        if self._log is not None:
            self._log.note(event)
        self.hub.publish(event)

    def send(self, effect: Send, recipient: Recipient) -> None:
        """Send a request to a peer, streaming any snapshot data from storage."""
        contents: Contents | None = None
        if isinstance(effect.request, InstallSnapshot):
            contents = partial(self._storage.pieces, effect.request.snapshot)
        self.transport.send(effect.to, effect.request, effect.number, contents, recipient)

    def answer(self, effect: Answer) -> None:
        """Send a reply to a peer."""
        self.transport.answer(effect.ticket, effect.reply)

    def receive(self, effect: ReceiveSnapshot) -> None:
        """Receive a snapshot's data; the transport reports completion."""
        self.transport.receive(effect.ticket, self._storage.sink(effect.ticket))

    def stop(self, reason: str) -> None:
        """Report that Raft has stopped because of a disk failure."""
        if self._write_log is not None:
            self._write_log(Level.ERROR, MODULE, "storage failed, Raft has stopped", error=reason)
        if self._on_failure is not None:
            self._on_failure(reason)
