"""The registry of a user's clusters on this machine.

The first cluster is stored in `cluster`. Others are in `clusters`, named after the address of their
first agent. Logs and data remain after a cluster is stopped, until the next one starts.
"""

import ipaddress
import shutil
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from swimnomad.base.names import Address
from swimnomad.errors import ClusterRefusal, UsageError
from swimnomad.live.cluster.agent_addresses import check_free, is_local
from swimnomad.live.cluster.spec import ClusterSpec, plan_nodes
from swimnomad.live.cluster.state import (
    AgentRecord,
    forget_state,
    read_state,
    state_home,
    state_lock,
    write_state,
)
from swimnomad.live.cluster.stored import StoredCluster, initial_state

Nodes = Mapping[str, AgentRecord]


def register(spec: ClusterSpec) -> StoredCluster:
    """Store a new cluster alongside any that are running, without starting its nodes.

    Raises:
        ClusterRefusal: If its addresses overlap another cluster's.
        UsageError, OperationError: As `StoredCluster.create`.
    """
    directory = _reserve(spec)
    try:
        return StoredCluster.create(spec, directory)
    except BaseException:
        forget_state(directory)
        raise


def find(base: str | None = None) -> StoredCluster:
    """Return the cluster at the address `base`, or the only running cluster.

    Raises:
        ClusterRefusal: If there is none, or several without a base.
        UsageError: If `base` is not an IP address or a state file is invalid.
    """
    clusters = _remembered()
    if not clusters:
        raise ClusterRefusal("no cluster is up: start one with `swimnomad cluster up --detach`")
    if base is not None:
        wanted = _address(base)
        for cluster in clusters:
            if _address(base_of(cluster)) == wanted:
                return cluster
        raise ClusterRefusal(
            f"no cluster is up at {base}; clusters are running at {_listed(clusters)}"
        )
    # Ignore clusters whose processes are gone, for example after a reboot.
    choice = [cluster for cluster in clusters if cluster.is_up()] or clusters
    if len(choice) > 1:
        count, listed = len(choice), _listed(choice)
        raise ClusterRefusal(f"there are {count} clusters, at {listed}: select one with --base")
    return choice[0]


def find_by_url(url: str) -> StoredCluster | None:
    """Return the cluster that has an agent with this HTTP API, if there is one."""
    with suppress(UsageError):
        for cluster in _remembered():
            if url in (f"http://{record.place.http}" for record in cluster.nodes.values()):
                return cluster
    return None


def base_of(cluster: StoredCluster) -> str:
    """Return the address of a cluster's first agent, which may have moved since."""
    with suppress(UsageError):
        return str(_address(cluster.spec.base))
    return next(iter(cluster.nodes.values())).place.host


def hosts_in_use() -> set[str]:
    """Return the addresses of the nodes of all clusters that are up, even of the stopped nodes."""
    clusters = (cluster for cluster in _remembered() if cluster.is_up())
    return {record.place.host for cluster in clusters for record in cluster.nodes.values()}


def size_of(cluster: StoredCluster) -> str:
    """Format a cluster's size, for example `5 agents`."""
    count = len(cluster.nodes)
    return f"{count:,} agent{'s' if count > 1 else ''}"


def _reserve(spec: ClusterSpec) -> Path:
    """Register a new cluster and return its directory.

    Raises:
        ClusterRefusal: If its addresses overlap another cluster's.
        UsageError: If the addresses are unavailable for another reason.
    """
    home = state_home()
    nodes = plan_nodes(spec, home)
    with state_lock(home):
        clusters = _remembered()
        others = [other for other in clusters if _overlap(nodes, other.nodes)]
        for other in others:
            if other.is_up():
                raise ClusterRefusal(_refusal(nodes, other, clusters))
        for name, record in nodes.items():
            check_free(record.place, name)
        for other in others:  # none of these is still running
            forget_state(other.directory)
        _remove_ended()
        directory = home / "cluster"
        if read_state(directory) is not None:
            directory = home / "clusters" / str(_address(spec.base))
        shutil.rmtree(directory / "nodes", ignore_errors=True)  # It has an earlier cluster's base.
        write_state(directory, initial_state(spec, directory))
        return directory


def _remembered() -> list[StoredCluster]:
    """Return all registered clusters, sorted by address."""
    places = [state_home() / "cluster", *(state_home() / "clusters").glob("*")]
    clusters = [cluster for place in places if (cluster := StoredCluster.load(place)) is not None]
    return sorted(clusters, key=lambda cluster: _sort_key(base_of(cluster)))


def _remove_ended() -> None:
    """Delete the files of stopped clusters, except those of the first cluster."""
    for place in (state_home() / "clusters").glob("*"):
        if read_state(place) is None:
            shutil.rmtree(place, ignore_errors=True)


def _overlap(one: Nodes, other: Nodes) -> bool:
    return not _addresses(one).isdisjoint(_addresses(other))


def _addresses(nodes: Nodes) -> set[Address]:
    places = [record.place for record in nodes.values()]
    return {address for place in places for address in (place.http, place.rpc, place.serf)}


def _refusal(wanted: Nodes, other: StoredCluster, clusters: list[StoredCluster]) -> str:
    base = base_of(other)
    begin = f"{_range(wanted)} overlaps the cluster at {_range(other.nodes)}"
    if next(iter(wanted.values())).place.host == base:
        begin = f"a cluster is already up at {base}"
    free = _free_base(clusters)
    another = f", or start another one with --base {free}" if is_local(free) else ""
    return f"{begin}: stop it with `swimnomad cluster down --base {base}`{another}"


def _free_base(clusters: list[StoredCluster]) -> str:
    """Return the first address of a loopback subnet that no cluster uses."""
    hosts = [record.place.host for cluster in clusters for record in cluster.nodes.values()]
    networks = (f"127.0.{number}." for number in range(1, 255))
    free = (one for one in networks if not any(host.startswith(one) for host in hosts))
    return f"{next(free, '127.1.0.')}1"


def _range(nodes: Nodes) -> str:
    """Format a cluster's address range, for example `127.0.0.1 to 127.0.0.5`."""
    hosts = [record.place.host for record in nodes.values()]
    first, last = hosts[0], hosts[-1]
    return first if first == last else f"{first} to {last}"


def _listed(clusters: list[StoredCluster]) -> str:
    """Format a list of clusters, for example `127.0.0.1 (5 agents), 127.0.1.1 (stopped)`."""
    return ", ".join(
        f"{base_of(one)} ({size_of(one) if one.is_up() else 'stopped'})" for one in clusters
    )


def _address(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address:
    try:
        return ipaddress.ip_address(text)
    except ValueError:
        raise UsageError(f"the base address must be an IP address, got {text!r}") from None


def _sort_key(host: str) -> tuple[int, int]:
    address = _address(host)
    return address.version, int(address)
