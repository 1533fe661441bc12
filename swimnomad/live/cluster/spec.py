"""What a local cluster consists of: nodes, their addresses, and the commands that start them."""

from __future__ import annotations

import sys
from pathlib import Path

from swimnomad.base.names import Value
from swimnomad.errors import UsageError
from swimnomad.live.cluster.agent_addresses import AgentAddresses, plan_places
from swimnomad.live.cluster.state import AgentRecord, Role
from swimnomad.nomad.config.blocks import Ports

NODES_MAX = 250
REGION_FILE = "region.json"
JOURNAL = "journal"
"""The file in a server's folder that it writes its journal to."""


class NodeHost(Value, frozen=True):
    """Where a node runs: its addresses, and what stands before a command to run it there."""

    place: AgentAddresses
    enter: tuple[str, ...] = ()


class ClusterSpec(Value, frozen=True):
    """What to start. Servers are called s1, s2, …; more flags for all of them go into `flags`.

    `labels` has the memberlist label of each server in order, and may be empty: servers with
    different ones are different clusters, which know nothing of each other. With `elects` the
    servers are given the number of those with their label, so that these elect a leader; unless
    `flags` say otherwise, it keeps failed servers until they are forced out. `hosts` has the host
    of each node, and may be empty: then they listen on neighbouring addresses of this machine, the
    first one on `base`. With `serf_rpc` each server answers Serf's command line, too. With
    `has_journals` each writes its journal beside its log; a server that starts again begins anew.

    `clients` is the number of client nodes, c1, c2, …, which register with the servers. Their
    addresses follow those of the servers.
    """

    count: int = 5
    profile: str = "local"
    base: str = "127.0.0.1"
    ports: Ports = Ports()
    log_level: str = "INFO"
    allow_faults: bool = False
    serf_rpc: bool = False
    has_journals: bool = False
    flags: tuple[str, ...] = ()
    labels: tuple[str, ...] = ()
    elects: bool = False
    hosts: tuple[NodeHost, ...] = ()
    clients: int = 0
    raft_protocol: int = 2


def plan_nodes(spec: ClusterSpec, directory: Path) -> dict[str, AgentRecord]:
    """The nodes of a cluster by name, none of them started.

    Args:
        spec: What is wanted.
        directory: Each node has a folder of its name there.

    Raises:
        UsageError: The specification is impossible.
    """
    total = spec.count + spec.clients
    if spec.count < 1 or spec.clients < 0 or total > NODES_MAX:
        clients = f" and {spec.clients} clients" if spec.clients else ""
        raise UsageError(f"a local cluster has 1 to {NODES_MAX} nodes, not {spec.count}{clients}")
    if spec.clients and not spec.elects:
        raise UsageError("clients need servers that elect a leader")
    hosts = spec.hosts or tuple(map(NodeHost, plan_places(spec.base, total, spec.ports)))
    labels = spec.labels or ("",) * spec.count
    if len(labels) != spec.count:
        raise UsageError(f"{spec.count} nodes need as many labels or none, not {len(labels)}")
    servers = zip(hosts[: spec.count], labels, strict=True)
    nodes = {}
    for number, (host, label) in enumerate(servers, start=1):
        name = f"s{number}"
        command = _server_command(spec, name, host.place, directory / name)
        if spec.elects:
            command += ("--bootstrap-expect", str(labels.count(label)))
        nodes[name] = AgentRecord(name, host.place, command, label=label, enter=host.enter)
    for number, host in enumerate(hosts[spec.count :], start=1):
        name = f"c{number}"
        command = _client_command(spec, name, host.place, directory / name)
        nodes[name] = AgentRecord(name, host.place, command, enter=host.enter, role=Role.CLIENT)
    return nodes


def _server_command(
    spec: ClusterSpec, name: str, place: AgentAddresses, directory: Path
) -> tuple[str, ...]:
    """What starts a server, without the flags that may change between two starts."""
    command = [*_agent("--server", spec, name, place, directory), "--profile", spec.profile]
    command += ["--serf-port", str(place.ports.serf)]
    if spec.allow_faults:
        command.append("--allow-faults")
    if spec.serf_rpc:
        command += ["--serf-rpc", str(place.serf_rpc)]
    if spec.has_journals:
        command += ["--journal", str((directory / JOURNAL).absolute())]
    if spec.elects:
        command += ["--raft-protocol", str(spec.raft_protocol)]
        command += ["--config", str(directory.parent.absolute() / REGION_FILE)]
    return (*command, *spec.flags)


def _client_command(
    spec: ClusterSpec, name: str, place: AgentAddresses, directory: Path
) -> tuple[str, ...]:
    """What starts a client, without its servers."""
    return tuple(_agent("--client", spec, name, place, directory))


def _agent(
    role: str, spec: ClusterSpec, name: str, place: AgentAddresses, directory: Path
) -> list[str]:
    command = [sys.executable, "-m", "swimnomad", "agent", role, "--node", name]
    command += ["--bind", place.host]
    command += ["--http-port", str(place.ports.http), "--rpc-port", str(place.ports.rpc)]
    command += ["--data-dir", str((directory / "data").absolute())]
    return [*command, "--log-level", spec.log_level]
