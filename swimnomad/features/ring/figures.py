"""The fields of a result that describe the ring."""

from collections.abc import Iterator
from typing import Annotated

from swimnomad.base.prose import plural
from swimnomad.base.values import Value
from swimnomad.scenario.results.measures import Figure, Figures, Lane, Period, Quantity
from swimnomad.scenario.spec.units import show_fraction


class RingEpisode(Value, frozen=True):
    """A time in which a ring entry was unhealthy, or requests had no quorum, on some nodes.

    Attributes:
        subject: The node of the entry, or `writes` or `reads`.
        peers: The most nodes that it affected at once.
        is_lower_bound: Whether it lasted until the end of the run.
        fraction: The largest fraction of all writes or reads that failed in it; null for an entry,
            and on real programs.
    """

    subject: str
    start_s: float
    length_s: float
    peers: int
    is_lower_bound: bool
    fraction: float | None = None

    def period(self, what: str) -> Period:
        """Return the episode for a timeline, where `what` says what was wrong."""
        where = f" on {plural(self.peers, 'node')}" if self.peers else ""
        failed = f" (up to {show_fraction(self.fraction)} failed)" if self.fraction else ""
        text = what + where + failed
        return Period.lasting(self.start_s, self.length_s, text, is_open=self.is_lower_bound)


class RingFigures(Figures, frozen=True):
    """The health of the ring. All figures are null if none was simulated.

    Attributes:
        unhealthy_periods: Every time in which a ring entry was unhealthy, in order of its start.
        ring_outages: Every time in which writes or reads had no quorum in the ring.
        ring_outage_is_lower_bound: Whether one of those lasted until the end of the run.
    """

    unhealthy_entries: Annotated[
        int | None,
        Figure("unhealthy entries", Quantity.COUNT, "times that a ring entry turned unhealthy"),
    ] = None
    unhealthy_periods: tuple[RingEpisode, ...] = ()
    ring_write_outage_s: Annotated[
        float | None,
        Figure(
            "ring writes without quorum",
            Quantity.TOTAL,
            "the time in which writes had no quorum in some node's copy of the ring",
            heading="writes down",
            lower_bound="ring_outage_is_lower_bound",
        ),
    ] = None
    ring_read_outage_s: Annotated[
        float | None,
        Figure(
            "ring reads without quorum",
            Quantity.TOTAL,
            "the time in which reads had no quorum in some node's copy of the ring",
            heading="reads down",
            lower_bound="ring_outage_is_lower_bound",
        ),
    ] = None
    ring_outages: tuple[RingEpisode, ...] = ()
    ring_outage_is_lower_bound: bool = False
    ring_failed_writes: Annotated[
        float | None,
        Figure(
            "ring writes that failed",
            Quantity.RATIO,
            "the largest fraction of the written series that had no quorum in the ring",
            heading="writes failed",
        ),
    ] = None
    ring_failed_reads: Annotated[
        float | None,
        Figure(
            "ring reads that failed",
            Quantity.RATIO,
            "the largest fraction of the queries that had no quorum in the ring",
            heading="reads failed",
        ),
    ] = None

    @property
    def kept_quorum(self) -> bool | None:
        return None if self.ring_write_outage_s is None else not self.ring_outages

    def lanes(self) -> Iterator[Lane]:
        for request in dict.fromkeys(one.subject for one in self.ring_outages):
            outages = (one for one in self.ring_outages if one.subject == request)
            periods = [one.period("no quorum") for one in outages]
            yield Lane(f"ring {request}", periods, is_outage=True)
        entries = [one.period(f"{one.subject} is unhealthy") for one in self.unhealthy_periods]
        yield Lane("ring entries", entries)
