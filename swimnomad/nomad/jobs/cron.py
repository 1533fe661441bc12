"""Cron schedules of periodic jobs.

Source: nomad v1.0.4, nomad/structs/structs.go, PeriodicConfig; hashicorp/cronexpr v1.1.1,
cronexpr.go, Next, and cronexpr_parse.go.
"""

import datetime
import re
import zoneinfo
from collections.abc import Callable, Iterator
from functools import lru_cache
from typing import Final

import msgspec
from cronsim import CronSim, CronSimError

from swimnomad.base.values import Value
from swimnomad.nomad.api.fields import NANOSECONDS
from swimnomad.nomad.api.job_records import NomadJob

SPEC_CHARS_MAX: Final = 256
SPECS_MAX: Final = 8
_MACROS: Final = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@hourly": "0 * * * *",
}
_EPOCH: Final = datetime.datetime.fromtimestamp(0, datetime.UTC)
_FULL_NAME: Final = re.compile(
    "JANUARY|FEBRUARY|MARCH|APRIL|JUNE|JULY|AUGUST|SEPTEMBER|OCTOBER|NOVEMBER|DECEMBER"
    "|(SUN|MON|TUES|WEDNES|THURS|FRI|SATUR)DAY"
)
_WEEKDAYS: Final = ("SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT")


class Periodic(Value, frozen=True, rename="pascal"):
    """The `Periodic` block of a job."""

    enabled: bool = True
    spec: str = ""
    spec_type: str = "cron"
    prohibit_overlap: bool = False
    time_zone: str = ""
    specs: tuple[str, ...] | None = None

    @property
    def expressions(self) -> tuple[str, ...]:
        """The cron expressions, from `spec` or (in later Nomad versions) `specs`."""
        return (self.spec,) if self.spec else self.specs or ()


def periodic_of(job: NomadJob) -> Periodic | None:
    """Return a job's `Periodic` block, or None if it has none.

    Raises:
        msgspec.ValidationError: A field of the block has the wrong type.
    """
    return None if job.periodic is None else msgspec.convert(job.periodic, Periodic)


def periodic_problems(job: NomadJob) -> Iterator[str]:
    """Yield the validation errors for a job's `Periodic` block."""
    periodic = periodic_of(job)
    if periodic is None or not periodic.enabled:
        return
    if job.type != "batch":
        yield 'Periodic can only be used with "batch" scheduler'
    try:
        _zone(periodic.time_zone)
    except zoneinfo.ZoneInfoNotFoundError, ValueError, OSError:
        yield f'Invalid time zone "{periodic.time_zone}"'
    if not periodic.expressions:
        yield "Must specify a spec"
    elif periodic.spec and periodic.specs:
        yield "Only cron or crons may be used"
    elif len(periodic.expressions) > SPECS_MAX:
        yield f"A periodic job can have at most {SPECS_MAX} cron expressions"
    elif periodic.spec_type != "cron":
        yield f'Unknown periodic specification type "{periodic.spec_type}"'
    else:
        for spec in periodic.expressions:
            try:
                _times(spec, _EPOCH)
            except (CronSimError, ValueError) as error:
                yield f'Invalid cron spec "{spec[:SPEC_CHARS_MAX]}": {error}'


@lru_cache(maxsize=1024)
def next_launch(periodic: Periodic | None, after: int) -> int:
    """Return the next launch time in Unix nanoseconds, or 0 if there is none.

    As in Nomad, the expression matches the wall clock: a launch is skipped if its time falls in a
    DST gap, and runs twice if its time is repeated.
    """
    if periodic is None or not periodic.enabled:
        return 0
    now, zone = after // NANOSECONDS, _zone(periodic.time_zone)
    due = (_next_time(spec, now, zone) for spec in periodic.expressions)
    return min(filter(None, due), default=0) * NANOSECONDS


def _next_time(spec: str, now: int, zone: datetime.tzinfo) -> int:
    """Return the first Unix time after `now` that matches an expression; 0 if there is none."""
    clock = datetime.datetime.fromtimestamp(now, zone)
    # If the clock is about to be set back, earlier local times will occur again.
    setback = datetime.timedelta(seconds=clock.replace(fold=1).timestamp() - now)
    due: list[int] = []
    # Search local times as if they were UTC: cronsim handles daylight saving differently.
    for reading in _times(spec, clock.replace(tzinfo=datetime.UTC) - setback):
        instants = _instants(reading, zone)
        due += [one for one in instants if one > now]
        if instants and instants[0] > now:
            break
    return min(due, default=0)


def _instants(reading: datetime.datetime, zone: datetime.tzinfo) -> list[int]:
    """Return the zero, one or two Unix times that correspond to a local time in `zone`."""
    first, second = (int(reading.replace(tzinfo=zone, fold=fold).timestamp()) for fold in (0, 1))
    # In a gap the two are reversed (PEP 495).
    return sorted({first, second}) if first <= second else []


def _zone(name: str) -> datetime.tzinfo:
    # UTC also works on machines without a database of time zones.
    return datetime.UTC if name in ("", "UTC") else zoneinfo.ZoneInfo(name)


def _times(spec: str, start: datetime.datetime) -> CronSim:
    """Return the matching times after `start`.

    cronsim follows Debian's cron, so Nomad's dialect is translated first.
    """
    if len(spec) > SPEC_CHARS_MAX:
        raise ValueError(f"more than {SPEC_CHARS_MAX} characters")
    text = _MACROS.get(spec.strip(), spec).upper().replace("?", "*")
    fields = _FULL_NAME.sub(lambda name: name[0][:3], text).split()
    if not 5 <= len(fields) <= 7:
        raise ValueError(f"expected 5 to 7 fields, got {len(fields)}")
    # In Nomad the sixth field is the year, and only a seventh adds seconds in front.
    if len(fields) > 5 and fields.pop() != "*":
        raise ValueError("fake jobs only support * in the year field")
    second, minute, hour, day, month, weekday = ["0", *fields][-6:]
    day = _day_field(day, lambda term: term.replace("*", "1-31"))
    weekday = _day_field(weekday, _weekday_term)
    return CronSim(f"{second} {minute} {hour} {day} {month} {weekday}", start)


def _day_field(field: str, translate: Callable[[str], str]) -> str:
    """Translate a day field so that it starts with `*` only if it is unrestricted.

    If both day fields are restricted, either one may match. Nomad counts `*/2` as
    restricted; cronsim does not.
    """
    terms = field.split(",")
    return "*" if "*" in terms else ",".join(map(translate, terms))


def _weekday_term(term: str) -> str:
    """Translate one term of the day-of-week field. Nomad's ranges never go past Saturday."""
    for number, name in enumerate(_WEEKDAYS):
        term = term.replace(name, str(number))
    span, slash, step = term.replace("*", "0").partition("/")
    first, dash, last = span.partition("-")
    if not (slash or dash):
        return term
    is_open = last in ("0", "7") if dash else True
    return f"{'0' if first == '7' else first}-{'6' if is_open else last}{slash}{step}"
