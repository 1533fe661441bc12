"""Which node has received which user event, and why an event is missing.

Serf identifies an event by its name, Lamport time and payload. The log of a real Serf agent has
only the name, so its events are counted instead; see `event_guesses.py`. A node is expected to get
every event that was sent after its first start.
"""

import math
from bisect import bisect_left, insort
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache, cached_property, reduce
from itertools import compress
from operator import sub
from typing import Literal, NamedTuple

from msgspec.structs import replace

from swimnomad.scenario.facts.messages import (
    EventSpread,
    EventTooOld,
    MessageArrived,
    MessageRefused,
    MessageSent,
)
from swimnomad.scenario.facts.node_set import NodeSet
from swimnomad.scenario.facts.nodes import AllStarted, NodeTable, ProcessChanged
from swimnomad.scenario.facts.timeline import Timeline
from swimnomad.scenario.facts.topic import on
lazy from swimnomad.scenario.facts.event_guesses import Guesses
lazy from swimnomad.scenario.facts.tally import Tally

LossReason = Literal["too-old", "restart", "merged", "not-arrived", "unknown"]
Losses = Mapping[str, Counter[LossReason]]
"""The number of events that nodes have missed, by node and reason."""
Identity = tuple[int, bytes]
"""The Lamport time and the payload of an event."""


class Origin(NamedTuple):
    """The first delivery of an event, which is to its sender."""

    time: float
    node: str


@dataclass(eq=False)
class NamedEvents:
    """The user events with one name. Their times of sending are in ascending order."""

    sent: list[float] = field(default_factory=list)
    """When each step sent one."""
    refused: list[float] = field(default_factory=list)
    """The items of `sent` that the sender has rejected."""
    first_seen: list[float] = field(default_factory=list)
    """The time of each of the `origins`."""
    origins: dict[Identity, Origin] = field(default_factory=dict)
    receivers: dict[Identity, NodeSet] = field(default_factory=dict)
    """The nodes that have received each event, in any of their processes."""
    arrivals: list[EventSpread] = field(default_factory=list)
    """The first arrivals of the events, at the nodes that were expected to get them."""
    replays: Counter[str] = field(default_factory=Counter)
    """How many events each node has received again."""
    delays: list[float] = field(default_factory=list)
    """The seconds that each arrival took, from the sending of its own event."""
    is_identified: bool = True
    """Whether every delivery came with the event's identity."""

    @cached_property
    def guesses(self) -> Guesses:
        """What takes the place of the identities where they are missing."""
        return Guesses()

    def count(self, since: float = float("-inf")) -> int:
        """Return how many events were sent at this time or later, by steps or by applications."""
        sent, refused, seen = (
            len(times) - bisect_left(times, since)
            for times in (self.sent, self.refused, self.first_seen)
        )
        return max(sent - refused, seen)


class Deliveries:
    """The user events of one run."""

    def __init__(self, timeline: Timeline, nodes: NodeTable) -> None:
        self._timeline, self._nodes = timeline, nodes
        self.by_name: dict[str, NamedEvents] = {}
        self._first_starts: dict[str, float] = {}
        self._latest_first_start = 0.0
        self._tallies: dict[str, Tally] = {}
        """The number of each node's `arrivals`, by the name of the events."""
        self._reached: dict[str, NodeSet] = {}
        self._by_ltime: list[tuple[Identity, NamedEvents]] = []
        """Each event with those of its name, in ascending order of its Lamport time."""

    def missing(self, name: str, node: str) -> int:
        """Return how many of the events with this name since its first start a node lacks."""
        if (events := self.by_name.get(name)) is None:
            return 0
        return max(events.count(self._first_starts[node]) - self._tally(name).count(node), 0)

    def lacking(self, name: str, nodes: NodeSet) -> NodeSet:
        """Return those of some nodes that have `missing` events."""
        events = self.by_name.get(name) or NamedEvents()
        lacking = nodes - self._tally(name).at_least(events.count(), nodes)
        if events.count(self._latest_first_start) == events.count():
            return lacking
        return self._nodes.numbering.set_of(self._missing_counts(name, lacking))

    def reached(self, name: str) -> NodeSet:
        """Return the nodes that have any event with this name, even one from before they ran."""
        return self._reached.get(name) or self._nodes.numbering.none()

    def recipients(self, name: str) -> NodeSet:
        """Return the nodes that have any event with this name that they were expected to get."""
        return self._tally(name).at_least(1, self.reached(name))

    def last_arrival(self, name: str, nodes: NodeSet) -> float | None:
        """Return when any of some nodes last received an event that it was expected to get."""
        latest = -math.inf
        for spread in reversed(self.by_name[name].arrivals if name in self.by_name else ()):
            if spread.times[-1] > latest and spread.reached & nodes:
                arrivals = zip(reversed(spread.nodes), reversed(spread.times), strict=True)
                latest = max(latest, next(time for node, time in arrivals if node in nodes))
        return latest if latest > -math.inf else None

    def losses(self, name: str, nodes: Iterable[str], buffer: int) -> Losses:
        """Explain the `missing` events of some nodes, without those from another cluster.

        `buffer` is the number of Lamport times for which a node accepts events.
        """
        events, set_of = self.by_name[name], self._nodes.numbering.set_of
        lacking = self.lacking(name, set_of(nodes))
        unexplained = self._missing_counts(name, lacking)
        losses = {node: Counter[LossReason]() for node in lacking}
        if not events.is_identified:
            with_names_only = reduce(sub, events.receivers.values(), lacking)
            lacking -= with_names_only
            for node in with_names_only:
                discarded = len(events.guesses.too_old.get(node, ()))
                losses[node]["too-old"] = min(discarded, unexplained[node])
                unexplained[node] -= losses[node]["too-old"]
        for identity in events.origins:
            for node, reason in self._reasons(events, identity, lacking, buffer):
                unexplained[node] -= 1
                losses[node].update([reason] if reason else [])
        for node, count in unexplained.items():
            losses[node]["merged" if events.is_identified else "unknown"] = count
        return {node: found for node, reasons in losses.items() if (found := +reasons)}

    def _reasons(
        self, events: NamedEvents, identity: Identity, nodes: NodeSet, buffer: int
    ) -> Iterator[tuple[str, LossReason | None]]:
        """Yield the nodes that have missed an event, and why; None if it is another cluster's."""
        if not (missed := nodes - events.receivers[identity]):
            return
        origin, too_old = events.origins[identity], set(self._ahead(missed, identity[0] + buffer))
        for node in missed:
            if origin.time < self._first_starts[node]:
                continue
            if self._nodes.is_apart(origin.node, node):
                yield node, None
            elif origin.time < self._nodes.started.get(node, 0.0):
                yield node, "restart"
            else:
                yield node, "too-old" if node in too_old else "not-arrived"

    def _ahead(self, nodes: NodeSet, ltime: int) -> NodeSet:
        """Return those of some nodes that have any event with this Lamport time or a later one."""
        later = self._by_ltime[bisect_left(self._by_ltime, ltime, key=_ltime_of) :]
        return nodes - reduce(
            sub, (events.receivers[identity] for identity, events in later), nodes
        )

    def _missing_counts(self, name: str, nodes: NodeSet) -> dict[str, int]:
        """Like `missing`, for many nodes. Those that have all events are left out."""
        expected = cache(self.by_name[name].count)
        return {
            node: missing
            for count, group in self._tally(name).groups(nodes).items()
            for node in group
            if (missing := expected(self._first_starts[node]) - count) > 0
        }

    def _tally(self, name: str) -> Tally:
        return self._tallies.get(name) or Tally()

    @on(ProcessChanged)
    def _on_process(self, change: ProcessChanged) -> None:
        first_start = self._first_starts.setdefault(change.node, change.time)
        self._latest_first_start = max(self._latest_first_start, first_start)

    @on(AllStarted)
    def _on_all_started(self, event: AllStarted) -> None:
        self._first_starts = dict.fromkeys(self._nodes.regions, event.time)
        self._latest_first_start = event.time

    @on(MessageSent, "news")
    def _on_sent(self, event: MessageSent) -> None:
        if event.kind == "event":
            self._append(self._events(event.name).sent, event.time)
            self._events(event.name).guesses.further_senders += len(event.nodes[1:])

    @on(EventTooOld)
    def _on_too_old(self, event: EventTooOld) -> None:
        if events := self.by_name.get(event.name):
            events.guesses.too_old.setdefault(event.node, set()).add(event.ltime)

    @on(MessageRefused, "news")
    def _on_refused(self, event: MessageRefused) -> None:
        if event.kind == "event":
            self._append(self._events(event.name).refused, event.sent_at)

    @on(MessageArrived)
    def _on_arrived(self, event: MessageArrived) -> None:
        now, node = event.time, event.node
        if event.kind != "event" or node not in self._first_starts:
            return
        reached = self._nodes.numbering.set_of([node])
        spread = EventSpread(
            now, event.name, event.ltime or 0, event.payload, [node], [now], reached
        )
        if event.ltime is None:
            self._on_unidentified(spread)
        else:
            self._on_spread(spread)

    @on(EventSpread)
    def _on_spread(self, event: EventSpread) -> None:
        events, identity = self._events(event.name), (event.ltime, event.payload)
        self._note_reached(event)
        if identity not in events.origins:
            events.origins[identity] = Origin(event.times[0], event.nodes[0])
            events.receivers[identity] = self._nodes.numbering.none()
            self._append(events.first_seen, event.times[0])
            insort(self._by_ltime, (identity, events), key=_ltime_of)
        if again := set(events.receivers[identity] & event.reached):
            events.replays.update(node for node in event.nodes if node in again)
            event = self._select(event, [node not in again for node in event.nodes])
        events.receivers[identity] |= event.reached
        self._arrive(events, events.origins[identity].time, event)

    def _on_unidentified(self, event: EventSpread) -> None:
        name, (node,), now = event.name, event.nodes, event.time
        events = self._events(name)
        guesses, events.is_identified = events.guesses, False
        self._note_reached(event)
        if events.sent and not self.missing(name, node):
            if not guesses.is_from_further_sender():
                return
            self._append(events.sent, events.sent[-1])
        first_start = self._first_starts[node]
        sent_at = guesses.sending_time(events.sent, node, first_start) if events.sent else now
        if self.missing(name, node) == 1:
            guesses.complete_at[node] = now
        self._arrive(events, sent_at, event)

    def _note_reached(self, event: EventSpread) -> None:
        self._timeline.put(self._reached, event.name, self.reached(event.name) | event.reached)

    def _arrive(self, events: NamedEvents, sent_at: float, spread: EventSpread) -> None:
        """Record the first arrivals of an event, at the nodes that were expected to get it."""
        if sent_at < self._latest_first_start:
            is_expected = [sent_at >= self._first_starts[node] for node in spread.nodes]
            spread = self._select(spread, is_expected)
        if not spread.nodes:
            return
        self._timeline.append(events.arrivals, spread)
        self._timeline.put(
            self._tallies, spread.name, self._tally(spread.name).plus(spread.reached)
        )
        # The clocks of real agents can differ slightly.
        events.delays += [time - sent_at if time > sent_at else 0.0 for time in spread.times]

    def _select(self, spread: EventSpread, is_kept: Sequence[bool]) -> EventSpread:
        nodes, times = list(compress(spread.nodes, is_kept)), list(compress(spread.times, is_kept))
        return replace(
            spread, nodes=nodes, times=times, reached=self._nodes.numbering.set_of(nodes)
        )

    def _events(self, name: str) -> NamedEvents:
        return self.by_name.get(name) or self.by_name.setdefault(name, NamedEvents())

    def _append(self, times: list[float], time: float) -> None:
        # The events of different real agents can be slightly out of order.
        self._timeline.append(times, max([time, *times[-1:]]))


def _ltime_of(event: tuple[Identity, NamedEvents]) -> int:
    return event[0][0]
