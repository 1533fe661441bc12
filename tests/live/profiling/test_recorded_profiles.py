"""Compare our profile and metrics responses with those recorded from real Nomad agents.

The agents mirror the recorded ones. `dev1` has both roles. `d1`, `dc1n` and `dc2n` are a server and
two clients. Debugging is disabled on `dc2n` and on all agents not listed here.
"""

import json
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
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

VECTORS = json.loads((Path(__file__).parents[2] / "vectors/nomad-profiles.json").read_text())
EXCHANGES: list[dict[str, Any]] = VECTORS["exchanges"]
PATIENCE = 60.0

GROUPS = {
    "both roles": ["dev1"],
    "open to debugging": ["d1", "dc1n", "dc2n"],
    "closed": ["s1", "c1", "e1", "ec1"],
}
SERVER_OF = {"dc1n": "d1", "dc2n": "d1", "c1": "s1", "ec1": "e1"}
STAND_INS = {"s2": "s1", "s3": "s1", "nl1": "s1", "g1": "s1", "gc1": "c1"}
"""Maps recorded agents to substitutes with the same configuration."""

HEADERS = ("content-type", "content-disposition", "location", "vary", "x-content-type-options")


def config_of(name: str, agents: dict[str, LiveAgent]) -> AgentConfig:
    """Return an agent's configuration; a client's server must be started first."""
    is_open = name in ("d1", "dc1n")
    region = "eu" if name in ("e1", "ec1") else "global"
    if name == "dev1":
        config = msgspec.structs.replace(dev_config(), name=name, bind_addr=fresh_host())
        return msgspec.structs.replace(config, ports=Ports(0, 0, 0))
    if name in SERVER_OF:
        config = client_config(name, [str(agents[SERVER_OF[name]].config.advertised("rpc"))])
        return msgspec.structs.replace(config, region=region, dev_mode=True, enable_debug=is_open)
    block = ServerConfig(enabled=True, bootstrap_expect=1)
    quick = {"server.raft_multiplier": 0.2}
    return server_config(name, region, server=block, foreign=quick, enable_debug=is_open)


def is_ready(agent: LiveAgent, server: LiveAgent) -> bool:
    """Return whether the server is the leader and the agent's node, if any, is registered."""
    assert server.raft is not None
    if not server.raft.consensus.is_ready or agent.client is None:
        return server.raft.consensus.is_ready
    node = server.raft.state.node(agent.client.node.node.id)
    return node is not None and node.status == "ready"


@asynccontextmanager
async def agents_of(names: list[str]) -> AsyncIterator[dict[str, LiveAgent]]:
    """Start the agents, wait for leaders and registrations, and return the agents by name."""
    agents: dict[str, LiveAgent] = {}
    async with AsyncExitStack() as stack:
        for name in names:
            agents[name] = await stack.enter_async_context(open_agent(config_of(name, agents)))
        for name, agent in agents.items():
            await until(partial(is_ready, agent, agents[SERVER_OF.get(name, name)]))
            if agent.endpoint is not None and name != names[0]:
                address = str(agent.endpoint.address)
                assert (await agents[names[0]].facade.join([address])).joined == 1
        yield agents


def with_our_ids(text: str, agents: dict[str, LiveAgent]) -> str:
    """Replace the recorded IDs in a text with our agents' IDs."""
    for recorded, identifier in VECTORS["nodes"].items():
        agent = agents.get(STAND_INS.get(recorded, recorded))
        if agent is not None and agent.client is not None:
            text = text.replace(identifier, agent.client.node.node.id)
    for recorded, identifier in VECTORS["servers"].items():
        if (agent := agents.get(recorded)) is not None and agent.core is not None:
            text = text.replace(identifier, agent.core.serf.local_member.tags["id"])
    return text.replace("s3.global", "s1.global")


def difference(
    recorded: dict[str, Any], answer: httpx.Response, agents: dict[str, LiveAgent]
) -> str:
    """Describe the difference from the recording, ignoring volatile values; empty if none."""
    if answer.status_code != recorded["status"]:
        return f"status {answer.status_code} and not {recorded['status']}: {answer.text[:80]}"
    expected = {name.lower(): value for name, value in recorded["headers"].items()}
    for name in HEADERS:
        if answer.headers.get(name) != expected.get(name):
            return f"{name} {answer.headers.get(name)!r} and not {expected.get(name)!r}"
    match recorded["body_kind"]:
        case "text" if answer.text != with_our_ids(recorded["body"], agents):
            return f"{answer.text!r} and not {recorded['body']!r}"
        case "keys" if sorted(answer.json()) != recorded["body"]:
            return f"{sorted(answer.json())}"
        case "beginning" if answer.text.split()[0] != recorded["body"].split()[0]:
            return f"begins with {answer.text[:40]!r}"
        case "base64" | "binary-cut" if not answer.content:
            return "nothing"
    return ""


@pytest.mark.parametrize("names", GROUPS.values(), ids=GROUPS)
@pytest.mark.real_clock
async def test_profile_and_metrics_responses_match_recording(names: list[str]) -> None:
    """pprof-2, pprof-3, pprof-8, pprof-11, pprof-12, pprof-15, pprof-17, status-12"""
    asked = [one for one in EXCHANGES if STAND_INS.get(one["node"], one["node"]) in names]
    assert asked
    differences = {}
    with trio.fail_after(PATIENCE):
        async with agents_of(names) as agents, httpx.AsyncClient(trust_env=False) as client:
            for exchange in asked:
                agent = agents[STAND_INS.get(exchange["node"], exchange["node"])]
                request = exchange["request"]
                query = with_our_ids(request["query"], agents)
                answer = await client.request(
                    request["method"],
                    f"{agent.http_url}{request['path']}{'?' * bool(query)}{query}",
                    headers={"accept-encoding": "identity"} | request["headers"],
                    timeout=PATIENCE,
                )
                if found := difference(exchange["response"], answer, agents):
                    differences[exchange["name"]] = found
    assert not differences


def test_every_recorded_agent_has_a_stand_in() -> None:
    known = {name for names in GROUPS.values() for name in names}
    assert {STAND_INS.get(one["node"], one["node"]) for one in EXCHANGES} <= known
