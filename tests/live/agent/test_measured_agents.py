"""Live servers measure gossip ticks and the time since each voter's last contact."""

from contextlib import AsyncExitStack
from pathlib import Path

import pytest
import trio

from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.nomad.config.blocks import ServerConfig
from swimnomad.nomad.telemetry.metrics import Aggregate
from tests.live.live_support import until
from tests.live.rpc_clusters import server_config

pytestmark = pytest.mark.live


def sampled(agent: LiveAgent, name: str) -> Aggregate:
    """Return the samples of a metric since startup."""
    samples = agent.facade.meter.metrics.since_start().samples
    return next((found for metric, found in samples.items() if metric.name == name), Aggregate())


async def test_leader_reports_last_contact_metric() -> None:
    with trio.fail_after(40.0):
        async with AsyncExitStack() as stack:
            agents = []
            for name in ("s1", "s2"):
                config = server_config(
                    name,
                    server=ServerConfig(enabled=True, bootstrap_expect=2),
                    foreign={"server.raft_multiplier": 0.5},
                )
                agents.append(await stack.enter_async_context(open_agent(config)))
            first = agents[0].endpoint
            assert first is not None
            assert (await agents[1].facade.join([str(first.address)])).joined == 1
            name = "nomad.raft.leader.lastContact"
            await until(lambda: any(sampled(agent, name).count for agent in agents))
            assert sum(bool(sampled(agent, name).count) for agent in agents) == 1
            for agent in agents:
                ticks = sampled(agent, "nomad.memberlist.gossip")
                assert ticks.count
                assert 0 < ticks.low < 1000


async def test_server_measures_snapshot_writes(tmp_path: Path) -> None:
    with trio.fail_after(20.0):
        async with open_agent(server_config("s1", data_dir=str(tmp_path))) as agent:
            written = "nomad.serf.snapshot.appendLine"
            await until(lambda: sampled(agent, written).count)
            assert 0 < sampled(agent, written).low < 20_000
