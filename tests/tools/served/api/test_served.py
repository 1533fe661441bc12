"""Simulated nodes on real ports, through the pytest fixture."""

import gc
import socket
from contextlib import ExitStack

import httpx
import nomad
import pytest
import trio

from swimnomad.errors import OperationError, UsageError
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.testing import running_cluster
from swimnomad.testing.options import Options
from swimnomad.tools.served import description
from swimnomad.tools.served.cluster import ServedCluster
from swimnomad.tools.served.gossip.options import PortOptions

pytestmark = pytest.mark.live


@pytest.fixture
def http():
    with httpx.Client(trust_env=False, timeout=60) as client:
        yield client


@pytest.mark.nomad_cluster(3, on="sim", clients=2, profile="nomad")
def test_python_nomad_sees_failures_at_nomads_timings(nomad_cluster):
    cluster = nomad_cluster
    follower = next(name for name in ("s2", "s3") if name != cluster.leader)
    api = nomad.Nomad(address=cluster.http_url(), timeout=60)
    assert len(api.status.peers.get_peers()) == 3

    def nodes():
        return {node["Name"]: node["Status"] for node in api.nodes.get_nodes()}

    start = cluster.now
    cluster.kill("c1")
    cluster.kill(follower)
    cluster.wait_until(lambda: nodes() == {"c1": "down", "c2": "ready"})
    cluster.wait_until(lambda: "left" in str(api.agent.get_members()))
    assert cluster.now - start > 30
    cluster.restart("c1")
    cluster.restart(follower)
    cluster.wait_converged()
    assert nodes()["c1"] == "ready"
    for stub in api.nodes.get_nodes():
        assert api.node.get_node(stub["ID"])["HTTPAddr"] == str(cluster.http_address(stub["Name"]))


@pytest.mark.nomad_cluster(4, on="sim", elects=False)
def test_partition_heal_leave_and_timeout(nomad_cluster):
    cluster = nomad_cluster
    cluster.partition(["s1", "s2"])
    cluster.wait_until(lambda: cluster.statuses("s1")["s4"] == "failed")
    cluster.heal()
    cluster.wait_converged()
    cluster.leave("s4")
    assert cluster.names == ["s1", "s2", "s3"]
    cluster.wait_until(lambda: cluster.statuses("s1")["s4"] == "left")
    with pytest.raises(OperationError, match="within 120 s of simulated time"):
        cluster.wait_until(lambda: False, 120)


@pytest.mark.nomad_cluster(on="sim")
def test_kill_ends_streams_and_idle_connections(nomad_cluster, http):
    url = nomad_cluster.http_url()
    with socket.create_connection(nomad_cluster.http_address(), timeout=60) as idle:
        with http.stream("GET", f"{url}/v1/swimnomad/events") as response:
            nomad_cluster.kill("s1")
            with pytest.raises(httpx.TransportError):
                response.read()
        assert idle.recv(1) == b""
    with pytest.raises(httpx.ConnectError):
        http.get(url)
    nomad_cluster.restart("s1")
    assert http.get(f"{url}/v1/regions").json() == ["global"]


@pytest.mark.nomad_cluster(2, on="sim", acl={"readers": 'node { policy = "read" }'})
def test_limits_origin_checks_and_acls_apply(nomad_cluster, http):
    url = nomad_cluster.http_url("s2")
    with ExitStack() as stack:
        for _ in range(100):
            held = stack.enter_context(
                socket.create_connection(nomad_cluster.http_address(), timeout=60)
            )
            held.sendall(b"GET /v1/regions HTTP/1.1\r\nHost: x\r\n\r\n")
            assert held.recv(12) == b"HTTP/1.1 200"
        with pytest.raises(httpx.TransportError):
            http.get(nomad_cluster.http_url())
        assert http.get(f"{url}/v1/nodes").status_code == 403
    token = {"X-Nomad-Token": nomad_cluster.token("readers")}
    assert http.get(f"{url}/v1/nodes", headers=token).json() == []
    foreign = http.put(f"{url}/v1/agent/join", headers={"Origin": "http://example.com"})
    assert (foreign.status_code, foreign.text[:20]) == (403, "cross-origin request")
    assert http.put(f"{url}/v1/jobs", content=bytes(2**20 + 1)).status_code == 413


@pytest.mark.real_clock
async def test_memory_does_not_grow_with_time_or_abandoned_requests():
    paths = ("agent/monitor?server_id=s1.global", "nodes?index=99", "metrics", "event/stream")

    async def wait(seconds):
        await cluster.complete(
            cluster.backend.wait_until(cluster.backend.now + seconds), skips=True
        )

    async def objects_after(minutes):
        for _ in range(minutes):
            async with trio.open_nursery() as nursery:
                for name in cluster.names:
                    for path in paths:
                        nursery.start_soon(ask_and_abandon, name, path)
            await wait(30)
        await trio.testing.wait_all_tasks_blocked()
        gc.collect()
        return len(gc.get_objects())

    async def ask_and_abandon(name, path):
        async with await trio.open_tcp_stream(*cluster.api.http_address(name)) as stream:
            await stream.send_all(f"GET /v1/{path} HTTP/1.1\r\nHost: x\r\n\r\n".encode())
            await trio.testing.wait_all_tasks_blocked()
            await wait(30)

    nodes = description.with_short_names(ScenarioCluster(nodes=3, clients=1))
    base = Options(3, clients=1).places()["s1"].host
    cluster = ServedCluster(description.bare_scenario(nodes), PortOptions(base, has_rpc=False))
    async with cluster.running():
        before = await objects_after(10)
        assert await objects_after(60) - before < 16 * 60  # One object for each request.


def test_unsupported_options_and_sizes_are_refused(monkeypatch):
    with (
        pytest.raises(UsageError, match='require on="live"'),
        running_cluster(on="sim", fake_jobs=True),
    ):
        pass
    with pytest.raises(UsageError, match="profile"), running_cluster(on="sim", profile="fast"):
        pass
    monkeypatch.setattr(description, "free_bytes", lambda: 300e6)
    with pytest.raises(UsageError, match=r"5,005 nodes need about .* MB .*; use fewer nodes"):
        description.check_description(description.describe(None, {"clients": 5000}, "sim"), "sim")


@pytest.mark.nomad_cluster(1, on="sim", elects=False)
def test_simulated_node_refuses_the_page_of_another_site(nomad_cluster, http):
    url, name = f"{nomad_cluster.http_url()}/v1/agent/members", {"Host": "other.example"}
    assert http.get(url, headers=name).status_code == 200
    assert http.get(url, headers=name | {"Accept-Language": "en"}).status_code == 403
