"""What is asked of starved members, real and simulated, and how an answer is counted."""

from reproduce.numbers import median
from swimnomad.base.values import Value

SIZE = 100
QUIET = 5.0
"""Seconds between the last join and the beginning."""
LENGTH = 90.0
"""Seconds that members are starved."""
AFTER = 10.0
"""Seconds afterwards in which verdicts still count."""


class Case(Value, frozen=True):
    """`count` of the members are short of processor time, each in the same way.

    Each gets `cpu` of one processor; with `rivals`, so many processes that never rest compete for
    that share with the member. Or all are stopped at once for `stop` seconds, run for `go` seconds,
    and so on.
    """

    count: int
    cpu: float = 1.0
    rivals: int = 0
    seed: int = 1
    stop: float = 0.0
    go: float = 0.0

    @property
    def own_share(self) -> float:
        """The member's part, if the kernel is fair to all that compete."""
        return self.cpu / (self.rivals + 1)

    def text(self) -> str:
        """How they are short of time."""
        if self.stop:
            return f"stopped {self.stop:g} s, running {self.go:g} s"
        return f"{100 * self.cpu:g} %" + (f" with {self.rivals} rivals" if self.rivals else "")


class Outcome(Value, frozen=True):
    """Reports that a member failed, all of them false."""

    case: Case
    about_starved: int
    about_healthy: int
    by_healthy: int
    """Those about healthy members that healthy members made."""
    first: float | None
    """Seconds until a starved member was declared failed: the median of those that were."""


class Counter:
    """Counts the reports of one run.

    Args:
        case: What is run.
        starved: The members concerned.
        began: When it began.
    """

    def __init__(self, case: Case, starved: frozenset[int], began: float) -> None:
        self._case = case
        self._starved = starved
        self._began = began
        self._first: dict[int, float] = {}
        self._about_starved = self._about_healthy = self._by_healthy = 0

    def note(self, now: float, reporter: int, about: int) -> None:
        """Somebody says that a member failed."""
        if about in self._starved:
            self._about_starved += 1
            self._first.setdefault(about, now - self._began)
        else:
            self._about_healthy += 1
            self._by_healthy += reporter not in self._starved

    def outcome(self) -> Outcome:
        """What it came to."""
        first = round(median(list(self._first.values())), 1) if self._first else None
        counts = self._about_starved, self._about_healthy, self._by_healthy
        return Outcome(self._case, *counts, first)
