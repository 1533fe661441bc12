"""The depths of the gossip queues: memberlist's, Serf's, and those of another application.

A backend reports the deepest queue of each kind on any node. The simulator does so whenever that
depth rises or becomes 0, and at each step. Real agents are sampled, so their peaks can be missed.
"""

import math
from bisect import bisect_right
from dataclasses import dataclass
from itertools import pairwise
from operator import attrgetter
from typing import get_args

from swimnomad.protocol.cluster_events import QueueName, RunEvent
from swimnomad.scenario.facts.events import StartedConverged, StepStarted
from swimnomad.scenario.facts.faults import FaultLog
from swimnomad.scenario.facts.nodes import ProcessChanged
from swimnomad.scenario.facts.topic import on

QUEUE_NAMES: tuple[QueueName, ...] = get_args(QueueName)
NOTABLE_DEPTH = 16
"""The depth from which summaries and pages show a queue. Fewer messages fit into two packets."""
GROWTH_DEPTH_MIN = 2 * NOTABLE_DEPTH
"""The depth below which a queue does not count as growing."""
TREND_DEPTH_MIN = 8
"""The depth from which a queue that rises throughout its load may be growing."""
GROWTH_PER_QUARTER = 0.1
"""The fraction of its peak that a growing queue adds in each quarter of its load."""
COUNT_INTERVAL = 1.0
"""Seconds between a backend's reports while a stream of messages is spreading."""
LOAD_TIME_MIN = 10.0
"""The seconds of load within which even a queue that keeps up may still be filling."""


class LoadSent(RunEvent, frozen=True):
    """Steps make the nodes send a stream of messages, the latest of them at `last_sent`.

    While those are spreading, this event recurs at least every `COUNT_INTERVAL`.
    """

    time: float
    last_sent: float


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


@dataclass(eq=False)
class Backlog:
    """A time in which one kind of queue was never empty on all nodes."""

    queue: QueueName
    rises: list[QueueDepthSeen]
    """Each depth that was greater than all before it."""
    load_start: float = math.inf
    load_end: float = -math.inf
    """The first and the last step, start, stop or update in that time."""

    def note_load(self, time: float) -> None:
        """Extend the time of the load."""
        self.load_start, self.load_end = min(self.load_start, time), max(self.load_end, time)

    @property
    def load_time(self) -> float:
        """The length of the load, in seconds."""
        return max(self.load_end - self.load_start, 0.0)

    def depth_at(self, time: float) -> int:
        """Return the greatest depth up to a time."""
        count = bisect_right(self.rises, time, key=attrgetter("time"))
        return self.rises[count - 1].depth if count else 0

    @property
    def growth(self) -> float:
        """The messages per second by which it kept growing under its load; 0 if it did not."""
        return self.trend if self.depth_at(self.load_end) >= GROWTH_DEPTH_MIN else 0.0

    @property
    def trend(self) -> float:
        """Like `growth`, even if the queue has stayed too short to rule out chance."""
        if not (length := self.load_time):
            return 0.0
        depths = [self.depth_at(self.load_start + length * quarter / 4) for quarter in range(1, 5)]
        least = min(later - earlier for earlier, later in pairwise(depths))
        if depths[-1] < TREND_DEPTH_MIN or least < GROWTH_PER_QUARTER * depths[-1]:
            return 0.0
        return (depths[-1] - depths[0]) / (0.75 * length)


class QueueHistory:
    """The depths of one kind of queue."""

    def __init__(self, now: float) -> None:
        self.peak: QueueDepthSeen | None = None
        """The peak since the scenario's time started; None if all queues were empty."""
        self.empty_since: float | None = now
        """The time since which the queue has been empty on all nodes; None while it is not."""
        self.dropped: int | None = None
        """The messages that were dropped at the queue's limit; None if they are not counted."""
        self.dropped_at = -math.inf
        """The time of the latest drop."""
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
        self.backlogs: list[Backlog] = []
        """The backlogs that have reached `TREND_DEPTH_MIN`."""
        self._current: dict[QueueName, Backlog] = {}
        self.has_load = False
        """Whether there was a `LoadSent`."""
        self._last_load = -math.inf

    def peak(self, name: QueueName) -> QueueDepthSeen | None:
        """Return the peak of a queue since the scenario's time started, if it has had one."""
        peak = self.read[name].peak if name in self.read else None
        return peak if peak is not None and peak.time >= self._faults.origin else None

    @on(QueueDepthSeen, "queues")
    def _on_depth(self, event: QueueDepthSeen) -> None:
        self._history(event).add(event, self._faults.origin)
        if not event.depth:
            self._current.pop(event.queue, None)
            return
        if (backlog := self._current.get(event.queue)) is None:
            backlog = self._current[event.queue] = Backlog(event.queue, [])
            if self._last_load >= event.time - COUNT_INTERVAL:
                backlog.note_load(self._last_load)
        if event.depth > (deepest := backlog.depth_at(math.inf)):
            backlog.rises.append(event)
            if deepest < TREND_DEPTH_MIN <= event.depth:
                self.backlogs.append(backlog)

    @on(QueueTrimmed)
    def _on_trimmed(self, event: QueueTrimmed) -> None:
        history = self._history(event)
        history.dropped = (history.dropped or 0) + event.count
        if event.count:
            history.dropped_at = event.time

    @on(StepStarted)
    def _on_step(self, event: StepStarted) -> None:
        self.last_step = event.time
        self._note_load(event.time)

    @on(ProcessChanged)
    def _on_process(self, change: ProcessChanged) -> None:
        if self._last_load > -math.inf:  # The initial joins happen once, so they are no load.
            self._note_load(change.time)

    @on(LoadSent)
    def _on_load(self, event: LoadSent) -> None:
        self.has_load = True
        if event.last_sent > self._last_load:
            self._note_load(event.last_sent)

    def _note_load(self, time: float) -> None:
        self._last_load = time
        for backlog in self._current.values():
            backlog.note_load(time)

    @on(StartedConverged)
    def _on_started_converged(self, event: StartedConverged) -> None:
        """Forget the announcements of the nodes' start, which are never sent."""
        self._current.clear()
        for name, history in self.read.items():
            self.read[name] = QueueHistory(event.time)
            self.read[name].dropped = history.dropped

    def _history(self, event: QueueDepthSeen | QueueTrimmed) -> QueueHistory:
        if event.queue not in self.read:
            self.read[event.queue] = QueueHistory(event.time)
        return self.read[event.queue]
