"""Operations that target one agent: host information, logs and profiles.

Source: nomad v1.0.4, nomad/structs/structs.go, client/structs/structs.go, client/stats/host.go.
"""

from collections.abc import Mapping
from typing import Annotated

from swimnomad.nomad.api.fields import UNSENT, ApiRecord, Int, Named
from swimnomad.nomad.api.operations import Answered, Right, Targeted, operation


class DiskUse(ApiRecord, frozen=True):
    """The size and usage of a file system in MiB, counting reserved space as used."""

    disk_mb: Int
    used_mb: Int


class HostData(ApiRecord, frozen=True):
    """Diagnostic information about an agent's host, with secrets redacted.

    `os` is the output of uname, `network` has one map per interface address, and `disk` lists file
    systems by mount point.
    """

    os: str
    network: tuple[Mapping[str, str], ...]
    resolv_conf: str
    hosts: str
    environment: Mapping[str, str]
    disk: Mapping[str, DiskUse]


class HostFound(ApiRecord, frozen=True):
    """The ID of the responding agent and information about its host."""

    agent_id: str
    host_data: HostData


@operation("Agent.Host", Right.AGENT_READ)
class AgentHost(Targeted[HostFound], frozen=True, kw_only=True):
    """Read diagnostic information about an agent's host."""


class Profile(ApiRecord, frozen=True):
    """A profile, with the profiled agent's ID and the HTTP headers to serve it with."""

    agent_id: str
    payload: bytes | None
    headers: Annotated[Mapping[str, str], Named("HTTPHeaders")]


@operation("Agent.Profile", Right.AGENT_WRITE)
class AgentProfile(Targeted[Profile], frozen=True, kw_only=True):
    """Capture a profile of the agent's process.

    `kind` is `cmdline`, `cpu`, `trace`, or `lookup` for the profile named in `profile`. `seconds`
    is the capture duration. `debug` and `gc` have the same meaning as in Go's pprof.
    """

    kind: Annotated[str, Named("ReqType")] = ""
    profile: str = ""
    seconds: Int = 0
    debug: Int = 0
    gc: Int = 0
    node_id: str = ""
    server_id: str = ""


@operation("Agent.Monitor", Right.AGENT_READ, is_stream=True)
class AgentMonitor(Targeted[None], frozen=True, kw_only=True):
    """Stream the agent's log at `level` (default INFO), as text or JSON lines.

    Output is wrapped in JSON frames unless `plain` is set.
    """

    level: Annotated[str, Named("LogLevel")] = ""
    json: Annotated[bool, Named("LogJSON")] = False
    node_id: str = ""
    server_id: str = ""
    plain: Annotated[bool, Named("PlainText")] = False


class MemoryStats(ApiRecord, frozen=True):
    """Host memory usage in bytes."""

    total: int = 0
    available: int = 0
    used: int = 0
    free: int = 0


class CpuStats(ApiRecord, frozen=True):
    """Recent utilization of one CPU in percent; `total` is everything except `idle`."""

    name: Annotated[str, Named("CPU")]
    user: float
    system: float
    idle: float
    total: float


class DiskStats(ApiRecord, frozen=True):
    """File system usage in bytes, and as a percentage of the space available to non-root users."""

    device: str = ""
    mountpoint: str = ""
    size: int = 0
    used: int = 0
    available: int = 0
    used_percent: float = 0.0
    inodes_used_percent: float = 0.0


class HostStats(ApiRecord, frozen=True, kw_only=True):
    """Resource usage of a host.

    `folder` describes the file system of the node's data directory, without device or mount
    point. `uptime` is in seconds, `time_ns` is Unix time in nanoseconds, and `cpu_ticks` is the CPU
    usage in MHz. Devices are not detected.
    """

    memory: MemoryStats
    cpus: Annotated[tuple[CpuStats, ...], Named("CPU")]
    disks: Annotated[tuple[DiskStats, ...], Named("DiskStats")]
    folder: Annotated[DiskStats, Named("AllocDirStats")]
    device_stats: None = None
    uptime: int
    time_ns: Annotated[Int, Named("Timestamp")]
    cpu_ticks: Annotated[float, Named("CPUTicksConsumed")]


class ClientStats(Answered, frozen=True):
    """Resource usage of a client node's host."""

    host_stats: HostStats


@operation("ClientStats.Stats", Right.NODE_READ)
class ClientStatsStats(Targeted[ClientStats], frozen=True, kw_only=True):
    """Read the resource usage of a client node's host; servers cannot be targeted."""

    node_id: str = ""
    secret_id: str = ""
    server_id: Annotated[str, UNSENT] = ""
