"""A thousand idle client nodes heartbeat to three servers: who is missed, and what it costs.

    python -m bench clients --nodes 1000 --seconds 300

The nodes run in this process, each as a client agent runs it, less the HTTP API: with an address, a
session and a waiting poll of its own. What counts is the CPU time of the servers, from the moment
on when every node has sent its first heartbeats. A heartbeat is late by the time from the end of
its TTL until a server has answered it; the leader takes a node for down that is late by the grace
of ten seconds.
"""

from __future__ import annotations

import argparse
import math
import os
import tempfile
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TypeVar

import psutil
import trio
from rich.console import Console
from rich.table import Table

from bench.raft import percentile
from swimnomad.base.file_limit import lift_file_limit
from swimnomad.base.names import Address
from swimnomad.live.agent.client_node import NodeDriver, open_node, read_node
from swimnomad.live.agent.rpc_ends import RpcEnds
from swimnomad.live.agent.services import LiveServices, StopSwitch
from swimnomad.live.logs.log import AgentLog, Level, LogLine
from swimnomad.live.tls.contexts import AgentTls
from swimnomad.nomad.agent import Agent
from swimnomad.nomad.api.nodes import NodeUpdate, NodeUpdateStatus
from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import ClientConfig
from tests.live.server_processes import Region, region_of

SERVERS = 3
WANTED_PERCENT = 25.0
STARTS_PER_SECOND = 100
SETTLE_MAX = 240.0
"""Seconds until every node must have sent its first two heartbeats."""
EXPIRED = "node TTL expired"
ELECTED = "cluster leadership acquired"
Reply = TypeVar("Reply")


@dataclass
class Figures:
    """What was measured."""

    nodes: int
    beats: int = 0
    late: list[float] = field(default_factory=list)
    """Seconds from the end of a TTL to the answer to the heartbeat that was due then."""
    complaints: list[str] = field(default_factory=list)
    """What clients logged as warnings and errors."""
    expired: int = 0
    not_ready: int = 0
    seconds: float = 0.0
    server_percent: list[float] = field(default_factory=list)
    """Of a core, for each server; the leader comes first."""
    elections: int = 0
    standstill: float = 0.0
    """Longest time that this process did not get to run: its heartbeats were late by that."""
    own_percent: float = 0.0

    @property
    def is_correct(self) -> bool:
        """Whether every client stayed ready."""
        return not (self.complaints or self.expired or self.not_ready)


class ClockedServers:
    """The servers of one node; notes when its heartbeats are answered."""

    def __init__(self, agent: Agent, figures: Figures) -> None:
        self._agent = agent
        self._figures = figures
        self._due: float | None = None
        self.beats = 0

    async def ask_servers(self, request: Request[Reply]) -> Reply:
        """As the agent does."""
        reply = await self._agent.ask_servers(request)
        if isinstance(request, NodeUpdateStatus) and isinstance(reply, NodeUpdate):
            now = trio.current_time()
            if self._due is not None:
                self._figures.late.append(max(now - self._due, 0.0))
            self._due = now + reply.heartbeat_ttl
            self._figures.beats += 1
            self.beats += 1
        return reply

    def use_servers(self, servers: Sequence[Address]) -> None:
        """As the agent does."""
        self._agent.use_servers(servers)

    def pass_over_server(self) -> None:
        """As the agent does."""
        self._agent.pass_over_server()


class Nodes:
    """All client nodes, in this process."""

    def __init__(self, region: Region, figures: Figures, net: str) -> None:
        self._servers = tuple(server.host for server in region.servers)
        self._figures = figures
        self._net = net
        self.clocks: list[ClockedServers] = []

    async def add(self, number: int, nursery: trio.Nursery) -> None:
        """Start a node; it runs until the nursery is cancelled."""
        config = AgentConfig(
            name=f"n{number}",
            bind_addr=f"{self._net}.{number // 250}.{1 + number % 250}",
            client=ClientConfig(enabled=True, servers=self._servers),
        )
        log = AgentLog(Level.WARN, self._note)
        ends = RpcEnds(config, AgentTls(config), log)
        services = LiveServices(None, None, StopSwitch(), log=log, remote=ends.remote)
        node = open_node(config)
        agent = Agent(config, None, services, node=node)
        clock = ClockedServers(agent, self._figures)
        driver = NodeDriver(node, clock, log.write)
        agent.on_answer = driver.note_answer
        await ends.start(nursery, agent)
        await nursery.start(driver.serve, await read_node(config, node.node))
        self.clocks.append(clock)

    def _note(self, line: LogLine) -> None:
        self._figures.complaints.append(f"{line.module}: {line.message}")


class Usage:
    """CPU time of some processes from now on."""

    def __init__(self, pids: Sequence[int]) -> None:
        self._processes = [psutil.Process(pid) for pid in pids]
        self._wall, self._before = time.perf_counter(), self._now()

    def _now(self) -> list[float]:
        return [float(sum(process.cpu_times()[:2])) for process in self._processes]

    def percent(self) -> list[float]:
        """Of a core, for each process."""
        wall = time.perf_counter() - self._wall
        return [
            100 * (now - then) / wall for now, then in zip(self._now(), self._before, strict=True)
        ]


async def watch(region: Region, nodes: Nodes, figures: Figures, seconds: float) -> None:
    """Measure from the time on when every node has settled."""
    with trio.fail_after(SETTLE_MAX):
        while any(clock.beats < 2 for clock in nodes.clocks):  # noqa: ASYNC110 - a thousand events
            await trio.sleep(1.0)
    leader = await region.leader()
    servers = sorted(region.servers, key=lambda server: server is not leader)
    figures.beats = 0
    figures.late.clear()
    figures.complaints.clear()
    usage = Usage([*(server.pid for server in servers), os.getpid()])
    elections = sum(server.log.count(ELECTED) for server in servers)
    start = trio.current_time()
    while (now := trio.current_time()) < start + seconds:
        await trio.sleep(0.1)
        figures.standstill = max(figures.standstill, trio.current_time() - now - 0.1)
    figures.seconds = now - start
    *figures.server_percent, figures.own_percent = usage.percent()
    shown = (await region.client.get(leader.url("/v1/nodes"))).json()
    figures.not_ready = figures.nodes - sum(node["Status"] == "ready" for node in shown)
    figures.elections = sum(server.log.count(ELECTED) for server in servers) - elections
    figures.expired = sum(server.log.count(EXPIRED) for server in servers)


async def measure(given: argparse.Namespace, directory: Path) -> Figures:
    figures = Figures(given.nodes)
    async with region_of(SERVERS, directory, profile="nomad") as region:
        await region.leader(seconds=60.0)
        nodes = Nodes(region, figures, given.net)
        async with trio.open_nursery() as nursery:
            for number in range(given.nodes):
                nursery.start_soon(nodes.add, number, nursery)
                await trio.sleep(1 / STARTS_PER_SECOND)
            await watch(region, nodes, figures, given.seconds)
            nursery.cancel_scope.cancel()
    return figures


def show(figures: Figures) -> None:
    """Print the table."""
    title = f"{figures.nodes:,} idle client nodes, {SERVERS} servers, {figures.seconds:.0f} s"
    table = Table(title=title, title_justify="left")
    for name in ("", "measured", "wanted"):
        table.add_column(name, justify="right" if name else "left")
    percent = figures.server_percent
    table.add_row("nodes taken for down", str(figures.expired), "0")
    table.add_row("nodes not ready in the end", str(figures.not_ready), "0")
    table.add_row("warnings and errors of clients", str(len(figures.complaints)), "0")
    each = " + ".join(f"{one:.1f}" for one in percent)
    table.add_row("CPU of all servers, % of a core", f"{sum(percent):.1f}", f"≤ {WANTED_PERCENT:g}")
    table.add_row("of the leader, and the others", each, "")
    table.add_row("heartbeats/s", f"{figures.beats / figures.seconds:.1f}", "")
    for share, label in ((0.5, "p50"), (0.99, "p99"), (1.0, "max")):
        late = 1000 * percentile(figures.late or [math.nan], share)
        table.add_row(f"heartbeats late, ms, {label}", f"{late:.0f}", "")
    table.add_row("longest standstill of the nodes, ms", f"{1000 * figures.standstill:.0f}", "")
    table.add_row("changes of the leader", str(figures.elections), "")
    table.add_row("CPU of all nodes, % of a core", f"{figures.own_percent:.0f}", "")
    console = Console()
    console.print(table)
    for text in sorted(set(figures.complaints))[:10]:
        console.print(f"{figures.complaints.count(text)} × {text}", soft_wrap=True)


def main() -> int:
    """Print the figures. Return 1 if the cluster misbehaved, but not if it was slow."""
    parser = argparse.ArgumentParser(prog="python -m bench clients")
    parser.add_argument("--nodes", type=int, default=1000)
    parser.add_argument("--seconds", type=float, default=60.0, help="how long to watch")
    parser.add_argument("--net", default="127.24", help="first half of the nodes' addresses")
    given = parser.parse_args()
    lift_file_limit()
    with tempfile.TemporaryDirectory() as place:
        figures = trio.run(measure, given, Path(place))
    show(figures)
    return 0 if figures.is_correct else 1


if __name__ == "__main__":
    raise SystemExit(main())
