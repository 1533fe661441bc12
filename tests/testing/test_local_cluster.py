"""The local cluster for use in users' own tests."""

import msgspec
import pytest
import trio

from swimnomad.base.faults import LinkFault
from swimnomad.errors import OperationError, UsageError
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.testing import local_cluster
from tests.live.live_support import alive_members

pytestmark = pytest.mark.live

LIMIT = 60.0


async def test_departed_agent_is_marked_left_and_can_rejoin() -> None:
    """region-21"""
    with trio.fail_after(LIMIT):
        async with local_cluster(2) as cluster:
            await cluster.leave("s2")
            await cluster.wait_until(lambda: cluster.statuses("s1")["s2"] == "left")
            assert cluster.names == ["s1"]
            await cluster.restart("s2")
            await cluster.wait_converged()


async def test_link_fault_does_not_affect_third_agent() -> None:
    with trio.fail_after(LIMIT):
        async with local_cluster(3, scale=0.2, elects=False) as cluster:
            host = cluster["s2"].config.bind_addr
            cluster["s1"].facade.faults.set_fault("cut", LinkFault(hosts=(host,), blocked=True))
            with pytest.raises(OperationError, match="was not met"):
                # Indirect probes by s3 keep both alive.
                await cluster.wait_until(lambda: cluster.statuses("s1")["s2"] != "alive", 2.0)


@pytest.mark.slow
async def test_membership_converges_at_start_despite_missed_gossip() -> None:
    """Some agents miss a join broadcast, and the next push/pull is 15 minutes away."""
    with trio.fail_after(LIMIT):
        async with local_cluster(12, scale=60.0, elects=False) as cluster:
            assert all(len(cluster.statuses(name)) == 12 for name in cluster.names)


async def test_partition_separates_agents_until_healed() -> None:
    with trio.fail_after(LIMIT):
        async with local_cluster(3, scale=0.2) as cluster:
            cluster.partition("s3")
            await cluster.wait_until(
                lambda: cluster.statuses("s1")["s3"] == cluster.statuses("s3")["s1"] == "failed"
            )
            assert cluster.statuses("s1")["s2"] == "alive"
            await cluster.heal()
            await cluster.wait_converged()
            assert cluster.statuses("s1") == {"s1": "alive", "s2": "alive", "s3": "alive"}
            await cluster.wait_until(lambda: bool(cluster.leader))


async def test_heal_does_not_wait_for_convergence() -> None:
    """At this scale, convergence would need minutes to detect the crash."""
    with trio.fail_after(LIMIT):
        async with local_cluster(3, scale=60.0, elects=False) as cluster:
            cluster.partition("s2")
            await cluster.kill("s3")
            await cluster.heal()
            assert cluster.statuses("s1")["s3"] == "alive"


async def test_cluster_starts_converged_with_overridden_configuration() -> None:
    def elsewhere(config: AgentConfig) -> AgentConfig:
        return msgspec.structs.replace(config, datacenter=f"dc-{config.name}")

    with trio.fail_after(LIMIT):
        async with local_cluster(3, elects=False, config=elsewhere) as cluster:
            assert cluster.names == ["s1", "s2", "s3"]
            for name in cluster.names:
                assert await alive_members(cluster[name].http) == 3
            core = cluster["s1"].core
            assert core is not None
            tags = sorted(member.tags["dc"] for member in core.serf.members.values())
            assert tags == ["dc-s1", "dc-s2", "dc-s3"]


async def test_misuse_raises_descriptive_errors() -> None:
    with trio.fail_after(LIMIT):
        async with local_cluster(1, elects=False) as cluster:
            with pytest.raises(UsageError, match="unknown node 's7'; nodes: s1"):
                cluster["s7"]
            with pytest.raises(UsageError, match="unknown node 's7'; nodes: s1"):
                await cluster.restart("s7")
        with pytest.raises(UsageError, match="between 1 and 250, got 0"):
            async with local_cluster(0):
                pytest.fail("the cluster started")
        with pytest.raises(UsageError, match="at most 64 servers can elect a leader, got 65"):
            async with local_cluster(65):
                pytest.fail("the cluster started")


async def test_exception_in_block_propagates_unchanged() -> None:
    with trio.fail_after(LIMIT), pytest.raises(ZeroDivisionError):
        async with local_cluster(2, elects=False):
            raise ZeroDivisionError
