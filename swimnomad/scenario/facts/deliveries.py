"""Which node has received which user event, and why an event is missing.

Serf identifies an event by its name, Lamport time and payload. The log of a real Serf agent has
only the name, so its events are counted instead. A node is expected to get every event that was
sent after its first start.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import compress
from operator import itemgetter
from typing import Literal, NamedTuple

from swimnomad.base.prose import some_names
from swimnomad.scenario.facts.messages import (
    EventSpread,
    EventTooOld,
    MessageArrived,
    MessageRefused,
    MessageSent,
)
from swimnomad.scenario.facts.nodes import AllStarted, NodeTable, ProcessChanged
from swimnomad.scenario.facts.timeline import Timeline
from swimnomad.scenario.facts.topic import on

LossReason = Literal["too-old", "restart", "merged", "not-arrived", "unknown"]
_REASONS: Mapping[LossReason, str] = {
    "too-old": "newer events had filled Serf's event buffer of {buffer:,}",
    "restart": "a node was down or restarted",
    "merged": "Serf takes events with the same payload and Lamport time for one",
}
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
    receivers: dict[Identity, set[str]] = field(default_factory=dict)
    """The nodes that have received each event, in any of their processes."""
    arrivals: dict[str, list[float]] = field(default_factory=lambda: defaultdict(list))
    """When each node first received each of the events that it was expected to get, unsorted."""
    replays: Counter[str] = field(default_factory=Counter)
    """How many events each node has received again."""
    delays: list[float] = field(default_factory=list)
    """The seconds that each of the `arrivals` took, from the sending of its own event."""
    is_identified: bool = True
    """Whether every delivery came with the event's identity."""
    too_old: dict[str, set[int]] = field(default_factory=dict)
    """The Lamport times that each node which reports only names has discarded as too old."""
    complete_at: dict[str, float] = field(default_factory=dict)
    """When each such node last had all events that had been sent."""
    further_senders: int = 0
    """Senders beyond the first of each step whose events are not yet known to be distinct."""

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
        self._by_ltime: list[tuple[int, set[str]]] = []
        """The Lamport time and the receivers of each event, in ascending order of that time."""

    def expected(self, name: str, node: str) -> int:
        """Return how many events with this name were sent since a node first started."""
        events = self.by_name.get(name)
        return events.count(self._first_starts[node]) if events else 0

    def missing(self, name: str, node: str) -> int:
        """Return how many of those the node has not received."""
        arrivals = self.by_name[name].arrivals.get(node, ()) if name in self.by_name else ()
        return max(self.expected(name, node) - len(arrivals), 0)

    def losses(self, name: str, nodes: Iterable[str], buffer: int) -> Losses:
        """Explain the `missing` events of some nodes, without those from another cluster.

        `buffer` is the number of Lamport times for which a node accepts events.
        """
        return {node: found for node in nodes if (found := self._reasons(name, node, buffer))}

    def _reasons(self, name: str, node: str, buffer: int) -> Counter[LossReason]:
        events, reasons = self.by_name[name], Counter[LossReason]()
        if not (unexplained := self.missing(name, node)):
            return reasons
        if not events.is_identified and not any(node in its for its in events.receivers.values()):
            old = min(len(events.too_old.get(node, ())), unexplained)
            return +Counter[LossReason]({"too-old": old, "unknown": unexplained - old})
        newest, restart = self._newest(node), self._nodes.started.get(node, 0.0)
        for identity, origin in events.origins.items():
            if node in events.receivers[identity] or origin.time < self._first_starts[node]:
                continue
            unexplained -= 1
            if self._nodes.is_apart(origin.node, node):
                continue
            if origin.time < restart:
                reasons["restart"] += 1
            elif newest - identity[0] >= buffer:
                reasons["too-old"] += 1
            else:
                reasons["not-arrived"] += 1
        if unexplained > 0:
            reasons["merged" if events.is_identified else "unknown"] += unexplained
        return reasons

    def _newest(self, node: str) -> int:
        """Return the highest Lamport time of the events that a node has received."""
        return next((ltime for ltime, nodes in reversed(self._by_ltime) if node in nodes), 0)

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
            self._events(event.name).further_senders += len(event.nodes[1:])

    @on(EventTooOld)
    def _on_too_old(self, event: EventTooOld) -> None:
        if events := self.by_name.get(event.name):
            events.too_old.setdefault(event.node, set()).add(event.ltime)

    @on(MessageRefused, "news")
    def _on_refused(self, event: MessageRefused) -> None:
        if event.kind == "event":
            self._append(self._events(event.name).refused, event.sent_at)

    @on(MessageArrived)
    def _on_arrived(self, event: MessageArrived) -> None:
        now, node = event.time, event.node
        if event.kind != "event" or node not in self._first_starts:
            return
        if event.ltime is None:
            self._on_unidentified(event.name, node, now)
        else:
            self._on_spread(EventSpread(now, event.name, event.ltime, event.payload, [node], [now]))

    @on(EventSpread)
    def _on_spread(self, event: EventSpread) -> None:
        events, identity = self._events(event.name), (event.ltime, event.payload)
        nodes, times = event.nodes, event.times
        if identity not in events.origins:
            events.origins[identity], events.receivers[identity] = Origin(times[0], nodes[0]), set()
            self._append(events.first_seen, times[0])
            insort(self._by_ltime, (event.ltime, events.receivers[identity]), key=itemgetter(0))
        if again := events.receivers[identity].intersection(nodes):
            events.replays.update(node for node in nodes if node in again)
            nodes, times = _select(nodes, times, [node not in again for node in nodes])
        events.receivers[identity].update(nodes)
        self._arrive(events, events.origins[identity].time, nodes, times)

    def _on_unidentified(self, name: str, node: str, now: float) -> None:
        events = self._events(name)
        events.is_identified = False
        if events.sent and not self.missing(name, node):
            if not events.further_senders:
                return  # It is a replay, which must not make up for a later event that is lost.
            events.further_senders -= 1
            self._append(events.sent, events.sent[-1])
        # It may be any event since the node last had all, so assume the oldest.
        oldest = bisect_left(events.sent, events.complete_at.get(node, self._first_starts[node]))
        sent_at = events.sent[min(oldest, len(events.sent) - 1)] if events.sent else now
        if self.missing(name, node) == 1:
            events.complete_at[node] = now
        self._arrive(events, sent_at, [node], [now])

    def _arrive(
        self, events: NamedEvents, sent_at: float, nodes: Sequence[str], times: Sequence[float]
    ) -> None:
        """Record the first arrivals of an event, at the nodes that were expected to get it."""
        if sent_at < self._latest_first_start:
            is_expected = [sent_at >= self._first_starts[node] for node in nodes]
            nodes, times = _select(nodes, times, is_expected)
        self._timeline.append_each(list(map(events.arrivals.__getitem__, nodes)), times)
        # The clocks of real agents can differ slightly.
        events.delays += [time - sent_at if time > sent_at else 0.0 for time in times]

    def _events(self, name: str) -> NamedEvents:
        return self.by_name.get(name) or self.by_name.setdefault(name, NamedEvents())

    def _append(self, times: list[float], time: float) -> None:
        # The events of different real agents can be slightly out of order.
        self._timeline.append(times, max([time, *times[-1:]]))


def _select(
    nodes: Sequence[str], times: Sequence[float], is_kept: Sequence[bool]
) -> tuple[list[str], list[float]]:
    return list(compress(nodes, is_kept)), list(compress(times, is_kept))


def loss_text(name: str, sent: int, losses: Losses, buffer: int) -> str:
    """Say which nodes have missed how many of the `sent` events with a name, and why."""
    nodes, counts = some_names(list(losses)), [reasons.total() for reasons in losses.values()]
    if sent == 1:
        text = f"event {name} did not reach {nodes}"
    else:
        least, most = min(counts), max(counts)
        amount = f"{least:,}" if least == most else f"{least:,} to {most:,}"
        text = f"{nodes} missed {amount} of {sent:,} {name} events"
    reasons = sum(losses.values(), Counter[LossReason]())
    known = [_REASONS[reason] for reason, _ in reasons.most_common() if reason in _REASONS]
    if not known:
        return text
    because = "because" if len(known) == len(reasons) else "partly because"
    return f"{text}, {because} {' or '.join(known).format(buffer=buffer)}"
