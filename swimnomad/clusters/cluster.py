"""A running cluster: a place, a survey of its members and, unless it is read-only, its faults."""

from __future__ import annotations

import os
import shlex
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import ExitStack, asynccontextmanager, contextmanager
from pkgutil import resolve_name
from typing import TypeVar

import httpx
import trio

from swimnomad.base.platforms import require_unix
from swimnomad.base.texts import printable
from swimnomad.clusters.api import open_client
from swimnomad.clusters.faults import Faults
from swimnomad.clusters.places.catalog import kind_of
from swimnomad.clusters.places.place import AttachOptions, ControlledPlace, OpenPlace, Place, Use
from swimnomad.clusters.survey import Survey
from swimnomad.live.cluster.registry import ClusterRefusal
from swimnomad.live.runtime.interrupts import interrupts_deferred
from swimnomad.products.program import Program

T = TypeVar("T")


class RunningCluster:
    """The three parts of a running cluster. Requests need `run`, `bound` or `bind`.

    Args:
        place: Where it runs.
        keeps_faults: Whether a run leaves its faults in place.
    """

    def __init__(self, place: Place, *, keeps_faults: bool = False) -> None:
        self.place, self.roster = place, place.roster
        self.survey = Survey(place)
        self.keeps_faults = keeps_faults
        self._faults = Faults(place) if isinstance(place, ControlledPlace) else None

    @property
    def is_read_only(self) -> bool:
        """Whether its place cannot take faults."""
        return self._faults is None

    @property
    def faults(self) -> Faults:
        """Its faults. Raises `ClusterRefusal` if it is read-only."""
        if self._faults is None:
            raise ClusterRefusal(
                printable(f"{self.place.title} is read-only, and cannot take faults; to simulate")
                + f" them, run a scenario with --like {shlex.quote(self.place.target)}"
            )
        return self._faults

    @asynccontextmanager
    async def bound(self) -> AsyncIterator[trio.Nursery]:
        """Bind the cluster to a new HTTP client, and yield the nursery for its tasks."""
        async with open_client() as (client, nursery):
            bind(self.place, client, nursery)
            yield nursery

    def run(self, work: Callable[[], Awaitable[T]]) -> T:
        """Do some work with the cluster in a new event loop."""

        async def main() -> T:
            async with self.bound():
                return await work()

        return trio.run(main)


def bind(place: Place, client: httpx.AsyncClient, nursery: trio.Nursery) -> None:
    """Prepare a place for the current event loop. Requests carry the product's token, if set."""
    place.bind(nursery)
    for node in place.roster.nodes.values():
        node.client = client
        if node.joining.token:
            variable, header = node.joining.token
            if token := os.environ.get(variable, "").strip():
                client.headers[header] = token


@contextmanager
def open_cluster(
    options: AttachOptions, use: Use, find_program: Callable[[], Program | None]
) -> Iterator[RunningCluster]:
    """Yield the cluster that `--attach` selects; see `OpenPlace`.

    Raises:
        UsageError: If the options are invalid or ambiguous, or the place cannot be used.
        ClusterRefusal: If there is no such cluster, or it cannot be changed now or at all.
    """
    require_unix("--attach")
    opener: OpenPlace = resolve_name(f"swimnomad.clusters.places.{kind_of(options.target).opener}")
    place = trio.run(opener, options, use, find_program)
    cluster = RunningCluster(place, keeps_faults=options.keep_faults)
    with ExitStack() as stack:
        try:
            if use != "read":
                faults = cluster.faults
                stack.enter_context(faults.ledger.locked(place.title, is_exclusive=use == "run"))
                trio.run(faults.place.check_unused)
            yield cluster
        finally:
            with interrupts_deferred():
                place.close()
