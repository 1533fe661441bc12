"""Applies, rebroadcasts and refutes join and leave intents.

The gossip layer only knows whether a node is reachable. An intent announces that a node means to
join or leave, so that a planned leave is not reported as a failure. Any node can issue a leave for
another (`force-leave` does). If that node is alive, it refutes the leave with a newer join.

Source: serf v0.9.5, serf/serf.go, handleNodeJoinIntent, handleNodeLeaveIntent, handlePrune.
"""

from typing import Final

from swimnomad.base.names import address_at
from swimnomad.protocol.serf.context import SerfContext
from swimnomad.protocol.serf.events import Member, Status
from swimnomad.protocol.serf.lamport import LTIME_MAX
from swimnomad.protocol.serf.membership import IGNORE, IntentDecision
from swimnomad.protocol.serf.timers import PruneDue
from swimnomad.protocol.swim.inputs import SendUserMessage
from swimnomad.protocol.wire.serf_bodies import JoinIntent, LeaveIntent
from swimnomad.protocol.wire.serf_messages import encode_serf

_STALE_JOINS_MAX: Final = 512
_STALE_JOIN_BYTES_MAX: Final = 256


class IntentTraffic:
    """Handles the join and leave intents that a node sends and receives."""

    __slots__ = ("_context", "_is_safe", "keeps_own_leave_time", "verifies_implied_leaves")

    def __init__(self, context: SerfContext) -> None:
        self._context = context
        self._is_safe = context.config.swim.compat == "safe"
        self.keeps_own_leave_time = self._is_safe
        """Whether a node that is leaving ignores further leave intents about itself."""
        self.verifies_implied_leaves = self._is_safe
        """Whether a member is notified if only a push/pull has made it `leaving`."""

    def on_join(self, intent: JoinIntent, payload: bytes, now: float) -> None:
        """Apply a gossiped join intent, and rebroadcast `payload` unchanged if it is new."""
        context = self._context
        decision = context.membership.on_join_intent(intent.node, intent.ltime, now)
        if decision is not IGNORE:
            context.emit(decision.event)
            context.queues.intents.queue(payload)
        # The member's Lamport time now covers this intent and only grows, so copies can be skipped.
        table = context.table
        if table.get(intent.node) is not None and len(payload) <= _STALE_JOIN_BYTES_MAX:
            if len(table.stale_joins) >= _STALE_JOINS_MAX:
                table.stale_joins.clear()
            table.stale_joins.add(payload)

    def on_leave(self, intent: LeaveIntent, payload: bytes, now: float) -> None:
        """Apply a gossiped leave intent, and rebroadcast `payload` unchanged if it is new."""
        context = self._context
        is_own = intent.node == context.name and not context.is_alive
        if is_own and self.keeps_own_leave_time and not intent.prune:
            # A push/pull would present the newer time as a join to the peers that have the old one.
            context.clocks.member.witness(intent.ltime)
        elif self._apply_leave(intent, now).rebroadcast:
            context.queues.intents.queue(payload)

    def on_implied(self, intent: JoinIntent | LeaveIntent, now: float) -> None:
        """Apply an intent inferred from a push/pull. It may be wrong, so do not rebroadcast it."""
        if isinstance(intent, LeaveIntent):
            self._on_implied_leave(intent, now)
            return
        context = self._context
        decision = context.membership.on_join_intent(
            intent.node, intent.ltime, now, is_implied=True
        )
        context.emit(decision.event)
        if not self._is_safe:
            return
        if intent.node != context.name:
            self._send_tied_leave(intent)
        elif decision.rebroadcast and context.is_alive:
            # The peer applied an intent about this node that we never saw. If it was a leave, the
            # peer now lists us as leaving, so refute it. Serf does not handle this case.
            self._contradict(now)

    def _on_implied_leave(self, intent: LeaveIntent, now: float) -> None:
        """Apply a leave from a push/pull, and let a member that is alive refute it.

        A peer that has a restarted member's join intent, but not yet its alive message, lists it as
        left at the time of that join. The implied leave is one tick later, and overrides the join.
        It is not gossiped, so the member would hear of it only after several more push/pulls.
        """
        table = self._context.table
        before = table.get(intent.node)
        self._apply_leave(intent, now, is_implied=True)
        if self.verifies_implied_leaves and before is not None and before.status is Status.ALIVE:
            member = table.get(intent.node)
            if member is not None and member.status is Status.LEAVING:
                self._send_leave_to(member)

    def _send_tied_leave(self, intent: JoinIntent) -> None:
        """Forward a leave intent to the member it names, in case a join has the same Lamport time.

        A push/pull lists status times but not their kind. If a member's last join ties with a leave
        that it never received, no exchange reveals the difference. Only the member can resolve
        this: it refutes the leave, or ignores it if it really is leaving.
        """
        member = self._context.membership.find_tied(intent.node, intent.ltime)
        if member is not None:
            self._send_leave_to(member)

    def _send_leave_to(self, member: Member) -> None:
        """Send a member that is listed as leaving a leave intent about itself.

        The leave is sent one tick newer. A real Serf agent may have adopted the time from a
        push/pull, and refutes only newer intents.
        """
        to = address_at(member.ip, member.port)
        ltime = min(member.status_ltime + 1, LTIME_MAX)
        payload = encode_serf(LeaveIntent(ltime, member.name))
        self._context.orders.append(SendUserMessage(to, payload, member.name))

    def broadcast_join(self, now: float) -> None:
        """Broadcast a join intent for the local node."""
        context = self._context
        ltime = context.clocks.member.time
        context.membership.on_join_intent(context.name, ltime, now)
        context.queues.intents.queue(encode_serf(JoinIntent(ltime, context.name)))

    def repeat_leave(self, now: float) -> None:
        """Broadcast the local node's leave intent again, with the current Lamport time."""
        message, _ = self.make_leave(self._context.name, now, prune=False)
        self._context.queues.intents.queue(message)

    def _contradict(self, now: float) -> None:
        """Refute a leave intent about the local node by broadcasting a newer join."""
        # Serf uses the current clock value. Go one further, because another false leave with
        # exactly that time may be in flight, and a tie would not override it.
        if self._is_safe:
            self._context.clocks.member.increment()
        self.broadcast_join(now)

    def make_leave(self, node: str, now: float, *, prune: bool) -> tuple[bytes, IntentDecision]:
        """Create and locally apply a leave intent for `node`. Return its bytes and the result."""
        clock = self._context.clocks.member
        intent = LeaveIntent(clock.time, node, prune)
        clock.increment()
        return encode_serf(intent), self._apply_leave(intent, now)

    def _apply_leave(
        self, intent: LeaveIntent, now: float, *, is_implied: bool = False
    ) -> IntentDecision:
        context = self._context
        decision = context.membership.on_leave_intent(
            intent.node,
            intent.ltime,
            now,
            prune=intent.prune,
            is_alive=context.is_alive,
            is_implied=is_implied,
        )
        if decision.refute:
            self._contradict(now)
        context.emit(decision.event)
        if decision.prune:
            self._prune(intent.node, now)
        return decision

    def _prune(self, node: str, now: float) -> None:
        """Erase a member. If it is still leaving, first give it time to refute."""
        context = self._context
        if context.table.members[node].status is Status.LEAVING:
            delay = context.config.broadcast_timeout + context.config.leave_propagate_delay
            context.set_timer(PruneDue(node), now + delay)
        else:
            context.emit(context.membership.prune(node))
