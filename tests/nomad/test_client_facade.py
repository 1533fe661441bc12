"""Which requests a client agent handles locally and which it forwards to servers."""

import json
import random
from pathlib import Path
from typing import Any

import msgspec
import pytest

from swimnomad.base.names import Address
from swimnomad.errors import OperationError
from swimnomad.live.http.app import create_app
from swimnomad.nomad.agent import Agent
from swimnomad.nomad.api.agents import AgentHost, AgentMonitor, AgentProfile
from swimnomad.nomad.api.status import StatusPing
from swimnomad.nomad.client.node import ClientNode
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import ClientConfig, HttpConfig
from swimnomad.nomad.interfaces.remote import RemoteStreamFailed
from swimnomad.nomad.state.commands import RegisterNode
from tests.agent_world import NAMES, AgentWorld
from tests.live.http.asgi_client import call
from tests.live.http.http_support import server
from tests.nomad.consensus_fakes import apply
from tests.nomad.request_support import region
from tests.nomad.state.state_support import node, uuid

VECTORS = Path(__file__).parent.parent / "vectors" / "nomad-rpc.json"

SERVER = "127.0.61.1:4647"


def client_in(world: AgentWorld, *servers: str, debug: bool = True, **fields: Any) -> Agent:
    """Return a client-only agent for the first node."""
    config = AgentConfig(
        name="c1", client=ClientConfig(enabled=True, servers=servers), enable_debug=debug, **fields
    )
    services = world.start(config).services
    core = ClientNode(node(), config.region, random.Random(0))
    return Agent(config, None, services, node=core)


async def first_piece(agent: Agent, request: AgentMonitor) -> bytes | None:
    async with agent.monitor(request) as pieces:
        async for piece in pieces:
            return piece
    raise AssertionError("no piece")


async def test_client_handles_own_node_requests_locally() -> None:
    client = client_in(AgentWorld())
    for request in (AgentHost(), AgentHost(region="global", node_id=uuid(1).upper())):
        assert (await client.ask(request)).agent_id == uuid(1)
    profile = AgentProfile(node_id=uuid(1), kind="cmdline")
    assert (await client.ask(profile)).agent_id == uuid(1)
    for asked in (AgentMonitor(), AgentMonitor(node_id=uuid(1)), AgentMonitor(server_id="s1")):
        assert await first_piece(client, asked) == b"{}"
    with pytest.raises(RemoteStreamFailed, match=r"^Unknown log level$"):
        await first_piece(client, AgentMonitor(level="loud"))


async def test_client_reports_host_stats() -> None:
    app = create_app(client_in(AgentWorld(), debug=False))
    recorded = next(
        exchange["messages"][1]["decoded"][1]["HostStats"]
        for exchange in json.loads(VECTORS.read_text())
        if exchange["name"] == "agents/ClientStats.Stats"
    )
    for target in ("/v1/client/stats", f"/v1/client/stats?node_id={uuid(1)}"):
        found = (await call(app, "GET", target)).json
        for part in (found, found["Memory"], found["CPU"][0], found["DiskStats"][0]):
            assert list(part) == sorted(part)
        assert set(found) == set(recorded)
        assert set(found["AllocDirStats"]) == set(recorded["AllocDirStats"])
        assert set(found["Memory"]) == set(recorded["Memory"])
        assert set(found["DiskStats"][0]) == set(recorded["DiskStats"][0])
        assert found["CPU"] == [
            {"CPU": "cpu0", "Idle": 75.0, "System": 12.5, "Total": 25.0, "User": 12.5}
        ]


async def test_host_stats_have_cors_headers_for_an_allowed_origin() -> None:
    app = create_app(client_in(AgentWorld(), http=HttpConfig(("http://example.com",))))
    page = {"origin": "http://example.com"}
    answer = await call(app, "GET", "/v1/client/stats", headers=page)
    assert answer.status == 200
    assert answer.headers["access-control-allow-origin"] == "*"
    asking = {**page, "access-control-request-method": "GET"}
    answer = await call(app, "OPTIONS", "/v1/client/stats", headers=asking)
    assert answer.status == 200
    assert "GET" in answer.headers["access-control-allow-methods"]
    answer = await call(app, "GET", "/v1/agent/self", headers=page)
    assert "access-control-allow-origin" not in answer.headers


async def test_server_returns_client_host_stats_or_error() -> None:
    found = await region()
    app = create_app(found.agents[0].agent)

    async def refusal(target: str) -> tuple[int, str]:
        response = await call(app, "GET", f"/v1/client/stats{target}")
        return response.status, response.text

    assert await refusal("") == (400, "No local Node and node_id not provided")
    assert await refusal(f"?node_id={uuid(3)}") == (404, f'Unknown node "{uuid(3)}"')
    flaw = "node lookup failed: index error: UUID must be 36 characters"
    assert await refusal("?node_id=x") == (500, flaw)
    apply(found.state, RegisterNode(node(3, attributes={"nomad.version": "1.0.4"})), 7)
    assert await refusal(f"?node_id={uuid(3)}") == (404, "No path to node")


async def test_client_denies_host_info_without_debug_mode() -> None:
    client = client_in(AgentWorld(), debug=False)
    with pytest.raises(OperationError, match=r"^Permission denied$"):
        await client.ask(AgentHost())


async def test_client_forwards_other_requests_to_servers() -> None:
    world = AgentWorld()
    one = world.start(msgspec.structs.replace(server(1), enable_debug=True))
    client = client_in(world, SERVER)
    answers: list[int] = []
    client.on_answer = lambda: answers.append(1)
    await client.ask_servers(StatusPing())
    assert not answers
    name = one.agent.config.member_name
    asked = AgentHost(region="global", server_id=name)
    assert (await client.ask(asked)).agent_id == name
    assert (await client.ask(AgentProfile(region="global", kind="cmdline"))).agent_id == name
    assert len(answers) == 2
    await client.set_servers([SERVER])
    assert len(answers) == 3
    with pytest.raises(OperationError, match="404,Unknown node"):
        await client.ask(AgentHost(region="global", node_id=uuid(2)))


async def test_client_without_servers_cannot_reach_other_nodes() -> None:
    client = client_in(AgentWorld())
    with pytest.raises(RemoteStreamFailed, match=r"^no servers$"):
        await first_piece(client, AgentMonitor(node_id=uuid(2)))
    client.pass_over_server()  # the server list is empty
    with pytest.raises(OperationError, match=r"^no servers$"):
        await client.ask_servers(StatusPing())


async def test_servers_from_heartbeat_replace_configured_servers() -> None:
    client = client_in(AgentWorld(), SERVER)
    new = (Address("127.0.61.2", 4647), Address("127.0.61.3", 4647))
    client.use_servers(new)
    assert await client.servers() == ["127.0.61.2:4647", "127.0.61.3:4647"]
    first = client._known.known[0]
    client.pass_over_server()
    assert client._known.known[1] == first


async def test_server_names_are_re_resolved_when_all_are_unreachable(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    world = AgentWorld()
    world.start(server(1))
    client = client_in(world, "servers.test")
    with pytest.raises(OperationError, match=r"^no servers$"):
        await client.ask_servers(StatusPing())  # the name does not resolve yet
    monkeypatch.setitem(NAMES, "servers.test", ["127.0.61.7", SERVER.partition(":")[0]])
    await client.ask_servers(StatusPing())
    assert await client.servers() == [SERVER, "127.0.61.7:4647"]
    # All servers have moved, so the addresses from heartbeats are stale.
    client.use_servers([Address("127.0.61.8", 4647)])
    await client.ask_servers(StatusPing())


async def test_agent_stats_include_client_section() -> None:
    """self-13"""
    client = client_in(AgentWorld(), SERVER)
    assert await client.servers() == [SERVER]
    found = client.describe_self()
    stats = found["stats"]
    assert isinstance(stats, dict)
    assert set(stats) == {"runtime", "client"}
    assert stats["client"] == {
        "node_id": uuid(1),
        "known_servers": SERVER,
        "num_allocations": "0",
        "last_heartbeat": stats["client"]["last_heartbeat"],
        "heartbeat_ttl": "0s",
    }
