"""Agents for the recorded setups, built from the recorded configuration files."""

import json
import random
from pathlib import Path
from typing import Any

from starlette.applications import Starlette

from swimnomad.live.http.app import create_app
from swimnomad.nomad.api.operators import AutopilotConfig
from swimnomad.nomad.client.node import ClientNode
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.load import load_config
from swimnomad.nomad.interfaces.raft_api import RaftStatus
from swimnomad.nomad.routing.replicated import Replicated
from swimnomad.nomad.state.commands import RegisterNode, SetAutopilot, SetNodeStatus
from swimnomad.nomad.state.store import StateStore
from tests.agent_world import AgentWorld, SimAgent
from tests.nomad.consensus_fakes import LoneRaft, WatchedState, apply, replicated
from tests.nomad.state.state_support import node

VECTORS = json.loads((Path(__file__).parents[2] / "vectors" / "nomad-http.json").read_text())

RECORDED_DEFAULTS = {"server.raft_protocol": 2}
"""The defaults of Nomad 1.0.4 that differ from ours."""
SETUPS = {
    "dev": ["dev1"],
    "cluster3": ["s1", "s2", "s3", "c1"],
    "server-without-leader": ["nl1"],
    "gossip-encrypted": ["k1", "k2"],
    "response-headers": ["hd1"],
    "federation": ["g1", "e1", "gc1", "ec1"],
    "client-without-servers": ["lone"],
    "tls": ["t1", "t2", "tc1"],
}

LEADERS = {"dev1", "s2", "k1", "hd1", "g1", "e1", "t1"}
"""The region leaders in the recording; nl1 never reaches its bootstrap quorum."""

Agents = dict[str, tuple[SimAgent, Starlette]]
"""A setup's agents and their HTTP APIs, by node name."""

AUTOPILOT_SET_AT, NODES_REGISTERED_AT, NODES_READY_AT = 4, 7, 9
"""Raft indexes of these events in the recording."""

_configs: dict[str, list[AgentConfig]] = {}
"""Parsed configurations by set-up; they are immutable, so tests can share them."""


def recorded_config(name: str, folder: Path, *, dev: bool = False) -> AgentConfig:
    """Return the configuration of a recorded agent."""
    path = folder / f"{name}.hcl"
    path.write_text(VECTORS["agents"][name].replace("<data_dir>", "/var/lib/nomad"))
    # Unlike our agent by default, Nomad answers the pages of all sites.
    flags = {**RECORDED_DEFAULTS, "http.allowed_origins": ("*",)}
    return load_config([str(path)], flags, dev=dev).config


async def start_setup(setup: str, folder: Path, *, joined: bool = True) -> Agents:
    """Start the agents of a set-up, with the recorded leader in each region."""
    world = AgentWorld(f"recorded {setup}")
    if setup not in _configs:
        _configs[setup] = [recorded_config(n, folder, dev=setup == "dev") for n in SETUPS[setup]]
    configs = _configs[setup]
    rafts = _rafts_of(configs)
    agents: Agents = {}
    for config in configs:
        kept = _state_of_server(config, rafts, world)
        agent = world.start(config, None, kept, _node_of(config))
        agents[config.name] = agent, create_app(agent.agent)
    servers = [agent for agent, _ in agents.values() if agent.core is not None]
    if joined:
        await world.join(*servers)
    for agent, _ in agents.values():
        config = agent.agent.config
        if config.client.enabled and config.region in rafts:  # as after a heartbeat reply
            agent.agent.use_servers([peer.address for peer in rafts[config.region].configuration])
    return agents


def _rafts_of(configs: list[AgentConfig]) -> dict[str, LoneRaft]:
    """Return each region leader's Raft instance, with the region's nodes registered."""
    rafts: dict[str, LoneRaft] = {}
    for leader in configs:
        if leader.name in LEADERS:
            region = [one for one in configs if one.region == leader.region]
            others = [one for one in region if one.server.enabled and one != leader]
            voters = [one.advertised("rpc") for one in (leader, *others)]
            rafts[leader.region] = raft = LoneRaft.at(*voters, state=StateStore())
            apply(raft.state, SetAutopilot(AutopilotConfig()), AUTOPILOT_SET_AT)
            for one in region:
                if core := _node_of(one):
                    apply(raft.state, RegisterNode(core.node), NODES_REGISTERED_AT)
                    ready = SetNodeStatus(core.node.id, "ready", core.node.status_updated_at)
                    apply(raft.state, ready, NODES_READY_AT)
    return rafts


def _state_of_server(
    config: AgentConfig, rafts: dict[str, LoneRaft], world: AgentWorld
) -> Replicated | None:
    """Return a server's copy of the region state; None for a client or without a leader."""
    leading = rafts.get(config.region)
    if leading is None or not config.server.enabled:
        return None
    raft = leading
    if config.name not in LEADERS:
        raft = LoneRaft(
            leading.state,
            leads=False,
            leader=leading.leader,
            configuration=leading.configuration,
            status=RaftStatus(last_contact=0.05),
        )
    return replicated(raft, WatchedState(raft.state, world.world.run_for))


def _node_of(config: AgentConfig) -> ClientNode | None:
    """Return a client's node."""
    if not config.client.enabled:
        return None
    registered = node(
        1,
        id=VECTORS["ids"].get(config.name, node(1).id),
        name=config.name,
        datacenter=config.datacenter,
        http_addr=str(config.advertised("http")),
    )
    return ClientNode(registered, config.region, random.Random(0), dev_mode=config.dev_mode)


def exchanges() -> list[dict[str, Any]]:
    """Every recorded exchange."""
    found = VECTORS["exchanges"]
    assert isinstance(found, list)
    return found
