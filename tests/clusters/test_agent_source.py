"""Recording from swimnomad agents."""

import time

import httpx
import pytest

from swimnomad.clusters.observing.http_sources import AgentSource
from swimnomad.clusters.observing.source import Unavailable
from tests.agent_world import EPOCH
from tests.live.http.http_support import server, several


async def test_snapshot_has_the_initial_state_for_a_record() -> None:
    world, (first, _) = await several(server(1), server(2))
    async with httpx.AsyncClient(transport=httpx.ASGITransport(first.app)) as http:
        source = AgentSource(http, "http://127.0.61.1:4646")
        snapshot = await source.snapshot()
        assert (await source.counters())["udp.sent"] > 0
        with pytest.raises(Unavailable, match="404"):
            await source.get("/v1/nothing", dict)
    assert snapshot.name == "s1.global"
    assert [(member.name, member.host, member.region) for member in snapshot.members] == [
        ("s1.global", "127.0.61.1", "global"),
        ("s2.global", "127.0.61.2", "global"),
    ]
    assert snapshot.members[1].servers == ("127.0.61.2:4647",)
    assert snapshot.started_at == pytest.approx(EPOCH)
    assert snapshot.clock_ahead == pytest.approx(EPOCH + world.world.now - time.time(), abs=60)
    assert source.at("::1").address == "http://[::1]:4646"
