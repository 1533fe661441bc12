"""Track the sequence numbers of one run of ping, without storing every reply."""

from bisect import bisect_right
from collections import Counter

from swimnomad.errors import UsageError

SEQUENCES = 65_536
"""ICMP sequence numbers wrap around at this value."""
NEAR = 4096
"""A sequence number within this distance of the highest one has not wrapped unnoticed."""
RESTART_MAX = 10
"""A jump to a sequence number up to this value means that ping was started again."""
STALL_MIN = 1.0
"""Minimum duration of a stall, in seconds."""
STAMP_ERROR = 2.0
"""Tolerance for the difference between two timestamps, which may be whole seconds."""
WINDOWS_TIMEOUT = 5.0
"""Seconds that a lost ping takes on Windows: the default timeout of 4 s, plus the interval."""


class PingRun:
    """One run of ping against one target. Pings are numbered without wraparound.

    Args:
        target: The host as the user named it.
        is_whole: Whether the output includes the start, so that earlier pings were lost.
        waits: Whether each ping waits for its reply or timeout, as on Windows.
    """

    def __init__(self, target: str, *, is_whole: bool, waits: bool = False) -> None:
        self.target, self.is_whole, self.waits = target, is_whole, waits
        self.first, self.last = 1, 0
        self.replies = 0
        self.gaps: list[range] = []
        """The numbers of the lost pings, ascending."""
        self.trips: Counter[float] = Counter()
        """Number of replies by round-trip time in seconds, except those in `slow`."""
        self.slow: dict[int, float] = {}
        """Round-trip times that a stall may have caused, by ping number."""
        self.jumps = 0
        """Number of times that the timestamps jumped between two consecutive replies."""
        self.has_summary = False
        self._held = 0.0
        """The previous round-trip time if it is in `slow`, otherwise 0."""
        self._summary_interval: float | None = None
        self._stamp: tuple[int, float] | None = None
        """The number and send time of the latest reply with a timestamp."""
        self._timed_pings, self._timed_seconds = 0, 0.0
        self._timeouts, self._timeout_seconds = 0, 0.0

    @property
    def sent(self) -> int:
        """The number of pings."""
        return self.last - self.first + 1

    @property
    def interval(self) -> float | None:
        """Seconds between pings, or None if the output does not show it."""
        stated, pings, seconds = self._summary_interval, self._timed_pings, self._timed_seconds
        if stated and abs(stated * pings - seconds) <= STAMP_ERROR + seconds / 20:
            return stated
        # Whole seconds say little about a short run.
        return seconds / pings if seconds > 0 and (seconds % 1 or seconds > STAMP_ERROR) else None

    @property
    def timeout(self) -> float | None:
        """Seconds that a lost ping takes, or None if that is the interval."""
        if not self.waits:
            return None
        is_timed = self._timeout_seconds > 0
        return self._timeout_seconds / self._timeouts if is_timed else WINDOWS_TIMEOUT

    def add_reply(self, sequence: int, trip: float, stamp: float | None) -> bool:
        """Record a reply; return False if it belongs to a new run instead.

        Raises:
            UsageError: If the sequence number repeats an earlier one.
        """
        sent_at = None if stamp is None else stamp - trip
        if not self.sent:
            self._start(sequence)
            number: int | None = sequence
        elif (sequence - self.last) % SEQUENCES == 1:
            number = self.last + 1
        elif sequence > RESTART_MAX and self._is_repeated(sequence):
            return True
        else:
            number = self._unwrap(sequence, trip, sent_at)
        if number is None:
            return False
        if number > self.last:
            self._lose_through(number - 1)
            self.last = number
        else:
            self._fill(number)
        self.replies += 1
        # The replies that a stall held back arrive together, so their times decrease.
        if trip >= STALL_MIN or trip < self._held:
            self.slow[number] = self._held = trip
        else:
            self._held = 0.0
            self.trips[trip] += 1
        if sent_at is not None:
            self._note_time(number, sent_at)
        return True

    def add_timeout(self, sequence: int) -> None:
        """Record a ping without a reply. The reply may still follow."""
        if not self.sent:
            self._start(sequence)
            self._lose_through(sequence)
        elif (ahead := (sequence - self.last) % SEQUENCES) < NEAR:
            self._lose_through(self.last + ahead)

    def add_summary(self, sent: int, received: int, seconds: float) -> None:
        """Check the run against ping's own summary, and add the pings lost at its end.

        Raises:
            UsageError: If the counts differ.
        """
        if received and not self.replies:
            raise UsageError("only the ping summary was found; run ping without -q and -f")
        if self.replies > received or (self.is_whole and self.replies < received):
            counts = f"the summary reports {received} replies from {self.target}"
            raise UsageError(f"{counts}, but {self.replies} were read; use the unfiltered output")
        if self.is_whole and sent < self.sent:
            counts = f"the summary reports {sent} pings to {self.target}"
            raise UsageError(f"{counts}, but {self.sent} were read; use one file for each run")
        self.has_summary = True
        if sent > 1 and seconds:
            self._summary_interval = seconds / (sent - 1)
        if not self.is_whole:
            self.add_timeout(sent)
            return
        wraps, rest = divmod(sent - self.sent, SEQUENCES)
        if wraps and rest <= 1 and self.gaps:
            # The run ended with replies, so an outage hid whole cycles of sequence numbers.
            self._stretch(max(self.gaps, key=len), wraps * SEQUENCES)
        self._lose_through(self.first + sent - 1)

    def _start(self, sequence: int) -> None:
        self.first = min(sequence, 1) if self.is_whole else sequence  # BSD counts from 0
        self.last = self.first - 1

    def _is_repeated(self, sequence: int) -> bool:
        return (sequence - self.last) % SEQUENCES == 0 and not self._is_lost(self.last)

    def _unwrap(self, sequence: int, trip: float, sent_at: float | None) -> int | None:
        """Return the number of a reply that is out of sequence, or None if a new run started."""
        ahead, behind = (sequence - self.last) % SEQUENCES, (self.last - sequence) % SEQUENCES
        expected = self._expected(sent_at)
        if expected is not None and expected - self.last > NEAR:
            number = sequence + round((expected - sequence) / SEQUENCES) * SEQUENCES
            if abs(number - expected) < (expected - self.last) / 10:
                return number
        if 0 < ahead < NEAR:
            return self.last + ahead
        if self._is_lost(self.last - behind) and (behind < NEAR or trip >= STALL_MIN):
            return self.last - behind
        if sequence <= RESTART_MAX:
            return None
        if behind >= NEAR:
            is_too_soon = expected is not None and expected - self.last < ahead / 2
            return None if is_too_soon else self.last + ahead
        if self.last - behind < self.first:
            return None
        problem = f"sequence number {sequence} from {self.target} appears twice"
        raise UsageError(f"{problem}; use one file for each run")

    def _expected(self, sent_at: float | None) -> float | None:
        """Return the number that the timestamps predict for a ping, if there are any."""
        if sent_at is None or self._stamp is None or (interval := self.interval) is None:
            return None
        return self._stamp[0] + (sent_at - self._stamp[1]) / interval

    def _note_time(self, number: int, sent_at: float) -> None:
        previous, self._stamp = self._stamp, (number, sent_at)
        if previous is None:
            return
        pings, seconds = number - previous[0], sent_at - previous[1]
        usual = self._timed_seconds / self._timed_pings if self._timed_pings > 4 else abs(seconds)
        if self.waits and pings > 1:
            self._timeouts += pings - 1
            self._timeout_seconds += seconds - (self.interval or 1.0)
        elif pings > 0 and not -STAMP_ERROR <= seconds <= STAMP_ERROR + 3 * usual * pings:
            self.jumps += 1
        else:
            self._timed_pings += pings
            self._timed_seconds += seconds

    def _lose_through(self, number: int) -> None:
        if number > self.last:
            start = self.gaps.pop().start if self._is_lost(self.last) else self.last + 1
            self.gaps.append(range(start, number + 1))
            self.last = number

    def _gap_index(self, number: int) -> int:
        return bisect_right(self.gaps, number, key=lambda gap: gap.start) - 1

    def _is_lost(self, number: int) -> bool:
        return bool(self.gaps) and number in self.gaps[self._gap_index(number)]

    def _fill(self, number: int) -> None:
        index = self._gap_index(number)
        gap = self.gaps[index]
        parts = range(gap.start, number), range(number + 1, gap.stop)
        self.gaps[index : index + 1] = filter(None, parts)

    def _stretch(self, gap: range, extra: int) -> None:
        """Lengthen a gap by `extra` pings, and renumber the pings after it."""

        def moved(number: int) -> int:
            return number + extra if number > gap.start else number

        self.gaps = [range(moved(one.start), moved(one.stop)) for one in self.gaps]
        self.slow = {moved(number): trip for number, trip in self.slow.items()}
        self.last += extra
