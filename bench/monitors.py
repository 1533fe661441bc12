"""Many watch the log of one agent of a live cluster: what it costs, and whether gossip goes on.

    python -m bench monitors --crowd 10000

First a hundred monitors at debug level, compressed as Nomad's own tools ask for them. Then a crowd
at the level that one gets without asking. No limit on one client's connections holds it back, since
every hundred come from an address of their own, and they keep their connections, whatever they are
told. All the while somebody uses the API, which is what the log tells of.
"""

from __future__ import annotations

import argparse
import math
import os
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field

import psutil
import trio
from rich.console import Console
from rich.table import Table

from bench.agents import SWIMNOMAD, Running, http_join, running, wait_until
from swimnomad.base.file_limit import lift_file_limit

AGENTS = 5
MONITORS = 100
PER_ADDRESS = 99
"""Connections that one client address makes: one less than an agent lets it."""
WANTED_MB = 50.0
WATCHED_SECONDS = 20.0
CONNECTING_MAX = 50
"""Connections of the crowd that are being made at one time."""
REQUESTS_PER_SECOND = 10
QUIET_MAX = 10.0
"""Seconds without an answer after which somebody of the crowd counts as unanswered."""


@dataclass
class Visit:
    """What one round of monitors did to the agent."""

    wanted: int
    level: str
    answers: Counter[str] = field(default_factory=Counter)
    bytes_read: int = 0
    memory_mb: float = 0.0
    """More than before the first monitor."""
    percent: float = 0.0
    """CPU time of the agent, of a core."""
    slowest: float = 0.0
    """Seconds that the slowest of the other requests took."""
    suspicions: int = 0
    """Lines about suspects in the logs of all agents."""


class Visitors:
    """Monitors of one agent, and somebody who uses its API."""

    def __init__(self, agent: Running, net: str) -> None:
        self._host = agent.host
        self._net = net
        self._connecting = trio.CapacityLimiter(CONNECTING_MAX)

    async def watch(self, number: int, visit: Visit, task_status: trio.TaskStatus[None]) -> None:
        """Ask for the log, and read it until cancelled."""
        source = f"{self._net}.{number // PER_ADDRESS % 250}.{1 + number // PER_ADDRESS // 250}"
        request = (
            f"GET /v1/agent/monitor?log_level={visit.level} HTTP/1.1\r\nHost: {self._host}\r\n"
            "Accept-Encoding: gzip\r\n\r\n"
        )
        with trio.socket.socket() as one:
            stream = trio.SocketStream(one)
            answer = b""
            async with self._connecting:
                with suppress(OSError, trio.BrokenResourceError), trio.move_on_after(QUIET_MAX):
                    await one.bind((source, 0))
                    await one.connect((self._host, 4646))
                    await stream.send_all(request.encode())
                    answer = await stream.receive_some()
            visit.answers[answer[9:12].decode() or "none"] += 1
            task_status.started()
            with suppress(trio.BrokenResourceError):
                async for part in stream:
                    visit.bytes_read += len(part)
            await trio.sleep_forever()

    async def use(self, visit: Visit) -> None:
        """Ask for something every now and then."""
        request = (
            f"GET /v1/agent/members HTTP/1.1\r\nHost: {self._host}\r\nConnection: close\r\n\r\n"
        )
        while True:
            begin = trio.current_time()
            answer = b""
            with suppress(OSError):
                async with await trio.open_tcp_stream(
                    self._host, 4646, local_address=f"{self._net}.251.1"
                ) as stream:
                    await stream.send_all(request.encode())
                    answer = b"".join([part async for part in stream])
            took = trio.current_time() - begin
            visit.slowest = max(visit.slowest, took if b" 200 " in answer[:20] else math.inf)
            await trio.sleep(1 / REQUESTS_PER_SECOND)


def suspicions(agents: Sequence[Running]) -> int:
    """Lines about suspects in all logs so far."""
    return sum(agent.log.read_text(errors="replace").count("Suspect ") for agent in agents)


async def visited(agents: Sequence[Running], visit: Visit, net: str, basis: float) -> Visit:
    """Have the first agent watched by so many for a while."""
    wanted, watched = visit.wanted, agents[0]
    process, visitors = psutil.Process(watched.process.pid), Visitors(watched, net)
    suspected = suspicions(agents)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(visitors.use, visit)
        async with trio.open_nursery() as connecting:
            for number in range(wanted):
                connecting.start_soon(nursery.start, visitors.watch, number, visit)
        before, begin = sum(process.cpu_times()[:2]), trio.current_time()
        while trio.current_time() < begin + WATCHED_SECONDS:
            await trio.sleep(0.5)
            visit.memory_mb = max(visit.memory_mb, process.memory_info().rss / 1e6 - basis)
        seconds = trio.current_time() - begin
        visit.percent = 100 * (sum(process.cpu_times()[:2]) - before) / seconds
        nursery.cancel_scope.cancel()
    visit.suspicions = suspicions(agents) - suspected
    return visit


def show(visits: Sequence[Visit]) -> None:
    """Print the table."""
    title = f"Monitors of one of {AGENTS} agents, LAN profile, {WATCHED_SECONDS:.0f} s each"
    table = Table(title=title, title_justify="left")
    table.add_column("")
    for visit in visits:
        table.add_column(f"{visit.wanted:,}", justify="right")
    table.add_column("wanted", justify="right")
    for label, wanted, texts in (
        ("served", "", [str(visit.answers["200"]) for visit in visits]),
        ("turned away (429)", "", [str(visit.answers["429"]) for visit in visits]),
        ("closed or not answered", "", [str(visit.answers["none"]) for visit in visits]),
        (
            "more memory, MB",
            f"≤ {WANTED_MB:.0f} for {MONITORS}",
            [f"{visit.memory_mb:.1f}" for visit in visits],
        ),
        ("CPU, % of a core", "", [f"{visit.percent:.0f}" for visit in visits]),
        ("slowest other request, s", "", [f"{visit.slowest:.2f}" for visit in visits]),
        ("suspicions in the cluster", "0", [str(visit.suspicions) for visit in visits]),
    ):
        table.add_row(label, *texts, wanted)
    Console().print(table)


def main() -> int:
    """Print the figures. Return 1 if the cluster misbehaved, but not if it was slow."""
    parser = argparse.ArgumentParser(prog="python -m bench monitors")
    parser.add_argument("--crowd", type=int, default=10_000, help="monitors of the second round")
    given = parser.parse_args()
    lift_file_limit()
    block = 32 + os.getpid() % 64
    with running(SWIMNOMAD, AGENTS, block) as agents:
        for agent in agents[1:]:
            http_join(agent.host, agents[0].host)
        wait_until("all see all", lambda: all(a.members_seen() >= AGENTS for a in agents))
        basis = psutil.Process(agents[0].process.pid).memory_info().rss / 1e6
        visits = [
            trio.run(visited, agents, visit, f"127.{block + 64}", basis)
            for visit in (Visit(MONITORS, "debug"), Visit(given.crowd, "info"))
            if visit.wanted
        ]
    show(visits)
    is_quiet = not any(visit.suspicions for visit in visits)
    return 0 if is_quiet else 1


if __name__ == "__main__":
    raise SystemExit(main())
