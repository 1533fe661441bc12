"""Which node has received which user event, and why an event is missing.

Serf identifies an event by its name, Lamport time and payload. The log of a real Serf agent has
only the name, so its events are counted instead. A node is expected to get every event that was
sent after its first start.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from swimnomad.base.prose import some_names
from swimnomad.scenario.facts.messages import (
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
    """The user events with one name. Lists of times are in ascending order."""

    sent: list[float] = field(default_factory=list)
    """When each step sent one."""
    refused: list[float] = field(default_factory=list)
    """The items of `sent` that the sender has rejected."""
    first_seen: list[float] = field(default_factory=list)
    """The time of each of the `origins`."""
    origins: dict[Identity, Origin] = field(default_factory=dict)
    received: dict[str, set[Identity]] = field(default_factory=dict)
    """The events that each node has received, in any of its processes."""
    arrivals: dict[str, list[float]] = field(default_factory=dict)
    """When each node first received each of the events that it was expected to get."""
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
        self._newest: dict[str, int] = {}
        """The highest Lamport time of the events that each node has received."""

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
        if not events.is_identified and node not in events.received:
            old = min(len(events.too_old.get(node, ())), unexplained)
            return +Counter[LossReason]({"too-old": old, "unknown": unexplained - old})
        received, restart = events.received.get(node, set()), self._nodes.started.get(node, 0.0)
        for identity, origin in events.origins.items():
            if identity in received or origin.time < self._first_starts[node]:
                continue
            unexplained -= 1
            if self._nodes.is_apart(origin.node, node):
                continue
            if origin.time < restart:
                reasons["restart"] += 1
            elif self._newest.get(node, 0) - identity[0] >= buffer:
                reasons["too-old"] += 1
            else:
                reasons["not-arrived"] += 1
        if unexplained > 0:
            reasons["merged" if events.is_identified else "unknown"] += unexplained
        return reasons

    @on(ProcessChanged)
    def _on_process(self, change: ProcessChanged) -> None:
        self._first_starts.setdefault(change.node, change.time)

    @on(AllStarted)
    def _on_all_started(self, event: AllStarted) -> None:
        self._first_starts = dict.fromkeys(self._nodes.regions, event.time)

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
        events = self._events(event.name)
        if event.ltime is None:
            events.is_identified = False
            if events.sent and not self.missing(event.name, node):
                if not events.further_senders:
                    return  # It is a replay, which must not make up for a later event that is lost.
                events.further_senders -= 1
                self._append(events.sent, events.sent[-1])
            # It may be any event since the node last had all, so assume the oldest.
            oldest = bisect_left(
                events.sent, events.complete_at.get(node, self._first_starts[node])
            )
            sent_at = events.sent[min(oldest, len(events.sent) - 1)] if events.sent else now
            if self.missing(event.name, node) == 1:
                events.complete_at[node] = now
        else:
            identity = event.ltime, event.payload
            self._newest[node] = max(self._newest.get(node, 0), event.ltime)
            if identity not in events.origins:
                events.origins[identity] = Origin(now, node)
                self._append(events.first_seen, now)
            if identity in (received := events.received.setdefault(node, set())):
                events.replays[node] += 1
                return
            received.add(identity)
            sent_at = events.origins[identity].time
        if sent_at >= self._first_starts[node]:
            self._append(events.arrivals.setdefault(node, []), now)
            events.delays.append(max(now - sent_at, 0.0))

    def _events(self, name: str) -> NamedEvents:
        return self.by_name.get(name) or self.by_name.setdefault(name, NamedEvents())

    def _append(self, times: list[float], time: float) -> None:
        # The events of different real agents can be slightly out of order.
        self._timeline.append(times, max([time, *times[-1:]]))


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
