"""Groups the warnings and errors that support no finding."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

from swimnomad.tools.diagnose.findings import Unexplained
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import by_writer, last_time


def unexplained_in(cases: Iterable[PoolCase]) -> list[Unexplained]:
    """Return the groups of remaining lines: harmless ones last, otherwise the largest first."""
    groups: dict[tuple[str, str, bool], list[LogEvent]] = defaultdict(list)
    is_timed = True
    for case in cases:
        is_timed = case.logs.timed
        for event, is_transient in case.remaining():
            groups[event.topic, event.meaning, is_transient and not event.harmless].append(event)
    found = [
        Unexplained(
            message=topic,
            count=sum(event.count for event in events),
            writers=tuple(by_writer(events)),
            start=min(event.time for event in events) if is_timed else None,
            end=last_time(events) if is_timed else None,
            example=events[0],
            meaning=meaning,
            check=events[0].check,
            is_harmless=is_transient or all(event.harmless for event in events),
            is_transient=is_transient,
        )
        for (topic, meaning, is_transient), events in groups.items()
    ]
    return sorted(found, key=lambda group: (group.is_harmless, -group.count))
