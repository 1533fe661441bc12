"""The fields of a result that describe the servers: their leaders, and the writes to them."""

from collections.abc import Iterator, Sequence
from typing import Annotated, Self

from swimnomad.base.prose import plural
from swimnomad.base.quantiles import nearest_rank
from swimnomad.base.values import Value
from swimnomad.scenario.results.measures import Figure, Figures, Lane, Period, Quantity
from swimnomad.scenario.results.topics import NOTABLE_OUTAGE
from swimnomad.scenario.spec.units import show_seconds


class WriteOutage(Value, frozen=True):
    """A time without a successful write for the clients of one `write` step.

    Attributes:
        step: The step's position in the file.
        source: The step's `from`, such as a zone; null without one.
        is_lower_bound: Whether the clients stopped during the outage, or another step delayed them.
        reason: What hindered the writes; null if the outage was brief or no cause was observed.
        lost_quorum: Whether the reason is that too few voters were available.
    """

    step: str
    source: str | None
    outage_s: float
    start_s: float
    is_lower_bound: bool
    reason: str | None = None
    lost_quorum: bool = False

    @property
    def period(self) -> Period:
        """The outage for a timeline."""
        text = "no successful write" + (f" from {self.source}" if self.source else "")
        # A lower bound may end before the run does, so it is drawn as far as it was observed.
        return Period.lasting(self.start_s, self.outage_s, text, is_open=False)


class LeaderlessPeriod(Value, frozen=True):
    """A time in which a region had no leader. It is a lower bound if it lasted until the end."""

    region: str
    start_s: float
    length_s: float
    is_lower_bound: bool


class ServerFigures(Figures, frozen=True):
    """The availability of the Raft servers.

    Attributes:
        leader_changes: Elections after each region's first; null without Raft.
        leaderless_s: The longest time that a region had no leader after its first election, or the
            length of the run if none was elected; null without Raft.
        write_outage_s: The longest of the `write_outages`; null if no client wrote.
        lost_data: Whether a check found a lost or duplicated write, or a stale read.
        recovered: Whether the run ended with a leader in each region, and with writes succeeding.
            Null without Raft.
        lost_quorum: Whether too few voters were the cause of an outage; null without Raft.
        write_outage_count: The number of write outages of at least a second; null if no client
            wrote, as is `write_outage_total_s`. Overlapping ones count once.
        write_outage_total_s: The sum of their lengths.
        write_outage_is_lower_bound: Whether the end of one of them was not observed.
        leaderless_is_lower_bound: Whether a region had no leader when the run ended.
        notable_write_outages: Every write outage of at least a second, in order of its start.
            `write_outages` has the longest of each step, however short.
        leaderless_periods: Every time without a leader after a region's first election.
    """

    leader_changes: Annotated[
        int | None, Figure("leader changes", Quantity.COUNT, "elections after the first")
    ] = None
    leaderless_s: Annotated[
        float | None,
        Figure(
            "longest without a leader",
            Quantity.PERIOD,
            "the longest time without a leader",
            heading="leaderless",
            lower_bound="leaderless_is_lower_bound",
        ),
    ] = None
    write_outage_s: Annotated[
        float | None,
        Figure(
            "longest write outage",
            Quantity.PERIOD,
            "the longest time without a successful write",
            heading="write outage",
            lower_bound="write_outage_is_lower_bound",
        ),
    ] = None
    write_outages: tuple[WriteOutage, ...] = ()
    lost_data: bool = False
    recovered: bool | None = None
    lost_quorum: bool | None = None
    write_outage_count: Annotated[
        int | None,
        Figure(
            "write outages",
            Quantity.COUNT,
            "periods of at least a second without a successful write",
            heading="outages",
            column="write_outages",
        ),
    ] = None
    write_outage_total_s: Annotated[
        float | None,
        Figure(
            "write outages in total",
            Quantity.TOTAL,
            "the sum of the periods of at least a second without a successful write",
            heading="outage total",
            lower_bound="write_outage_is_lower_bound",
        ),
    ] = None
    write_outage_is_lower_bound: bool = False
    leaderless_is_lower_bound: bool = False
    notable_write_outages: tuple[WriteOutage, ...] = ()
    leaderless_periods: tuple[LeaderlessPeriod, ...] = ()

    @property
    def kept_quorum(self) -> bool | None:
        return False if self.lost_quorum else self.recovered

    @property
    def has_notable_outage(self) -> bool:
        """Whether writes failed for at least a second."""
        return (self.write_outage_s or 0.0) >= NOTABLE_OUTAGE

    @property
    def was_unavailable(self) -> bool:
        return self.has_notable_outage or bool(self.leader_changes or self.leaderless_s)

    def in_brief(self) -> Iterator[str]:
        if self.leader_changes is not None:
            yield plural(self.leader_changes, "leader change")
        if self.leaderless_s:
            bound = "at least " if self.leaderless_is_lower_bound else ""
            yield f"leaderless {bound}{show_seconds(self.leaderless_s)}"
        if self.write_outage_s is not None:
            bound = "at least " if self.write_outage_is_lower_bound else ""
            yield f"write outage {bound}{show_seconds(self.write_outage_s)}"

    def lanes(self) -> Iterator[Lane]:
        # The record of an earlier release has only the longest outage of each step.
        outages = self.notable_write_outages or self.write_outages
        periods = [one.period for one in outages if one.outage_s >= NOTABLE_OUTAGE]
        yield Lane("writes", periods, is_outage=True)

    def details(self) -> Iterator[str]:
        if self.leaderless_s is not None:
            text = f"leader changes: {self.leader_changes:,}, "
            text += f"longest leaderless: {show_seconds(self.leaderless_s)}"
            if self.write_outage_s is not None:
                text += f", longest write outage: {show_seconds(self.write_outage_s)}"
            yield text

    @classmethod
    def describe_runs(cls, runs: Sequence[tuple[int, Self]]) -> Iterator[str]:
        yield from _describe_writes(runs)
        if changes := [run.leader_changes for _, run in runs if run.leader_changes]:
            count, total = plural(len(runs), "run"), plural(sum(changes), "leader change")
            yield f"{len(changes):,} of {count} had a new election, with {total} in all."


def _describe_writes(runs: Sequence[tuple[int, ServerFigures]]) -> Iterator[str]:
    """Yield the outages of each `write` step if there are several, and a typical reason."""
    by_step: dict[tuple[str, str | None], list[WriteOutage]] = {}
    for _, run in runs:
        for one in run.write_outages:
            by_step.setdefault((one.step, one.source), []).append(one)
    for (step, source), outages in by_step.items() if len(by_step) > 1 else ():
        seconds = [one.outage_s for one in outages]
        bound = "at least " if any(one.is_lower_bound for one in outages) else ""
        median, worst = (bound + show_seconds(nearest_rank(seconds, share)) for share in (0.5, 1))
        whose = f"from {source} in step {step}" if source else f"in step {step}"
        yield (
            f"The longest write outage {whose} was {median} in the median run, and {worst} in the"
            " worst."
        )
    reasoned = [(one, seed) for seed, run in runs for one in run.write_outages if one.reason]
    if reasoned:
        reasoned.sort(key=lambda pair: pair[0].outage_s)
        typical, seed = reasoned[(len(reasoned) - 1) // 2]
        yield f"In a typical outage (seed {seed}), {typical.reason}."
