"""The fields of a result that describe an application's updates."""

from typing import Annotated

from swimnomad.scenario.results.measures import Figure, Figures, Quantity
from swimnomad.scenario.results.result import Spread


class UpdateFigures(Figures, frozen=True):
    """The deliveries of all updates together.

    Attributes:
        updates_sent: The updates of all `broadcast` steps; null without any.
        update_spread: Their deliveries, each timed from the sending of its own update.
    """

    updates_sent: int | None = None
    update_half_s: Annotated[
        float | None,
        Figure(
            "updates to half", Quantity.SECONDS, "the time until updates reached half the peers"
        ),
    ] = None
    update_p99_s: Annotated[
        float | None,
        Figure(
            "updates to 99%", Quantity.SECONDS, "the time until updates reached 99% of the peers"
        ),
    ] = None
    update_all_s: Annotated[
        float | None,
        Figure(
            "updates to all", Quantity.SECONDS, "the longest time that an update took to a peer"
        ),
    ] = None
    updates_missed: Annotated[
        int | None,
        Figure("missed updates", Quantity.COUNT, "deliveries of updates that did not happen"),
    ] = None
    update_spread: Spread | None = None
