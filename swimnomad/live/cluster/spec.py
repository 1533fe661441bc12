"""The specification of a local cluster: its nodes, their addresses and their commands."""

from __future__ import annotations

import ipaddress
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

import msgspec

from swimnomad.base.children import module_command
from swimnomad.base.names import Value
from swimnomad.errors import UsageError
from swimnomad.live.cluster.agent_addresses import AgentAddresses, plan_places
from swimnomad.live.cluster.state import AgentRecord, Role, read_json
from swimnomad.live.runtime.whole_file import write_whole
from swimnomad.nomad.config.blocks import Ports
from swimnomad.protocol.raft.config import SERVERS_MAX

NODES_MAX = 250
SIMULATED_NODES_MAX = 10_000
_EXPECT = "--bootstrap-expect"
_SPEC_FILE = "nodes/spec.json"
REGION_FILE = "region.json"
JOURNAL = "journal"
"""Name of the journal file in a server's directory."""


class ClusterSpec(Value, frozen=True):
    """The specification of a local cluster with servers s1, s2, … and clients c1, c2, ….

    Attributes:
        flags: Extra command-line flags for all servers.
        labels: The memberlist label of each server, or empty. Servers with different labels form
            separate clusters.
        elects: Set `bootstrap_expect` per label, so that the servers elect a leader. Unless `flags`
            overrides it, failed servers stay in the Raft configuration until a force-leave.
        serf_rpc: Enable Serf RPC on each server.
        has_journals: Write a journal next to each server's log, overwritten on restart.
        clients: Number of client nodes; their addresses follow the servers'.
        open_acls: With `elects`, enable ACLs without enforcing them, so that `write` steps work.
        awaits_leader: With `elects`, the cluster is ready only once every server has a leader.
        speed: Simulated seconds per real second, or None for real agents.
        product: The product whose members simulated nodes imitate; empty for swimnomad's servers.
        join: The real members that simulated nodes join, as `IP` or `IP:PORT`.
        tags: Further tags of simulated nodes.
        key: The gossip key of simulated nodes in Base64, if any.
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
    clients: int = 0
    raft_protocol: int = 2
    open_acls: bool = False
    awaits_leader: bool = False
    speed: float | None = None
    product: str = ""
    join: tuple[str, ...] = ()
    tags: tuple[tuple[str, str], ...] = ()
    key: str = ""


def write_spec(directory: Path, spec: ClusterSpec) -> None:
    """Store how a cluster was started. Only the owner can read it, since it has the gossip key."""
    write_whole(directory / _SPEC_FILE, msgspec.json.encode(spec), 0o600)


def read_spec(directory: Path) -> ClusterSpec:
    """Return the stored specification, or raise `UsageError`."""
    if (spec := read_json(directory / _SPEC_FILE, ClusterSpec)) is None:
        raise UsageError(
            "the cluster is still starting, or an earlier version has started it; "
            "run `swimnomad cluster down`, and start it again"
        )
    return spec


def check_size(spec: ClusterSpec, servers: int, clients: int) -> None:
    """Raise `UsageError` if the cluster cannot have this many nodes."""
    limit = NODES_MAX if spec.speed is None else SIMULATED_NODES_MAX
    if servers < 1 or clients < 0 or servers + clients > limit:
        others = f" and {clients} clients" if clients else ""
        raise UsageError(f"a local cluster needs 1 to {limit} nodes, got {servers}{others}")
    has_leader = spec.elects and spec.count <= SERVERS_MAX and not spec.product
    if clients and not has_leader:
        raise UsageError("client nodes require Raft leader election to be enabled")
    if spec.awaits_leader and servers > SERVERS_MAX:
        raise UsageError(f"at most {SERVERS_MAX} servers can elect a leader, got {servers}")


def plan_nodes(spec: ClusterSpec, directory: Path) -> dict[str, AgentRecord]:
    """Return the records of a cluster's nodes by name, without starting them.

    Args:
        spec: The cluster specification.
        directory: The parent of the per-node directories.

    Raises:
        UsageError: If the specification is invalid.
    """
    check_size(spec, spec.count, spec.clients)
    places = plan_places(spec.base, spec.count + spec.clients, spec.ports)
    if spec.speed is not None:
        _check_simulated(places)
    labels = spec.labels or ("",) * spec.count
    if len(labels) != spec.count:
        raise UsageError(f"expected {spec.count} labels (one per node) or none, got {len(labels)}")
    servers = zip(places[: spec.count], labels, strict=True)
    records = [
        AgentRecord(f"s{number}", place, (), label=label)
        for number, (place, label) in enumerate(servers, start=1)
    ]
    records += [
        AgentRecord(f"c{number}", place, (), role=Role.CLIENT)
        for number, place in enumerate(places[spec.count :], start=1)
    ]
    sizes = Counter(labels if spec.elects else ())
    return {one.name: with_command(one, spec, directory, sizes[one.label]) for one in records}


def with_command(
    record: AgentRecord, spec: ClusterSpec, directory: Path, expect: int = 0
) -> AgentRecord:
    """Return a node with the command for its place. `expect` is a server's `bootstrap_expect`."""
    arguments = spec, record.name, record.place, directory / record.name
    if record.role is Role.CLIENT:
        command = _client_command(*arguments) if spec.speed is None else ()
    else:
        command = _server_command(*arguments) + ((_EXPECT, str(expect)) if expect else ())
    return msgspec.structs.replace(record, command=command)


def moved(
    record: AgentRecord, place: AgentAddresses, spec: ClusterSpec, directory: Path
) -> AgentRecord:
    """Return a node at another place."""
    expect = int(record.command[-1]) if _EXPECT in record.command[-2:] else 0
    return with_command(msgspec.structs.replace(record, place=place), spec, directory, expect)


def _check_simulated(places: Sequence[AgentAddresses]) -> None:
    first, last = (ipaddress.ip_address(place.host) for place in (places[0], places[-1]))
    if not (first.version == 4 and first.is_loopback and last.is_loopback):
        raise UsageError(f"simulated nodes listen only on 127.0.0.0/8, got the base {first}")
    if first == last and len(places) > 1:
        raise UsageError(
            f"simulated nodes need a separate address each, from {first} on; use a lower base, or"
            " add loopback aliases, such as `sudo ifconfig lo0 alias 127.0.0.2`"
        )


def _server_command(
    spec: ClusterSpec, name: str, place: AgentAddresses, directory: Path
) -> tuple[str, ...]:
    """Return a server's command, without the flags that can change between restarts."""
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
    """Return a client's command, without its server list."""
    flags = ["--allow-faults"] if spec.allow_faults else []
    return (*_agent("--client", spec, name, place, directory), *flags)


def _agent(
    role: str, spec: ClusterSpec, name: str, place: AgentAddresses, directory: Path
) -> list[str]:
    command = [*module_command("swimnomad"), "agent", role, "--node", name]
    command += ["--bind", place.host]
    command += ["--http-port", str(place.ports.http), "--rpc-port", str(place.ports.rpc)]
    command += ["--data-dir", str((directory / "data").absolute())]
    return [*command, "--log-level", spec.log_level]
