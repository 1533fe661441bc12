"""A region through the HTTP API: leadership, durability and Raft membership."""

import json
import shutil
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import httpx
import msgspec
import pytest
import trio

from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import AclConfig, GossipConfig, ServerConfig
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.protocol.serf.events import Status
from swimnomad.protocol.serf.inputs import SerfInput
from swimnomad.protocol.swim.effects import Effect
from tests.live.rpc_clusters import server_config
from tests.live.server_processes import until

VECTORS = Path(__file__).parents[2] / "vectors" / "nomad-transitions.json"
EXPECTED = 3
NAMES = ("s1", "s2", "s3")
FOREIGN = {
    "server.raft_multiplier": 0.2,
    "autopilot.cleanup_dead_servers": False,
}
# The profile sends a leave intent only twice. If one peer gets both copies, the other can learn of
# the departure first, and never lists the member as leaving.
GOSSIP = GossipConfig(profile="local", retransmit_mult=8)


class Server:
    """A server that can be stopped and restarted with the same data and address."""

    def __init__(self, config: AgentConfig) -> None:
        self.config = config
        self.agent: LiveAgent | None = None
        self._stop = trio.Event()
        self._stopped = trio.Event()

    @property
    def running(self) -> LiveAgent:
        assert self.agent is not None
        return self.agent

    @property
    def rpc(self) -> str:
        return str(self.config.advertised("rpc"))

    async def run(self, *, task_status: trio.TaskStatus[None]) -> None:
        self._stop, self._stopped = trio.Event(), trio.Event()
        try:
            async with open_agent(self.config) as self.agent:
                self.config = msgspec.structs.replace(self.config, ports=self.agent.config.ports)
                task_status.started()
                await self._stop.wait()
        finally:
            self.agent = None
            self._stopped.set()

    async def stop(self) -> None:
        """Stop without a graceful leave."""
        self._stop.set()
        await self._stopped.wait()


class Region:
    """Servers and an HTTP client for them."""

    def __init__(
        self, servers: Sequence[Server], client: httpx.AsyncClient, nursery: trio.Nursery
    ) -> None:
        self.servers = servers
        self._client, self._nursery = client, nursery

    @property
    def running(self) -> list[Server]:
        return [server for server in self.servers if server.agent is not None]

    async def start(self, server: Server) -> None:
        """Start a server and join it to the running ones."""
        others = self.running
        await self._nursery.start(server.run)
        if others:
            seeds = [str(other.running.config.bind("serf")) for other in others]
            assert (await server.running.facade.join(seeds)).joined == len(seeds)

    async def get(self, server: Server, path: str) -> Any:
        answer = await self._client.get(server.running.http_url + path)
        assert answer.status_code == 200, answer.text
        return answer.json()

    async def put(self, server: Server, path: str, body: object = None) -> httpx.Response:
        return await self._client.put(server.running.http_url + path, json=body)

    async def leader(self) -> Server:
        """Wait until all running servers agree on a running leader, and return it."""
        while True:
            named = {await self.get(server, "/v1/status/leader?stale") for server in self.running}
            for server in self.running:
                if named == {server.rpc}:
                    return server
            await trio.sleep(0.1)

    async def put_token(self, server: Server, name: str) -> None:
        answer = await self.put(server, "/v1/acl/token", {"Name": name, "Type": "management"})
        assert answer.status_code == 200, answer.text

    async def tokens(self, server: Server) -> list[str]:
        return sorted(token["Name"] for token in await self.get(server, "/v1/acl/tokens?stale"))

    async def until_tokens(self, names: list[str]) -> None:
        """Wait until all running servers have these tokens."""

        async def all_have() -> bool:
            return all([await self.tokens(server) == names for server in self.running])

        await until(all_have, every=0.1)

    async def peers(self, server: Server) -> set[str]:
        """Return a server's Raft peer addresses from a stale read."""
        found = await self.get(server, "/v1/operator/raft/configuration?stale")
        return {server["Address"] for server in found["Servers"] or ()}  # null before bootstrap

    async def until_peers(self, expected: Sequence[Server]) -> None:
        """Wait until all running servers list these peers."""
        wanted = {server.rpc for server in expected}

        async def all_show() -> bool:
            return all([await self.peers(server) == wanted for server in self.running])

        await until(all_show, every=0.1)


@asynccontextmanager
async def region(data_dir: Path) -> AsyncIterator[Region]:
    """Start three servers with `bootstrap_expect = 3`."""
    servers = [
        Server(
            server_config(
                name,
                server=ServerConfig(enabled=True, bootstrap_expect=EXPECTED),
                data_dir=str(data_dir / name),
                foreign=FOREIGN,
                gossip=GOSSIP,
                acl=AclConfig(enabled=True, enforced=False),
            )
        )
        for name in NAMES
    ]
    async with (
        httpx.AsyncClient(timeout=20.0, trust_env=False, verify=False) as client,
        trio.open_nursery() as nursery,
    ):
        made = Region(servers, client, nursery)
        with trio.fail_after(60):
            for server in servers:
                await made.start(server)
            await made.leader()
            yield made
        nursery.cancel_scope.cancel()


@pytest.mark.live
async def test_writes_survive_leader_loss_full_restart_and_peers_json_recovery(
    tmp_path: Path,
) -> None:
    async with region(tmp_path) as found:
        leader = await found.leader()
        follower = next(server for server in found.servers if server is not leader)
        await found.put_token(follower, "forwarded")
        await leader.stop()
        second = await found.leader()
        assert second is not leader
        await found.put_token(second, "second")
        await found.start(leader)
        await found.leader()
        peers_by_name = [server.rpc for server in found.servers]
        assert await found.get(leader, "/v1/status/peers?stale") == peers_by_name
        for server in found.servers:
            await server.stop()
        for server in found.servers:
            await found.start(server)
        last = await found.leader()
        await found.put_token(last, "third")
        await found.until_tokens(["forwarded", "second", "third"])

        survivor, *lost = found.servers
        for server in found.servers:
            await server.stop()
        for server in lost:
            shutil.rmtree(server.config.data_dir)
        peers = trio.Path(survivor.config.data_dir, "server", "raft", "peers.json")
        own_id = await trio.Path(survivor.config.data_dir, "server", "node-id").read_text()
        await peers.write_text(json.dumps([{"id": own_id, "address": survivor.rpc}]))
        await found.start(survivor)
        assert await found.leader() is survivor
        assert not await peers.exists()
        await found.put_token(survivor, "after")
        # Empty servers at the old addresses must join the recovered region, not bootstrap.
        for server in lost:
            await found.start(server)
        await found.until_peers(found.servers)
        await found.until_tokens(["after", "forwarded", "second", "third"])


class Watch:
    """Records how two servers' view of the third changes, checking after every input."""

    def __init__(self, watchers: Sequence[Server]) -> None:
        self.changes: dict[str, list[str]] = {}
        for server in watchers:
            core = server.running.core
            assert core is not None
            changes = self.changes[server.config.name] = []
            self._observe(core, changes)

    def _observe(self, core: NomadCore, changes: list[str]) -> None:
        handle = core.handle

        def note() -> None:
            status = core.serf.members["s3.global"].status.text
            if changes[-1:] != [status]:
                changes.append(status)

        def handle_and_note(incoming: SerfInput, now: float) -> list[Effect]:
            effects = handle(incoming, now)
            note()
            return effects

        note()
        setattr(core, "handle", handle_and_note)  # noqa: B010 - a method, as mypy sees it

    async def until(self, status: str) -> None:
        """Wait until both servers have this view."""

        async def is_seen() -> bool:
            return all(changes[-1:] == [status] for changes in self.changes.values())

        await until(is_seen)


async def force_live_server_out(found: Region) -> None:
    """Force-leave s3, which refutes it. The transient status was not recorded."""

    def claims() -> set[tuple[Status, int]]:
        cores = [server.running.core for server in found.running]
        members = [core.serf.members["s3.global"] for core in cores if core is not None]
        return {(member.status, member.status_ltime) for member in members}

    before = max(ltime for _, ltime in claims())
    await found.put(found.servers[0], "/v1/agent/force-leave?node=s3.global")

    async def is_refuted() -> bool:
        (status, ltime), *differing = claims()
        return status is Status.ALIVE and ltime > before and not differing

    await until(is_refuted)


@pytest.mark.live
@pytest.mark.slow
async def test_member_transitions_match_recording_and_update_raft_peers(tmp_path: Path) -> None:
    """members-8, members-9, force-leave-4"""
    (run,) = json.loads(VECTORS.read_text())["runs"]
    async with region(tmp_path) as found:
        *others, third = found.servers
        await force_live_server_out(found)
        watch = Watch(others)
        await found.until_peers(found.servers)
        await third.stop()
        await watch.until("failed")
        await found.leader()
        await found.until_peers(found.servers)
        for _ in range(2):
            await found.put(others[0], "/v1/agent/force-leave?node=s3.global")
            await watch.until("left")
            await found.until_peers(others)
        await found.start(third)
        await watch.until("alive")
        await found.until_peers(found.servers)
        await third.running.facade.leave()
        await watch.until("left")
        await third.stop()
        await found.leader()
        await found.until_peers(others)
    for watcher, changes in watch.changes.items():
        assert changes == [
            seen["members"]["s3.global"] for seen in run["seen"] if seen["by"] == watcher
        ]
