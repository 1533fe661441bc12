"""The depths of the gossip queues: memberlist's broadcasts, and Serf's intents and events.

A backend reports the deepest queue of each kind on any node. The simulator does so whenever that
depth rises or becomes 0, and at each step. Real agents are sampled, so their peaks can be missed.
"""

from __future__ import annotations

from typing import get_args

from swimnomad.protocol.cluster_events import QueueName, RunEvent
from swimnomad.scenario.facts.events import StartedConverged, StepStarted
from swimnomad.scenario.facts.faults import FaultLog
from swimnomad.scenario.facts.topic import on

QUEUE_NAMES: tuple[QueueName, ...] = get_args(QueueName)
NOTABLE_DEPTH = 16
"""The depth from which summaries and pages show a queue. Fewer messages fit into two packets."""


class QueueDepthSeen(RunEvent, frozen=True):
    """The deepest queue of a kind has `depth` messages, and is on `node`."""

    time: float
    queue: QueueName
    depth: int
    node: str = ""


class QueueTrimmed(RunEvent, frozen=True):
    """A queue has dropped `count` messages at its limit. 0 announces that drops are counted."""

    time: float
    queue: QueueName
    count: int


class QueueHistory:
    """The depths of one kind of queue."""

    def __init__(self, now: float) -> None:
        self.peak: QueueDepthSeen | None = None
        """The peak since the scenario's time started; None if all queues were empty."""
        self.empty_since: float | None = now
        """The time since which the queue has been empty on all nodes; None while it is not."""
        self.dropped: int | None = None
        """The messages that were dropped at the queue's limit; None if they are not counted."""
        self._records: list[QueueDepthSeen] = []
        """The depths that no later one has reached, so that the deepest comes first."""

    def deepest_since(self, time: float) -> QueueDepthSeen | None:
        """Return the greatest depth at this time or later; None if all queues were empty."""
        return next((record for record in self._records if record.time >= time), None)

    def add(self, seen: QueueDepthSeen, origin: float) -> None:
        """Take a depth. Those before `origin` do not count for the peak."""
        now, peak = seen.time, self.peak
        if not seen.depth:
            if self.empty_since is None:
                self.empty_since = now
            return
        self.empty_since = None
        while self._records and self._records[-1].depth <= seen.depth:
            self._records.pop()
        self._records.append(seen)
        if now >= origin and (peak is None or peak.time < origin or seen.depth > peak.depth):
            self.peak = seen


class Queues:
    """The queues of one run."""

    def __init__(self, faults: FaultLog) -> None:
        self._faults = faults
        self.read: dict[QueueName, QueueHistory] = {}
        """The kinds of queue whose depth has been read."""
        self.last_step = 0.0
        """The time at which the latest step started."""

    def peak(self, name: QueueName) -> QueueDepthSeen | None:
        """Return the peak of a queue since the scenario's time started, if it has had one."""
        peak = self.read[name].peak if name in self.read else None
        return peak if peak is not None and peak.time >= self._faults.origin else None

    @on(QueueDepthSeen, "queues")
    def _on_depth(self, event: QueueDepthSeen) -> None:
        self._history(event).add(event, self._faults.origin)

    @on(QueueTrimmed)
    def _on_trimmed(self, event: QueueTrimmed) -> None:
        history = self._history(event)
        history.dropped = (history.dropped or 0) + event.count

    @on(StepStarted)
    def _on_step(self, event: StepStarted) -> None:
        self.last_step = event.time

    @on(StartedConverged)
    def _on_started_converged(self, event: StartedConverged) -> None:
        """Forget the announcements of the nodes' start, which are never sent."""
        for name, history in self.read.items():
            self.read[name] = QueueHistory(event.time)
            self.read[name].dropped = history.dropped

    def _history(self, event: QueueDepthSeen | QueueTrimmed) -> QueueHistory:
        if event.queue not in self.read:
            self.read[event.queue] = QueueHistory(event.time)
        return self.read[event.queue]
