"""A region of servers with a fake Raft, for testing request handlers."""

from dataclasses import dataclass
from typing import Any

import msgspec
import pytest

from swimnomad.base.names import Address
from swimnomad.errors import OperationError
from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.config.blocks import AclConfig, Hosts
from swimnomad.nomad.interfaces.raft_api import RaftStatus
from swimnomad.nomad.routing.replicated import Replicated
from swimnomad.nomad.state.store import StateStore
from tests.agent_world import AgentWorld, SimAgent
from tests.live.http.http_support import server
from tests.nomad.consensus_fakes import LoneRaft, WatchedState, replicated

ADDRESSES = tuple(Address(f"127.0.61.{number}", 4647) for number in (1, 2, 3))


@dataclass
class Region:
    """Servers s1 (the leader), s2, … that share one state."""

    world: AgentWorld
    agents: list[SimAgent]
    rafts: list[LoneRaft]
    kept: list[Replicated]

    @property
    def state(self) -> StateStore:
        """The shared state."""
        return self.rafts[0].state

    @property
    def watch(self) -> WatchedState:
        """The leader's watch."""
        watch = self.kept[0].watch
        assert isinstance(watch, WatchedState)
        return watch

    async def ask(self, request: Request[Any], at: int = 1) -> Any:
        """Send a request to the n-th server."""
        return await self.agents[at - 1].agent.ask(request)

    async def refusal(self, request: Request[Any], at: int = 1) -> str:
        """Return the n-th server's error message for a rejected request."""
        with pytest.raises(OperationError) as caught:
            await self.ask(request, at)
        return str(caught.value)


async def region(
    count: int = 1,
    *,
    raft_protocol: int = 2,
    advertise: Hosts | None = None,
    enforced: bool = False,
    debug: bool = False,
    **fields: Any,
) -> Region:
    """Return a region of servers that know each other; `fields` are passed to `Replicated`.

    ACLs are enforced only if `enforced` is true.
    """

    world, state = AgentWorld(), StateStore()
    addresses = ADDRESSES[:count]
    agents, rafts, kept = [], [], []
    for number in range(1, count + 1):
        raft = LoneRaft.at(*addresses, state=state)
        if number > 1:
            raft.leads, raft.status = False, RaftStatus(last_contact=0.02, last_log_index=5)
        watch = WatchedState(state, world.world.run_for)
        each = replicated(raft, watch, **fields)
        config = server(number, expect=count)
        block = msgspec.structs.replace(config.server, raft_protocol=raft_protocol)
        config = msgspec.structs.replace(
            config,
            server=block,
            advertise=advertise or config.advertise,
            enable_debug=debug,
        )
        config = msgspec.structs.replace(config, acl=AclConfig(enforced=enforced))
        agent = world.start(config, None, each)
        watch.sleep = agent.services.sleep
        agents.append(agent)
        rafts.append(raft)
        kept.append(each)
    if count > 1:
        await world.join(*agents)
    else:
        world.world.run_for(0.1)
    return Region(world, agents, rafts, kept)
