"""`cluster up FILE`, and the flags that stand for its keys."""

import httpx
import pytest

from swimnomad.tools.served.description import describe
from tests.cli.test_attach_local import cluster_at, cluster_status, run  # noqa: F401 - a fixture
from tests.tools.served.api.test_cluster_up import get

# ruff: noqa: F811 - that fixture


@pytest.fixture
def write(tmp_path):
    def write(text):
        (path := tmp_path / "cluster.yaml").write_text(text)
        return path

    return write


def test_flags_replace_the_keys_of_the_file(write):
    path = write("cluster: {product: nomad, nodes: 3, overrides: {min_quorum: 3}}")
    cluster = describe(path, {"nodes": 7}).cluster
    assert (cluster.nodes, cluster.raft, cluster.profile) == (7, True, "wan")
    assert [cluster.agent_values[key] for key in ("raft_protocol", "min_quorum")] == [3, 3]
    assert not describe(write("cluster: {raft: false}"), {}).cluster.raft


@pytest.mark.parametrize(
    ("text", "flags", "reason"),
    [
        ("network: {latency: 5ms}", "", "network requires --on sim"),
        ("cluster: {product: serf}", "", "serf requires --on sim"),
        ("cluster: {overrides: {raft_trailing_logs: 3}}", "", "not supported on live"),
        ("cluster: {product: consul, raft: true}", "--on sim", "only gossip"),
        ("cluster: {servers: 3}", "--on sim", "cannot mix"),
        ("cluster: {program: serf}", "", "only swimnomad's agents"),
        ("cluster: {zones: {a: 1}}", "-n 3", "--nodes cannot be combined"),
        ("cluster: {nodez: 3}", "", "cluster.yaml:1"),
        ("cluster: {nodes: 3}", "--on sim --fake-jobs", "--fake-jobs requires --on live"),
    ],
)
@pytest.mark.live
def test_what_a_backend_cannot_do_is_refused(cluster_at, write, text, flags, reason):
    assert reason in run("cluster", "up", write(text), *flags.split(), status=2)


@pytest.mark.live
@pytest.mark.long
@pytest.mark.parametrize(("on", "base"), [("sim", "127.66.1.1"), ("live", "127.66.2.1")])
def test_regions_product_and_overrides(cluster_at, write, on, base):
    keys = "product: nomad, regions: {east: 3, west: 1}, encrypt: true, overrides: {min_quorum: 3}"
    with cluster_at(base, write(f"cluster: {{{keys}}}"), "--on", on) as url:
        assert cluster_status()["datacenters"]["west"] == ["west-1"]
        assert len(get(f"{url}/v1/status/peers?region=west").json()) == 1
        autopilot = get(f"{url}/v1/operator/autopilot/configuration").json()
        assert (autopilot["CleanupDeadServers"], autopilot["MinQuorum"]) == (True, 3)
        assert get(f"{url}/v1/agent/self").json()["stats"]["serf"]["encrypted"] == "true"
        assert "east-2" in run("cluster", "restart", "s2")
        run("cluster", "add")
        assert cluster_status()["datacenters"]["east"][-1] == "node-5"
        assert "west-1" in run("cluster", "kill", "leader west")


@pytest.mark.live
@pytest.mark.long
def test_zones_and_network(cluster_at, write):
    links = "links: [{between: [a, b], latency: 40ms}]"
    path = write(f"cluster: {{zones: {{a: 1, b: 1}}, clients: 2}}\nnetwork: {{{links}}}")
    with cluster_at("127.66.3.1", path, "--on", "sim") as url:
        assert get(f"{url}/v1/nodes").elapsed.total_seconds() > 0.07
        assert "b-1" in run("cluster", "kill", "b-*")


@pytest.mark.live
@pytest.mark.long
def test_fake_jobs_and_uptime_on_real_agents(cluster_at):
    task = {"Name": "web", "Driver": "exec"}
    job = {"ID": "web", "Datacenters": ["dc1"], "TaskGroups": [{"Name": "web", "Tasks": [task]}]}
    with cluster_at("127.66.4.1", "-n", "1", "--clients", "1", "--fake-jobs") as url:
        httpx.put(f"{url}/v1/jobs", json={"Job": job}, trust_env=False).raise_for_status()
        assert "client_uptime" in get("http://127.66.4.2:4646/v1/metrics?format=prometheus").text
