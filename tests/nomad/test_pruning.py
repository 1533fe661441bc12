"""Waiting for the outcome of a force-leave with prune, in virtual time."""

import pytest

from swimnomad.protocol.serf.events import Status
from tests.live.http.http_support import server, several


@pytest.mark.parametrize("is_dead", [True, False])
async def test_wait_ends_when_member_is_pruned_or_refutes(is_dead):
    world, (first, _, third) = await several(server(1), server(2), server(3))
    if is_dead:
        world.kill(third.agent)
    serf, began = first.agent.core.serf, world.world.now
    await first.put("/v1/agent/force-leave?node=s3.global&prune=true")
    if is_dead:
        assert "s3.global" not in serf.members
        assert world.world.now - began == pytest.approx(6.0, abs=0.1)
    else:
        assert serf.members["s3.global"].status is Status.ALIVE
        assert world.world.now - began < 6.0
