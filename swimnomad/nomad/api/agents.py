"""What one particular agent is asked: its host, its log, profiles of its process.

Facts: nomad v1.0.4, nomad/structs/structs.go, client/structs/structs.go, client/stats/host.go.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated

from swimnomad.nomad.api.fields import UNSENT, ApiRecord, Int, Named
from swimnomad.nomad.api.operations import Answered, Right, Targeted, operation


class DiskUse(ApiRecord, frozen=True):
    """Size of a file system, and what of it is not free for everyone, in MiB."""

    disk_mb: Int
    used_mb: Int


class HostData(ApiRecord, frozen=True):
    """The host of an agent, as support people want to see it; secrets are masked.

    `os` is the text of uname, `network` one map per interface address, `disk` the file systems by
    mount point.
    """

    os: str
    network: tuple[Mapping[str, str], ...]
    resolv_conf: str
    hosts: str
    environment: Mapping[str, str]
    disk: Mapping[str, DiskUse]


class HostFound(ApiRecord, frozen=True):
    """Which agent answered, and its host."""

    agent_id: str
    host_data: HostData


@operation("Agent.Host", Right.AGENT_READ)
class AgentHost(Targeted[HostFound], frozen=True, kw_only=True):
    """What does the host look like?"""


class Profile(ApiRecord, frozen=True):
    """Which agent was profiled, the profile, and the HTTP headers that say what it is."""

    agent_id: str
    payload: bytes | None
    headers: Annotated[Mapping[str, str], Named("HTTPHeaders")]


@operation("Agent.Profile", Right.AGENT_WRITE)
class AgentProfile(Targeted[Profile], frozen=True, kw_only=True):
    """Take a profile of the process.

    `kind` is `cmdline`, `cpu`, `trace`, or `lookup` of the profile called `profile`. `seconds` is
    how long to look; `debug` and `gc` are those of Go's profiles.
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
    """Stream the agent's log at `level` (empty means INFO), its lines as text or JSON.

    The pieces are frames of JSON, or plain text if `plain`.
    """

    level: Annotated[str, Named("LogLevel")] = ""
    json: Annotated[bool, Named("LogJSON")] = False
    node_id: str = ""
    server_id: str = ""
    plain: Annotated[bool, Named("PlainText")] = False


class MemoryStats(ApiRecord, frozen=True):
    """Memory of a host, in bytes."""

    total: int = 0
    available: int = 0
    used: int = 0
    free: int = 0


class CpuStats(ApiRecord, frozen=True):
    """What one processor did lately, in percent of its time; `total` is all but `idle`."""

    name: Annotated[str, Named("CPU")]
    user: float
    system: float
    idle: float
    total: float


class DiskStats(ApiRecord, frozen=True):
    """A file system: bytes, and percent of what unprivileged users may have of them."""

    device: str = ""
    mountpoint: str = ""
    size: int = 0
    used: int = 0
    available: int = 0
    used_percent: float = 0.0
    inodes_used_percent: float = 0.0


class HostStats(ApiRecord, frozen=True, kw_only=True):
    """How busy a host is.

    `folder` is the file system that the node keeps its data on, without its names. `uptime` is
    seconds, `time_ns` nanoseconds since the epoch, `cpu_ticks` the megahertz in use. No devices are
    looked for.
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
    """How busy the host of a client node is."""

    host_stats: HostStats


@operation("ClientStats.Stats", Right.NODE_READ)
class ClientStatsStats(Targeted[ClientStats], frozen=True, kw_only=True):
    """How busy is the host of that client node? No server is ever meant."""

    node_id: str = ""
    secret_id: str = ""
    server_id: Annotated[str, UNSENT] = ""
