"""What a tool for Nomad sees during a server's life. The values are those of Nomad 1.11.3."""

import httpx
import pytest

from swimnomad import Cluster, checks
from swimnomad.testing import running_cluster

AUTOPILOT = "/v1/operator/autopilot"
ON = ["sim", pytest.param("live", marks=[pytest.mark.live, pytest.mark.real_clock])]


@pytest.mark.parametrize("on", ON)
def test_peers_include_a_server_that_does_not_vote_yet(on):
    with Cluster(3, raft=True, on=on) as cluster:
        cluster.start(1)
        cluster.expect(checks.peers(), within="2m")
        api = cluster.http("leader")
        servers = api.get("/v1/operator/raft/configuration").json()["Servers"]
        assert not all(server["Voter"] for server in servers)
        assert api.get("/v1/status/peers").json() == [server["Address"] for server in servers]


@pytest.mark.parametrize("on", ON)
def test_crashed_follower_is_healthy_until_gossip_marks_it_failed(on):
    with Cluster(3, raft=True, on=on, overrides={"suspicion_mult": 8}) as cluster:
        cluster.run("5s")
        (node,) = cluster.kill("follower").nodes
        cluster.run("5s")
        assert cluster.http("leader").get(f"{AUTOPILOT}/health").status_code == 200
        cluster.run(until=checks.status(node, "failed"))
        cluster.run("5s")
        assert cluster.http("leader").get(f"{AUTOPILOT}/health").status_code == 429


def test_transfer_to_an_unknown_server_is_a_bad_request_on_every_server():
    with Cluster(3, raft=True) as cluster:
        for node in cluster.nodes:
            reply = cluster.http(node).put(
                "/v1/operator/raft/transfer-leadership?address=10.9.9.9:1"
            )
            assert reply.status_code == 400
            assert reply.text == 'address "10.9.9.9:1" was not found in the Raft configuration'


@pytest.mark.parametrize(
    ("options", "status"),
    [
        ({"product": "nomad"}, "left"),
        ({"profile": "nomad"}, "left"),
        ({"profile": "nomad", "cleanup": False}, "failed"),
        ({"profile": "lan"}, "failed"),
    ],
)
def test_leader_removes_a_crashed_server_if_the_cluster_is_like_nomad(options, status):
    with Cluster(3, raft=True, **options) as cluster:
        (node,) = cluster.kill("follower").nodes
        cluster.run("3m")
        cluster.expect(checks.status(node, status))


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("on", ["sim", "live"])
@pytest.mark.parametrize("profile", ["local", "nomad"])
def test_fixture_removes_dead_servers_with_the_profile_of_nomad(on, profile):
    with running_cluster(1, profile=profile, on=on) as cluster:
        url = f"{cluster.http_url()}{AUTOPILOT}/configuration"
        assert httpx.get(url, trust_env=False).json()["CleanupDeadServers"] == (profile == "nomad")


def test_new_leader_reports_no_health_at_first_if_a_server_is_silent():
    with Cluster(3, raft=True) as cluster:
        (node,) = cluster.kill("leader").nodes
        cluster.run(until=checks.leader())
        api = cluster.http("leader")
        reply = api.get(f"{AUTOPILOT}/health")
        assert (reply.status_code, reply.json()["Servers"]) == (429, None)
        cluster.run("3.5s")
        servers = api.get(f"{AUTOPILOT}/health").json()["Servers"]
        assert [one["Name"] for one in servers if not one["Healthy"]] == [f"{node}.global"]


def test_crashed_server_that_is_forced_out_is_healthy_until_it_has_left():
    with Cluster(3, raft=True, profile="nomad") as cluster:
        cluster.run("5s")
        (node,) = cluster.kill("follower").nodes
        cluster.force_leave(node)
        cluster.run("10s")
        assert {one.name: one.status for one in cluster.members("leader")}[node] == "leaving"
        servers = cluster.http("leader").get(f"{AUTOPILOT}/health").raise_for_status().json()
        assert [one["SerfStatus"] for one in servers["Servers"]] == ["alive"] * 3
