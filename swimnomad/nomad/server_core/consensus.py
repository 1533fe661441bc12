"""Raft at one server: commands in, outcomes and events out. `live` and `sim` drive it.

The core owns the node, carries out its effects in order (`effect_stream`), tells callers what
became of their commands (`operations`), and knows when this server leads and is ready to. A new
leader is ready once it has applied everything that was committed before: see `leader_barrier`.

Source: nomad v1.0.4, nomad/leader.go.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Protocol

from swimnomad.base.names import Operation, Value
from swimnomad.errors import OperationError, SwimnomadError, UsageError
from swimnomad.nomad.interfaces.failures import no_leader
from swimnomad.nomad.interfaces.raft_api import (
    AGENT_STOPPED,
    LeadershipReady,
    NotWritten,
    RaftPeer,
    WriteCommitted,
    failure_of,
    server_of,
)
from swimnomad.nomad.server_core.effect_stream import EffectStream, Storage
from swimnomad.nomad.server_core.leader_barrier import BARRIER_PAUSE, LeaderBarrier
from swimnomad.nomad.server_core.operations import PendingOperations, ProcessTime, Restores, Then
from swimnomad.nomad.server_core.view import ConsensusView
from swimnomad.nomad.state.machine import Applier
from swimnomad.protocol.raft.effects import (
    Answer,
    CancelTimer,
    Effect,
    Event,
    ReceiveSnapshot,
    Send,
    SetTimer,
)
from swimnomad.protocol.raft.events import (
    BecameLeader,
    LostLeadership,
    OperationFailed,
    ProposalDone,
    ReadReady,
    StateReplaced,
    TransferDone,
)
from swimnomad.protocol.raft.inputs import (
    AddServer,
    Bootstrap,
    Propose,
    RaftInput,
    ReadIndex,
    RemoveServer,
    Shutdown,
    Start,
    StorageFailed,
    TimerFired,
    TransferLeadership,
)
from swimnomad.protocol.raft.log import EntryKind
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.raft.servers import Configuration, ServerAddress
from swimnomad.protocol.raft.snapshot import Snapshot

Handle = Callable[[Sequence[RaftInput], float], list[Effect]]


class ServerProcess(Protocol):
    """The process that a server runs in: who hears of its events, and the way to other servers."""

    def post(self, command: RaftInput) -> None:
        """Let `ConsensusCore.give` have a command when the process gets to it."""
        ...

    def announce(self, event: Value) -> None:
        """Pass on an event of Raft, `LeadershipReady` or `WriteCommitted`."""
        ...

    def send(self, effect: Send) -> None:
        """See `Send`."""
        ...

    def answer(self, effect: Answer) -> None:
        """See `Answer`."""
        ...

    def receive(self, effect: ReceiveSnapshot) -> None:
        """See `ReceiveSnapshot`."""
        ...

    def stop(self, reason: str) -> None:
        """The disk failed: Raft has stopped, and the process should."""
        ...


class ConsensusCore(ConsensusView):
    """Raft at one server.

    Commands take the seconds after which they are given up, and call `then` once: with the result,
    or with an `OperationError`. With "No cluster leader" where this server does not lead, otherwise
    as `NotWritten`.

    Args:
        node: Not started yet.
        applier: Restored here from the newest snapshot.
        storage: Makes things durable.
        clock: Of the process.
        process: Where it runs.
        snapshot: The newest one in storage.
        handle: Gives the node inputs, if somebody is to see them; None for `node.handle_all`.

    Attributes:
        moved: Where peers are that are not where the configuration says, by that address.

    Raises:
        UsageError: The snapshot cannot be used.
    """

    def __init__(
        self,
        node: RaftNode,
        applier: Applier,
        storage: Storage,
        clock: ProcessTime,
        process: ServerProcess,
        snapshot: Snapshot | None,
        handle: Handle | None = None,
    ) -> None:
        super().__init__(node, LeaderBarrier(), applier, clock)
        self.moved: Mapping[ServerAddress, ServerAddress] = {}
        self._handle = handle or node.handle_all
        self._process = process
        self._storage = storage
        self._operations = PendingOperations(clock)
        self._restores = Restores(clock, self._write)
        self._inputs: deque[Sequence[RaftInput]] = deque()
        self._is_feeding = True  # until it is started
        self._is_stopped = False
        self._stream = EffectStream(
            storage,
            applier,
            send=self._send,
            answer=process.answer,
            receive=process.receive,
            give=self.give,
            emit=self._emit,
            fail=self._on_disk_failure,
        )
        if snapshot is not None:
            try:
                applier.adopt(applier.read(storage.contents(snapshot)), snapshot)
            except (OSError, SwimnomadError) as error:
                text = f"the snapshot at {snapshot.last_index} cannot be used: {error}"
                raise UsageError(text) from None

    # --- commands -----------------------------------------------------------------------------

    def propose(self, data: bytes, seconds: float, then: Then) -> None:
        """Have a command kept and applied; what the state machine made of it here."""
        self._write(EntryKind.COMMAND, data, seconds, then)

    def _write(self, kind: EntryKind, data: bytes, seconds: float, then: Then) -> None:
        self._ask(lambda number, end: Propose(number, data, end, kind), seconds, then)

    def read(self, seconds: float, then: Then) -> None:
        """Have it confirmed that the state here is as new as all writes acknowledged by now."""
        self._ask(ReadIndex, seconds, then)

    def add_server(self, peer: RaftPeer, seconds: float, then: Then) -> None:
        """Let a server take part, or give a known one (by id) another address or a vote."""
        server = server_of(peer)
        self._ask(lambda number, end: AddServer(number, server, end), seconds, then)

    def remove_server(self, server_id: str, seconds: float, then: Then) -> None:
        """Let a server take part no longer."""
        self._ask(lambda number, end: RemoveServer(number, server_id, end), seconds, then)

    def transfer_leadership(self, server_id: str | None, seconds: float, then: Then) -> None:
        """Let another voter lead; None lets Raft choose."""
        self._ask(lambda number, _: TransferLeadership(number, server_id), seconds, then)

    def bootstrap(self, peers: Iterable[RaftPeer], seconds: float, then: Then) -> None:
        """Write the first configuration; every server of it writes the same."""
        configuration = Configuration(tuple(map(server_of, peers)))
        self._ask(lambda number, _: Bootstrap(number, configuration), seconds, then)

    def save(self, then: Then) -> None:
        """Encode the local state as a `SavedSnapshot`, which is current right after a `read`."""
        try:
            encode = self.applier.save(self.configuration)
        except OperationError as error:
            then(error)
        else:
            self._storage.work(encode, then)

    def restore(
        self,
        data: bytes,
        seconds: float,
        then: Then,
        is_abandoned: Callable[[], bool] = lambda: False,
    ) -> None:
        """Let a saved state replace that of the region, on all servers.

        Nothing is replaced if `is_abandoned` says that nobody wants it any more before the last
        piece is written.
        """

        def check() -> OperationError | None:
            try:
                self.applier.read_saved(data)
            except SwimnomadError as error:
                return NotWritten(str(error), may_have_happened=False)
            return None

        def begin(error: OperationError | None) -> None:
            if error is None:
                self._restores.add(data, seconds, then, is_abandoned)
            else:
                then(error)

        if self.leads:
            self._storage.work(check, begin)
        else:
            then(no_leader())

    def _ask(
        self, make: Callable[[Operation, float], RaftInput], seconds: float, then: Then
    ) -> None:
        if self._is_stopped:
            then(no_leader())
            return
        number = self._operations.begin(seconds, then)
        self._process.post(make(number, self.clock.now + seconds))

    # --- the node -----------------------------------------------------------------------------

    def start(self) -> None:
        """Run from now on, beginning with what was given before."""
        self._is_feeding = False
        self._give_first(Start())

    def give(self, *inputs: RaftInput) -> None:
        """Give the node inputs that wait, after those that it is being given."""
        self._inputs.append(inputs)
        self._feed_all()

    def _give_first(self, incoming: RaftInput) -> None:
        self._inputs.appendleft((incoming,))
        self._feed_all()

    def _feed_all(self) -> None:
        if self._is_feeding:
            return
        self._is_feeding = True
        try:
            while self._inputs:
                self._feed(self._inputs.popleft())
        finally:
            self._is_feeding = False

    def _feed(self, inputs: Sequence[RaftInput]) -> None:
        clock = self.clock
        stream: list[Effect] = []
        for effect in self._handle(inputs, clock.now):
            if isinstance(effect, SetTimer):
                fire = partial(self.give, TimerFired(effect.timer))
                clock.set_timer(effect.timer, effect.at, fire)
            elif isinstance(effect, CancelTimer):
                clock.cancel_timer(effect.timer)
            else:
                stream.append(effect)
        self._stream.add(stream)

    def _send(self, effect: Send) -> None:
        # Only a leader can correct addresses in the configuration. Servers that all came back at
        # new ones would never elect one if they asked where the others used to be.
        to = self.moved.get(effect.to)
        self._process.send(effect if to is None else Send(to, effect.request, effect.number))

    def shut_down(self) -> None:
        """Tell the node that the process ends in good order; `end` follows."""
        self._stream.drop()
        self._give_first(Shutdown())

    def end(self, reason: str = AGENT_STOPPED) -> None:
        """Carry out nothing more: callers that still wait cannot know the outcome."""
        self._is_stopped = True
        self.lead.term = None
        self._stream.drop()
        self._operations.give_up(reason)

    def _on_disk_failure(self, reason: str) -> None:
        self._give_first(StorageFailed(reason))
        self.end(f"storage failed: {reason}")
        self._process.stop(reason)

    # --- events -------------------------------------------------------------------------------

    def _emit(self, event: Event) -> None:
        self._process.announce(event)
        match event:
            case ProposalDone(operation, index):
                seconds = self._operations.age(operation)
                if seconds is not None:
                    self._process.announce(WriteCommitted(seconds))
                self._on_done(operation, self._stream.take_result(index))
            case ReadReady(operation) | TransferDone(operation):
                self._on_done(operation, None)
            case OperationFailed(operation):
                term = self.lead.failed(operation)
                if term is not None:
                    retry = partial(self._propose_barrier, term)
                    self.clock.set_timer("barrier", self.clock.now + BARRIER_PAUSE, retry)
                self._operations.end(operation, failure_of(event))
            case BecameLeader(term):
                self.lead.term = term
                self._propose_barrier(term)
            case LostLeadership():
                self.lead.term = None
            case StateReplaced() if self.is_ready and self.lead.term is not None:
                # Its duties began with another state.
                self._process.announce(LeadershipReady(self.lead.term))
            case _:
                pass

    def _on_done(self, operation: Operation, result: object) -> None:
        if isinstance(result, SwimnomadError):
            result = NotWritten(str(result), may_have_happened=False)
        self._operations.end(operation, result)
        term = self.lead.passed(operation)
        if term is not None:
            self._process.announce(LeadershipReady(term))

    def _propose_barrier(self, term: int) -> None:
        """See to it that the leader of `term` becomes ready."""
        barrier = self.lead.barrier(term, self._operations.next_number(), self.clock.now)
        if barrier is not None:
            self.give(barrier)
