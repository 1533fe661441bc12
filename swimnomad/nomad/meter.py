"""Collection of an agent's metrics under Nomad's metric names.

The gossip layer, Raft and the process keep their own counters. These are polled once a second and
the increase is added as a single value. The sums and rates of such counters are therefore exact,
but their `Count` is the number of seconds in which they increased.

Source: the go-metrics calls in memberlist v0.5.1, serf v0.9.5 and Nomad v1.0.4.
"""

import re
from collections import Counter
from collections.abc import Callable, Mapping
from typing import Any, Final

from swimnomad.base.durations import parse_duration
from swimnomad.nomad.api.agents import HostStats
from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.client.node import ClientNode
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.interfaces.raft_api import WriteCommitted
from swimnomad.nomad.process.host_stats import HostMeter
from swimnomad.nomad.process.services import Services
from swimnomad.nomad.routing.replicated import Replicated
from swimnomad.nomad.telemetry.metrics import Json, Metrics
from swimnomad.protocol.raft.events import (
    BecameLeader,
    ElectionStarted,
    LeaderChanged,
    LostLeadership,
)
from swimnomad.protocol.serf.events import MemberFailed, MemberJoined, MemberLeft, MemberUpdated
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.inputs import Timer
from swimnomad.protocol.swim.timers import GossipTick
from swimnomad.protocol.wire.messages import NodeState

MEASURED: Final = {"Node": "client", "ACL": "acl"}
"""The request class prefixes whose latency Nomad measures, mapped to their metric names."""

_EVENTS: Final[Mapping[type[Any], str]] = {
    MemberJoined: "serf.member.join",
    MemberUpdated: "serf.member.update",
    MemberLeft: "serf.member.left",
    MemberFailed: "serf.member.failed",
}
_NO_ALLOCATIONS: Final = (
    *(f"client.allocated.{what}" for what in ("cpu", "disk", "memory")),
    *(
        f"client.allocations.{state}"
        for state in ("blocked", "migrating", "pending", "running", "terminal")
    ),
)
_NO_JOBS: Final = (
    *(f"nomad.blocked_evals.total_{what}" for what in ("blocked", "escaped", "quota_limit")),
    *(f"nomad.broker.total_{what}" for what in ("pending", "ready", "unacked", "waiting")),
    "nomad.broker.total_blocked",  # The name of `total_pending` before Nomad 1.5.
    "nomad.plan.queue_depth",
)
"""Scheduler gauges that Nomad dashboards expect. They are always zero here."""


NOMAD_EXPIRY: Final = 60.0
"""Seconds without an update after which Nomad no longer exports a metric to Prometheus."""

FOLLOWER, CANDIDATE, LEADER = "follower", "candidate", "leader"


class RaftTransitions:
    """A tracker that maps Raft state transitions to hashicorp/raft's counter names.

        follower ──heartbeat_timeout──▶ candidate ──▶ leader
           ▲───────────────────────────────┴────────────┘

    A server starts as a follower. A pre-vote counts as candidacy, because a server that requests
    one no longer follows a leader.

    Source: hashicorp/raft v1.1.3, raft.go, runFollower, runCandidate, runLeader.
    """

    def __init__(self) -> None:
        self._state = FOLLOWER

    def names_of(self, event: object) -> list[str]:
        """Return the names of the counters that an event increments."""
        before = self._state
        match event:
            case ElectionStarted(_, is_pre_vote):
                self._state = CANDIDATE
                names = ["raft.transition.heartbeat_timeout"] if before == FOLLOWER else []
                return names if is_pre_vote else [*names, "raft.state.candidate"]
            case BecameLeader():
                self._state = LEADER
            case LostLeadership():
                self._state = FOLLOWER
            case LeaderChanged(leader) if leader is not None and before == CANDIDATE:
                self._state = FOLLOWER
        return [] if self._state == before else [f"raft.state.{self._state}"]


class Meter:
    """The metrics collector of one agent.

    Attributes:
        resources: The resources of its client node, as in `Node.details`.
    """

    def __init__(
        self,
        config: AgentConfig,
        services: Services,
        core: NomadCore | None,
        replicated: Replicated | None,
        node: ClientNode | None,
    ) -> None:
        settings = config.foreign
        self._services = services
        self._core = core
        self._replicated = replicated
        self._node = node
        self.resources: Mapping[str, Any] = {} if node is None else node.node.details
        self._peers: tuple[object, ...] = ()
        self._datacenter = config.datacenter
        self._interval = parse_duration(str(settings.get("telemetry.collection_interval") or "1s"))
        self._counted: dict[str, float] = {}
        self._raft = RaftTransitions()
        host = services.readings().host
        if settings.get("telemetry.use_node_name"):
            host = config.name
        rules = settings.get("telemetry.prefix_filter") or ()
        assert isinstance(rules, tuple)
        self.metrics = Metrics(
            {} if settings.get("telemetry.disable_hostname") else {"host": host},
            rules=rules,
            is_allowed=settings.get("telemetry.filter_default") is not False,
        )
        self._host: HostMeter | None = None
        if node is not None and settings.get("telemetry.publish_node_metrics", config.dev_mode):
            self._host = HostMeter(services, config.data_dir or "/")

    def imitate_nomad(self) -> None:
        """Let metrics expire, and update the number of peers only when they change."""
        self.metrics.expiry = NOMAD_EXPIRY

    def sample_gossip(self, *, is_on: bool = True) -> None:
        """Start or stop recording the samples of the gossip core, which costs time per message."""
        if self._core is not None:
            self._core.serf.set_sample_listener(self._note_sample if is_on else None)

    async def keep_reading(self) -> None:
        """Poll all metrics at the collection interval. Never returns."""
        while True:
            self.read()
            if self._host is not None:
                self._note_host(await self._host.measure())
            await self._services.sleep(max(self._interval, 0.1))

    def wall_time(self) -> float:
        """Return the Unix time in seconds."""
        return self._services.wall_time()

    def describe(self) -> Json:
        """Return the metrics in Nomad's JSON format."""
        return self.metrics.describe(self.wall_time())

    def note(self, event: object) -> None:
        """Count a gossip or Raft event."""
        if isinstance(event, WriteCommitted):
            self._note_sample("raft.commitTime", event.seconds * 1000)
            self.metrics.count(self._services.wall_time(), "raft.apply")
        elif name := _EVENTS.get(type(event)):
            self.metrics.count(self._services.wall_time(), name)
        else:
            for name in self._raft.names_of(event):
                self.metrics.count(self._services.wall_time(), name)

    def note_timer(self, timer: Timer, seconds: float) -> None:
        """Record how long it took to handle a gossip timer."""
        if type(timer) is GossipTick:
            self._note_sample("memberlist.gossip", seconds * 1000)

    def note_snapshot(self, what: str, seconds: float) -> None:
        """Record the duration of a Serf snapshot write: `appendLine` or `compact`."""
        self._note_sample(f"serf.snapshot.{what}", seconds * 1000)

    def _note_sample(self, name: str, value: float) -> None:
        self.metrics.add_sample(self._services.wall_time(), name, value)

    def note_rpc(self) -> None:
        """Count an RPC received from another agent."""
        self.metrics.count(self._services.wall_time(), "nomad.rpc.request")

    def timed(self, request: Request[Any]) -> Callable[[], None]:
        """Start timing a request; return a function to call when it completes."""
        name, begin = name_of(type(request)), self._services.now()

        def note() -> None:
            milliseconds = (self._services.now() - begin) * 1000
            self.metrics.add_sample(self._services.wall_time(), name, milliseconds)

        return note if name else lambda: None

    def read(self) -> None:
        """Poll the gauges and counters that other components maintain."""
        now, metrics = self._services.wall_time(), self.metrics
        readings = self._services.readings()
        gauges, counters = dict(readings.gauges), dict(readings.counters)
        if self._core is not None:
            self._read_gossip(self._core.serf, gauges, counters)
        if self._replicated is not None:
            self._read_raft(self._replicated, gauges, counters)
        metrics.set_gauges(now, gauges)
        for name, value in counters.items():
            if grown := value - self._counted.get(name, 0.0):
                metrics.count(now, name, grown)
        self._counted = counters
        if self._node is not None:
            self._read_client(readings.uptime)

    def _read_client(self, uptime: int | None) -> None:
        now, labels = self._services.wall_time(), self._labels
        gauges = dict.fromkeys(_NO_ALLOCATIONS, 0.0)  # No allocations ever run here.
        for name, value in unallocated(self.resources).items():
            gauges[f"client.unallocated.{name}"] = value
        if uptime is not None:
            gauges["client.uptime"] = uptime
        self.metrics.set_gauges(now, gauges, **labels)
        for device, megabits in bandwidth(self.resources).items():
            name = "client.unallocated.network"
            self.metrics.set_gauge(now, name, megabits, **labels, device=device)

    def _read_raft(
        self, replicated: Replicated, gauges: dict[str, float], counters: dict[str, float]
    ) -> None:
        now, status = self._services.wall_time(), replicated.consensus.status
        gauges["raft.appliedIndex"] = status.applied_index
        gauges["raft.lastIndex"] = status.last_log_index
        gauges["state.snapshotIndex"] = replicated.state.last_index
        gauges["nomad.heartbeat.active"] = replicated.heartbeats.active
        gauges |= dict.fromkeys(_NO_JOBS, 0.0)
        counters["nomad.rpc.query"] = replicated.reads.count
        peers = tuple(replicated.consensus.configuration) if status.role == "Leader" else ()
        if peers and (peers != self._peers or self.metrics.expiry is None):
            gauges["raft.peers"] = len(peers)
        self._peers = peers
        for seconds in status.voter_contacts:
            self.metrics.add_sample(now, "raft.leader.lastContact", seconds * 1000)
        if (health := replicated.health()).servers:
            gauges["nomad.autopilot.healthy"] = health.healthy
            gauges["nomad.autopilot.failure_tolerance"] = health.failure_tolerance

    def _read_gossip(
        self, serf: SerfNode, gauges: dict[str, float], counters: dict[str, float]
    ) -> None:
        now, metrics, swim = self._services.wall_time(), self.metrics, serf.swim
        counters |= {f"memberlist.{name}": number for name, number in swim.counters.items()}
        counters |= {f"serf.{name}": number for name, number in serf.counters.items()}
        counters["serf.member.flap"] = serf.flap_count
        gauges["memberlist.health.score"] = swim.health_score
        if swim.state_bytes:
            gauges["memberlist.size.local"] = swim.state_bytes
        states = Counter(entry.state for entry in swim.table)
        for state in NodeState:
            labels = {"node_state": state.name.lower()}
            metrics.set_gauge(now, "memberlist.node.instances", states[state], **labels)
        metrics.add_sample(now, "memberlist.queue.broadcasts", swim.queue_length)
        stats = serf.stats()
        for queue in ("Intent", "Event", "Query"):
            length = float(stats[f"{queue.lower()}_queue"])
            metrics.add_sample(now, f"serf.queue.{queue}", length)

    @property
    def _labels(self) -> dict[str, str]:
        assert self._node is not None
        node = self._node.node
        return {
            "node_id": node.id,
            "datacenter": self._datacenter,
            "node_class": node.node_class or "none",
            "node_status": node.status,
            "node_scheduling_eligibility": node.eligibility,
        }

    def _note_host(self, host: HostStats) -> None:
        now, labels = self._services.wall_time(), self._labels

        def gauge(name: str, value: float, **more: str) -> None:
            self.metrics.set_gauge(now, f"client.{name}", value, **labels, **more)

        gauge("uptime", host.uptime)
        for what in ("total", "available", "used", "free"):
            gauge(f"host.memory.{what}", getattr(host.memory, what))
        for cpu in host.cpus:
            for what in ("total", "user", "idle", "system"):
                gauge(f"host.cpu.{what}", getattr(cpu, what), cpu=cpu.name)
        for disk in host.disks:
            for what in ("size", "used", "available", "used_percent"):
                gauge(f"host.disk.{what}", getattr(disk, what), disk=disk.device)
            gauge("host.disk.inodes_percent", disk.inodes_used_percent, disk=disk.device)


def unallocated(resources: Mapping[str, Any]) -> dict[str, float]:
    """Return a node's unallocated CPU in MHz, and its disk and memory in MB."""
    there = resources.get("NodeResources") or {}
    reserved = resources.get("ReservedResources") or {}
    return {
        name: there[part][unit] - reserved[part][unit]
        for name, part, unit in (
            ("cpu", "Cpu", "CpuShares"),
            ("disk", "Disk", "DiskMB"),
            ("memory", "Memory", "MemoryMB"),
        )
        if part in there and part in reserved
    }


def bandwidth(resources: Mapping[str, Any]) -> dict[str, float]:
    """Return the bandwidth of each of a node's network devices in Mbit/s."""
    there = resources.get("NodeResources") or {}
    return {network["Device"]: network["MBits"] for network in there.get("Networks") or ()}


def name_of(kind: type[Request[Any]]) -> str:
    """Return Nomad's latency metric for a request type, or an empty string if it has none."""
    for word, name in MEASURED.items():
        if kind.__name__.startswith(word):
            method = re.sub(r"(?<!^)(?=[A-Z])", "_", kind.__name__.removeprefix(word)).lower()
            return f"nomad.{name}.{method}"
    return ""
