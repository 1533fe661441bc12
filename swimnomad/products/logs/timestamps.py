"""Parse the timestamps of log lines, which may lack a time zone or a year."""

import enum
import re
from datetime import UTC, datetime
from functools import lru_cache
from typing import Final

import msgspec

PLACEHOLDER_YEAR: Final = 2000
"""The year of timestamps that have none. It is a leap year, so February 29 is valid."""


class Precision(enum.IntEnum):
    """How completely a timestamp identifies a moment."""

    NO_YEAR = 0
    NO_ZONE = 1
    FULL = 2


class Timestamp(msgspec.Struct, frozen=True, gc=False):
    """Seconds since the Unix epoch, assuming UTC and `PLACEHOLDER_YEAR` where they are missing."""

    seconds: float
    precision: Precision


# journalctl prints month names in the user's locale: English, German, French, Spanish, Italian.
_MONTH_NAMES: Final = (
    *("jan janv ene gen", "feb févr fév", "mar mär mrz mars", "apr avr avril abr", "may mai mag"),
    *("jun juin giu", "jul juil lug", "aug août ago", "sep sept set", "oct okt ott", "nov"),
    "dec dez déc dic",
)
_MONTHS: Final = {
    name: month for month, names in enumerate(_MONTH_NAMES, 1) for name in names.split()
}
_SECONDS: Final = r":(?P<{0}>[0-6]\d(?:[.,]\d+)?)"
_STAMP: Final = re.compile(
    rf"(?:[A-Z][a-z]{{2}} )?(?P<iso>\d{{4}}[-/]\d\d[-/]\d\d[T _]\d\d:\d\d){_SECONDS.format('s1')}"
    r"(?P<zone>[Zz]| ?[+-]\d\d:?\d\d(?: [A-Z]{3,5}\b)?|[+-]\d\d| (?:UTC|GMT)\b)?"
    r"|(?P<month>[^\W\d]{3,5})\.? +(?P<day>\d\d?),? (?:(?P<year>\d{4}),? (?:@ )?)?"
    rf"(?P<clock>\d\d:\d\d){_SECONDS.format('s2')}"
    rf"|[IWEF](?P<klog>\d{{4}} \d\d:\d\d){_SECONDS.format('s3')}"
    r"|(?P<epoch>[12]\d{9})(?P<digits>\.\d+|(?:\d{3}){0,3})(?![\w.])"
)


def match_timestamp(text: str, position: int = 0) -> tuple[Timestamp, int] | None:
    """Return the timestamp that starts at `position` and the position after it, or None."""
    found = _STAMP.match(text, position)
    if found is None:
        return None
    precision = Precision.NO_YEAR
    if iso := found["iso"]:
        zone = found["zone"]
        minute, seconds = _minute(iso, zone or ""), found["s1"]
        precision = Precision.FULL if zone else Precision.NO_ZONE
    elif name := found["month"]:
        year, month = found["year"] or PLACEHOLDER_YEAR, _MONTHS.get(name.lower(), 0)
        minute = _minute(f"{year}-{month:02}-{found['day']:0>2} {found['clock']}", "")
        seconds = found["s2"]
        precision = Precision.NO_ZONE if found["year"] else precision
    elif klog := found["klog"]:
        minute, seconds = _minute(f"{PLACEHOLDER_YEAR}-{klog[:2]}-{klog[2:]}", ""), found["s3"]
    else:
        minute, seconds = int(found["epoch"]), "0." + found["digits"].lstrip(".")
        precision = Precision.FULL
    if minute is None:
        return None
    return Timestamp(minute + float(seconds.replace(",", ".")), precision), found.end()


@lru_cache(maxsize=256)
def _minute(text: str, zone: str) -> float | None:
    """Return the time of `YYYY-MM-DD HH:MM` in a zone, or None if the date is invalid."""
    try:
        year, month, day = int(text[:4]), int(text[5:7]), int(text[8:10])
        moment = datetime(year, month, day, int(text[11:13]), int(text[14:16]), tzinfo=UTC)
    except ValueError:
        return None
    if not 1971 <= year <= 2999:  # Go prints unset times as the year 1.
        return None
    if zone in ("", "Z"):
        return moment.timestamp()
    digits = "".join(filter(str.isdigit, zone)).ljust(4, "0")
    offset = int(digits[:2]) * 3600 + int(digits[2:]) * 60
    return moment.timestamp() + (offset if "-" in zone else -offset)


def with_year(seconds: float, latest: float) -> float:
    """Move a time to the last year in which it is not after `latest`."""
    moment = datetime.fromtimestamp(seconds, UTC)
    year = datetime.fromtimestamp(latest, UTC).year
    while True:
        try:
            if (moved := moment.replace(year=year).timestamp()) <= latest:
                return moved
        except ValueError:  # February 29
            pass
        year -= 1


def parse_moment(text: str) -> float:
    """Return the time of a date with an optional time of day and zone, which defaults to UTC.

    Raises:
        ValueError: If the text is not in the form of ISO 8601.
    """
    try:
        moment = datetime.fromisoformat(text.strip().upper().removesuffix(" UTC").replace("/", "-"))
    except ValueError:
        moment = None
    if moment is None or not 1971 <= moment.year <= 2999:
        raise ValueError(f'expected a time such as "2024-03-01 10:00", got {text!r}')
    return moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()


def rfc3339(seconds: float) -> str:
    """Format a time in UTC with milliseconds, as in `2024-03-01T10:00:01.120Z`."""
    moment = datetime.fromtimestamp(round(seconds, 3), UTC)
    return moment.isoformat(timespec="milliseconds").replace("+00:00", "Z")
