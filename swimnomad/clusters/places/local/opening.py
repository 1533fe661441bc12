"""Finds a local cluster, and gives it the place of its kind."""

from collections.abc import Callable

from swimnomad.clusters.places.local.base import LocalPlace
from swimnomad.clusters.places.local.processes import ProcessPlace
from swimnomad.clusters.places.local.simulated import SimulatedPlace
from swimnomad.clusters.places.place import AttachOptions, Use
from swimnomad.errors import UsageError
from swimnomad.live.cluster import registry
from swimnomad.live.cluster.stored import StoredCluster
from swimnomad.products.program import OWN_AGENT, Program


def place_of(stored: StoredCluster) -> LocalPlace:
    """Return the place of a cluster, without asking its nodes."""
    return SimulatedPlace(stored) if stored.is_simulated else ProcessPlace(stored)


async def open_local(
    options: AttachOptions, use: Use, find_program: Callable[[], Program | None]
) -> LocalPlace:
    """Find the cluster for the target `local` or `local:BASE`; see `OpenPlace`."""
    if options.program not in ("", OWN_AGENT.product):
        raise UsageError("--program cannot be used with a local cluster, which runs swimnomad")
    place = place_of(registry.find(options.target.partition(":")[2] or None))
    await place.reload()
    return place
