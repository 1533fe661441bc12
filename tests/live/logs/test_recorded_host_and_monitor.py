"""Compare our host and monitor responses with those recorded from real Nomad agents.

The agents mirror the recorded ones. `dev1` has both roles. `d1`, `dc1n` and `dc2n` are a server and
two clients, the last with debugging disabled. `s1` and `c1` both have debugging disabled. `g1` and
`e1` are servers in two regions.
"""

import json
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from typing import Any

import httpx
import msgspec
import pytest
import trio

from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import Ports, ServerConfig
from tests.helpers import dev_config
from tests.live.live_support import fresh_host, until
from tests.live.rpc_clusters import client_config, server_config

pytestmark = pytest.mark.live

VECTORS = json.loads((Path(__file__).parents[2] / "vectors/nomad-host-monitor.json").read_text())
EXCHANGES: list[dict[str, Any]] = VECTORS["exchanges"]
STAND_INS = {"s2": "s1"}
QUICK = {"server.raft_multiplier": 0.2}
PATIENCE = 30.0

GROUPS = {
    "both roles": ("dev1",),
    "server and clients": ("d1", "dc1n", "dc2n"),
    "closed to debugging": ("s1", "s2", "c1"),
    "two regions": ("g1",),
    "client without servers": ("lone",),
}


def a_server(name: str, region: str = "global", *, debug: bool = False) -> AgentConfig:
    block = ServerConfig(enabled=True, bootstrap_expect=1)
    return server_config(name, region, server=block, foreign=QUICK, enable_debug=debug)


def a_client(name: str, server: LiveAgent, *, debug: bool = False) -> AgentConfig:
    config = client_config(name, [str(server.config.advertised("rpc"))])
    return msgspec.structs.replace(config, dev_mode=True, enable_debug=debug)


@asynccontextmanager
async def agents_of(group: str) -> AsyncIterator[dict[str, LiveAgent]]:
    """Start a group's agents, wait until they are ready, and return them by name."""
    found: dict[str, LiveAgent] = {}
    async with AsyncExitStack() as stack:

        async def start(config: AgentConfig) -> LiveAgent:
            agent = await stack.enter_async_context(open_agent(config))
            found[config.name] = agent
            return agent

        if group == "both roles":
            config = msgspec.structs.replace(
                dev_config(), name="dev1", bind_addr=fresh_host(), ports=Ports(0, 0, 0)
            )
            await start(config)
        elif group == "server and clients":
            server = await start(a_server("d1", debug=True))
            await start(a_client("dc1n", server, debug=True))
            await start(a_client("dc2n", server))
        elif group == "closed to debugging":
            server = await start(a_server("s1"))
            await start(a_client("c1", server))
        elif group == "client without servers":
            await start(msgspec.structs.replace(client_config("lone", []), dev_mode=True))
        else:
            first = await start(a_server("g1"))
            other = await start(a_server("e1", "eu"))
            assert other.endpoint is not None
            assert (await first.facade.join([str(other.endpoint.address)])).joined == 1
        for agent in found.values():
            await until(lambda agent=agent: is_ready(agent, found.values()))  # type: ignore[misc]
        yield found


def is_ready(agent: LiveAgent, all_agents: Any) -> bool:
    """Return whether a server is the leader and is connected to every client."""
    if agent.raft is None:
        return True
    if not agent.raft.consensus.is_ready:
        return False
    return all(
        (node := agent.raft.state.node(one.client.node.node.id)) is not None
        and node.status == "ready"
        for one in all_agents
        if one.client is not None
    )


def ours(text: str, agents: dict[str, LiveAgent]) -> str:
    """Replace the recorded IDs in a text with those of our agents."""
    for name, recorded in VECTORS["nodes"].items():
        if (agent := agents.get(name)) is not None and agent.client is not None:
            text = text.replace(recorded, agent.client.node.node.id)
    for name, recorded in VECTORS["servers"].items():
        if (agent := agents.get(name)) is not None and agent.core is not None:
            text = text.replace(recorded, agent.core.serf.local_member.tags["id"])
    return text


def describe_difference(
    exchange: dict[str, Any], response: httpx.Response, agents: dict[str, LiveAgent]
) -> str:
    """Describe the difference from the recording; empty if there is none."""
    recorded = exchange["response"]
    if response.status_code != recorded["status"]:
        return f"status {response.status_code}, not {recorded['status']}: {response.text[:100]}"
    headers = dict(recorded["headers"])
    if exchange["request"]["path"] == "/v1/agent/monitor" and response.is_error:
        headers["content-type"] = (
            "text/plain; charset=utf-8"  # As in Nomad 1.11.3; 1.0.4 claims JSON.
        )
    for name in ("content-type", "content-encoding", "vary"):
        if response.headers.get(name) != headers.get(name):
            return f"{name}: {response.headers.get(name)!r}"
    wanted = recorded["body"] or ""
    if isinstance(wanted, str):
        wanted = ours(wanted, agents)
        is_same = response.text == wanted or (
            wanted.startswith("{") and response.text.startswith(wanted)
        )
        return "" if is_same else f"{response.text!r} and not {wanted!r}"
    found = response.json()
    if "AgentID" in wanted and found["AgentID"] != ours(wanted["AgentID"], agents):
        return f"answered by {found['AgentID']}"
    return "" if shape(found) == shape(wanted) else f"{shape(found)} and not {shape(wanted)}"


def shape(value: Any) -> Any:
    """Remove the machine-specific values from a host response."""
    data = value.get("HostData", value)
    first = next(one for one in data["Network"] if one["type"] == "IPv4")
    return {
        "keys": (list(value), sorted(data)),
        "network": sorted(first),
        "disk": sorted(next(iter(data["Disk"].values()))),
        "texts": all(isinstance(data[name], str) for name in ("OS", "Hosts", "ResolvConf")),
        "hidden": {data["Environment"].get("VAULT_TOKEN")},
    }


@pytest.mark.parametrize(("group", "names"), GROUPS.items(), ids=GROUPS)
async def test_host_and_monitor_responses_match_recording(
    group: str, names: Sequence[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """host-1, host-2, host-3, host-4, host-5, host-11, host-14, monitor-21"""
    monkeypatch.setenv("VAULT_TOKEN", "s3cret")
    differences = []
    asked = [exchange for exchange in EXCHANGES if exchange["node"] in names]
    assert asked
    with trio.fail_after(PATIENCE):
        async with (
            agents_of(group) as agents,
            httpx.AsyncClient(trust_env=False, verify=False) as client,
        ):
            for exchange in asked:
                agent = agents[STAND_INS.get(exchange["node"], exchange["node"])]
                request = exchange["request"]
                target = f"{request['path']}?{ours(request['query'] or '', agents)}".rstrip("?")
                headers = {"accept-encoding": "identity", **request["headers"]}
                response = await client.request(
                    request["method"], agent.http_url + target, headers=headers
                )
                if difference := describe_difference(exchange, response, agents):
                    differences.append(f"{exchange['name']}: {difference}")
    assert not differences


def test_every_recorded_exchange_is_replayed() -> None:
    assert {one["node"] for one in EXCHANGES} == {
        name for names in GROUPS.values() for name in names
    }
