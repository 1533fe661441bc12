"""Joins, rejoins after a restart, and reconnection to failed members.

Joins run one at a time, because the `ignore_old` option of one would otherwise affect another. The
gossip layer gets one target at a time, so that Serf has merged each reply before the next request.

Reconnection is attempted for a day (`reconnect_timeout`). The two sides of a partition mark each
other failed and eventually stop gossiping to each other. Without these attempts they would stay
split after the network heals.

Source: serf v0.9.5, serf/serf.go, Join, handleRejoin and reconnect.
"""

import random
from collections import deque
from collections.abc import Sequence

from swimnomad.base.names import Operation, address_at
from swimnomad.protocol.serf.context import SerfContext
from swimnomad.protocol.serf.events import Member, RejoinFinished
from swimnomad.protocol.serf.intent_traffic import IntentTraffic
from swimnomad.protocol.serf.members import SerfMemberTable
from swimnomad.protocol.serf.timers import ReconnectTick
from swimnomad.protocol.swim.events import JoinFinished
from swimnomad.protocol.swim.inputs import Join, JoinTarget


def pick_reconnect(table: SerfMemberTable, rng: random.Random) -> Member | None:
    """Return a failed member to contact in this round, or None.

    Each node makes an attempt with probability failed / alive, so the whole pool makes about one
    attempt per failed member per round. If every node tried every time, a large pool would flood a
    member that has just restarted.
    """
    failed = table.failed_count
    if not failed:
        return None
    if rng.random() > failed / (table.present_count or 1):
        return None
    return table.members[rng.choice(table.failed)]


def reconnect_rate(interval: float, failed: int, present: int) -> float:
    """Return how often per second a node contacts each of its `failed` members."""
    return 1 / (interval * max(failed, present)) if interval else 0.0


class SerfJoins:
    """Queues joins and runs them one at a time."""

    def __init__(self, context: SerfContext, intents: IntentTraffic, rng: random.Random) -> None:
        self._context = context
        self._intents = intents
        self._rng = rng
        self._joins: deque[Join] = deque()  # The first one is in progress.
        self._tried = 0
        self._failures: list[tuple[JoinTarget, str]] = []
        self._known: deque[JoinTarget] = deque()  # The first one is being tried by a rejoin.
        self._known_tried = 0
        self._way_back: Operation | None = None
        self._reconnect: Operation | None = None
        config = context.config
        self.waits_for_reconnect = config.swim.compat == "upstream" and config.intents_max > 0
        """Whether the reconnect interval starts when an attempt ends, as in Serf's handleReconnect.
        In a partition, each round then takes a TCP timeout longer. Products without Serf, which
        have no intents, and the safe rules keep a fixed interval."""
        self.announces_while_leaving = config.swim.compat == "upstream"
        """Whether a join that ends during a leave still sends its intent, as in Serf's Join. That
        intent is newer than the leave, so peers then take the departure for a failure."""
        self.merges_between_targets = True
        """Whether a join passes on to each target what Serf has learned from the earlier ones."""

    @property
    def ignores_old_events(self) -> bool:
        """Whether the current join discards user events that predate it."""
        return bool(self._joins) and self._joins[0].ignore_old

    @property
    def is_rejoining(self) -> bool:
        """Whether the node is still trying the members from its snapshot."""
        return bool(self._known)

    def join(self, join: Join) -> None:
        """Queue a join. `JoinFinished` reports the outcome."""
        if not self._context.is_alive:
            self.refuse(join, f"this node is {self._context.lifecycle.text}")
        elif len(self._joins) > self._context.config.waits_max:
            self.refuse(join, "too many joins are waiting")
        else:
            self._joins.append(join)
            if len(self._joins) == 1:
                self._try_next_target()

    def _try_next_target(self) -> None:
        join = self._joins[0]
        end = self._tried + 1 if self.merges_between_targets else None
        targets = join.targets[self._tried : end]
        self._tried += len(targets)
        self._context.orders.append(Join(join.operation, targets))

    def refuse(self, join: Join, reason: str) -> None:
        """Fail a join without attempting it."""
        failures = tuple((target, reason) for target in join.targets)
        self._context.emit(JoinFinished(join.operation, joined=0, failures=failures))

    def on_finished(self, event: JoinFinished, now: float) -> None:
        """Handle the result of a join from the gossip layer."""
        if event.operation == self._way_back:
            self._on_tried(has_answered=event.joined > 0)
        if event.operation == self._reconnect and self._context.is_alive:
            self._context.set_tick(ReconnectTick(), self._context.config.reconnect_interval, now)
        if event.operation < 0:  # A reconnect attempt, which no caller is waiting for.
            return
        self._failures += event.failures
        if self._tried < len(self._joins[0].targets):
            self._try_next_target()
        else:
            joined, failures = self._tried - len(self._failures), tuple(self._failures)
            self._finish(JoinFinished(event.operation, joined, failures), now)

    def _finish(self, event: JoinFinished, now: float) -> None:
        self._joins.popleft()
        self._tried, self._failures = 0, []
        if event.joined and (self._context.is_alive or self.announces_while_leaving):
            self._intents.broadcast_join(now)
        elif event.joined:
            # The first leave intent may be older than the Lamport times that the join brought.
            self._intents.repeat_leave(now)
        self._context.emit(event)
        while self._joins and not self._context.is_alive:
            self.refuse(self._joins.popleft(), f"this node is {self._context.lifecycle.text}")
        if self._joins:
            self._try_next_target()

    def rejoin(self, targets: Sequence[JoinTarget]) -> None:
        """Contact previously known members until one answers, then emit `RejoinFinished`.

        One is enough, because its reply lists all the others. The order is random so that nodes
        restarting together do not all contact the same member.
        """
        self._known = deque(self._rng.sample(targets, len(targets)))
        self._known_tried = 0
        self._try_known()

    def _try_known(self) -> None:
        if self._known and self._context.is_alive:
            self._known_tried += 1
            self._way_back = self._context.own_operation()
            self._context.orders.append(Join(self._way_back, (self._known[0],)))

    def _on_tried(self, *, has_answered: bool) -> None:
        target = self._known.popleft()
        if has_answered or not self._known:
            by = target if has_answered else None
            self._context.emit(RejoinFinished(by, self._known_tried))
            self._known.clear()
        self._try_known()

    def reconnect(self, now: float) -> None:
        """Randomly attempt to reconnect to a failed member, unless the local node is leaving."""
        context = self._context
        member = pick_reconnect(context.table, self._rng) if context.is_alive else None
        if member is not None:
            target = JoinTarget(address_at(member.ip, member.port), member.name)
            operation = context.own_operation()
            context.orders.append(Join(operation, (target,)))
            if self.waits_for_reconnect:
                self._reconnect = operation
                return
        context.set_tick(ReconnectTick(), context.config.reconnect_interval, now)
