"""Parse the output of `ping` from iputils, BusyBox and macOS.

    64 bytes from 10.0.0.2: icmp_seq=1 ttl=64 time=0.045 ms

Lost pings appear as gaps in the sequence numbers. A file may hold several runs, even interleaved.
"""

from __future__ import annotations

import re

from swimnomad.base.names import Value
from swimnomad.errors import UsageError

SEQUENCES = 65_536
"""Sequence numbers wrap around at this value."""
_REPLY = re.compile(
    r"(?:\[(?P<stamp>\d+\.\d+)\] )?(?P<whence>.*?)[:,]? (?:icmp_)?seq=(?P<number>\d{1,5})\b"
    r".*?[=<](?P<trip>\d+(?:[.,]\d+)?) ?ms"
)
_HEAD = re.compile(r"PING6? ?(?:\([^)]*\) \S+ --> )?(?P<host>[^\s(]+)(?: ?\((?P<address>[^)]+)\))?")
_SUMMARY_HEAD = re.compile(r"--- (?P<host>\S+) ")
_SUMMARY = re.compile(r"(?P<sent>\d+) [^\d,]+, (?P<back>\d+) [^\d,]+(?:.* (?P<time>\d+) ?ms$)?")


class PingRun(Value, frozen=True):
    """One run of `ping`."""

    target: str
    answers: tuple[tuple[int, float], ...]
    """The sequence number (from 1, ascending) and round-trip time in seconds of each reply."""
    sent: int
    interval: float | None
    """Seconds between pings, or None if the output does not show it."""


class _Reader:
    """The parser state for one run of `ping`."""

    def __init__(self, target: str, *, is_whole: bool) -> None:
        self.target = target
        self.is_whole = is_whole
        """Whether the header was seen; if so, pings before the first reply were lost."""
        self.trips: dict[int, float] = {}
        self.sent = 0
        self.seconds = 0.0
        self.stamps: dict[int, float] = {}
        self._last = 0

    def reply(self, number: int, trip: float, stamp: str | None) -> None:
        # Undo wraparound by choosing the value closest to the previous sequence number.
        if self.trips:
            number += round((self._last - number) / SEQUENCES) * SEQUENCES
        self._last = number
        self.trips.setdefault(number, trip)  # ignore duplicate replies
        if stamp:
            self.stamps[number] = float(stamp) - trip

    def run(self) -> PingRun:
        first = min(1, *self.trips) if self.is_whole else min(self.trips, default=1)
        answers = tuple((number - first + 1, self.trips[number]) for number in sorted(self.trips))
        last = answers[-1][0] if answers else 0
        sent = max(self.sent, last) if self.is_whole else last
        return PingRun(self.target, answers, sent, self._interval())

    def _interval(self) -> float | None:
        if self.seconds and self.sent > 1:
            return self.seconds / (self.sent - 1)
        if len(self.stamps) > 1:
            first, last = min(self.stamps), max(self.stamps)
            return max(self.stamps[last] - self.stamps[first], 0.0) / (last - first) or None
        return None


def read_pings(text: str, source: object) -> list[PingRun]:
    """Parse the output of `ping` into runs.

    Raises:
        UsageError: If the text is not ping output or has no replies. The message names `source`.
    """
    done: list[_Reader] = []
    running: dict[str, _Reader] = {}
    addresses: dict[str, str] = {}
    summarized = ""
    for line in text.split("\n"):
        if found := _HEAD.match(line):
            address = found["address"] or found["host"]
            addresses[found["host"]] = address
            running[address] = _Reader(found["host"], is_whole=True)
            done.append(running[address])
        elif found := _SUMMARY_HEAD.match(line):
            summarized = addresses.get(found["host"], found["host"])
        elif found := _REPLY.match(line):
            address = found["whence"].split()[-1].strip("()") if found["whence"].split() else ""
            if address not in running:
                running[address] = _Reader(address, is_whole=False)
                done.append(running[address])
            trip = float(found["trip"].replace(",", ".")) / 1000
            running[address].reply(int(found["number"]), trip, found["stamp"])
        elif (found := _SUMMARY.match(line)) and summarized in running:
            running[summarized].sent = int(found["sent"])
            running[summarized].seconds = float(found["time"] or 0) / 1000
    if not done:
        example = "`64 bytes from 10.0.0.2: icmp_seq=1 ttl=64 time=0.045 ms`"
        raise UsageError(f"{source}: no ping output found; expected lines such as {example}")
    runs = [one.run() for one in done if one.trips]
    if not runs:
        sent = sum(one.sent for one in done)
        if any(one.seconds or one.sent for one in done) and _has_answers(text):
            text = "only the ping summary was found; run ping without -q and -f"
            raise UsageError(f"{source}: {text}")
        hosts = ", ".join(dict.fromkeys(one.target for one in done))
        raise UsageError(f"{source}: no ping replies found ({sent} sent to {hosts})")
    return runs


def _has_answers(text: str) -> bool:
    """Return whether a ping summary reports at least one reply."""
    found = (_SUMMARY.match(line) for line in text.split("\n"))
    return any(one is not None and int(one["back"]) > 0 for one in found)
