"""When a periodic job is due.

Source: nomad v1.0.4, nomad/structs/structs.go, PeriodicConfig; hashicorp/cronexpr, README.md.
"""

from __future__ import annotations

import datetime
import zoneinfo
from collections.abc import Iterator
from functools import lru_cache
from typing import Final

import msgspec
from cronsim import CronSim, CronSimError

from swimnomad.api.fields import NANOSECONDS
from swimnomad.api.job_records import NomadJob
from swimnomad.names import Value

SPEC_CHARS_MAX: Final = 256
_MACROS: Final = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@hourly": "0 * * * *",
}


class Periodic(Value, frozen=True, rename="pascal"):
    """The `Periodic` block of a job."""

    enabled: bool = True
    spec: str = ""
    spec_type: str = "cron"
    prohibit_overlap: bool = False
    time_zone: str = ""


def periodic_of(job: NomadJob) -> Periodic | None:
    """The block of a job, if it has one.

    Raises:
        msgspec.ValidationError: A field of the block has the wrong type.
    """
    return None if job.periodic is None else msgspec.convert(job.periodic, Periodic)


def periodic_flaws(job: NomadJob) -> Iterator[str]:
    """What is wrong with the block of a job, if it has one."""
    periodic = periodic_of(job)
    if periodic is None or not periodic.enabled:
        return
    if job.type != "batch":
        yield 'Periodic can only be used with "batch" scheduler'
    try:
        _zone(periodic.time_zone)
    except (zoneinfo.ZoneInfoNotFoundError, ValueError, OSError):
        yield f'Invalid time zone "{periodic.time_zone}"'
    if not periodic.spec:
        yield "Must specify a spec"
    elif periodic.spec_type != "cron":
        yield f'Unknown periodic specification type "{periodic.spec_type}"'
    else:
        try:
            _times(periodic.spec, datetime.datetime.fromtimestamp(0, datetime.UTC))
        except (CronSimError, ValueError) as error:
            yield f'Invalid cron spec "{periodic.spec[:SPEC_CHARS_MAX]}": {error}'


@lru_cache(maxsize=1024)
def next_launch(periodic: Periodic | None, after: int) -> int:
    """The first launch after a time, in nanoseconds since the epoch; 0 if there is none."""
    if periodic is None or not periodic.enabled:
        return 0
    start = datetime.datetime.fromtimestamp(after // NANOSECONDS, _zone(periodic.time_zone))
    found = next(_times(periodic.spec, start), None)
    return 0 if found is None else int(found.timestamp()) * NANOSECONDS


def _zone(name: str) -> datetime.tzinfo:
    # UTC also works on machines without a database of time zones.
    return datetime.UTC if name in ("", "UTC") else zoneinfo.ZoneInfo(name)


def _times(spec: str, start: datetime.datetime) -> CronSim:
    """In Nomad a sixth field is the year, and only a seventh puts seconds in front."""
    if len(spec) > SPEC_CHARS_MAX:
        raise ValueError(f"more than {SPEC_CHARS_MAX} characters")
    fields = _MACROS.get(spec, spec).replace("?", "*").split()
    if len(fields) in (6, 7) and fields.pop() != "*":
        raise ValueError("the year of a fake job must be *")
    return CronSim(" ".join(fields), start)
