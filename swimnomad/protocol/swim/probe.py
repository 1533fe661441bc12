"""Failure detection: probe one member at a time, directly, then through helpers and over TCP.

A round moves through these states, and succeeds on any ack with its sequence number:

    direct ──ProbeTimeout──▶ indirect (helpers asked, stream ping opened) ──ProbeDeadline──▶ judged

Helpers (the peers asked to ping indirectly) distinguish a failed target from a failed path to it.
The TCP ping gets through firewalls that drop UDP. A failed round only makes the target suspect; it
is declared dead when the suspicion times out.

The deadline grows with the local health score, but the timeout does not (except in the `paper`
profile). A slow node therefore waits longer before suspecting a target, but asks helpers just as
early, because waiting cannot recover a lost packet. Rounds never overlap. If a tick arrives during
a round, the next round starts as soon as that one ends.

Source: memberlist v0.5.1, state.go, probe, probeNode; Das, Gupta, Motivala: SWIM (DSN 2002),
section 3.1.
"""

from typing import Final

import msgspec

from swimnomad.base.names import Address, Stream
from swimnomad.protocol.swim.context import SwimContext
from swimnomad.protocol.swim.datagrams import Sender
from swimnomad.protocol.swim.events import PingCompleted
from swimnomad.protocol.swim.members import PROTOCOL_NACK, PROTOCOL_STREAM_PING, NodeEntry
from swimnomad.protocol.swim.membership import Membership
from swimnomad.protocol.swim.remarks import (
    DirectPingTimedOut,
    ProbeFailed,
    StreamOnlyContact,
    StreamPingFailed,
)
from swimnomad.protocol.swim.selection import select_random
from swimnomad.protocol.swim.streams import Streams
from swimnomad.protocol.swim.ticker import Ticker
from swimnomad.protocol.swim.timers import ProbeDeadline, ProbeTick, ProbeTimeout
from swimnomad.protocol.wire.codec import encode, encode_ping
from swimnomad.protocol.wire.messages import (
    Ack,
    IndirectPing,
    NodeState,
    Ping,
    StreamMessage,
    Suspect,
)

_SUSPECT: Final = NodeState.SUSPECT
_SINGLE_TICKS: Final = 32
_TICK: Final = ProbeTick()


class ProbeRound(msgspec.Struct, gc=False):
    """The state of one probe round.

    The target's address and incarnation are captured at the start. If the target refutes in the
    meantime, a suspicion from this round refers to an old incarnation and has no effect.
    """

    sequence: int
    target: NodeEntry
    address: Address
    incarnation: int
    started: float
    deadline: float
    timeout_timer: ProbeTimeout
    deadline_timer: ProbeDeadline
    is_indirect: bool = False
    expected_nacks: int = 0
    nacks: int = 0
    stream: Stream | None = None
    has_contact: bool = False
    """Whether the TCP ping was answered, which shows that the target is alive even if UDP fails."""


class Prober:
    """Probes every live member once in each pass over the table, in random order.

    Picking each target independently could leave a member unprobed for a long time. With passes,
    the gap is at most twice the table size, in probe intervals (SWIM, section 4.3).
    """

    __slots__ = (
        "_context",
        "_has_missed_tick",
        "_index",
        "_membership",
        "_round",
        "_sender",
        "_streams",
        "_ticker",
    )

    _ticker: Ticker

    def __init__(
        self, context: SwimContext, sender: Sender, membership: Membership, streams: Streams
    ) -> None:
        self._context = context
        self._sender = sender
        self._membership = membership
        self._streams = streams
        self._round: ProbeRound | None = None
        self._has_missed_tick = False
        self._index = 0

    @property
    def target(self) -> NodeEntry | None:
        """The member that is being probed, if a round is in progress."""
        return self._round.target if self._round else None

    def start(self) -> None:
        """Start ticking, at a random phase so that nodes do not probe in lockstep."""
        context = self._context
        interval = context.config.probe_interval
        if interval > 0:
            self._ticker = Ticker(context.now + context.rng.random() * interval, interval)
            context.set_timer(_TICK, self._ticker.due)

    def randomize_phase(self) -> None:
        """Continue the current pass as if a random peer had just been probed."""
        context = self._context
        order = context.table.order
        if len(order) > 1:
            last = context.rng.randrange(len(order) - 1)
            self._index = len(order) if order[last] is context.own else last + 1

    def on_tick(self, _: ProbeTick) -> None:
        """Start a probe round, or defer it if one is still in progress."""
        context = self._context
        context.set_timer(_TICK, self._ticker.advance(context.now))
        if context.policy is not None:
            for entry in context.policy.new_suspects(self._is_probeable):
                self._suspect(entry.name, entry.incarnation)
        if self._round is not None:
            self._has_missed_tick = True
        else:
            self._start_round()

    @property
    def is_overdue(self) -> bool:
        return self._round is not None and self._round.is_indirect

    def skip(self, counts_empty_ticks: bool) -> None:
        """Continue as if every probe since the overdue tick had succeeded."""
        context = self._context
        table, interval = context.table, context.config.probe_interval
        first = self._ticker.due
        due = self._ticker.advance(context.now)
        context.set_timer(_TICK, due)
        probes = round((due - first) / interval)
        # With up to three members, a pass takes a random number of ticks, so do the last singly.
        single = min(probes, _SINGLE_TICKS) if counts_empty_ticks and table.live_count <= 3 else 0
        probes -= single
        rest_of_pass = sum(map(self._is_probeable, table.order[self._index :]))
        if probes > rest_of_pass:
            # Only the last pass matters: its shuffle and compaction supersede the earlier ones.
            probes = (probes - rest_of_pass - 1) % max(table.live_count - 1, 1) + 1
            self._start_pass(due - probes * interval)
        for _ in range(probes + single):
            self._next_target()

    # --- choosing ---------------------------------------------------------------------------------

    def _next_target(self) -> NodeEntry | None:
        context = self._context
        table = context.table
        checked = 0
        # As in memberlist, wrapping counts as a check, so a pool of two may skip a round.
        while checked < (size := len(table.order)):
            checked += 1
            index = self._index
            if index >= size:
                self._start_pass(context.now)
                continue
            self._index = index + 1
            if not context.config.round_robin:
                # In this mode the index only schedules table compaction.
                picked = select_random(table, 1, self._is_probeable, context.rng)
                return picked[0] if picked else None
            entry = table.order[index]
            if entry.state <= _SUSPECT and entry is not context.own:
                return entry
        return None

    def _start_pass(self, now: float) -> None:
        context = self._context
        self._index = 0
        keep = context.config.gossip_to_the_dead_time
        context.count("forgotten", context.table.compact(now, keep))

    def _is_probeable(self, entry: NodeEntry) -> bool:
        return entry.is_live and entry is not self._context.own

    # --- the round --------------------------------------------------------------------------------

    def _start_round(self) -> None:
        context, target = self._context, self._next_target()
        if context.policy is not None:
            target = context.policy.probe_target(target, self._is_probeable)
        if target is None:
            return
        config = context.config
        interval = config.probe_interval
        timeout = config.probe_timeout
        if context.awareness.score:
            # Lifeguard: we may be the slow node ourselves, so give the target more time.
            if config.lha_probe:
                interval = context.awareness.scale(interval)
                context.count("degraded.probe")
            if config.lha_probe_timeout:
                timeout = context.awareness.scale(timeout)
        if context.policy is not None:
            timeout = context.policy.probe_timeout(target, timeout)
        now, sequence, own = context.now, context.next_sequence(), context.own
        probe = self._round = ProbeRound(
            sequence,
            target,
            target.address,
            target.incarnation,
            now,
            now + interval,
            ProbeTimeout(sequence),
            ProbeDeadline(sequence),
        )
        ping = encode_ping(Ping(sequence, target.name, own.ip, own.port, own.name))
        if target.state is _SUSPECT and config.buddy:
            # Buddy system: gossip may not have reached the suspect, so notify it with the ping.
            suspect = Suspect(target.name, target.incarnation, own.name)
            self._sender.send_parts(target.address, [ping, encode(suspect)], target)
        else:
            self._sender.send_piggybacked(target.address, ping)
        if timeout < interval:
            context.set_timer(probe.timeout_timer, now + timeout)
        context.set_timer(probe.deadline_timer, probe.deadline)

    def on_timeout(self, timer: ProbeTimeout) -> None:
        """Fall back to indirect and TCP pings after the direct ping timed out."""
        probe = self._round
        if probe is None or probe.sequence != timer.sequence:
            return
        context = self._context
        probe.is_indirect = True
        context.remark(DirectPingTimedOut(probe.target.name))
        # Look the target up again, because copy-on-write may have replaced its entry.
        own, target = context.own, context.table.get(probe.target.name) or probe.target
        helpers = context.select(
            "helpers",
            context.config.indirect_checks,
            lambda e: e.state is NodeState.ALIVE and e is not own and e is not target,
        )
        requests: dict[bool, bytes] = {}
        for helper in helpers:
            # Older helpers never nack, and their silence must not count against our health.
            wants_nack = helper.protocol_max >= PROTOCOL_NACK
            probe.expected_nacks += wants_nack
            if wants_nack not in requests:
                request = IndirectPing(
                    probe.sequence,
                    target.name,
                    target.ip,
                    probe.address.port,
                    wants_nack,
                    own.ip,
                    own.port,
                    own.name,
                )
                requests[wants_nack] = encode(request)
            self._sender.send_piggybacked(helper.address, requests[wants_nack])
        if context.config.stream_pings and target.protocol_max >= PROTOCOL_STREAM_PING:
            self._open_stream_ping(probe)

    def _open_stream_ping(self, probe: ProbeRound) -> None:
        def on_reply(reply: StreamMessage) -> str:
            probe.stream = None
            if not isinstance(reply, Ack) or reply.sequence != probe.sequence:
                return "the answer to a stream ping is not its ack"
            probe.has_contact = True
            return ""

        def on_failure(reason: str) -> None:
            probe.stream = None  # A refused connection is an expected probe result.
            self._context.remark(StreamPingFailed(probe.address, reason))

        own = self._context.own
        ping = Ping(probe.sequence, probe.target.name, own.ip, own.port, own.name)
        probe.stream = self._streams.open(probe.address, ping, on_reply, on_failure, probe.deadline)

    def on_ack(self, ack: Ack, source: Address) -> bool:
        """Handle an ack and return whether it belongs to the current round."""
        probe = self._round
        if probe is None or probe.sequence != ack.sequence:
            return False
        context = self._context
        rtt = context.now - probe.started
        if not probe.is_indirect:
            # Only a direct ack gives a valid RTT. A later one may have come through a helper.
            context.emit(PingCompleted(probe.target.name, rtt, ack.payload or b""))
        if context.policy is not None and (not probe.is_indirect or source == probe.address):
            context.policy.on_ack(probe.target, rtt)
        self._succeed(probe)
        return True

    def on_nack(self, sequence: int) -> None:
        """Count a nack, which shows that a helper is reachable but could not reach the target."""
        if self._round is not None and self._round.sequence == sequence:
            self._round.nacks += 1

    def on_deadline(self, timer: ProbeDeadline) -> None:
        """End a round that got no UDP ack. Suspect the target unless it answered over TCP."""
        probe = self._round
        if probe is None or probe.sequence != timer.sequence:
            return
        if probe.has_contact:
            self._context.count("stream_only_contact")
            self._context.remark(StreamOnlyContact(probe.target.name, probe.address))
            self._succeed(probe)
            return
        context = self._context
        missing = 1
        if probe.expected_nacks > 0:
            # If all nacks have arrived, our own network works, and the target is the problem.
            missing = max(0, probe.expected_nacks - probe.nacks)
        context.count("probe.failed")
        context.remark(ProbeFailed(probe.target.name, probe.stream))
        context.apply_health(missing)
        self._end(probe)
        if context.policy is None or context.policy.should_suspect(probe.target):
            self._suspect(probe.target.name, probe.incarnation)
        if self._has_missed_tick:
            self._start_missed_round()

    def _suspect(self, name: str, incarnation: int) -> None:
        own = self._context.own
        self._membership.apply_suspect(Suspect(name, incarnation, own.name), own.address)

    def _succeed(self, probe: ProbeRound) -> None:
        if self._context.awareness.score:
            self._context.apply_health(-1)
        self._end(probe)
        if self._has_missed_tick:
            self._start_missed_round()

    def _end(self, probe: ProbeRound) -> None:
        context = self._context
        if context.note_sample is not None:
            context.measure("memberlist.probeNode", probe.started)
        context.cancel_timer(probe.timeout_timer)
        context.cancel_timer(probe.deadline_timer)
        if probe.stream is not None:
            self._streams.abandon(probe.stream)
        self._round = None

    def _start_missed_round(self) -> None:
        self._has_missed_tick = False
        self._start_round()
