"""Clusters that start converged, with complete member lists and no pending broadcasts.

Building a large cluster through joins costs far more than most experiments on it. Here all nodes
boot and receive the roster (`Converge`) at the same instant. They share names, addresses, metadata
and upper-layer records; each node has its own copy of the mutable state.
"""

import gc
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from swimnomad.protocol.swim.config import SwimConfig, profile_settings
from swimnomad.protocol.swim.effects import Core
from swimnomad.protocol.swim.inputs import Converge, KnownNode, Roster
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.sim.cores import gossip_node
from swimnomad.sim.host import Host
from swimnomad.sim.world import World


def roster_of(hosts: Iterable[Host]) -> Roster:
    """Build a roster from the local gossip entry of each host.

    Raises:
        UsageError: If a host is not running or its core has no gossip layer.
    """
    nodes: list[KnownNode] = []
    for host in hosts:
        own = gossip_node(host.core).own
        nodes.append(KnownNode(own.name, own.ip, own.port, own.meta, own.versions, own.incarnation))
    return Roster(tuple(nodes))


def converge(hosts: Iterable[Host], *, randomizes_phases: bool = False) -> None:
    """Populate the member lists of newly booted hosts.

    Scenarios set `randomizes_phases`; see `Converge`. The experiments in `reproduce/` do not, so
    that their stored runs can be repeated.
    """
    hosts = list(hosts)
    with _uncollected():
        known = Converge(roster_of(hosts), randomizes_phases)
        for host in hosts:
            host.give(known)


def boot_converged(world: World, cores: Mapping[str, Core]) -> None:
    """Boot each core on a new host and populate all member lists."""
    hosts = []
    for name, core in cores.items():
        host = world.add_host(name)
        host.boot(core)
        hosts.append(host)
    converge(hosts)


def swim_nodes(world: World, size: int, profile: str = "lan", **settings: object) -> list[SwimNode]:
    """Boot a converged cluster of bare SWIM nodes named `node-1`, `node-2` and so on.

    Args:
        world: The world in which the nodes run.
        size: Number of nodes.
        profile: Profile name.
        settings: `SwimConfig` fields that override the profile.
    """
    fields: dict[str, Any] = {**profile_settings(profile), **settings}
    nodes = {
        name: SwimNode(SwimConfig(name=name, **fields), world.rng_for(name))
        for name in (f"node-{number}" for number in range(1, size + 1))
    }
    boot_converged(world, nodes)
    return list(nodes.values())


@contextmanager
def _uncollected() -> Iterator[None]:
    """Disable garbage collection, which would double the setup time and free nothing."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()
