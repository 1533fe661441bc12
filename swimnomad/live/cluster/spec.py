"""The specification of a local cluster: its nodes, their addresses and their commands."""

import ipaddress
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import msgspec

from swimnomad.base.children import module_command
from swimnomad.base.node_names import unused_names
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.live.cluster.agent_addresses import AgentAddresses, plan_places
from swimnomad.live.cluster.state import AgentRecord, Role, read_json
from swimnomad.live.runtime.whole_file import write_whole
from swimnomad.nomad.config.blocks import Ports
from swimnomad.nomad.timings import removes_dead_servers
from swimnomad.protocol.raft.config import SERVERS_MAX

NODES_MAX = 250
SIMULATED_NODES_MAX = 10_000
_EXPECT = "--bootstrap-expect"
_SPEC_FILE = "spec.json"
_SERVER_FILE, _CLIENT_FILE = "region.json", "client.json"
OWN_FILES = (_SPEC_FILE, _SERVER_FILE, _CLIENT_FILE)
"""The files next to the directories of the nodes."""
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
        has_journals: Write a journal next to each server's log.
        clients: Number of client nodes; their addresses follow the servers'.
        open_acls: With `elects`, enable ACLs without enforcing them, so that `write` steps work.
        awaits_leader: With `elects`, the cluster is ready only once every server has a leader.
        speed: Simulated seconds per real second, or None for real agents.
        product: The product whose members simulated nodes imitate, unless they are Nomad's servers.
        join: The real members that simulated nodes join, as `IP` or `IP:PORT`.
        tags: Further tags of simulated nodes.
        key: The gossip key in Base64, if any. Real agents get it from `settings`.
        names: Other names for the servers and then the clients, or empty.
        regions: The region of each initial server, or empty. Other nodes are in the first one.
        settings: The configuration of all servers, as in a JSON file.
        has_node_metrics: Whether real clients publish the metrics of their host.
        scenario: The cluster and the network to simulate, as YAML.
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
    raft_protocol: int = 3
    open_acls: bool = False
    awaits_leader: bool = False
    speed: float | None = None
    product: str = ""
    join: tuple[str, ...] = ()
    tags: tuple[tuple[str, str], ...] = ()
    key: str = ""
    names: tuple[str, ...] = ()
    regions: dict[str, str] = msgspec.field(default_factory=dict)
    settings: dict[str, Any] = msgspec.field(default_factory=dict)
    has_node_metrics: bool = False
    scenario: str = ""

    def region_of(self, name: str) -> str:
        """Return the region of a node, which may have been added later."""
        return self.regions.get(name) or next(iter(self.regions.values()), "global")


def write_spec(directory: Path, spec: ClusterSpec) -> None:
    """Store how a cluster was started, and the configuration files of its agents.

    Only the owner can read them, since they have the gossip key.
    """
    autopilot = {"cleanup_dead_servers": removes_dead_servers(spec.profile)}
    servers = {"autopilot": autopilot, **spec.settings}
    servers["acl"] = {"enabled": True, "enforced": False} if spec.open_acls and spec.elects else {}
    clients = {"telemetry": {"publish_node_metrics": True}}
    for name, value in ((_SPEC_FILE, spec), (_SERVER_FILE, servers), (_CLIENT_FILE, clients)):
        write_whole(directory / "nodes" / name, msgspec.json.encode(value), 0o600)


def read_spec(directory: Path) -> ClusterSpec:
    """Return the stored specification, or raise `UsageError`."""
    if (spec := read_json(directory / "nodes" / _SPEC_FILE, ClusterSpec)) is None:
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
    servers -= sum(region != spec.region_of("") for region in spec.regions.values())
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
    names = spec.names or (*unused_names("s", (), spec.count), *unused_names("c", (), spec.clients))
    records = [
        AgentRecord(name, place, (), label=label)
        for name, place, label in zip(names, places, labels, strict=False)
    ]
    sizes = Counter((one.label, spec.region_of(one.name)) for one in records if spec.elects)
    records += [
        AgentRecord(name, place, (), role=Role.CLIENT)
        for name, place in zip(names[spec.count :], places[spec.count :], strict=True)
    ]
    return {
        one.name: with_command(one, spec, directory, sizes[one.label, spec.region_of(one.name)])
        for one in records
    }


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
    if spec.elects or spec.settings:
        command += ["--config", str(directory.parent.absolute() / _SERVER_FILE)]
    return (*command, *spec.flags)


def _client_command(
    spec: ClusterSpec, name: str, place: AgentAddresses, directory: Path
) -> tuple[str, ...]:
    """Return a client's command, without its server list."""
    flags = ["--allow-faults"] if spec.allow_faults else []
    if spec.has_node_metrics:
        flags += ["--config", str(directory.parent.absolute() / _CLIENT_FILE)]
    return (*_agent("--client", spec, name, place, directory), *flags)


def _agent(
    role: str, spec: ClusterSpec, name: str, place: AgentAddresses, directory: Path
) -> list[str]:
    command = [*module_command("swimnomad"), "agent", role, "--node", name]
    command += ["--bind", place.host]
    if spec.regions:
        command += ["--region", spec.region_of(name)]
    command += ["--http-port", str(place.ports.http), "--rpc-port", str(place.ports.rpc)]
    command += ["--data-dir", str((directory / "data").absolute())]
    return [*command, "--log-level", spec.log_level]
