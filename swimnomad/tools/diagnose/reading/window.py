"""Limit the logs to a period: the one that the user selects, or the latest that fits in memory."""

import math
from collections.abc import Sequence

from swimnomad.base.prose import plural
from swimnomad.products.logs.messages import MessageKind
from swimnomad.products.logs.timestamps import rfc3339
from swimnomad.tools.diagnose.reading.floods import Floods
from swimnomad.tools.diagnose.reading.records import KeptLine, LogStream


class Window:
    """A period in the times as logged, before clock skew is corrected."""

    def __init__(self, since: float | None = None, until: float | None = None) -> None:
        self._selected = self._since = -math.inf if since is None else since
        self._until = math.inf if until is None else until
        self._reference = until if since is None else since
        self._lost = 0
        """Warnings in the selected period that did not fit."""
        self._untimed: set[str] = set()
        self.outside: tuple[float, float] | None = None
        """The times of the first and the last message that was dropped."""

    def trim(self, streams: Sequence[LogStream]) -> None:
        """Drop the lines outside the period."""
        if math.isfinite(self._since) or math.isfinite(self._until):
            for stream in streams:
                self._trim(stream)

    def shrink(self, streams: Sequence[LogStream], events: int) -> int:
        """Move the start until about this many events remain, and return their number."""
        times = sorted(
            time
            for stream in streams
            for time, record in zip(self._times(stream), stream.records, strict=False)
            if record.event and time <= self._until
        )
        if len(times) > events:
            self._since = max(self._since, times[-events])
        self.trim(streams)
        return sum(len(stream.events) for stream in streams)

    def notes(self) -> list[str]:
        """Return sentences on what was left out."""
        notes = [f"{file} has no timestamps, so all of it was read." for file in self._untimed]
        if self._since > self._selected:
            notes.append(
                f"The logs are too long to diagnose at once. Lines before {rfc3339(self._since)} "
                f"were left out, with {plural(self._lost, 'warning')}; select them with --until."
            )
        return sorted(notes)

    def _times(self, stream: LogStream) -> list[float]:
        """Return the time of each record, or none if the stream has no timestamps."""
        times: list[float] = []
        for index, record in enumerate(stream.records):
            if record.precision is None:
                if times and len(times) == index and not record.marker:
                    times.append(times[-1])  # It continues the previous line.
                continue
            time = stream.utc_time(record, self._reference)
            times += [time] * (index + 1 - len(times))  # A banner belongs to the next line.
        return times + times[-1:] * (len(stream.records) - len(times))

    def _trim(self, stream: LogStream) -> None:
        times = self._times(stream)
        if not times:
            if stream.records:
                self._untimed.add(stream.file)
            return
        kept: list[KeptLine] = []
        for time, record in zip(times, stream.records, strict=True):
            if self._since <= time <= self._until:
                record.writer = record.writer or ("" if record.marker else stream.earlier_writer)
                stream.earlier_writer = ""
                kept.append(record)
                continue
            if time < self._since:
                _remember_writer(stream, record)
            if (event := record.event) is not None and not record.marker:
                if record.is_known:
                    stream.gossip_lines -= event.count
                else:
                    stream.unknown_lines -= event.count
                if event.is_warning and self._selected <= time < self._since:
                    self._lost += event.count
                first, last = self.outside or (time, time)
                self.outside = min(first, time), max(last, time)
        if not any(record.event for record in kept):
            stream.gossip_lines = 0  # Routine lines were counted without being kept.
        stream.records, stream.floods = kept, Floods()


def _remember_writer(stream: LogStream, record: KeptLine) -> None:
    """Save the writer's name from a line that is being dropped, because later lines need it."""
    event = record.event
    subject = event.subject if event else ""
    is_join = event is not None and event.kind is MessageKind.JOINED and event.pool == "lan"
    if record.marker in ("starting", "name"):
        stream.earlier_writer, stream.awaits_own_join = subject, True
    elif record.writer:
        stream.earlier_writer = record.writer
    elif stream.awaits_own_join and is_join:
        stream.earlier_writer = stream.earlier_writer or subject
        stream.awaits_own_join = False
