"""Timestamps before the lines of a log: from `ping -D`, fping, `ts`, `date`, syslog, PowerShell."""

import re
from contextlib import suppress
from datetime import date

DAY = 86_400
_EPOCH = re.compile(r"\[?(\d{10}(?:[.,]\d{1,9})?)\]?[:,]?(?:\s+|$)")
_CLOCK = re.compile(
    r"(?P<before>[^=]{0,40}?)(?<![\d:a-f])(?P<hour>\d\d?):(?P<minute>\d\d):"
    r"(?P<second>\d\d(?:[.,]\d{1,9})?)(?: ?(?P<half>[AP]M)\b)?"
    r"(?:Z| ?[+-]\d\d:?\d\d| [A-Z+\d-]{2,5} \d{4}\b(?! p)| [A-Z\d]{2,5}(?=\]))?"
    r"\]?(?:[:,]| [-|])?(?:\s+|$)"
)
_DATE = re.compile(r"(\d{4})[-/](\d\d)[-/](\d\d)")


class StampReader:
    """Splits timestamps off lines. Only the differences between the times are meaningful."""

    def __init__(self) -> None:
        self._day = 0
        self._clock = 0.0
        self._before = ""

    def split(self, line: str) -> tuple[float | None, str]:
        """Return a line's time in seconds, or None if it has none, and the rest of the line."""
        if found := _EPOCH.match(line):
            return float(found[1].replace(",", ".")), line[found.end() :]
        if not (found := _CLOCK.match(line)):
            return None, line
        hour = int(found["hour"])
        if found["half"]:
            hour = hour % 12 + (12 if found["half"] == "PM" else 0)
        clock = hour * 3600 + int(found["minute"]) * 60 + float(found["second"].replace(",", "."))
        # Most date formats are ambiguous, so midnight is detected from the time of day.
        if clock < self._clock - 2 * 3600:  # more than a change to winter time
            self._day += 1
        if found["before"] != self._before and (day := _DATE.search(found["before"])):
            with suppress(ValueError):
                self._day = date(*map(int, day.groups())).toordinal()
        self._clock, self._before = clock, found["before"]
        return self._day * DAY + clock, line[found.end() :]
