"""The synchronous test cluster and its pytest fixture."""

import subprocess
import sys
from itertools import pairwise
from pathlib import Path

import httpx
import nomad
import pytest
import trio
from msgspec.structs import replace

from swimnomad import Cluster, checks
from swimnomad.errors import OperationError, UsageError
from swimnomad.testing import fleet, running_cluster

pytestmark = [pytest.mark.live, pytest.mark.usefixtures("steady_threads")]

USERS_TEST = """
import nomad
import pytest

def test_three_servers_have_a_leader(nomad_cluster):
    client = nomad.Nomad(address=nomad_cluster.http_url())
    assert len(client.agent.get_members()["Members"]) == 3
    assert client.status.leader.get_leader()

@pytest.mark.nomad_cluster(2, elects=False)
def test_two_have_none(nomad_cluster):
    assert nomad_cluster.names == ["s1", "s2"]
    assert nomad_cluster.leader == ""
"""


def test_blocking_client_sees_leader_failover() -> None:
    with running_cluster(3, scale=0.2) as cluster:
        dead = cluster.leader
        assert dead in cluster.names
        others = [name for name in cluster.names if name != dead]
        client = nomad.Nomad(address=cluster.http_url(others[0]))
        before = client.status.leader.get_leader()
        cluster.kill(dead)
        cluster.wait_until(lambda: cluster.leader in others)
        assert client.status.leader.get_leader() != before
        cluster.wait_until(lambda: _status(client, dead) == "failed")
        cluster.restart(dead)
        cluster.wait_converged()
        cluster.leave(dead)
        cluster.wait_until(lambda: _status(client, dead) == "left")


def _status(client: nomad.Nomad, name: str) -> str:
    members = client.agent.get_members()["Members"]
    return next(str(one["Status"]) for one in members if one["Name"] == f"{name}.global")


def test_errors_are_descriptive() -> None:
    with running_cluster(1, elects=False) as cluster:
        assert cluster.statuses("s1") == {"s1": "alive"}
        host, port = cluster.http_address("s1")
        assert cluster.http_url("s1") == f"http://{host}:{port}"
        with pytest.raises(UsageError, match="unknown node 's7'; nodes: s1"):
            cluster.http_url("s7")
        with pytest.raises(OperationError, match="was not met"):
            cluster.wait_until(lambda: False, 0.1)
    with pytest.raises(UsageError, match="the cluster was closed"):
        cluster.kill("s1")
    with pytest.raises(UsageError, match="between 1 and 250, got 0"), running_cluster(0):
        pytest.fail("the cluster started")
    with pytest.raises(ZeroDivisionError), running_cluster(1, elects=False):
        raise ZeroDivisionError


@pytest.mark.real_clock
def test_pytest_fixture_follows_cluster_marker(tmp_path: Path) -> None:
    (tmp_path / "test_of_a_user.py").write_text(USERS_TEST)
    options = ["--strict-markers", "-q", "--rootdir=.", "--disable-plugin-autoload"]
    command = [sys.executable, "-m", "pytest", *options, "-p", "swimnomad.testing.plugin", "."]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert "2 passed" in done.stdout, done.stdout + done.stderr


@pytest.mark.long
def test_partitioned_client_node_goes_down_and_recovers_after_restart() -> None:
    with running_cluster(1, clients=1) as cluster, httpx.Client(timeout=30, verify=False) as http:

        def statuses() -> list[str]:
            return [one["Status"] for one in http.get(f"{cluster.http_url()}/v1/nodes").json()]

        assert statuses() == ["ready"]
        cluster.partition("c1")
        cluster.wait_until(lambda: statuses() == ["down"])
        cluster.kill("c1")
        cluster.heal()
        cluster.restart("c1")
        cluster.wait_until(lambda: statuses() == ["ready"])
        with pytest.raises(UsageError, match="has no ACLs"):
            cluster.token()


def test_raft_protocol_3_enables_the_autopilot_health_endpoint() -> None:
    with (
        running_cluster(3, raft_protocol=3) as cluster,
        httpx.Client(timeout=30, verify=False) as http,
    ):
        url = f"{cluster.http_url()}/v1/operator/autopilot/health"
        cluster.wait_until(lambda: http.get(url).status_code == 200)
        health = http.get(url).json()
        assert [server["Voter"] for server in health["Servers"]] == [True] * 3
        assert health["FailureTolerance"] == 1
    with pytest.raises(UsageError, match="2 or 3, got 4"), running_cluster(raft_protocol=4):
        pytest.fail("the cluster started")


@pytest.mark.real_clock
async def test_blocking_cluster_in_a_trio_test_names_local_cluster() -> None:
    with running_cluster(1, elects=False) as cluster:
        with pytest.raises(UsageError, match=r"use `async with swimnomad\.testing\.local_cluster"):
            cluster.wait_until(lambda: True)
        assert await trio.to_thread.run_sync(cluster.statuses) == {"s1": "alive"}


@pytest.mark.slow
@pytest.mark.parametrize("on", ["live", "sim"])
def test_fixture_has_the_faults_the_clock_and_the_report_of_a_cluster(on, tmp_path):
    with running_cluster(3, scale=0.2, elects=False, on=on) as cluster:
        assert isinstance(cluster, Cluster)
        start = cluster.now
        cluster.pause("s3")
        with pytest.raises(httpx.ReadTimeout):
            httpx.get(f"{cluster.http_url('s3')}/v1/agent/members", timeout=0.2, trust_env=False)
        cluster.expect(checks.detected(), within="60s")
        assert cluster.statuses("s1")["s3"] == "failed"
        assert cluster.now > start + 0.2
        cluster.resume("s3")
        cluster.latency("20ms")
        cluster.start("s4")
        cluster.wait_converged(60)
        assert set(cluster.statuses("s4").values()) == {"alive"}
        assert httpx.get(f"{cluster.http_url('s4')}/v1/regions", trust_env=False).is_success
        assert "s4" in cluster.logs()["s1"]
    cluster.report(tmp_path / "report.html")
    assert (tmp_path / "report.html").stat().st_size > 10_000
    assert "paused s3" in " ".join(cluster.result().summary)


def test_simulated_waits_skip_ahead_on_the_clock_that_a_tool_reads():
    with running_cluster(1, elects=False, on="sim") as cluster:
        ticks = []
        cluster.wait_until(lambda: ticks.append(cluster.now) or ticks[-1] > ticks[0] + 300)
        assert max(later - earlier for earlier, later in pairwise(ticks)) < 10


@pytest.mark.slow
def test_agents_are_observed_although_their_config_enforces_acls():
    def with_acls(config):
        return replace(config, acl=replace(config.acl, enabled=True))

    with running_cluster(1, config=with_acls) as cluster:
        assert cluster.statuses() == {"s1": "alive"}
        with httpx.Client(base_url=cluster.http_url(), trust_env=False) as client:
            assert client.get("/v1/agent/members").status_code == 403
            assert client.post("/v1/acl/bootstrap").is_success


@pytest.mark.parametrize("on", ["live", "sim"])
def test_agent_that_leaves_through_its_api_takes_no_faults_and_can_restart(on):
    with running_cluster(3, on=on, scale=0.2) as cluster:
        httpx.put(f"{cluster.http_url('s3')}/v1/swimnomad/leave", timeout=30).raise_for_status()
        cluster.wait_until(lambda: cluster.names == ["s1", "s2"])
        assert cluster.nodes["s3"] == "left"
        cluster.partition("s1")
        cluster.heal()
        cluster.restart("s3")
        cluster.wait_until(lambda: cluster.statuses("s1")["s3"] == "alive")


def test_agent_without_a_thread_refuses_pauses_and_takes_other_steps(monkeypatch):
    monkeypatch.setattr(fleet, "THREADS_MAX", 1)
    with running_cluster(2, elects=False, scale=0.2) as cluster:
        for step in (cluster.pause, cluster.starve):
            with pytest.raises(UsageError, match="agents can be paused, got s2"):
                step("s2")
            assert cluster.nodes["s2"] == "running"
        cluster.kill("s2")
        cluster.restart("s2")
        cluster.wait_converged()
        cluster.leave("s2")
        cluster.wait_until(lambda: cluster.statuses("s1")["s2"] == "left")
