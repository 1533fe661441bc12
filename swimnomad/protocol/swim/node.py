"""The gossip node, which dispatches each input to a component and returns the effects.

The protocol is SWIM with the Lifeguard extensions, as implemented by memberlist. Three cycles run
concurrently and complement each other (LAN timings):

    probe      every second    detects failures by pinging one member, directly and indirectly
    gossip     every 200 ms    spreads claims quickly, but may miss some nodes
    push/pull  every 30 s      syncs the full state of two nodes, repairing what gossip missed

`members` judges claims and `membership` applies them. `probe`, `relays`, `gossip` and `pushpull`
implement the cycles. `streams` and `datagrams` send the messages, and `inbox` unpacks the packets.

Source: Das, Gupta, Motivala: SWIM (DSN 2002); Dadgar, Phillips, Currey: Lifeguard (arXiv
1707.00788).
"""

import random
from collections.abc import Callable, Mapping
from functools import partial
from types import MappingProxyType
from typing import Any, Final, assert_never

from msgspec import UNSET

from swimnomad.base.names import Address, Stream, ip_of_host
from swimnomad.base.timers import TimerFired
from swimnomad.errors import MalformedMessage, UsageError
from swimnomad.protocol.swim.addresses import is_public
from swimnomad.protocol.swim.announcements import Announcements
from swimnomad.protocol.swim.broadcasts import TransmitLimitedQueue
from swimnomad.protocol.swim.codecs import codecs
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.context import NoteSample, SwimContext
from swimnomad.protocol.swim.datagrams import USER_PREFIX, Sender
from swimnomad.protocol.swim.delegate import Delegate, NoDelegate
from swimnomad.protocol.swim.effects import Effect
from swimnomad.protocol.swim.events import (
    NodeJoined,
    NodeView,
    UserMessageReceived,
    UserStreamEnded,
)
from swimnomad.protocol.swim.gossip import Gossiper
from swimnomad.protocol.swim.inbox import Inbox
from swimnomad.protocol.swim.inputs import (
    Converge,
    DatagramReceived,
    Join,
    Leave,
    LetTicksRest,
    Roster,
    SendUserMessage,
    SendUserStream,
    Shutdown,
    Start,
    StreamEnded,
    StreamFailed,
    StreamOpened,
    StreamReceived,
    SwimInput,
    Timer,
    TimerSkipped,
    UpdateMeta,
)
from swimnomad.protocol.swim.joins import Joins
from swimnomad.protocol.swim.members import MemberTable, NodeEntry, entries_of
from swimnomad.protocol.swim.membership import INCARNATION_MAX, Membership, view_of
from swimnomad.protocol.swim.probe import Prober
from swimnomad.protocol.swim.pushpull import Exchanger
from swimnomad.protocol.swim.relays import Relays, reply_address
from swimnomad.protocol.swim.remarks import BroadcastsDropped, NoteRemark, PublicWithoutKey
from swimnomad.protocol.swim.sent_kinds import SentCounts, counters_of
from swimnomad.protocol.swim.streams import Streams
from swimnomad.protocol.swim.timers import (
    GossipTick,
    OperationDeadline,
    ProbeDeadline,
    ProbeTick,
    ProbeTimeout,
    PushPullTick,
    RelayTimeout,
    StreamDeadline,
    SuspicionTimeout,
)
from swimnomad.protocol.wire.codec import (
    encode_ack,
    encode_ping,
    known_probes,
)
from swimnomad.protocol.wire.encryption import NONCE_BYTES
from swimnomad.protocol.wire.frames import StreamReader
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.messages import (
    Ack,
    Alive,
    Dead,
    IndirectPing,
    Nack,
    NodeState,
    PacketMessage,
    Ping,
    PushPull,
    StreamMessage,
    Suspect,
    UserMessage,
)

_StreamInput = StreamOpened | StreamReceived | StreamEnded | StreamFailed
_Send = SendUserMessage | SendUserStream
_Command = Start | Converge | LetTicksRest | Join | Leave | UpdateMeta | _Send | Shutdown
_find_probe: Final = known_probes.get


class SwimNode:
    """The protocol state of one gossip pool member. Performs no I/O.

    Args:
        config: Settings; validated here.
        rng: The source of all randomness.
        delegate: Hooks into the layer above.
        keyring: Encryption keys, which may change at any time; None for no encryption.
        compresses_user_data: Whether to compress a packet or stream that has the delegate's data.

    Raises:
        UsageError: If the configuration is invalid.
        UserCodeError: If the configuration has a policy, and that fails. So can `handle`.
    """

    __slots__ = (
        "_announcements",
        "_context",
        "_gossiper",
        "_is_active",
        "_joins",
        "_keyring",
        "_on_message",
        "_on_timer",
        "_packets",
        "_prober",
        "_relays",
        "_sender",
        "_streams",
        "_takes_bare",
        "exchanger",
        "inbox",
        "membership",
        "pings_answered",
    )

    def __init__(
        self,
        config: SwimConfig,
        rng: random.Random,
        *,
        delegate: Delegate | None = None,
        keyring: Keyring | None = None,
        compresses_user_data: bool = True,
    ) -> None:
        config.validate()
        self.pings_answered = 0
        """Number of acks sent for UDP pings. Only these acks can carry a payload."""
        keyring = Keyring() if keyring is None else keyring
        nonces = keyring.nonces or partial(rng.randbytes, NONCE_BYTES)
        self._keyring = keyring
        self._context = SwimContext(config, rng, NoDelegate() if delegate is None else delegate)
        self._context.compresses_user_data = compresses_user_data
        self._packets, stream_codec = codecs(
            config, keyring, nonces, compression=config.compression
        )
        self._takes_bare = not self._packets.must_check_label
        if config.policy is not UNSET:
            from swimnomad.protocol.swim.policy_calls import PolicyCalls

            self._context.policy = calls = PolicyCalls(config.policy, self._context)
            self._takes_bare &= not calls.overrides("on_message")
        plain_packets, plain_stream_codec = codecs(config, keyring, nonces, compression=False)
        self._sender = Sender(self._context, self._packets, plain_packets)
        self.membership = Membership(self._context, self._sender)
        self._streams = Streams(self._context, stream_codec, plain_stream_codec, self._on_request)
        self.exchanger = Exchanger(self._context, self.membership, self._streams)
        self._prober = Prober(self._context, self._sender, self.membership, self._streams)
        self._relays = Relays(self._context, self._sender)
        self._gossiper = Gossiper(self._context, self._sender)
        self._joins = Joins(self._context, self.exchanger)
        self._announcements = Announcements(self._context, self.membership)
        self._is_active = False
        """Whether the node has been started and not yet shut down."""
        # Dispatch is the hot path, and a dict lookup is faster than `match`.
        self._on_message: dict[type[PacketMessage], Callable[[Any, Address], None]] = {
            Ping: self._on_ping,
            Ack: self._on_ack,
            Nack: lambda nack, _: self._prober.on_nack(nack.sequence),
            IndirectPing: self._relays.on_request,
            Alive: (
                self._on_restricted_alive
                if self._context.allowed.is_restricted
                else self.membership.apply_alive
            ),
            Suspect: self.membership.apply_suspect,
            Dead: self.membership.apply_dead,
            UserMessage: self._on_user_message,
        }
        self.inbox = Inbox(self._context, self._packets, self._on_message)
        self._on_timer: dict[type[Timer], Callable[[Any], None]] = {
            GossipTick: lambda _: self._gossiper.on_tick(),
            ProbeTick: self._prober.on_tick,
            ProbeTimeout: self._prober.on_timeout,
            ProbeDeadline: self._prober.on_deadline,
            RelayTimeout: self._relays.on_timeout,
            SuspicionTimeout: self.membership.on_suspicion_timeout,
            StreamDeadline: self._streams.on_deadline,
            PushPullTick: self._on_push_pull_tick,
            OperationDeadline: self._announcements.on_deadline,
        }

    # --- for observers ----------------------------------------------------------------------------

    @property
    def config(self) -> SwimConfig:
        return self._context.config

    @property
    def table(self) -> MemberTable:
        """The table of all known nodes. Read-only."""
        return self._context.table

    @property
    def own(self) -> NodeEntry:
        """The local node's table entry. Available after `Start`."""
        return self._context.own

    @property
    def address(self) -> Address:
        """The advertised address. Available after `Start`."""
        return self._context.own.address

    @property
    def health_score(self) -> int:
        """The local health score, where 0 is healthy."""
        return self._context.awareness.score

    @property
    def probe_target(self) -> NodeEntry | None:
        """The member that is being probed, if a probe is in progress."""
        return self._prober.target

    @property
    def node_count(self) -> int:
        """The number of known nodes in any state."""
        return len(self._context.table)

    @property
    def live_count(self) -> int:
        """The number of alive or suspect members, including the local node."""
        return self._context.table.live_count

    @property
    def queue(self) -> TransmitLimitedQueue:
        """The membership broadcasts. Only `mark`, `on_change` and `items_max` may be set."""
        return self._context.queue

    @property
    def queue_length(self) -> int:
        """The number of queued membership broadcasts."""
        return len(self._context.queue)

    @property
    def state_bytes(self) -> int:
        """The size in bytes of the last push/pull sent, or 0 before the first."""
        return self._context.state_bytes

    def sample_probe(self) -> tuple[int, tuple[bytes, bytes]]:
        """Return the latest sequence number, and a ping and an ack that have it."""
        own, sequence = self.own, self._context.sequence
        ping = encode_ping(Ping(sequence, own.name, own.ip, own.port, own.name))
        return sequence, (ping, encode_ack(sequence, self._context.delegate.ack_payload()))

    @property
    def is_probe_overdue(self) -> bool:
        """Whether the direct ping of the current probe has timed out."""
        return self._prober.is_overdue

    def has_gossip_targets(self) -> bool:
        """Return whether the node has any peer to which it would send its broadcasts."""
        return self.live_count > 1 or any(map(self._gossiper.gets_gossip, self._context.table))

    @property
    def is_resting(self) -> bool:
        """Whether idle gossip ticks are currently suspended; see `LetTicksRest`."""
        return self._gossiper.is_resting

    @property
    def counters(self) -> Mapping[str, int]:
        """Counters by name: messages, bytes, drops (`dropped.*`) and failures."""
        context = self._context
        counters = context.counters | context.udp_counters()
        if context.sent is not None and not context.sent.is_shared:
            counters |= counters_of(context.sent)
        return MappingProxyType(counters)

    def set_sample_listener(self, note_sample: NoteSample | None) -> None:
        """Register a callback for metric samples, which are in milliseconds or bytes.

        The callback runs while an input is being handled. It must not raise or call the node.
        """
        self._context.note_sample = note_sample

    def set_remark_listener(self, note_remark: NoteRemark) -> None:
        """Register a callback for diagnostics. It runs while an input is being handled."""
        self._context.note_remark = note_remark

    def count_kinds(self, counts: SentCounts | None = None) -> None:
        """Start counting sent messages by kind. Several nodes may share `counts`."""
        self._context.sent = counts or SentCounts()

    def note_connected(self, stream: Stream) -> None:
        """Count the bytes of an outbound stream's request. A driver calls this once it connects.

        This changes only counters, so it is not an input, and a journal does not record it. As an
        input, it would wait in a paused or starved process, and the counts would lag behind.
        """
        self._streams.note_connected(stream)

    @property
    def sent_counts(self) -> SentCounts | None:
        """The counts that `count_kinds` has started, or None."""
        return self._context.sent

    def open_datagram(self, data: bytes) -> tuple[bytes, ...]:
        """Return the undecoded messages in a packet, or () if it cannot be unpacked."""
        try:
            return self._packets.unpack_untrusted(data).messages
        except MalformedMessage:
            return ()

    def stream_reader(self, *, is_answer: bool) -> StreamReader:
        """Return a reader for one direction of a TCP connection, for an observer."""
        return self._streams.reader(is_answer=is_answer)

    def compresses(self, message: StreamMessage) -> bool:
        """Return whether a message on a TCP connection would be compressed now."""
        return self._streams.compresses(message)

    def check_queue(self) -> None:
        """Report any membership broadcasts dropped since the last check."""
        context = self._context
        if dropped := context.queue.take_dropped():
            context.count("queue.dropped", dropped)
            context.remark(BroadcastsDropped(dropped, context.config.membership_broadcasts_max))

    # --- inputs -----------------------------------------------------------------------------------

    def handle(self, incoming: SwimInput, now: float) -> list[Effect]:
        """Apply one input at `now` (seconds, monotonic); return the effects in order.

        Raises:
            UsageError: If a command is invalid, in which case the state is unchanged. Input
                from a peer never raises.
        """
        context = self._context
        context.now = now
        if not self._is_active:
            self._handle_when_inactive(incoming)
        elif type(incoming) is DatagramReceived:  # A failing `isinstance` is slow on structs.
            data = incoming.data
            context.udp_received += len(data)
            # Fast path: almost every packet in a quiet pool is a single ping or ack.
            probe = _find_probe(data) if self._takes_bare else None
            if probe is not None and self._keyring.primary is None:
                self._on_message[type(probe)](probe, incoming.source)
            else:
                self.inbox.on_datagram(data, incoming.source)
        elif type(incoming) is TimerFired:
            timer = incoming.timer
            context.timers.pop(timer, False)
            self._on_timer.get(type(timer), _refuse_timer)(timer)
        else:
            self._on_other(incoming)
        queue = context.queue
        if queue.finished:
            for token in queue.take_finished():
                self._announcements.on_broadcast_finished(token)
        if self._gossiper.is_resting and (queue.count or context.pending):
            self._gossiper.wake()
        effects, context.effects = context.effects, []
        return effects

    def _handle_when_inactive(self, incoming: SwimInput) -> None:
        """Handle an input before start or after shutdown. Most inputs are ignored."""
        match incoming:
            case Start() if not self._context.is_stopped:
                self._on_start(incoming)
            case Join() if self._context.is_stopped:
                self._joins.start(incoming)
            case Start() | Converge() | Join() | Leave() | UpdateMeta() | SendUserMessage():
                state = "shut down" if self._context.is_stopped else "not started"
                raise UsageError(f"cannot handle {type(incoming).__name__}: the node is {state}")
            case Shutdown():
                self._context.is_stopped = True
            case _:
                pass  # A packet, stream or timer that was already in flight.

    def _on_other(self, incoming: _StreamInput | _Command | TimerSkipped) -> None:
        match incoming:
            case StreamOpened(stream, peer):
                self._streams.on_opened(stream, peer)
            case StreamReceived(stream, data):
                self._streams.on_received(stream, data)
            case StreamEnded(stream):
                self._streams.on_ended(stream)
            case StreamFailed(stream, reason):
                self._streams.on_failed(stream, reason)
            case Join():
                self._joins.start(incoming)
            case Leave(operation):
                self._announcements.leave(operation)
            case UpdateMeta(operation, meta):
                self._announcements.update(operation, meta)
            case SendUserMessage(to, payload, node):
                self._send_user_message(to, payload, node)
            case SendUserStream(to, payload):
                self._send_user_stream(to, payload)
            case Shutdown():
                self._on_shutdown()
            case LetTicksRest(allowed):
                self._gossiper.let_rest(allowed)
            case TimerSkipped(timer, due, counts_empty_ticks):
                self._on_skipped(timer, due, counts_empty_ticks)
            case Converge(roster, randomizes_phases):
                self._on_converge(roster)
                if randomizes_phases:
                    self._prober.randomize_phase()
            case Start():
                raise UsageError("the node is already started")
            case _:
                assert_never(incoming)

    def _on_start(self, start: Start) -> None:
        context = self._context
        config = context.config
        if not 0 < start.incarnation <= INCARNATION_MAX:
            raise UsageError(
                f"incarnation must be from 1 to {INCARNATION_MAX}, got {start.incarnation}"
            )
        if not start.advertise.port:
            raise UsageError("the advertised port must not be 0")
        own = NodeEntry(
            config.name,
            ip_of_host(start.advertise.host),
            start.advertise.port,
            config.meta,
            config.versions,
            start.incarnation,
            NodeState.ALIVE,
            context.now,
        )
        refusal = context.delegate.refuse_alive(view_of(own, NodeView))
        if refusal:
            raise UsageError(f"the delegate rejected the local node: {refusal}")
        self._is_active = True
        context.own = own
        context.table.insert(own)
        self.membership.announce(start.incarnation, config.meta)
        context.emit(view_of(own, NodeJoined))
        self._prober.start()
        self._gossiper.start()
        self.exchanger.start()
        if not self._keyring.enabled and is_public(start.advertise.host):
            context.remark(PublicWithoutKey(start.advertise))

    def _on_converge(self, roster: Roster) -> None:
        context = self._context
        if len(context.table) != 1:
            raise UsageError("cannot load a roster: the node already knows other members")
        entries = entries_of(roster, context.now)
        if context.own.name not in entries:
            raise UsageError(f"the roster does not include the local node {context.own.name!r}")
        context.table.fill(entries)
        context.queue.prune(0)
        self.exchanger.settle(roster)

    def _on_push_pull_tick(self, _: PushPullTick) -> None:
        self._gossiper.keep_up()
        self.exchanger.on_tick()

    def _on_skipped(self, timer: Timer, due: float, counts_empty_ticks: bool) -> None:
        if isinstance(timer, ProbeTick):
            self._prober.skip(counts_empty_ticks)
            self._gossiper.skip()
        elif isinstance(timer, PushPullTick):
            self.exchanger.skip(due)
        elif isinstance(timer, GossipTick):
            self._gossiper.skip_busy_ticks()
        else:
            raise UsageError(f"the timer {timer!r} cannot be skipped")

    def _on_shutdown(self) -> None:
        context = self._context
        context.is_stopped, self._is_active = True, False
        self._gossiper.stop()
        self._streams.close_all("this node is shut down")
        self._announcements.give_up()
        for timer in list(context.timers):
            context.cancel_timer(timer)

    def _send_user_message(self, to: Address, payload: bytes, node: str) -> None:
        if not payload:
            raise UsageError("a user message must not be empty")
        self._sender.send(to, USER_PREFIX + payload, self._context.table.get(node))

    def _send_user_stream(self, to: Address, payload: bytes) -> None:
        def end(_: object) -> str:
            self._context.emit(UserStreamEnded(to))
            return ""

        def fail(reason: str) -> None:  # This includes the normal end, which has no reply.
            end(reason)

        self._streams.open(to, UserMessage(payload), end, fail)

    # --- messages ---------------------------------------------------------------------------------

    def _on_restricted_alive(self, alive: Alive, source: Address) -> None:
        if self._context.allowed.allow_host(source.host):
            self.membership.apply_alive(alive, source)
        else:
            reason = f"alive of {alive.node!r} from outside the allowed networks"
            self._context.drop(source, "network", reason)

    def _on_ack(self, ack: Ack, source: Address) -> None:
        # Probes and relayed pings share one sequence, so an ack matches at most one of them.
        if not self._prober.on_ack(ack, source):
            self._relays.on_ack(ack.sequence)

    def _on_ping(self, ping: Ping, source: Address) -> None:
        context = self._context
        if ping.node == context.config.name or self._is_for_us(ping, source):
            to = reply_address(ping.source_ip, ping.source_port, source)
            payload = context.delegate.ack_payload() if context.has_application else b""
            self.pings_answered += 1
            self._sender.send_piggybacked(to, encode_ack(ping.sequence, payload))

    def _is_for_us(self, ping: Ping, source: Address) -> bool:
        if not ping.node or ping.node == self._context.config.name:
            return True
        # The ping is for a previous owner of this address. Our ack would keep that node alive.
        self._context.drop(source, "ping", f"ping for {ping.node!r}", "wrong-node")
        return False

    def _on_user_message(
        self, message: UserMessage, source: Address, by_stream: bool = False
    ) -> None:
        if message.payload:
            self._context.emit(UserMessageReceived(message.payload, source, by_stream))
        else:
            self._context.drop(source, "message", "empty user message")

    # --- streams ----------------------------------------------------------------------------------

    def _on_request(self, stream: Stream, peer: Address, message: StreamMessage) -> None:
        match message:
            case Ping():
                if self._is_for_us(message, peer):
                    self._streams.answer(stream, Ack(message.sequence))
            case PushPull():
                self.exchanger.answer(
                    message, peer, lambda state: self._streams.answer(stream, state)
                )
            case _:
                assert isinstance(message, UserMessage)  # The reader accepts no other type.
                self._on_user_message(message, peer, True)


def _refuse_timer(timer: Timer) -> None:
    raise UsageError(f"unknown gossip timer {timer!r}")
