"""A region for testing third-party tools: two agents, each both server and client."""

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any

import msgspec
import trio

from swimnomad.base.names import Address
from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.nomad.config.blocks import ClientConfig, ServerConfig
from tests.live.live_support import until
from tests.live.rpc_clusters import server_config

LIMIT = 90.0
"""Timeout of a whole test in seconds, with ample margin for a busy machine."""


class Place:
    """An agent and its address."""

    def __init__(self, agent: LiveAgent) -> None:
        self.agent = agent
        assert agent.client is not None
        self.node_id = agent.client.node.node.id
        self.name = agent.config.member_name
        self.rpc = str(agent.config.advertised("rpc"))

    @property
    def url(self) -> str:
        return self.agent.http_url

    @property
    def http(self) -> Address:
        return self.agent.http

    @property
    def serf(self) -> str:
        assert self.agent.endpoint is not None
        return str(self.agent.endpoint.address)

    def leads(self) -> bool:
        """Whether this server leads the region."""
        return self.agent.raft is not None and self.agent.raft.consensus.leads

    def is_ready(self, count: int) -> bool:
        """Return whether there is a leader and enough client nodes are ready."""
        raft = self.agent.raft
        assert raft is not None
        if raft.consensus.leader is None:
            return False
        return len([node for node in raft.state.nodes() if node.status == "ready"]) == count


@asynccontextmanager
async def region(
    count: int = 2,
    seconds: float = LIMIT,
    **changes: Any,
) -> AsyncIterator[list[Place]]:
    """Start a region and wait for a leader and ready nodes.

    The block fails after `seconds`. `changes` override fields of every `AgentConfig`.
    """
    server = ServerConfig(enabled=True, bootstrap_expect=count)
    with trio.fail_after(seconds):
        async with AsyncExitStack() as stack:
            places: list[Place] = []
            for number in range(1, count + 1):
                config = server_config(
                    f"s{number}",
                    server=server,
                    client=ClientConfig(enabled=True),
                    enable_debug=True,
                    **changes,
                )
                config = msgspec.structs.replace(config, dev_mode=True)
                places.append(Place(await stack.enter_async_context(open_agent(config))))
                if number > 1:
                    seeds = [place.serf for place in places[:-1]]
                    assert not (await places[-1].agent.facade.join(seeds)).error
            await until(lambda: all(place.is_ready(count) for place in places))
            yield places
