"""The fields of a result that describe Nomad's clients."""

from collections.abc import Iterator, Sequence
from typing import Annotated, Self

from swimnomad.base.prose import plural
from swimnomad.base.values import Value
from swimnomad.scenario.results.measures import Figure, Figures, Lane, Period, Quantity


class ClientDown(Value, frozen=True):
    """A period in which the servers listed a Nomad client as down.

    Attributes:
        was_running: Whether its process existed then, paused or not. Its allocations would have
            been replaced needlessly.
        end_s: When it was ready again; null if it was not.
    """

    client: str
    start_s: float
    was_running: bool
    end_s: float | None = None


class ClientFigures(Figures, frozen=True):
    """The clients that the leader marked down.

    Attributes:
        clients_down: Nomad clients that were marked down at least once; null without clients.
        running_clients_down: Those among them that were running or paused at that time.
        client_down_periods: Every such period, in order of its start.
    """

    clients_down: int | None = None
    running_clients_down: Annotated[
        int | None,
        Figure(
            "running clients marked down",
            Quantity.COUNT,
            "Nomad clients that were marked down while they were running",
            heading="clients down",
        ),
    ] = None
    client_down_periods: tuple[ClientDown, ...] = ()

    def in_brief(self) -> Iterator[str]:
        if self.clients_down is not None:
            yield f"{plural(self.clients_down, 'client')} down"

    def lanes(self) -> Iterator[Lane]:
        periods = [
            Period(one.start_s, one.end_s, f"{one.client} is marked down")
            for one in self.client_down_periods
        ]
        yield Lane("clients", periods)

    def details(self) -> Iterator[str]:
        if self.clients_down is not None:
            running = self.running_clients_down
            yield f"clients marked down: {self.clients_down:,}, while running: {running:,}"

    @classmethod
    def describe_runs(cls, runs: Sequence[tuple[int, Self]]) -> Iterator[str]:
        def span(counts: Sequence[int]) -> str:
            low, high = min(counts), max(counts)
            return f"{low:,}" if low == high else f"{low:,} to {high:,}"

        if downs := [run.clients_down for _, run in runs if run.clients_down is not None]:
            running = [run.running_clients_down or 0 for _, run in runs]
            yield f"Clients marked down per run: {span(downs)}; while running: {span(running)}."
