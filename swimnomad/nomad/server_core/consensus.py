"""One server's Raft core, driven by `live` and `sim`: commands in, results and events out.

The core owns the Raft node, executes its effects in order (`effect_stream`) and reports results to
callers (`operations`). It also tracks leadership: a new leader is ready once it has applied all
previously committed entries (`leader_barrier`).

Source: nomad v1.0.4, nomad/leader.go.
"""

from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Protocol

from swimnomad.base.names import Operation
from swimnomad.base.timers import CancelTimer, SetTimer, TimerFired
from swimnomad.base.values import Value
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
from swimnomad.nomad.server_core.identity import (
    ANY_SERVER,
    Recipient,
    recipient_of,
    recipient_problem,
)
from swimnomad.nomad.server_core.leader_barrier import BARRIER_PAUSE, LeaderBarrier
from swimnomad.nomad.server_core.operations import PendingOperations, ProcessTime, Restores, Then
from swimnomad.nomad.server_core.view import ConsensusView
from swimnomad.nomad.state.machine import Applier
from swimnomad.protocol.raft import inputs as raft
from swimnomad.protocol.raft.effects import Answer, Effect, Event, ReceiveSnapshot, Send
from swimnomad.protocol.raft.events import (
    BecameLeader,
    LostLeadership,
    OperationFailed,
    ProposalDone,
    ReadReady,
    StateReplaced,
    TransferDone,
)
from swimnomad.protocol.raft.log import EntryKind, Snapshot
from swimnomad.protocol.raft.messages import Founders
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.raft.servers import Configuration, ServerAddress

Handle = Callable[[Sequence[raft.RaftInput], float], list[Effect]]


class ServerProcess(Protocol):
    """The host process, which receives a server's events and provides network access."""

    def post(self, command: raft.RaftInput) -> None:
        """Schedule a call to `ConsensusCore.give` with this command."""
        ...

    def announce(self, event: Value) -> None:
        """Publish a Raft event, `LeadershipReady` or `WriteCommitted`."""
        ...

    def send(self, effect: Send, recipient: Recipient) -> None:
        """Send a Raft request to another server."""
        ...

    def answer(self, effect: Answer) -> None:
        """Send the response to a Raft request."""
        ...

    def receive(self, effect: ReceiveSnapshot) -> None:
        """Receive the contents of a snapshot from the leader."""
        ...

    def stop(self, reason: str) -> None:
        """Stop the process because Raft has stopped after a disk failure."""
        ...


class ConsensusCore(ConsensusView):
    """One server's Raft instance, with a callback-based API.

    Each command takes a timeout in seconds and calls `then` exactly once, with the result or an
    `OperationError`: "No cluster leader" if this server is not the leader, and `NotWritten`
    otherwise.

    Args:
        node: The Raft node, not yet started.
        applier: The state machine, which is restored from `snapshot`.
        storage: Durable storage for the log and snapshots.
        clock: The process clock.
        process: The hosting process.
        snapshot: The latest snapshot in storage, if any.
        handle: Replaces `node.handle_all`, so that inputs can be observed.

    Attributes:
        moved: The new address of each moved peer, keyed by its address in the configuration.
        follows_addresses: Whether requests go to those. Real Nomad's do not.
        identity: This server's region and node ID.

    Raises:
        UsageError: The snapshot cannot be loaded.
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
        self.follows_addresses = True
        self.identity = ANY_SERVER
        self._handle = handle or node.handle_all
        self._process = process
        self._storage = storage
        self._operations = PendingOperations(clock)
        self._restores = Restores(clock, self._write)
        self._inputs: deque[Sequence[raft.RaftInput]] = deque()
        self._is_feeding = True  # Inputs are queued until `start`.
        self._is_stopped = False
        self._stream = EffectStream(
            storage,
            applier,
            send=self.send,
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
                text = f"the snapshot at index {snapshot.last_index} cannot be used: {error}"
                raise UsageError(text) from None

    # --- commands -----------------------------------------------------------------------------

    def propose(self, data: bytes, seconds: float, then: Then) -> None:
        """Commit a command and pass the result of applying it locally to `then`."""
        self._write(EntryKind.COMMAND, data, seconds, then)

    def _write(self, kind: EntryKind, data: bytes, seconds: float, then: Then) -> None:
        self._ask(lambda number, end: raft.Propose(number, data, end, kind), seconds, then)

    def read(self, seconds: float, then: Then) -> None:
        """Call `then` once the local state includes every write acknowledged so far."""
        self._ask(raft.ReadIndex, seconds, then)

    def add_server(self, peer: RaftPeer, seconds: float, then: Then) -> None:
        """Add a server to Raft, or change the address or voting status of an existing one."""
        server = server_of(peer)
        self._ask(lambda number, end: raft.AddServer(number, server, end), seconds, then)

    def remove_server(self, server_id: str, seconds: float, then: Then) -> None:
        """Remove a server from the Raft configuration."""
        self._ask(lambda number, end: raft.RemoveServer(number, server_id, end), seconds, then)

    def transfer_leadership(self, server_id: str | None, seconds: float, then: Then) -> None:
        """Transfer leadership to another voter. With None, Raft picks the target."""
        self._ask(lambda number, _: raft.TransferLeadership(number, server_id), seconds, then)

    def bootstrap(
        self, peers: Iterable[RaftPeer], founders: Founders, seconds: float, then: Then
    ) -> None:
        """Write the initial Raft configuration, which must be identical on all servers."""
        configuration = Configuration(tuple(map(server_of, peers)))
        self._ask(lambda number, _: raft.Bootstrap(number, configuration, founders), seconds, then)

    def save(self, then: Then) -> None:
        """Encode the local state as a `SavedSnapshot`. Call `read` first for a current one."""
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
        """Replace the state on all servers in the region with a snapshot.

        The restore is cancelled if `is_abandoned` returns true before the last chunk is written.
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
        self, make: Callable[[Operation, float], raft.RaftInput], seconds: float, then: Then
    ) -> None:
        if self._is_stopped:
            then(no_leader())
            return
        number = self._operations.begin(seconds, then)
        self._process.post(make(number, self.clock.now + seconds))

    # --- the node -----------------------------------------------------------------------------

    def start(self) -> None:
        """Start the Raft node and process any queued inputs."""
        self._is_feeding = False
        self._give_first(raft.Start())

    def give(self, *inputs: raft.RaftInput) -> None:
        """Queue inputs for the Raft node and process them in order."""
        self._inputs.append(inputs)
        self._feed_all()

    def _give_first(self, incoming: raft.RaftInput) -> None:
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

    def _feed(self, inputs: Sequence[raft.RaftInput]) -> None:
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

    def send(self, effect: Send) -> None:
        """Send a request now, at the receiver's latest address."""
        # Only a leader can update addresses in the configuration. If all servers restarted at new
        # addresses, they could never elect one without this redirection.
        to = self.moved.get(effect.to) if self.follows_addresses else None
        redirected = effect if to is None else Send(to, effect.request, effect.number)
        self._process.send(redirected, recipient_of(effect, self.node, self.identity.region))

    def check_recipient(self, wanted: Recipient) -> str:
        """Return why a request for this recipient must not reach Raft, or "" if it may."""
        return recipient_problem(wanted, self.identity, self.node)

    def shut_down(self) -> None:
        """Notify the Raft node of a graceful shutdown. Call `end` afterwards."""
        self._stream.drop()
        self._give_first(raft.Shutdown())

    def end(self, reason: str = AGENT_STOPPED) -> None:
        """Stop executing effects, and fail all pending commands with an unknown outcome."""
        self._is_stopped = True
        self.lead.term = None
        self._stream.drop()
        self._operations.give_up(reason)

    def _on_disk_failure(self, reason: str) -> None:
        self._give_first(raft.StorageFailed(reason))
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
                # Restart the leader's duties, which were set up from the replaced state.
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
        """Propose the barrier entry that makes the leader of `term` ready."""
        barrier = self.lead.barrier(term, self._operations.next_number(), self.clock.now)
        if barrier is not None:
            self.give(barrier)
