"""One Serf node: a gossip node with tags, intents, user events and queries on top.

The gossip layer tracks which nodes are reachable. Serf adds whether a node left or failed, what
role it has, and a way to send a message to all nodes.

The node dispatches each input to a component and returns the effects. Gossip-layer events are
replaced in place, so Serf's events keep the order of their causes. `membership` implements status
transitions, `intent_traffic` handles intents, and `departures` and `joins` run those commands.
`user_events`, `sent_queries`, `received_queries` and `query_replies` carry application messages.
`keys` and `name_vote` are built on queries. `inbox` decodes the messages for these components.
"""

import random
from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, ClassVar, Final

import msgspec

from swimnomad.base.names import address_at
from swimnomad.base.timers import TimerFired
from swimnomad.errors import MalformedMessage, UsageError
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.context import SerfContext
from swimnomad.protocol.serf.coordinates import Coordinate
from swimnomad.protocol.serf.delegate import SerfDelegate
from swimnomad.protocol.serf.departures import Departures
from swimnomad.protocol.serf.events import (
    AnswerFinished,
    ForceLeaveFinished,
    KeysFinished,
    Lifecycle,
    Member,
    MessageDropped,
    NameConflict,
    QueryFinished,
    Status,
    TagsFinished,
    UserEventFinished,
)
from swimnomad.protocol.serf.filter import AdmissionControl, MemberFilter
from swimnomad.protocol.serf.inbox import SerfInbox
from swimnomad.protocol.serf.inputs import (
    AnswerQuery,
    ChangeKeys,
    ForceLeave,
    LoadUpdates,
    Rejoin,
    SendQuery,
    SendUpdate,
    SendUserEvent,
    SerfInput,
    SetTags,
    StartHeartbeats,
)
from swimnomad.protocol.serf.intent_traffic import IntentTraffic
from swimnomad.protocol.serf.joins import SerfJoins
from swimnomad.protocol.serf.keys import KeepKeys, KeyHolder, KeyManager
from swimnomad.protocol.serf.lamport import Ltimes
from swimnomad.protocol.serf.members import SerfMemberTable
from swimnomad.protocol.serf.membership import ReapTimeout
from swimnomad.protocol.serf.name_vote import NameVote
from swimnomad.protocol.serf.positioning import Positioning
from swimnomad.protocol.serf.pushpull import (
    StateWriter,
    buffered_events,
    implied_intents,
    read_state_untrusted,
    witness_clocks,
)
from swimnomad.protocol.serf.query_replies import QueryReplier
from swimnomad.protocol.serf.queues import BroadcastQueues
from swimnomad.protocol.serf.received_queries import ReceivedQueries
from swimnomad.protocol.serf.sent_queries import SentQueries
from swimnomad.protocol.serf.tags import meta_of_tags
from swimnomad.protocol.serf.timers import (
    BroadcastTimeout,
    PropagationOver,
    PruneDue,
    QueryClosed,
    QueueCheckTick,
    ReapTick,
    ReconnectTick,
    SerfTimer,
)
from swimnomad.protocol.serf.user_events import UserEventBuffer, UserEvents
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.context import NoteSample
from swimnomad.protocol.swim.effects import Effect, Emit, Event
from swimnomad.protocol.swim.events import (
    JoinFinished,
    LeaveFinished,
    NameConflictSeen,
    NodeJoined,
    NodeLeft,
    NodeUpdated,
    NodeView,
    PingCompleted,
    UpdateFinished,
    UserMessageReceived,
    UserStateReceived,
)
from swimnomad.protocol.swim.inputs import (
    Converge,
    DatagramReceived,
    Join,
    Leave,
    LetTicksRest,
    Shutdown,
    Start,
    StreamEnded,
    StreamOpened,
    StreamReceived,
    SwimInput,
    TimerSkipped,
    UpdateMeta,
)
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.swim.ticker import Ticker
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.serf_bodies import (
    JoinIntent,
    LeaveIntent,
    Query,
    QueryResponse,
    UserEvent,
)

if TYPE_CHECKING:
    from swimnomad.protocol.serf.updates import Updates

Handler = Callable[[Any, float], None]
"""Called with an event of the gossip layer, and the time."""
_SHUTDOWN: Final = Lifecycle.SHUTDOWN  # The alias avoids a slow enum lookup per input.
_NETWORK_INPUTS: Final = frozenset((DatagramReceived, StreamOpened, StreamReceived, StreamEnded))


class SerfNode:
    """A `Core` that runs Serf on top of a `SwimNode`. Callers must use operation IDs >= 0.

    Args:
        config: The settings, which are validated here.
        rng: Source of all randomness, shared with the gossip layer.
        member_filter: Lets the application reject members.
        reap_timeout: Called with a departed member and the default timeout; returns the one to use.
        keyring: Keys of an encrypted pool.
        keep_keys: Optional callback that persists the keyring after a key query changes it.

    Raises:
        UsageError: If the configuration is invalid.
    """

    speaks_serf: ClassVar[bool] = True
    """Whether it exchanges Serf's messages and state. Otherwise its Lamport times are private."""
    __slots__ = (
        "_context",
        "_departures",
        "_events",
        "_keyring",
        "_keys",
        "_name_vote",
        "_on_swim_event",
        "_reap_timeout",
        "_received_queries",
        "_replier",
        "_rng",
        "_sent_queries",
        "_unborn",
        "intents",
        "joins",
        "membership",
        "sets_tags_while_leaving",
        "swim",
        "updates",
    )

    def __init__(
        self,
        config: SerfConfig,
        rng: random.Random,
        *,
        member_filter: MemberFilter | None = None,
        reap_timeout: ReapTimeout | None = None,
        keyring: Keyring | None = None,
        keep_keys: KeepKeys | None = None,
    ) -> None:
        config.validate()
        self.sets_tags_while_leaving = config.swim.compat == "upstream"
        """Whether tags can change until the gossip layer has left, as in Serf's SetTags."""
        self._rng = rng
        self._keyring = keyring
        self._reap_timeout = reap_timeout
        self._unborn = Member(config.swim.name, b"", 0, config.tags, Status.NONE, b"")
        self._context = context = SerfContext(config, rng)
        self.membership = context.membership
        self.intents = IntentTraffic(context)
        self._departures = Departures(context, self.intents)
        self.joins = SerfJoins(context, self.intents, rng)
        self._events = UserEvents(context)
        writer = StateWriter(
            context.clocks, context.table, context.membership.ghosts, self._events.buffer
        )
        admission = AdmissionControl(member_filter, validate_names=config.validate_node_names)
        delegate = SerfDelegate(
            context.table, context.queues, writer.write, admission, context.coordinates
        )
        self.updates: Updates | None = None
        """The application's updates, which only a `PlainNode` can have."""
        self.swim = self._make_swim(config, rng, delegate)
        self._sent_queries = SentQueries(
            context, self.swim, rng, lambda query, now: self._received_queries.receive(query, now)
        )
        self._name_vote = NameVote(context, self.swim, self._sent_queries)
        self._replier = QueryReplier(context, self.swim, rng, self._sent_queries.on_response)
        key_holder = KeyHolder(context, self._replier, keyring, keep_keys)
        self._received_queries = ReceivedQueries(context, self._replier, key_holder)
        self._keys = KeyManager(context, self.swim, self._sent_queries)
        self._on_swim_event: dict[type[Event], Handler] = {
            NodeJoined: self._on_node_joined,
            NodeLeft: lambda node, now: context.emit(context.membership.on_node_left(node, now)),
            NodeUpdated: lambda node, _: context.emit(context.membership.on_node_updated(node)),
            **self._handlers_of_user_data(),
            NameConflictSeen: self._on_name_conflict,
            JoinFinished: self.joins.on_finished,
            LeaveFinished: self._departures.on_gossip_leave_finished,
            UpdateFinished: self._on_update_finished,
            PingCompleted: Positioning(context).on_ping_completed,
        }

    def _make_swim(
        self, config: SerfConfig, rng: random.Random, delegate: SerfDelegate
    ) -> SwimNode:
        return SwimNode(_gossip_config(config), rng, delegate=delegate, keyring=self._keyring)

    def _handlers_of_user_data(self) -> dict[type[Event], Handler]:
        inbox = SerfInbox(
            self._context,
            {
                JoinIntent: self.intents.on_join,
                LeaveIntent: self.intents.on_leave,
                UserEvent: self._events.on_event,
                Query: self._received_queries.on_query,
                QueryResponse: self._sent_queries.on_response,
            },
        )
        return {UserMessageReceived: inbox.on_message, UserStateReceived: self._on_user_state}

    # -- for observers

    @property
    def serf(self) -> SerfNode:
        """The node itself, under the name that it has in the cores that wrap one."""
        return self

    @property
    def name(self) -> str:
        return self._context.name

    @property
    def config(self) -> SerfConfig:
        return self._context.config

    @property
    def members(self) -> Mapping[str, Member]:
        """A live view of all members by name, in order of discovery."""
        return self._context.table.members

    @property
    def table(self) -> SerfMemberTable:
        """The member table. Read-only."""
        return self._context.table

    @property
    def local_member(self) -> Member:
        """The local node's record, even if reaped. Its status is `NONE` before `Start`."""
        membership = self._context.membership
        return membership.table.get(self.name) or membership.departed or self._unborn

    @property
    def lifecycle(self) -> Lifecycle:
        """Whether the node is alive, leaving, left or shut down."""
        return self._context.lifecycle

    @property
    def keyring(self) -> Keyring | None:
        """The gossip encryption keys, or None if encryption is disabled."""
        return self._keyring

    @property
    def coordinates(self) -> Mapping[str, Coordinate] | None:
        """Network coordinates by node name, including the local node, or None if disabled."""
        coordinates = self._context.coordinates
        return None if coordinates is None else coordinates.known

    @property
    def flap_count(self) -> int:
        """The number of times a member has returned shortly after failing."""
        return self._context.membership.flaps

    @property
    def ltimes(self) -> Ltimes:
        """The latest Lamport times seen for intents, user events and queries."""
        member = self._context.clocks.member.time - 1
        return Ltimes(member, self._events.buffer.newest, self._received_queries.buffer.newest)

    @property
    def has_broadcasts(self) -> bool:
        """Whether either layer has a message to gossip."""
        return bool(self.swim.queue_length) or self._context.queues.is_waiting()

    @property
    def queues(self) -> BroadcastQueues:
        """The queued Serf messages; see `SwimNode.queue`."""
        return self._context.queues

    @property
    def event_buffer(self) -> UserEventBuffer:
        """The recent user events. Read-only."""
        return self._events.buffer

    @property
    def counters(self) -> Mapping[str, int]:
        """Counters for events, queries and replies, in total and per name."""
        return MappingProxyType(self._context.counters)

    def set_sample_listener(self, note_sample: NoteSample | None) -> None:
        """Register a callback for metric samples from the Serf and gossip layers."""
        self._context.note_sample = self._context.queues.note_sample = note_sample
        self.swim.set_sample_listener(note_sample)

    def stats(self) -> dict[str, str]:
        """Return statistics for operators, formatted as strings."""
        from swimnomad.protocol.serf.stats import stats_block

        context = self._context
        return stats_block(
            context.table,
            context.clocks,
            context.queues,
            health_score=self.swim.health_score,
            is_encrypted=self._keyring is not None and self._keyring.enabled,
            coordinate_resets=None if context.coordinates is None else context.coordinates.resets,
        )

    # -- inputs

    def handle(self, incoming: SerfInput, now: float) -> list[Effect]:
        """Apply one input at `now` (seconds, monotonic); return the effects in order.

        After `Shutdown`, the state no longer changes and commands finish with an error.

        Raises:
            UsageError: If a command arrives before `Start`, or `Start` arrives twice.
        """
        context = self._context
        if context.lifecycle is _SHUTDOWN:
            self._refuse(incoming, "this node is shut down")
        elif type(incoming) in _NETWORK_INPUTS or (
            type(incoming) is TimerFired and not isinstance(incoming.timer, SerfTimer)
        ):  # By far the most common inputs.
            self._feed(incoming, now)  # type: ignore[arg-type]  # `cast` would cost a call.
        else:
            self._on_other(incoming, now)
        if self._keys.waiting:
            self._keys.advance(now)
        if context.orders or context.queues.intents.finished:
            self._settle(now)
        if context.queues.pending and self.swim.is_resting:
            self._feed(LetTicksRest(True), now)  # Any input makes it check the queues.
        effects, context.effects = context.effects, []
        return effects

    def _on_other(self, incoming: SerfInput, now: float) -> None:
        match incoming:
            case TimerFired(timer) if isinstance(timer, SerfTimer):
                self._on_timer(timer, now)
            case TimerSkipped(timer, due) if isinstance(timer, SerfTimer):
                self._on_skipped(timer, due, now)
            case Start():
                self._on_start(incoming, now)
            case Converge():
                self._on_converge(incoming, now)
            case Join():
                self.joins.join(incoming)
            case Leave(operation):
                self._departures.leave(operation, now)
            case Rejoin():
                self._on_rejoin(incoming)
            case ForceLeave():
                self._departures.force_leave(incoming, now)
            case SetTags():
                self._on_set_tags(incoming, now)
            case SendUserEvent():
                self._events.send(incoming)
            case SendQuery():
                self._sent_queries.send(incoming, now)
            case AnswerQuery():
                self._replier.answer(incoming, now)
            case ChangeKeys():
                self._keys.change(incoming, now)
            case Shutdown():
                self._on_shutdown(incoming, now)
            case SendUpdate() | LoadUpdates() | StartHeartbeats():
                raise UsageError(
                    f"cannot handle {type(incoming).__name__}: the node has no updates"
                )
            case _:
                self._feed(incoming, now)

    def _feed(self, incoming: SwimInput, now: float) -> None:
        """Pass an input to the gossip layer and translate its events, preserving their order."""
        context = self._context
        for effect in self.swim.handle(incoming, now):
            if type(effect) is Emit:
                event = effect.event
                if (
                    type(event) is UserMessageReceived
                    and event.payload in context.table.stale_joins
                    and context.note_sample is None
                ):
                    continue  # Most messages in a join storm.
                handler = self._on_swim_event.get(type(event))
                if handler is not None:
                    handler(event, now)
                    continue
            context.effects.append(effect)

    def _settle(self, now: float) -> None:
        """Process finished broadcasts and the inputs queued for the gossip layer.

        Each can trigger the other, so this repeats until both are exhausted.
        """
        context = self._context
        while context.orders or context.queues.intents.finished:
            for ticket in context.queues.take_finished():
                self._departures.on_broadcast_over(ticket, now, heard=True)
            if not context.orders:
                break
            self._feed(context.orders.popleft(), now)

    def _on_start(self, start: Start, now: float) -> None:
        self._feed(start, now)
        for timer, interval in _tick_intervals(self.config).items():
            self._context.set_tick(timer, interval, now)

    def _on_converge(self, converge: Converge, now: float) -> None:
        self._feed(converge, now)
        self._context.membership.converge(converge.roster)
        if converge.randomizes_phases:
            for timer, interval in _tick_intervals(self.config).items():
                self._context.set_tick(timer, interval, now - self._rng.random() * interval)

    def _on_rejoin(self, known: Rejoin) -> None:
        clocks = self._context.clocks
        clocks.member.witness(known.member_ltime)
        clocks.event.witness(known.event_ltime)
        clocks.query.witness(known.query_ltime)
        self._events.buffer.resume(known.event_ltime)
        self._received_queries.buffer.resume(known.query_ltime)
        # The list may contain this node itself, under an earlier name.
        own = self.swim.address
        others = [one for one in known.targets if one.name != self.name and one.address != own]
        self.joins.rejoin(others)

    def _on_shutdown(self, shutdown: Shutdown, now: float) -> None:
        context = self._context
        context.lifecycle = Lifecycle.SHUTDOWN
        context.orders.clear()
        self._feed(shutdown, now)
        self._departures.give_up()
        self._sent_queries.give_up()
        context.cancel_all_timers()

    def _refuse(self, incoming: SerfInput, error: str) -> None:
        """Fail a command with this error. Ignore other inputs."""
        emit = self._context.emit
        match incoming:
            case Join():
                self.joins.refuse(incoming, error)
            case Leave(operation):
                emit(LeaveFinished(operation, heard=False))
            case ForceLeave(operation):
                emit(ForceLeaveFinished(operation, error))
            case SetTags(operation):
                emit(TagsFinished(operation, error))
            case SendUserEvent(operation):
                emit(UserEventFinished(operation, error))
            case SendQuery(operation, name):
                emit(QueryFinished(operation, error, name=name))
            case AnswerQuery(operation):
                emit(AnswerFinished(operation, error))
            case ChangeKeys(operation):
                emit(KeysFinished(operation, error))
            case _:
                pass

    def _on_timer(self, timer: SerfTimer, now: float) -> None:
        context, config = self._context, self._context.config
        context.on_timer_fired(timer)
        match timer:
            case BroadcastTimeout(ticket):
                self._departures.on_broadcast_over(ticket, now, heard=False)
            case QueryClosed(ltime):
                self._sent_queries.close(ltime)
                if self._name_vote.is_lost:
                    self._on_shutdown(Shutdown(), now)
            case PropagationOver():
                self._departures.advance(now)
            case PruneDue(node):
                context.emit(context.membership.prune(node))
            case ReapTick():
                for reaped in context.membership.reap(now, self._reap_timeout):
                    context.emit(reaped)
                context.set_tick(timer, config.reap_interval, now)
            case ReconnectTick():
                self.joins.reconnect(now)
            case QueueCheckTick():
                for warning in context.queues.check(len(context.table)):
                    context.emit(warning)
                self.swim.check_queue()
                context.set_tick(timer, config.queue_check_interval, now)
            case _:
                raise UsageError(f"unknown Serf timer {timer!r}")

    def _on_skipped(self, timer: SerfTimer, due: float, now: float) -> None:
        context, config = self._context, self._context.config
        if (interval := _tick_intervals(config).get(timer)) is None:
            raise UsageError(f"the timer {timer!r} cannot be skipped")
        if isinstance(timer, ReapTick):
            context.membership.intents.reap(now, config.recent_intent_timeout)
        context.set_timer(timer, Ticker(due, interval).advance(now))

    def _on_set_tags(self, command: SetTags, now: float) -> None:
        context = self._context
        is_allowed = context.is_alive or (
            self.sets_tags_while_leaving and context.lifecycle is Lifecycle.LEAVING
        )
        error = "" if is_allowed else f"this node is {context.lifecycle.text}"
        if not error:
            try:
                meta = meta_of_tags(dict(command.tags), context.config.protocol_version)
                self._feed(UpdateMeta(command.operation, meta), now)
            except UsageError as usage_error:
                error = str(usage_error)
        if error:
            context.emit(TagsFinished(command.operation, error))

    # -- events of the gossip layer

    def _on_node_joined(self, node: NodeView, now: float) -> None:
        for event in self._context.membership.on_node_joined(node, now):
            self._context.emit(event)

    def _on_update_finished(self, event: UpdateFinished, now: float) -> None:
        error = "" if event.heard else "timed out waiting for the broadcast to get out"
        outcome = TagsFinished(event.operation, error, may_have_happened=not event.heard)
        self._context.emit(outcome)

    def _on_name_conflict(self, event: NameConflictSeen, now: float) -> None:
        existing, other = event.existing, event.other
        is_ours = existing.name == self.name
        conflict = NameConflict(existing.name, is_ours, _address(existing), _address(other))
        self._context.emit(conflict)
        if is_ours:
            self._name_vote.call(now)

    def _on_user_state(self, event: UserStateReceived, now: float) -> None:
        try:
            state = read_state_untrusted(event.state)
        except MalformedMessage as error:
            self._context.emit(MessageDropped(str(error), error.category))
            return
        witness_clocks(state, self._context.clocks)
        for intent in implied_intents(state, self._context.table):
            self.intents.on_implied(intent, now)
        buffer = self._events.buffer
        if event.is_join and self.joins.ignores_old_events:
            buffer.ltime_min = max(buffer.ltime_min, state.event_ltime)
        for user_event in buffered_events(state):
            self._events.receive(user_event)


def _tick_intervals(config: SerfConfig) -> dict[SerfTimer, float]:
    """Return the interval of each periodic timer in seconds; 0 turns a timer off."""
    return {
        ReapTick(): config.reap_interval,
        ReconnectTick(): config.reconnect_interval,
        QueueCheckTick(): config.queue_check_interval,
    }


def _gossip_config(config: SerfConfig) -> SwimConfig:
    """Return the gossip settings with the fields derived from the Serf settings filled in."""
    return msgspec.structs.replace(
        config.swim,
        meta=meta_of_tags(config.tags, config.protocol_version),
        versions=bytes((1, 5, 2, 2, 5, config.protocol_version)),
        leave_timeout=config.broadcast_timeout,
    )


def _address(node: NodeView) -> str:
    return str(address_at(node.ip, node.port))
