"""How a number in a result is declared as a figure, so that all tools can show it."""

from collections.abc import Iterator, Mapping, Sequence
from enum import Enum
from functools import cache
from typing import Literal, NamedTuple, Self

from swimnomad.base.values import Value
from swimnomad.scenario.spec.features import declared


class Quantity(Enum):
    """The kind of value that a figure or measure has."""

    SECONDS = "s"
    PERIOD = "s, if observed"
    """Seconds too, but a missing value means that it was not observed, rather than "never"."""
    TOTAL = "s in a run"
    COUNT = "in a run"
    PEAK = "at once"
    """A whole number too, but one that is not added up over runs."""
    FRACTION = "of the runs"
    PEERS = "of the peers"
    """A fraction too, but of the peers in one run."""
    RATE = "1/s"
    BYTES = "B/s"
    HOURLY = "1/h"
    NUMBER = "without a unit"
    RATIO = "of any whole"
    """A fraction too, whose median over runs is given."""

    @property
    def is_whole(self) -> bool:
        """Whether a run's value is a whole number without a unit."""
        return self in (Quantity.COUNT, Quantity.PEAK)


class Figure(NamedTuple):
    """Declares a numeric field of `Result` as a figure: `Annotated[int | None, Figure(…)]`.

    Sweeps, the summary of many runs, reports and the reference show every figure that has a value.

    Attributes:
        label: Its name, as it appears inside a sentence.
        quantity: Its unit, which also decides how many runs are summarized.
        about: Its definition, as a noun phrase without the final period.
        heading: A shorter name for the tables and charts of a sweep.
        column: Its name in a sweep's files, if that is not the name of the field.
        lower_bound: The field `…_is_lower_bound` that applies to it, if there is one.
        shown_from: The value below which only files have it, because it says nothing of interest.
    """

    label: str
    quantity: Quantity
    about: str
    heading: str = ""
    column: str = ""
    lower_bound: str = ""
    shown_from: int = 0

    @property
    def title(self) -> str:
        """The label with a capital letter."""
        return self.label[0].upper() + self.label[1:]


Unit = Literal["", "s", "count", "%"]


class FigureDefinition(Value, frozen=True):
    """The unit of a user's figure, and the first line of its docstring."""

    unit: Unit
    about: str

    @property
    def quantity(self) -> Quantity:
        """How it is shown, and how many runs are summarized."""
        known = {"s": Quantity.PERIOD, "count": Quantity.COUNT, "%": Quantity.RATIO}
        return known.get(self.unit, Quantity.NUMBER)


class Period(Value, frozen=True):
    """A time in which something was wrong. `end` is None if it lasted until the end of the run.

    `text` says what was wrong, such as `no quorum on 4 nodes`.
    """

    start: float
    end: float | None
    text: str

    @classmethod
    def lasting(cls, start: float, length: float, text: str, *, is_open: bool) -> Self:
        """Return a period with this start and length, which `is_open` if it has not ended."""
        return cls(start, None if is_open else start + length, text)


class Lane(Value, frozen=True):
    """A row of every timeline. It `is_outage` if requests failed in its periods."""

    label: str
    periods: Sequence[Period]
    is_outage: bool = False


class Figures(Value, frozen=True):
    """Base class for the fields that a feature adds to a result, such as its figures.

    Their defaults describe a run that does not use the feature.
    """

    @property
    def kept_quorum(self) -> bool | None:
        """Whether the cluster could serve requests to the end; None if it has no quorum to keep."""
        return None

    @property
    def was_unavailable(self) -> bool:
        """Whether the cluster could not serve requests for a notable time."""
        return False

    def traceback(self) -> list[str]:
        """Return the lines of an exception that did not fail the run, but is worth showing."""
        return []

    def in_brief(self) -> Iterator[str]:
        """Yield the main figures as short phrases, for the line of one seed among many."""
        yield from ()

    def lanes(self) -> Iterator[Lane]:
        """Yield the periods that reports, the lab and its comparisons draw."""
        yield from ()

    def declared(self) -> Mapping[str, FigureDefinition]:
        """Return the figures that only this run declares. Their values are in `Result.figures`."""
        return {}

    def own_texts(self) -> Mapping[str, str]:
        """Return the value of each `declared` figure as text."""
        return {}

    def details(self) -> Iterator[str]:
        """Yield the lines that `--verbose` adds."""
        yield from ()

    @classmethod
    def describe_runs(cls, runs: Sequence[tuple[int, Self]]) -> Iterator[str]:
        """Yield sentences on many runs, given the seed and the fields of each."""
        yield from ()


@cache
def all_figures() -> tuple[type[Figures], ...]:
    """Return the classes that have the fields of all features."""
    return tuple(declared(Figures, "figures"))
