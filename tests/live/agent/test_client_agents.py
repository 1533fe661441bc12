"""Client registration, heartbeats, failover and reverse RPC with live servers on loopback."""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, cast

import msgspec
import pytest
import trio

from swimnomad.base.names import Address
from swimnomad.errors import OperationError
from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.nomad.api.agents import AgentHost, AgentMonitor, AgentProfile, ClientStatsStats
from swimnomad.nomad.api.nodes import Node
from swimnomad.nomad.api.operators import SystemGarbageCollect
from swimnomad.nomad.api.status import StatusHasNodeConn, StatusLeader
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import ServerConfig, ServerJoin
from swimnomad.nomad.routing.node_reach import NodeReach
from swimnomad.nomad.state.records import DOWN, READY
from swimnomad.nomad.stats import Stats
from tests.helpers import dev_config
from tests.live.live_support import fresh_host, until
from tests.live.rpc_clusters import client_config, server_config

TTL, GRACE = 1.0, 1.0
FAST = {
    "server.min_heartbeat_ttl": TTL,
    # A busy machine may cause an election, and a new leader's default TTL is five minutes.
    "server.failover_heartbeat_ttl": 2 * TTL,
    "server.heartbeat_grace": GRACE,
}
ELECTION = 5.0
"""Longest election to expect on a busy machine, in seconds."""
PATIENCE = 30.0

pytestmark = [pytest.mark.live, pytest.mark.usefixtures("fast_monitors")]


def rpc_of(agent: LiveAgent) -> Address:
    return agent.config.advertised("rpc")


class Servers:
    """Servers that can be stopped individually."""

    def __init__(self) -> None:
        self.agents: list[LiveAgent] = []
        self._ends: dict[Address, tuple[trio.Event, trio.Event]] = {}

    async def run(
        self, config: AgentConfig, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED
    ) -> None:
        """Run another server until it is stopped."""
        stop, stopped = trio.Event(), trio.Event()
        async with open_agent(config) as agent:
            self.agents.append(agent)
            self._ends[rpc_of(agent)] = stop, stopped
            await agent.facade.join([str(one.config.bind("serf")) for one in self.agents])
            task_status.started()
            await stop.wait()
        stopped.set()

    async def end(self, address: Address) -> None:
        """Stop a server without a graceful leave."""
        stop, stopped = self._ends[address]
        stop.set()
        await stopped.wait()
        self.agents = [agent for agent in self.agents if rpc_of(agent) != address]


@asynccontextmanager
async def servers(count: int) -> AsyncIterator[Servers]:
    """Start `count` servers and wait for a leader."""
    block = ServerConfig(enabled=True, bootstrap_expect=count)
    # A single server cannot lose its quorum, so short Raft timeouts are safe on a busy machine.
    foreign = FAST | {"server.raft_multiplier": 0.2 if count == 1 else 1}
    region = Servers()
    with trio.fail_after(2 * PATIENCE):
        async with trio.open_nursery() as nursery:
            for number in range(1, count + 1):
                config = server_config(
                    f"s{number}", server=block, foreign=foreign, enable_debug=True
                )
                await nursery.start(region.run, config)
            await until(
                lambda: any(one.raft and one.raft.consensus.is_ready for one in region.agents)
            )
            yield region
            nursery.cancel_scope.cancel()


def client_of(known: Sequence[LiveAgent], name: str = "c1", **changes: object) -> AgentConfig:
    """Return a client configuration without staggering delays."""
    basis = client_config(name, [str(rpc_of(agent)) for agent in known])
    return msgspec.structs.replace(basis, dev_mode=True, enable_debug=True, **changes)


def id_of(client: LiveAgent) -> str:
    assert client.client is not None
    return client.client.node.node.id


def seen_by(agent: LiveAgent, node_id: str) -> Node:
    assert agent.raft is not None
    return agent.raft.state.node(node_id) or Node()


def statuses(agents: Sequence[LiveAgent], node_id: str) -> set[str]:
    return {seen_by(agent, node_id).status for agent in agents}


def stats_of(agent: LiveAgent) -> Stats:
    stats: Any = agent.facade.describe_self()["stats"]
    return cast(Stats, stats)


async def until_ready(agents: Sequence[LiveAgent], node_id: str) -> None:
    await until(lambda: statuses(agents, node_id) == {READY})


async def test_client_becomes_ready_then_down_and_can_be_purged() -> None:
    """status-13, client-node-7, client-node-11, servers-11"""
    async with servers(2) as region:
        agents = region.agents
        async with open_agent(client_of(agents)) as client:
            node_id = id_of(client)
            await until_ready(agents, node_id)
            assert client.client is not None
            node = client.client.node
            await until(lambda: sorted(client.facade._known.known) == sorted(map(rpc_of, agents)))
            assert TTL <= node.heartbeat_ttl <= 2 * TTL
            stats = stats_of(client)["client"]
            assert stats["node_id"] == node_id
            assert stats["known_servers"] == ",".join(sorted(str(rpc_of(a)) for a in agents))
            assert stats["heartbeat_ttl"].startswith("1.") or stats["heartbeat_ttl"] == "2s"
            found = seen_by(agents[0], node_id)
            assert found.http_addr == str(client.http)
            assert found.attributes is not None
            assert found.attributes["nomad.version"]
            # A manual server list lasts only until the next heartbeat reply lists all servers.
            await client.facade.set_servers([str(rpc_of(agents[0]))])
            await until(lambda: sorted(client.facade._known.known) == sorted(map(rpc_of, agents)))
        stopped = trio.current_time()
        await until(lambda: statuses(agents, node_id) == {DOWN})
        assert trio.current_time() - stopped < 2 * TTL + GRACE + ELECTION
        assert [e.message for e in seen_by(agents[0], node_id).events or ()][-1] == (
            "Node heartbeat missed"
        )
        await agents[1].facade.ask(SystemGarbageCollect(region="global"))
        await until(lambda: statuses(agents, node_id) == {""})


async def test_client_heartbeats_to_another_server_before_ttl_expires() -> None:
    async with servers(3) as region, open_agent(client_of(region.agents)) as client:
        node_id = id_of(client)
        await until_ready(region.agents, node_id)
        await until(lambda: len(client.facade._known.known) == 3)
        first = client.facade._known.known[0]
        leads = next(a.raft.consensus.leads for a in region.agents if a.raft and rpc_of(a) == first)
        # Heartbeats need a leader, and each new leader resets every node's deadline.
        longest = GRACE + ELECTION * leads
        await region.end(first)
        assert client.client is not None
        node, heard = client.client.node, set[float]()

        def has_heartbeats() -> bool:
            now = trio.current_time()
            heard.add(round(now - node.since_heartbeat(now), 3))
            assert node.since_heartbeat(now) < node.heartbeat_ttl + longest
            return len(heard) >= 4

        await until(has_heartbeats)
        assert statuses(region.agents, node_id) == {READY}
        for agent in region.agents:
            messages = [event.message for event in seen_by(agent, node_id).events or ()]
            assert "Node heartbeat missed" not in messages
        assert client.facade._known.known[0] != first


async def test_client_rpc_is_forwarded_through_any_server() -> None:
    """rpc-28"""
    async with servers(2) as region, open_agent(client_of(region.agents)) as client:
        agents, node_id = region.agents, id_of(client)
        await until_ready(agents, node_id)
        question = StatusHasNodeConn(region="global", node_id=node_id)
        connected = [(await agent.facade.ask(question)).connected for agent in agents]
        assert any(connected)
        for agent in agents:
            host = await agent.facade.ask(AgentHost(region="global", node_id=node_id))
            assert host.agent_id == node_id
            asked_stats = ClientStatsStats(region="global", node_id=node_id)
            stats = (await agent.facade.ask(asked_stats)).host_stats
            assert 0 < stats.memory.used < stats.memory.total
            assert all(0 <= cpu.total <= 100 for cpu in stats.cpus)
            asked = AgentProfile(region="global", node_id=node_id, kind="cmdline")
            assert (await agent.facade.ask(asked)).agent_id == node_id
            with trio.fail_after(PATIENCE):
                async with agent.facade.monitor(
                    AgentMonitor(region="global", node_id=node_id, level="debug")
                ) as pieces:
                    async for piece in pieces:
                        if piece == b"{}":
                            break
        # A client serves its own data and forwards requests for other clients to its servers.
        assert (await client.facade.ask(AgentHost(region="global"))).agent_id == node_id
        async with open_agent(client_of(agents[:1], "c2")) as other:
            await until_ready(agents, id_of(other))
            host = await other.facade.ask(AgentHost(region="global", node_id=node_id))
            assert host.agent_id == node_id
            async with other.facade.monitor(AgentMonitor(node_id=node_id)) as pieces:
                async for _ in pieces:
                    break
            other_id = id_of(other)
        for agent in agents:
            with pytest.raises(OperationError, match="No path to node"):
                await agent.facade.ask(AgentHost(region="global", node_id=other_id))


async def test_client_persists_node_id_in_data_directory(tmp_path: Path) -> None:
    """agent-21"""
    async with servers(1) as region:
        agents = region.agents
        seen = []
        for _ in range(2):
            config = msgspec.structs.replace(
                client_of(agents), dev_mode=False, data_dir=str(tmp_path)
            )
            async with open_agent(config) as client:
                seen.append(id_of(client))
                assert client.client is not None
                node = client.client.node
                await until(lambda node=node: node.is_registered)  # type: ignore[misc]
        assert seen[0] == seen[1]
        assert agents[0].raft is not None
        assert agents[0].raft.state.node_count == 1


async def test_client_discovers_servers_after_late_join() -> None:
    async with servers(1) as region:
        agents = region.agents
        joining = ServerJoin(retry_join=(str(rpc_of(agents[0])),), retry_interval=0.1)
        config = client_of([])
        block = msgspec.structs.replace(config.client, server_join=joining)
        async with open_agent(msgspec.structs.replace(config, client=block)) as client:
            await until_ready(agents, id_of(client))
            assert await client.facade.ask(StatusLeader(region="global")) == str(rpc_of(agents[0]))


async def test_combined_client_server_agent_registers_with_itself() -> None:
    config = msgspec.structs.replace(
        dev_config(),
        name="d1",
        bind_addr=fresh_host(),
        ports=msgspec.structs.replace(dev_config().ports, http=0, rpc=0, serf=0),
    )
    with trio.fail_after(PATIENCE):
        async with open_agent(config) as agent:
            node_id = id_of(agent)
            await until_ready([agent], node_id)
            host = await agent.facade.ask(AgentHost(region="global", node_id=node_id))
            assert host.agent_id == node_id
            stats = stats_of(agent)
            assert (stats["client"]["node_id"], stats["nomad"]["server"]) == (node_id, "true")
            assert agent.facade._server is not None
            reach: NodeReach = agent.facade._server._reach
            own = await reach.ask(AgentProfile(region="global", node_id=node_id, kind="cmdline"))
            assert own.agent_id == node_id
            async with reach.monitor(AgentMonitor(node_id=node_id)) as pieces:
                async for _ in pieces:
                    break
