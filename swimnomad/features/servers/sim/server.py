"""A simulated server process: Raft, the replicated state and the leader's background tasks.

It runs the same cores as a live server, in virtual time. A `SimServer` lasts as long as its
process; durable state is on its `Disk`.
"""

import itertools
import random
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Any, NamedTuple

from swimnomad.base.names import Address, Operation
from swimnomad.base.values import Value
from swimnomad.errors import OperationError
from swimnomad.features.servers.sim.disk import Disk
from swimnomad.features.servers.sim.heartbeats import HeartbeatRequests, NodeRequest
from swimnomad.features.servers.sim.invariants import RaftInvariants
from swimnomad.features.servers.sim.process_loop import ProcessLoop, time_to_renewal
from swimnomad.features.servers.sim.sessions import Sessions
from swimnomad.features.servers.sim.settings import RaftSettings, server_id_of
from swimnomad.features.servers.sim.storage import DiskAccess, WatchedApplier
from swimnomad.features.servers.sim.transport import Failed, RequestPort, Visitor
from swimnomad.journal.raft_recipe import raft_recipe_of
from swimnomad.journal.writer import Journal
from swimnomad.nomad.api import operations as api
from swimnomad.nomad.api.status import StatusPeers, SwimnomadIdentity
from swimnomad.nomad.duties.heartbeats import HeartbeatDeadlines
from swimnomad.nomad.duties.node import LEADERS_TIMERS, DutyNode
from swimnomad.nomad.duties.view import ServerView
from swimnomad.nomad.duty_executor import ServerDuties
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.interfaces.raft_api import (
    LeadershipReady,
    address_of,
    addresses_of,
    raft_stats_of,
)
from swimnomad.nomad.requests.status import identity_of
from swimnomad.nomad.server_core.consensus import ConsensusCore
from swimnomad.nomad.server_core.identity import ANY_SERVER, Recipient
from swimnomad.nomad.server_core.operations import Then
from swimnomad.nomad.server_core.view import ConsensusView
from swimnomad.nomad.state.cluster_id import cluster_id_of
from swimnomad.nomad.state.commands import Command, Decode, decode_command, encode_command
from swimnomad.nomad.state.machine import Applier
from swimnomad.nomad.state.store import StateStore
from swimnomad.protocol.raft import inputs as raft
from swimnomad.protocol.raft.config import RaftConfig
from swimnomad.protocol.raft.effects import (
    Answer,
    Change,
    Effect,
    Event,
    PersistEntries,
    PersistTerm,
    PersistTruncation,
    ReceiveSnapshot,
    Send,
)
from swimnomad.protocol.raft.events import (
    LeaderChanged,
    OperationFailed,
    ProposalDone,
    ReadReady,
    TransferDone,
)
from swimnomad.protocol.raft.log import EntryKind, Snapshot
from swimnomad.protocol.raft.messages import InstallSnapshot, Refusal, Reply, Request
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.raft.stored import Stored
from swimnomad.protocol.raft.timers import ElectionTimeout, SnapshotTick
from swimnomad.sim.host import Host
from swimnomad.sim.world import World

MakeNode = Callable[[RaftConfig, random.Random, Stored], RaftNode]
RaftObserver = Callable[[float, str, Event], None]
"""Raft event callback, given the time, node name and event. Must not call into the world."""


class Place(NamedTuple):
    """The environment and observers of a server process."""

    world: World
    host: Host
    disk: Disk
    settings: RaftSettings
    force_leave: Callable[[str], None]
    """Schedules a force-leave of a failed member."""
    on_failure: Callable[[], None]
    """Schedules the process to stop after a disk failure."""
    make_node: MakeNode = RaftNode
    """Factory for the Raft core."""
    watch: RaftInvariants | None = None
    """The region's invariant checker."""
    on_message: Callable[[str, Request | Reply], None] | None = None
    """Called with the server's name and each Raft message that it sends."""
    observers: Iterable[RaftObserver] = ()
    """Callbacks for Raft events."""
    decode: Decode = decode_command
    """Decodes the command in a log entry."""


class SimServer(ConsensusView):
    """The Raft server of one process, from boot to exit.

    Attributes:
        name: The node's name.
        settings: Its Raft settings.
        core: The consensus core, which drives Raft and the state machine.
        state: The local copy of the replicated state.
        duties: The server's background tasks.
        loop: The process's clock and timers.
        changes: Counts its commands, and what it has learnt about servers by gossip.
        port: Its RPC port.
        heartbeats: The deadlines of the clients.
        on_event: Receives the events of `core`.
        on_log: Receives the level and the text of each log line of `duties`.
        on_call: Receives each call of a client, and returns what to call with the reply.
        on_view: Called when its leader or its peers change. The events may wait for its disk.
    """

    def __init__(self, place: Place, core: NomadCore, stored: Stored, expect: int) -> None:
        """Set up a server alongside a newly booted gossip core; call `start` to run it.

        Args:
            place: The server's environment.
            core: The gossip core.
            stored: The state loaded from disk.
            expect: The `bootstrap_expect` value.

        Raises:
            UsageError: If the stored state is unusable.
        """
        world, host = place.world, place.host
        self.name = host.name
        self.settings = place.settings
        self.state = StateStore(place.decode)
        self.changes = 0
        self.on_event: Callable[[Value], None] | None = None
        self.on_log: Callable[[str, str], None] | None = None
        self.on_call: Callable[[NodeRequest], Callable[[], None]] | None = None
        self.on_view: Callable[[], None] | None = None
        self._phases: random.Random | None = None
        """The source of the timers' phases, until `randomize_phases` has had its effect."""
        self._place = place
        self._core = core
        self._world = world
        self._disk = place.disk
        self._watch = place.watch
        self._watched_name = f"{host.name}/{place.disk.number}"
        self._process_name = f"{self._watched_name}/{host.boots}"
        self._started = int(1000 * (world.epoch + world.now))
        self._journal: Journal | None = world.journal
        self.loop = ProcessLoop(host, world.schedule, self._end)
        self.port = RequestPort(host, self.loop, world.network, world.streams, self._serve)
        self._tickets = itertools.count(1)
        self._visitors: dict[raft.Ticket, tuple[Visitor, Request]] = {}
        seed = f"{world.seed}/{host.name}/raft/{host.boots}"
        config = place.settings.config(self.port.address, server_id_of(core))
        if self._journal is not None:
            recipe = raft_recipe_of(config, seed, stored)
            self._journal.fault(world.now, self.name, "raft-boot", recipe=recipe)
        node = place.make_node(config, random.Random(seed), stored)
        self._storage = DiskAccess(
            self._disk, self.loop, world.schedule, fails_if_full=not place.settings.is_upstream
        )
        applier = Applier(self.state)
        if self._watch is not None:
            self._watch.begin(self._watched_name)
            self._disk.observer = self._note_written
            applier = WatchedApplier(self.state, self._watch, self._watched_name)
        self.core = ConsensusCore(
            node, applier, self._storage, self.loop, self, stored.snapshot, self._handle
        )
        self.core.follows_addresses = place.settings.follows_addresses
        self.core.identity = Recipient(core.region, core.serf.local_member.tags.get("id", ""))
        super().__init__(node, self.core.lead, applier, self.loop)
        cluster_id = cluster_id_of(self.state, node)
        self._view = ServerView(core, self, self.state, cluster_id)
        self._view.is_upstream = place.settings.is_upstream
        self._view.keeps_stats = place.settings.keeps_stats
        self._view.removes_dead_singly = place.settings.removes_dead_singly
        self._view.updates_addresses = place.settings.follows_addresses
        rng = random.Random(f"{seed}/duties")
        autopilot = place.settings.autopilot
        self.heartbeats = heartbeats = HeartbeatDeadlines(place.settings.heartbeats, rng)
        self._clients = HeartbeatRequests(
            self.core,
            self.state,
            core,
            Sessions(self.port, self.loop, rng),
            self.forwarding_address,
            heartbeats,
            rng,
            self.wall_time,
            lambda: world.has_requests is not None,
        )
        node_of_duties = DutyNode(
            expect,
            self._view,
            heartbeats,
            rng,
            self.wall_time,
            autopilot,
            removes_unknown=place.settings.removes_unknown,
        )
        self.duties = ServerDuties(node_of_duties, self.core, core, self)

    def start(self) -> None:
        """Start Raft and the background tasks."""
        self.core.start()
        self.duties.introduce()
        # Deferred, because a cluster that starts converged receives its roster at this instant.
        self._world.schedule.at(self._world.now, self.loop.read, self.duties.start)

    def randomize_phases(self) -> None:
        """Give each periodic timer a random phase as soon as the region has its first leader.

        That election stands for one in the distant past. The timers of any later leader count from
        its election, as they do on a real server.
        """
        self._phases = random.Random(f"{self._world.seed}/{self.name}/phases")

    def _move_timers(self, event: Value, rng: random.Random) -> None:
        """Move the timers that an event of the first election has started."""
        config = self.node.config
        if isinstance(event, LeadershipReady):
            self._phases = None
            for timer, interval in LEADERS_TIMERS.items():
                self.loop.move_timer(timer, rng.random() * interval)
        elif isinstance(event, LeaderChanged) and event.leader is not None:
            self.loop.move_timer(SnapshotTick(), time_to_renewal(config.snapshot_interval, rng))
            if self.leader != self.address:
                self._phases = None
                if config.periodic_timer:  # Otherwise it counts from the leader's last message.
                    wait = time_to_renewal(config.heartbeat_timeout, rng)
                    self.loop.move_timer(ElectionTimeout(), wait)

    # --- status -----------------------------------------------------------------------------------

    @property
    def address(self) -> Address:
        """The server's Raft address."""
        return self.port.address

    @property
    def term(self) -> int:
        """The server's current Raft term."""
        return self.node.term

    @property
    def applied_index(self) -> int:
        """The index of the last entry applied to the local state."""
        return self.applier.applied_index

    def forwarding_address(self) -> Address | None:
        """Return the leader's address, if that is another server that gossip lists as alive.

        Source: `getLeader` in Nomad's nomad/rpc.go and Consul's agent/consul/rpc.go.
        """
        leader = self.leader
        is_listed = leader in self._core.servers.local_peers
        return leader if is_listed and leader != self.address else None

    # --- client operations ------------------------------------------------------------------------

    def propose(self, command: Command, seconds: float, then: Then) -> None:
        """Replicate and apply a command.

        Args:
            command: The command to apply.
            seconds: Timeout. `then` is called at most one second after it expires, even if the
                server is paused or dead.
            then: Callback for the outcome.

        Raises:
            UsageError: If the command cannot be encoded.
        """
        self.core.propose(encode_command(command), seconds, then)

    def read(self, seconds: float, then: Then) -> None:
        """Confirm that the local state includes all acknowledged writes."""
        self.core.read(seconds, then)

    # --- the process ------------------------------------------------------------------------------

    def shut_down(self) -> None:
        """Shut down gracefully before the process exits."""
        self.core.shut_down()
        self._disk.settle()

    def _end(self) -> None:
        """Clean up after the process has died."""
        self.port.close()
        self._disk.crash()
        self.core.end()

    def stop(self, reason: str) -> None:
        self._place.on_failure()

    # --- `ServerSurroundings` implementation ------------------------------------------------------

    def wall_time(self) -> float:
        """Return the seconds since the Unix epoch."""
        return self._world.epoch + self.loop.elapsed

    def ask(
        self, server: Address, region: str, request: api.Request[Any], seconds: float, then: Then
    ) -> Callable[[], None]:
        """Send a request to a server in this region; only ACLs would need other regions."""
        waiting = [then]
        key = object()  # a unique timer key

        def report(answer: object) -> None:
            self.loop.cancel_timer(key)
            if waiting:
                if isinstance(answer, Failed):
                    answer = OperationError(answer.reason, may_have_happened=True)
                waiting.pop()(answer)

        late = Failed(raft.Failure.LOST, f"no answer within {seconds:g} s")
        self.loop.set_timer(key, self.loop.now + seconds, partial(report, late))
        self.port.ask_status(server, request, report)
        return waiting.clear

    def force_leave(self, name: str) -> None:
        """Schedule a force-leave of a failed member."""
        self._place.force_leave(name)

    def gossip_as(self, region: str) -> None:
        """Do nothing: this is only needed in clusters that include real Nomad servers."""

    def write_log(self, level: str, text: str) -> None:
        if self.on_log is not None:
            self.on_log(level, text)

    # --- the core ---------------------------------------------------------------------------------

    def post(self, command: raft.RaftInput) -> None:
        self.changes += 1
        if self.loop.is_frozen:
            self._world.wake()
        if self._watch is not None:
            if isinstance(command, raft.Propose) and command.kind is EntryKind.COMMAND:
                self._watch.note_proposed((self._process_name, command.operation), command.data)
            elif isinstance(command, raft.ReadIndex):
                self._watch.note_read((self._process_name, command.operation))
        self.loop.read(partial(self.core.give, command))

    def _handle(self, inputs: Sequence[raft.RaftInput], now: float) -> list[Effect]:
        """Pass an input to the Raft node, journal it and check the invariants."""
        (incoming,) = inputs
        node, journal = self.node, self._journal
        if journal is not None:
            clock = None if now == self._world.now else now
            journal.raft_input(self._world.now, self.name, incoming, clock)
        leader, peers = node.leader, node.configuration
        try:
            effects = node.handle(incoming, now)
        except Exception as error:
            error.add_note(f"Raft on {self.name} at {self._world.now!r} s: {incoming!r}"[:2000])
            raise
        if journal is not None:
            journal.raft_effects(self._world.now, self.name, effects)
        if (node.leader != leader or node.configuration is not peers) and self.on_view:
            self.on_view()
        if isinstance(self.applier, WatchedApplier):
            self.applier.look_at(node, effects)
        return effects

    # --- other servers ----------------------------------------------------------------------------

    def _serve(self, request: Any, visitor: Visitor) -> None:  # noqa: ANN401 - any RPC request
        if isinstance(request, Request):
            if problem := self.core.check_recipient(visitor.recipient):
                self.port.answer(visitor, Refusal(problem))
                return
            ticket = raft.Ticket(next(self._tickets))
            self._visitors[ticket] = visitor, request
            self.core.give(raft.RequestReceived(ticket, request, str(visitor.remote)))
            return
        if isinstance(request, NodeRequest):
            note_end = self.on_call and self.on_call(request)
            self._clients.serve(request, partial(self._answer_client, visitor, note_end))
        elif isinstance(request, StatusPeers):
            self.port.answer(visitor, addresses_of(self.configuration))
        elif isinstance(request, SwimnomadIdentity):
            process = self._process_name, self._started
            identity = identity_of(self._core, self, self._view.cluster_id, process)
            self.port.answer(visitor, identity)
        else:
            self.port.answer(visitor, raft_stats_of(self.status))

    def _answer_client(
        self, visitor: Visitor, note_end: Callable[[], None] | None, reply: object
    ) -> None:
        if note_end is not None:
            note_end()
        self.port.answer(visitor, reply)

    def receive(self, effect: ReceiveSnapshot) -> None:
        found = self._visitors.get(effect.ticket)
        contents = None if found is None else found[0].contents
        self.core.give(self._storage.put_aside(effect.ticket, contents))

    def answer(self, effect: Answer) -> None:
        found = self._visitors.pop(effect.ticket, None)
        if found is not None:
            visitor, request = found
            if self._watch is not None:
                self._watch.note_answered(self._watched_name, effect.reply, request)
            if self._place.on_message is not None:
                self._place.on_message(self.name, effect.reply)
            self.port.answer(visitor, effect.reply)

    def send(self, effect: Send, recipient: Recipient) -> None:
        if self.settings.is_upstream:
            recipient = ANY_SERVER
        request, number = effect.request, effect.number
        if self._watch is not None:
            self._watch.note_sent(self._watched_name, request)
        if self._place.on_message is not None:
            self._place.on_message(self.name, request)
        contents = b""
        if isinstance(request, InstallSnapshot):
            kept = self._disk.snapshots.get(request.snapshot)
            if kept is None:
                self.core.give(
                    raft.RequestFailed(
                        number, raft.Failure.LOST, "the snapshot is not kept any more"
                    )
                )
                return
            contents = kept
        report = partial(self._on_reply, number)
        self.port.ask(address_of(effect.to), request, contents, report, recipient)

    def _on_reply(self, number: int, reply: Any) -> None:  # noqa: ANN401 - a `Reply` or `Failed`
        if isinstance(reply, Failed):
            self.core.give(raft.RequestFailed(number, reply.failure, reply.reason))
        else:
            self.core.give(raft.ReplyReceived(number, reply))

    # --- events -----------------------------------------------------------------------------------

    def announce(self, event: Value) -> None:
        match event:
            case ProposalDone(number) | ReadReady(number) | TransferDone(number):
                self._note_outcome(number, event)
            case OperationFailed(number):
                self._note_outcome(number, event)
            case _:
                pass
        if self.on_event is not None:
            self.on_event(event)
        self.duties.on_raft(event)
        if self._phases is not None:
            self._move_timers(event, self._phases)
        if isinstance(event, Event):
            for observer in self._place.observers:
                observer(self._world.now, self.name, event)

    def _note_written(self, change: Change | Snapshot) -> None:
        """Check the invariants for a change that is about to become durable."""
        watch, name = self._watch, self._watched_name
        assert watch is not None
        if isinstance(change, PersistTerm):
            watch.note_disk_term(name, change.term)
        elif isinstance(change, PersistTruncation):
            watch.note_truncation(name, change.first, self._disk)
        elif isinstance(change, Snapshot):
            watch.note_snapshot(name, change, self._disk)
        elif isinstance(change, PersistEntries):
            previous = self._disk.last_term
            if previous is not None:
                watch.note_entries(name, change.entries, previous)

    def _note_outcome(self, number: Operation, event: Event) -> None:
        if self._watch is not None:
            self._watch.note_outcome(
                (self._process_name, number), event, self.applied_index, self.node
            )
