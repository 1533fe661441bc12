"""Parse the output of ping (iputils, BusyBox, macOS, Windows) and fping, in any language.

    64 bytes from 10.0.0.2: icmp_seq=1 ttl=64 time=0.045 ms
    Reply from 10.0.0.2: bytes=32 time=20ms TTL=128
    10.0.0.2 : [0], 64 bytes, 20.0 ms (20.0 avg, 0% loss)

The patterns rely on punctuation and field names, which translations keep. A file may hold several
runs, and runs to different targets may be interleaved.
"""

import re
from collections import deque
from collections.abc import Iterable
from itertools import islice

from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.tools.measure.runs import SEQUENCES, PingRun
from swimnomad.tools.measure.stamps import StampReader

TARGETS_MAX = 2048
"""Maximum number of host names and addresses in one file."""
LINE_MAX = 400
"""Longer lines are not ping output, except for the lists of `fping -C`."""
_TIME = r"\d{1,6}(?:[.,]\d{1,9})?"
_ADDRESS = r"(?:\d{1,3}(?:\.\d{1,3}){3}|(?<![\w:])[\da-f]{0,4}(?::[\da-f]{0,4}){1,6}:[\da-f]{1,4})"

_SEQUENCE = re.compile(r" (?:icmp_[sr]eq[= ]|seq=)(\d{1,9})\b")
_TRIP = re.compile(rf"\W? (?>(?:(?:ident|ttl|hlim)=\d+ ?)*)[^=<]+[=<]({_TIME}) ?[^\d\s.,]")
_HEAD = re.compile(
    r"\bPING6? ?(?:\([^)]*\) \S+ --> )?([^\s(]+(?: ?\([^)]*\))?)\)?:?(?: .*\d\D*[^:\d]|$)$"
)
_SUMMARY_HEAD = re.compile(r"--- (.+) ---")
_SUMMARY = re.compile(r"(?<![\w./])(\d{1,10}) [^\d,\uff0c]+[,\uff0c]\D*(\d{1,10}) \D.*%(.*)")
_ELAPSED = re.compile(r"(\d{1,12}) ?[^\d\s]{1,3}$")

_FPING_TARGET = r"(\S{1,255}(?: \(\S{1,64}\))?)"
"""A name or an address or, with `-A -n`, both: `db1 (10.0.0.2)`."""
_FPING = re.compile(rf"{_FPING_TARGET} +: \[(\d{{1,9}})\], (?:\d+ bytes, ({_TIME}) ms|timed out)")
_FPING_SUMMARY = re.compile(rf"{_FPING_TARGET} +: xmt/rcv/%\w+ = (\d{{1,10}})/(\d{{1,10}})/")
_FPING_LIST = re.compile(rf"{_FPING_TARGET} +:((?: [-\d][-\d., ]*))$")

_WINDOWS_HEAD = re.compile(rf"({_ADDRESS})[\]%\s].*(?<![\w.:])\d{{1,5}} \D+:$")
_WINDOWS_REPLY = re.compile(r"([=<])(\d{1,6}) ?(?:ms|[^\x00-\x7f]{1,4})(?: TTL=\d+)?$")
_WINDOWS_FAILURE = re.compile(r"[^=#]{8,}[.\u3002]$")
_WINDOWS_SUMMARY = re.compile(r"= (\d{1,10})\W[^=]*= (\d{1,10})\W[^=]*= \d+(?: ?\(|,?$)")

_NO_DATA = re.compile(
    r"^(?:\^C|[-\s]*|pipe \d+|(?:Control|STRG|Ctrl)[-+]\w+)$"
    r"|= [\d.,]+/[\d.,]+/|min/avg/"  # round-trip statistics
    r"|^ping6?: |^ICMP .* from |: duplicate for \[|^Vr HL TOS|^\d+ bytes from .*: [A-Z][a-z]+ "
)
_WINDOWS_NO_DATA = re.compile(r":$|^\(\d+ ?%|= \d+ ?\D+= \d+ ?\D+= \d+")


class PingLog(Value, frozen=True):
    """The runs in one file."""

    runs: tuple[PingRun, ...]
    warnings: tuple[str, ...]


def read_pings(lines: Iterable[str], source: object) -> PingLog:
    """Parse the output of ping or fping.

    Raises:
        UsageError: If the output has no replies or contradicts its own summary. The message names
            `source`.
    """
    parser, stamps = _Parser(), StampReader()
    unknown, example = 0, ""
    for number, line in enumerate(lines, 1):
        stamp, text = stamps.split(line.strip().removeprefix("\ufeff"))
        try:
            is_known = parser.read(text, stamp)
        except UsageError as error:
            raise UsageError(f"{source}:{number}: {error}") from None
        if not is_known:
            unknown += 1
            example = example or f"line {number}: {line.strip()[:80]!r}"
    skipped = f"{unknown} {'line was' if unknown == 1 else 'lines were'} not understood"
    skipped += f" ({example})" if unknown == 1 else f" (first at {example})"
    if not parser.runs:
        expected = "the output of ping, fping -c, fping -C or mtr --report, or Consul's coordinates"
        raise UsageError(f"{source}: no ping output found; expected {expected}")
    if not any(run.replies for run in parser.runs):
        hosts = ", ".join(dict.fromkeys(run.target for run in parser.runs))
        problem = f"no ping replies found ({sum(run.sent for run in parser.runs)} sent to {hosts})"
        raise UsageError(f"{source}: {problem}" + (f"; {skipped}" if unknown else ""))
    return PingLog(tuple(parser.runs), (f"{source}: {skipped}",) if unknown else ())


def _seconds(milliseconds: str) -> float:
    return float(milliseconds.replace(",", ".")) / 1000


def _names(text: str) -> list[str]:
    """Return the host names and addresses in a text such as `db (10.0.0.2):`."""
    return [word.removesuffix(":") for word in re.findall(r"[^\s(),]+", text) if word != ":"]


class _Parser:
    """Assigns each line to a run."""

    def __init__(self) -> None:
        self.runs: list[PingRun] = []
        self._open: dict[str, PingRun] = {}
        """The latest run for each host name and address."""
        self._current: PingRun | None = None
        self._ending: deque[PingRun] = deque()
        """The runs whose summary heading has been read, but not yet the counts."""
        self._windows_errors = 0
        """ICMP errors in the current Windows run, whose summary counts them as received."""

    def read(self, line: str, stamp: float | None) -> bool:
        """Process a line without its timestamp; return whether it was understood."""
        if len(line) > LINE_MAX:
            return self._fping_list(line)
        if found := _SEQUENCE.search(line):
            return self._numbered(line, found, stamp)
        return (
            self._fping(line, stamp)
            or self._frame(line)
            or self._windows(line, stamp)
            or bool(_NO_DATA.search(line))
        )

    def _begin(self, names: list[str], *, is_whole: bool, waits: bool = False) -> PingRun:
        run = self._current = PingRun(names[0], is_whole=is_whole, waits=waits)
        self.runs.append(run)
        self._open.update(dict.fromkeys(names, run))
        if len(self._open) > TARGETS_MAX:
            raise UsageError(f"more than {TARGETS_MAX} host names and addresses; split the file")
        return run

    def _reply(self, address: str, sequence: int, trip: float, stamp: float | None) -> None:
        run = self._open.get(address)
        if run is None or run.has_summary or not run.add_reply(sequence, trip, stamp):
            names = [address] if run is None else [run.target, address]
            run = self._begin(names, is_whole=sequence <= 1)
            run.add_reply(sequence, trip, stamp)
        self._current = run

    def _numbered(self, line: str, found: re.Match[str], stamp: float | None) -> bool:
        """Process a reply, timeout or ICMP error from a Unix ping."""
        sequence, current = int(found[1]), self._current
        if "DUP" in line:
            return True
        if (trip := _TRIP.match(line, found.end())) and "CHECKSUM" not in line:
            address = line[: found.start()].rstrip(" :,)").rpartition(" ")[2].lstrip("(")
            if address not in self._open and current and current.is_whole and not current.sent:
                self._open[address] = current  # the header spelled the address differently
            self._reply(address, sequence, _seconds(trip[1]), stamp)
            return True
        # Only replies start with their size; without a time, such a line was cut off.
        if current is None or (not trip and ("ttl=" in line or re.match(r"\d+ \D", line))):
            return False
        # These lines do not name the target, so use the run that was due to send this ping.
        due = (
            run
            for run in self._open.values()
            if not run.has_summary and (sequence - run.last) % SEQUENCES == 1
        )
        next(due, current).add_timeout(sequence)
        return True

    def _frame(self, line: str) -> bool:
        """Process the header or summary of a Unix ping."""
        if (found := _HEAD.search(line)) and (names := _names(found[1])):
            self._begin(names, is_whole=True)
        elif found := _SUMMARY_HEAD.search(line):
            known = (self._open[name] for name in _names(found[1]) if name in self._open)
            self._ending.extend(islice(known, 1))
        elif "=" not in line and (found := _SUMMARY.search(line)):
            run = self._ending.popleft() if self._ending else self._current
            if run is None or run.has_summary:
                run = self._begin([run.target if run else "an unnamed host"], is_whole=True)
            elapsed = _ELAPSED.search(found[3])
            run.add_summary(int(found[1]), int(found[2]), _seconds(elapsed[1]) if elapsed else 0.0)
        else:
            return False
        return True

    def _fping_run(self, target: str, *, is_whole: bool) -> PingRun:
        run = self._open.get(target)
        return self._begin([target], is_whole=is_whole) if run is None or run.has_summary else run

    def _fping(self, line: str, stamp: float | None) -> bool:
        if found := _FPING.match(line):
            sequence = int(found[2])
            run = self._fping_run(found[1], is_whole=sequence == 0)
            if found[3]:
                self._reply(found[1], sequence, _seconds(found[3]), stamp)
            else:
                run.add_timeout(sequence)
        elif found := _FPING_SUMMARY.match(line):
            run = self._fping_run(found[1], is_whole=True)
            if int(found[3]) and not run.replies:
                raise UsageError("only the fping summary was found; use -C, or -c without -q")
            run.add_summary(int(found[2]), int(found[3]), 0.0)
        else:
            return self._fping_list(line)
        return True

    def _fping_list(self, line: str) -> bool:
        """Process the summary of `fping -C`, which lists every round-trip time."""
        found = _FPING_LIST.match(line)
        trips = found[2].split() if found else []
        if not found or not all(re.fullmatch(f"-|{_TIME}", trip) for trip in trips):
            return False
        run = self._fping_run(found[1], is_whole=True)
        if not run.sent:  # with -q, this is the only output
            for sequence, trip in enumerate(trips):
                if trip == "-":
                    run.add_timeout(sequence)
                else:
                    run.add_reply(sequence, _seconds(trip), None)
        run.add_summary(len(trips), len(trips) - trips.count("-"), 0.0)
        return True

    def _windows(self, line: str, stamp: float | None) -> bool:
        """Process a line from Windows, which prints one unnumbered line for each ping."""
        run = self._current if self._current and self._current.waits else None
        if found := _WINDOWS_HEAD.search(line):
            self._begin([found[1]], is_whole=True, waits=True)
            self._windows_errors = 0
        elif (found := _WINDOWS_REPLY.search(line)) and (host := re.search(_ADDRESS, line)):
            if run is None or run.target != host[0]:
                run = self._begin([host[0]], is_whole=False, waits=True)
            run.has_summary = False  # Ctrl+Break prints a summary and continues
            trip = _seconds(found[2])
            run.add_reply(run.last + 1, trip / 2 if found[1] == "<" else trip, stamp)
        elif run is None:
            return False
        elif found := _WINDOWS_SUMMARY.search(line):
            received = int(found[2])
            if run.replies <= received <= run.replies + self._windows_errors:
                received = run.replies
            run.add_summary(int(found[1]) if run.is_whole else run.sent, received, 0.0)
        elif not run.has_summary and _WINDOWS_FAILURE.match(line):
            run.add_timeout(run.last + 1)
            self._windows_errors += bool(re.search(_ADDRESS, line))
        else:
            return bool(_WINDOWS_NO_DATA.search(line))
        return True
