"""Join and leave intents: applied and passed on if they are news, contradicted if they are wrong.

The gossip layer only knows whether a node is reachable. An intent says why it goes or comes, so
that a planned leave is not reported as a failure. Anybody can claim that a node leaves
(`force-leave` does), and the claim may be wrong. A living node then broadcasts a newer join.

Source: serf v0.9.5, serf/serf.go, handleNodeJoinIntent, handleNodeLeaveIntent, handlePrune.
"""

from __future__ import annotations

from swimnomad.base.names import address_at
from swimnomad.protocol.serf.context import SerfContext
from swimnomad.protocol.serf.events import Status
from swimnomad.protocol.serf.lamport import LTIME_MAX
from swimnomad.protocol.serf.membership import IGNORE, IntentVerdict
from swimnomad.protocol.serf.timers import PruneDue
from swimnomad.protocol.swim.inputs import SendUserMessage
from swimnomad.protocol.wire.serf_bodies import JoinIntent, LeaveIntent
from swimnomad.protocol.wire.serf_messages import encode_serf


class IntentTraffic:
    """Join and leave intents of one node."""

    __slots__ = ("_context", "_is_safe")

    def __init__(self, context: SerfContext) -> None:
        self._context = context
        self._is_safe = context.config.swim.compat == "safe"

    def on_join(self, intent: JoinIntent, payload: bytes, now: float) -> None:
        """A join intent came by gossip; `payload` is passed on byte for byte."""
        context = self._context
        verdict = context.membership.on_join_intent(intent.node, intent.ltime, now)
        if verdict is not IGNORE:  # most have come before
            context.emit(verdict.event)
            context.queues.intents.queue(payload)

    def on_leave(self, intent: LeaveIntent, payload: bytes, now: float) -> None:
        """A leave intent came by gossip; `payload` is passed on byte for byte."""
        if self._apply_leave(intent, now).rebroadcast:
            self._context.queues.intents.queue(payload)

    def on_implied(self, intent: JoinIntent | LeaveIntent, now: float) -> None:
        """Apply an intent that follows from a push/pull. It is not passed on: it may be a guess."""
        if isinstance(intent, LeaveIntent):
            self._apply_leave(intent, now)
            return
        context = self._context
        verdict = context.membership.on_join_intent(intent.node, intent.ltime, now, is_implied=True)
        context.emit(verdict.event)
        if not self._is_safe:
            return
        if intent.node != context.name:
            self._send_tied_leave(intent)
        elif verdict.rebroadcast and context.is_alive:
            # The peer has applied an intent about this node that never arrived here. If it was a
            # leave, the peer shows this node as leaving. Serf does nothing about that.
            self._contradict(now)

    def _send_tied_leave(self, intent: JoinIntent) -> None:
        """Send a leaving member its leave if the peer's status time may belong to a join.

        A push/pull lists status times without their kind. If a member's last join happens to have
        the time of a leave that it never heard, no exchange shows a difference. Only the member
        knows: it contradicts, or ignores the message if it does leave.

        The leave is one step newer. A real agent may have taken over its time from a push/pull like
        this one, and contradicts only newer ones.
        """
        member = self._context.membership.find_tied(intent.node, intent.ltime)
        if member is not None:
            to = address_at(member.ip, member.port)
            ltime = min(member.status_ltime + 1, LTIME_MAX)
            payload = encode_serf(LeaveIntent(ltime, member.name))
            self._context.orders.append(SendUserMessage(to, payload, member.name))

    def broadcast_join(self, now: float) -> None:
        """Tell the others that this node has joined."""
        context = self._context
        ltime = context.clocks.member.time
        context.membership.on_join_intent(context.name, ltime, now)
        context.queues.intents.queue(encode_serf(JoinIntent(ltime, context.name)))

    def _contradict(self, now: float) -> None:
        """Tell the others that this node does not leave."""
        # One step ahead of the clock; Serf takes its present time. Another wrong leave may be on
        # its way with exactly that time, and a tie would not contradict it.
        if self._is_safe:
            self._context.clocks.member.increment()
        self.broadcast_join(now)

    def make_leave(self, node: str, now: float, *, prune: bool) -> tuple[bytes, IntentVerdict]:
        """A new leave intent about `node`, already applied here, and what it led to."""
        clock = self._context.clocks.member
        intent = LeaveIntent(clock.time, node, prune)
        clock.increment()
        return encode_serf(intent), self._apply_leave(intent, now)

    def _apply_leave(self, intent: LeaveIntent, now: float) -> IntentVerdict:
        context = self._context
        verdict = context.membership.on_leave_intent(
            intent.node, intent.ltime, now, prune=intent.prune, is_alive=context.is_alive
        )
        if verdict.refute:
            self._contradict(now)
        context.emit(verdict.event)
        if verdict.prune:
            self._prune(intent.node, now)
        return verdict

    def _prune(self, node: str, now: float) -> None:
        """Erase a member. One that is leaving may be alive, and gets the time to contradict."""
        context = self._context
        if context.table.members[node].status is Status.LEAVING:
            delay = context.config.broadcast_timeout + context.config.leave_propagate_delay
            context.set_timer(PruneDue(node), now + delay)
        else:
            context.emit(context.membership.prune(node))
