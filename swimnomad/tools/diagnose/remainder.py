"""Groups the warnings and errors that support no finding."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

from swimnomad.tools.diagnose.findings import Unexplained
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.case import PoolCase


def unexplained_in(cases: Iterable[PoolCase]) -> list[Unexplained]:
    """Return the groups of remaining lines: harmless ones last, otherwise the largest first."""
    groups: dict[tuple[str, str, bool], list[LogEvent]] = defaultdict(list)
    is_timed = True
    for case in cases:
        is_timed = case.logs.timed
        for event, is_excused in case.remaining():
            groups[event.topic, event.meaning, is_excused and not event.harmless].append(event)
    found = [
        Unexplained(
            message=topic,
            count=sum(event.count for event in events),
            writers=tuple(dict.fromkeys(event.writer for event in events)),
            start=min(event.time for event in events) if is_timed else None,
            end=max(event.time + event.duration for event in events) if is_timed else None,
            example=events[0],
            meaning=meaning,
            check=events[0].check,
            is_harmless=is_excused or all(event.harmless for event in events),
            is_transient=is_excused,
        )
        for (topic, meaning, is_excused), events in groups.items()
    ]
    return sorted(found, key=lambda group: (group.is_harmless, -group.count))
