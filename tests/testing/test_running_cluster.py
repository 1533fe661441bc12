"""The synchronous test cluster and its pytest fixture."""

import subprocess
import sys
from pathlib import Path

import httpx
import nomad
import pytest
import trio

from swimnomad.errors import OperationError, UsageError
from swimnomad.testing import running_cluster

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
    with pytest.raises(UsageError, match="the cluster has shut down"):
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
            cluster.http_url()
        assert await trio.to_thread.run_sync(cluster.statuses) == {"s1": "alive"}
