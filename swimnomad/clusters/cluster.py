"""A running cluster: a place, a survey of its members and, unless it is read-only, its faults."""

import logging
import os
import shlex
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress
from functools import partial
from pkgutil import resolve_name

import httpx
import trio
from msgspec.structs import replace

from swimnomad.base.prose import listed
from swimnomad.base.texts import printable
from swimnomad.clusters.api import open_client
from swimnomad.clusters.baseline import Comparison
from swimnomad.clusters.faults import Faults
from swimnomad.clusters.ledger import ClusterInUse
from swimnomad.clusters.places.catalog import kind_of
from swimnomad.clusters.places.place import AttachOptions, ControlledPlace, OpenPlace, Place, Use
from swimnomad.clusters.recipients import Recipients, send_secrets
from swimnomad.clusters.survey import RETRY_INTERVAL, Survey
from swimnomad.errors import ClusterRefusal, UsageError
from swimnomad.live.runtime.interrupts import interrupts_deferred
from swimnomad.live.runtime.lifeline import cleaned_up_if_killed
from swimnomad.live.runtime.nurseries import run_interruptible
from swimnomad.products.program import Program

logger = logging.getLogger(__name__)


class RunningCluster:
    """A running cluster: its place, its survey and its faults.

    Before a request, give it an event loop with `run` or `bound`, or call `bind` on its place.

    Args:
        place: Where it runs.
        keeps_faults: Whether a run leaves its faults in place.

    Attributes:
        selected: The datacenter or region that the user has selected, if any.
        comparison: Whether the latest run has left it as it was; None if that was not checked.
        is_watching: Whether it was opened to `watch`, and this process does not have control.
        undo_if_killed: What the cleaner of a run calls.
    """

    def __init__(self, place: Place, *, keeps_faults: bool = False) -> None:
        self.place, self.roster = place, place.roster
        self.survey = Survey(place)
        self.keeps_faults = keeps_faults
        self.selected = ""
        self.comparison: Comparison | None = None
        self.is_watching = False
        self.undo_if_killed: Callable[[], object] = lambda: None
        self._control = ExitStack()
        """The lock and the cleaner, from `take_control` until `release_control`."""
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

    @property
    def pools(self) -> list[str]:
        """The datacenters or regions that have a live member. Call `Survey.examine` first."""
        members = self.roster.members.values()
        return sorted({node.pool for node in members if node.condition != "stopped"})

    @property
    def largest_pool(self) -> str:
        """The first of the `pools` with the most members."""
        return max(self.pools, key=[node.pool for node in self.roster.members.values()].count)

    @property
    def has_several_datacenters(self) -> bool:
        """Whether its members are in separate gossip pools. Nomad's regions share one."""
        return len(self.pools) > 1 and any(node.datacenter for node in self.roster.nodes.values())

    def select(self, pool: str) -> None:
        """Select a datacenter or region, or raise `UsageError`."""
        if self.is_read_only:
            raise UsageError("--datacenter requires a Compose project or a local cluster")
        self.run(self.survey.examine)
        if pool not in self.pools:
            known = ", ".join(self.pools) or "none"
            text = f"--datacenter: no member is running in {pool!r}; running: {known}"
            raise UsageError(printable(text))
        self.selected = pool

    def keep_pool(self, pool: str) -> None:
        """Forget the nodes of all other datacenters or regions."""
        self.roster.keep([name for name, node in self.roster.nodes.items() if node.pool == pool])

    async def pool_titles(self) -> dict[str, str]:
        """Return each of the `pools` with its leader, such as `dc1 (leader s2)`."""
        titles = {pool: printable(f"{pool} (no leader seen)") for pool in self.pools}
        for leader in await self.survey.leaders():
            pool = self.roster.nodes[leader].pool
            titles[pool] = printable(f"{pool} (leader {leader})")
        return titles

    async def keep_one_datacenter(self) -> str:
        """Keep the selected or the largest datacenter. Return a note if there were several."""
        if not self.has_several_datacenters:
            return ""
        pools = list((await self.pool_titles()).values())
        kept = self.selected or self.largest_pool
        self.keep_pool(kept)
        note = f"Of the datacenters {listed(pools)}, this covers only {kept}"
        self.place.notes.append(printable(f"{note}; with --attach, --datacenter selects another."))
        return self.place.notes[-1]

    async def take_control(self) -> None:
        """Stop watching, and become the run that may inject faults.

        The ledger is empty at that point, so all faults in it are ours until `release_control`.

        Raises:
            ClusterRefusal: If another run or command is active, or has left faults.
        """
        faults, title = self.faults, self.place.title
        with ExitStack() as stack:
            stack.enter_context(faults.ledger.locked(title, is_exclusive=True, waits=False))
            await faults.place.check_unused()
            await self.place.refresh()
            faults.check_none_active(has_all_nodes=False)
            stack.enter_context(cleaned_up_if_killed(self.undo_if_killed))
            await faults.place.mark_used(is_used=True)
            self._control, self.is_watching = stack.pop_all(), False

    async def release_control(self) -> None:
        """Watch again, so that other runs can start. Call this only without active faults."""
        self.is_watching = True
        with self._control:
            await self.faults.place.mark_used(is_used=False)

    def close(self) -> None:
        """Release the connections to the nodes, and then the lock of `take_control`."""
        with self._control:
            self.place.close()

    @asynccontextmanager
    async def bound(self) -> AsyncIterator[trio.Nursery]:
        """Bind the cluster to a new HTTP client, and yield the nursery for its tasks."""
        async with open_client() as (client, nursery):
            bind(self.place, client, nursery)
            yield nursery

    def run[T](self, work: Callable[[], Awaitable[T]]) -> T:
        """Do some work with the cluster in a new event loop."""

        async def main() -> T:
            async with self.bound():
                return await work()

        return run_interruptible(main)


def bind(place: Place, client: httpx.AsyncClient, nursery: trio.Nursery) -> None:
    """Prepare a place for the current event loop. Its own nodes get their product's token."""
    place.bind(nursery)
    nodes = place.roster.nodes
    for node in nodes.values():
        node.client = client
    if place.reads_views:  # Members have announced these nodes, and only its reader asks them.
        return
    recipients = Recipients(named_hosts=lambda: [node.host for node in nodes.values()])
    for variable, header in filter(None, {node.joining.token for node in nodes.values()}):
        if token := os.environ.get(variable, "").strip():
            send_secrets(client, {header: token}, recipients)


@contextmanager
def open_cluster(
    options: AttachOptions, use: Use, find_program: Callable[[], Program | None]
) -> Iterator[RunningCluster]:
    """Yield the cluster that `--attach` selects; see `OpenPlace`.

    Raises:
        UsageError: If the options are invalid or ambiguous, or the place cannot be used.
        ClusterRefusal: If there is no such cluster, or it cannot be changed now or at all.
    """
    opener: OpenPlace = resolve_name(f"swimnomad.clusters.places.{kind_of(options.target).opener}")
    place = run_interruptible(partial(opener, options, use, find_program))
    cluster = RunningCluster(place, keeps_faults=options.keep_faults)
    with ExitStack() as stack:
        try:
            if use in ("run", "change"):
                faults = cluster.faults
                stack.enter_context(faults.ledger.locked(place.title, is_exclusive=use == "run"))
                run_interruptible(faults.place.check_unused)
                run_interruptible(place.reload)
            if use in ("run", "watch"):
                program = next(iter(cluster.faults.place.roster.nodes.values())).program
                undo = partial(_undo_killed_run, replace(options, target=place.target), program)
                cluster.undo_if_killed, cluster.is_watching = undo, use == "watch"
            if use == "run":
                stack.enter_context(cleaned_up_if_killed(cluster.undo_if_killed))
            if options.datacenter:
                cluster.select(options.datacenter)
                if use == "read":  # The other commands must know the faults of all nodes.
                    cluster.keep_pool(cluster.selected)
            yield cluster
        finally:
            with interrupts_deferred():
                cluster.close()


def _undo_killed_run(options: AttachOptions, program: Program) -> None:
    """Undo the faults in the ledger. Its baseline remains, for `cluster heal` to compare with."""
    # A key file that was a pipe cannot be read again.
    key_file = options.key_file if options.key_file and options.key_file.is_file() else None
    reopen = partial(open_cluster, replace(options, key_file=key_file, datacenter=""))
    while True:
        with suppress(ClusterInUse), reopen("change", lambda: program) as cluster:
            cluster.run(partial(_undo, cluster))
            return
        # A new run has the lock. If there are faults, it is about to refuse to start.
        with reopen("read", lambda: program) as cluster:
            if not cluster.faults.describe():
                return
        time.sleep(RETRY_INTERVAL)


async def _undo(cluster: RunningCluster) -> None:
    await cluster.survey.examine()
    if cluster.keeps_faults:
        await cluster.faults.remove_written()
        return
    active = cluster.faults.describe()
    await cluster.faults.restore(is_inherited=True)
    for fault in active:
        logger.warning("Undone: %s", printable(fault))
