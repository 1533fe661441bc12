"""A force-leave with prune, in virtual time: its outcome, and its effect on the server tables."""

import pytest

from swimnomad import Cluster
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


@pytest.mark.parametrize(("compat", "regions"), [("safe", ["eu"]), ("upstream", ["eu", "us"])])
def test_server_pruned_before_it_failed_keeps_its_region_only_upstream(compat, regions):
    with Cluster(regions={"eu": 1, "us": 1}, raft=True, profile="nomad", compat=compat) as cluster:
        cluster.kill("us-1")
        cluster.prune("us-1", by="eu-1")
        cluster.run("3m")
        assert len(cluster.members("eu-1")) == 1
        assert cluster.http("eu-1").get("/v1/regions").json() == regions


@pytest.mark.parametrize(("compat", "is_listed"), [("safe", False), ("upstream", True)])
def test_server_pruned_before_it_failed_stays_in_client_lists_only_upstream(compat, is_listed):
    with Cluster(3, product="nomad", servers=3, clients=1, compat=compat) as cluster:
        (gone,) = cluster.kill("follower").nodes
        cluster.prune(gone, by=cluster.leader)
        cluster.run("3m")
        servers = cluster.http("client-1").get("/v1/agent/servers").json()
        assert (f"{cluster.node(gone).address}:4647" in servers) is is_listed
