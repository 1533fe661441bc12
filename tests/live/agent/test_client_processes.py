"""Three servers and two clients as processes: a server freezes and dies, a client dies."""

from __future__ import annotations

import json
import os
import random
import signal
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

import httpx
import psutil
import pytest

from tests.live.server_processes import AgentProcess, Region, client_role, until

TTL_MAX, GRACE, TICK = 2.0, 10.0, 1.0
"""Seconds: servers give TTLs from half of this on, and look once a tick for whose time is up."""
PATIENCE = 90.0
"""Seconds; far more than processes take to start on a machine that does nothing else."""
LOOK_EVERY = 0.2
"""Seconds between two looks; what is waited for takes whole seconds."""

pytestmark = pytest.mark.live


def servers_of(client: AgentProcess) -> set[str]:
    """The servers that a client is connected to."""
    found = psutil.Process(client.pid).net_connections("tcp4")
    return {
        one.raddr.ip
        for one in found
        if one.status == psutil.CONN_ESTABLISHED and one.raddr and one.raddr.port == 4647
    }


class Scene:
    """What servers say of clients."""

    def __init__(self, servers: Sequence[AgentProcess], region: Region) -> None:
        self.servers = list(servers)
        self._region = region

    async def _statuses(self, client: AgentProcess) -> list[str | None]:
        """How each server shows a client; None if it does not answer in time, or not know it."""
        found = []
        for server in self.servers:
            nodes = await self._region.look(server, "/v1/nodes?stale") or []
            found.append(next((n["Status"] for n in nodes if n["Name"] == client.name), None))
        return found

    async def show(self, client: AgentProcess, status: str) -> bool:
        """Whether all servers show a client so."""
        return set(await self._statuses(client)) == {status}

    async def heard_elsewhere(self, client: AgentProcess, than: str) -> float:
        """Return when a client has moved; with the seconds that took. It must stay ready."""

        async def has_moved() -> bool:
            # On a busy machine an answer may be missing: that says nothing of the client.
            assert set(await self._statuses(client)) <= {"ready", None}
            found = await self._region.look(client, "/v1/agent/self")
            if found is None or not servers_of(client) - {than}:
                return False
            return found["stats"]["client"]["last_heartbeat"].endswith("ms")

        return await until(has_moved, TTL_MAX + GRACE, LOOK_EVERY)


@asynccontextmanager
async def scene(directory: Path) -> AsyncIterator[tuple[Scene, list[AgentProcess]]]:
    block = f"127.{random.randint(160, 249)}.{1 + os.getpid() % 250}"
    hosts = [f"{block}.{number}" for number in range(1, 4)]
    server = f"""
        server {{
          enabled = true
          bootstrap_expect = 3
          min_heartbeat_ttl = "{TTL_MAX / 2}s"
          heartbeat_grace = "{GRACE}s"
          server_join {{
            retry_join = {json.dumps(hosts)}
            retry_interval = "500ms"
          }}
        }}
        gossip {{ profile = "local" }}
    """
    servers = [
        AgentProcess(f"s{number}", host, directory / f"s{number}", server)
        for number, host in enumerate(hosts, 1)
    ]
    clients = [
        AgentProcess(
            f"c{number}", f"{block}.{10 + number}", directory / f"c{number}", client_role(hosts)
        )
        for number in (1, 2)
    ]
    try:
        async with httpx.AsyncClient(timeout=5.0, trust_env=False) as asking:
            region = Region(servers, asking)
            for process in servers:
                process.start()
            await region.leader()
            for process in clients:
                process.start()
            yield Scene(servers, region), clients
    finally:
        for process in (*servers, *clients):
            process.kill()


@pytest.mark.long
async def test_a_client_outlives_its_servers_and_is_missed_itself(tmp_path: Path) -> None:
    async with scene(tmp_path) as (seen, (first, second)):
        await until(lambda: seen.show(first, "ready"), PATIENCE, LOOK_EVERY)
        await until(lambda: seen.show(second, "ready"), PATIENCE, LOOK_EVERY)
        # First, since a new leader would give it five minutes.
        second.kill()
        took = await until(lambda: seen.show(second, "down"), PATIENCE, LOOK_EVERY)
        assert took < TTL_MAX + GRACE + TICK + 2.0
        # Often the only one: a client goes to another when servers that join late are news to it.
        asked = servers_of(first)
        frozen = next(server for server in seen.servers if server.host in asked)
        seen.servers.remove(frozen)
        frozen.signal(signal.SIGSTOP)
        assert await seen.heard_elsewhere(first, frozen.host) < TTL_MAX + GRACE
        frozen.signal(signal.SIGCONT)
        others = servers_of(first) - {frozen.host}
        killed = next(server for server in seen.servers if server.host in others)
        seen.servers.remove(killed)
        seen.servers.append(frozen)
        await until(lambda: seen.show(first, "ready"), PATIENCE, LOOK_EVERY)
        killed.kill()
        await until(lambda: seen.show(first, "ready"), PATIENCE, LOOK_EVERY)
        assert await seen.heard_elsewhere(first, killed.host) < TTL_MAX + GRACE
