"""Restarting all servers of a region, on loopback sockets."""

from pathlib import Path

import msgspec
import pytest
import trio

from swimnomad.errors import OperationError
from swimnomad.live.agent.agent import LiveAgent
from swimnomad.nomad.api.acl import ACLBootstrap
from swimnomad.nomad.api.status import StatusMembers
from swimnomad.nomad.config.blocks import AclConfig
from tests.live.agent.test_raft_agents import expecting, known_leader, region_of
from tests.live.live_support import until


@pytest.mark.live
async def test_first_response_after_restart_recognizes_tokens(tmp_path: Path) -> None:
    configs = [
        msgspec.structs.replace(expecting(3, name, tmp_path), acl=AclConfig(enabled=True))
        for name in ("s1", "s2", "s3")
    ]
    async with region_of(configs) as agents:
        await until(lambda: known_leader(agents) is not None)
        made = await agents[0].facade.ask(ACLBootstrap(region="global"))
        secret = made.tokens[0].secret_id
        # Raft stores the addresses, so reuse them.
        configs = [agent.config for agent in agents]
    refusals: list[str] = []
    async with region_of(configs) as agents, trio.open_nursery() as nursery:
        for agent in agents:

            async def ask(agent: LiveAgent = agent) -> None:
                while True:
                    try:
                        found = await agent.facade.ask(StatusMembers(token=secret))
                    except OperationError as error:
                        refusals.append(str(error))
                        await trio.sleep(0.01)
                        continue
                    assert found.members
                    return

            nursery.start_soon(ask)
    assert all("No cluster leader" in words for words in refusals), refusals
