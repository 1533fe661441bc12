"""Recording from swimnomad agents."""

from __future__ import annotations

import time

import httpx
import pytest

from swimnomad.tools.report.agent_source import AgentSource
from swimnomad.tools.report.following import NotThere
from tests.agent_world import EPOCH
from tests.live.http.http_support import server, several


async def test_snapshot_has_the_initial_state_for_a_record() -> None:
    world, (first, _) = await several(server(1), server(2))
    async with httpx.AsyncClient(transport=httpx.ASGITransport(first.app)) as http:
        source = AgentSource(http, "http://127.0.61.1:4646")
        look = await source.look()
        assert (await source.counters())["udp.sent"] > 0
        with pytest.raises(NotThere, match="404"):
            await source._get("/v1/nothing", dict)
    assert look.name == "s1.global"
    assert [(member.name, member.host, member.region) for member in look.members] == [
        ("s1.global", "127.0.61.1", "global"),
        ("s2.global", "127.0.61.2", "global"),
    ]
    assert look.members[1].servers == ("127.0.61.2:4647",)
    assert look.process == pytest.approx(EPOCH)
    assert look.clock_ahead == pytest.approx(EPOCH + world.world.now - time.time(), abs=60)
    assert source.at("::1").address == "http://[::1]:4646"
