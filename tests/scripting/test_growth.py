"""Nodes join, move and are replaced on every kind of cluster."""

import errno

import httpx
import pytest
from click.testing import CliRunner

from swimnomad import Cluster, checks
from swimnomad.cli.agents import cluster_nodes
from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_text
from tests.cli.test_attach_local import cluster_at, cluster_status, run  # noqa: F401 - a fixture
from tests.containers.containers_support import wait_for

# ruff: noqa: F811 - that fixture
REAL = [pytest.mark.live, pytest.mark.real_clock, pytest.mark.long]
HOSTS = ("namespaces", "ip", "nft")
LOCAL = [pytest.param("live", 1, marks=REAL), pytest.param("sim", 2, marks=REAL)]


def grow_and_move(cluster):
    """Change the members of a cluster of three servers in every way."""
    added = cluster.start(2).nodes
    (replaced,) = cluster.replace(cluster.leader).nodes
    cluster.expect(checks.peers(), within="2m")
    assert (cluster.node("s4").name, cluster.node("node-5").name) == added
    assert (cluster.nodes[replaced], cluster.nodes[f"{replaced}-r1"]) == ("left", "running")

    before = cluster.node("s2" if cluster.node("s1").state == "left" else "s1")
    cluster.leave(before.name)
    cluster.restart(before.name, address="new")
    cluster.expect(checks.converged(), within="2m")
    cluster.expect(checks.peers(), within="2m")
    listed = {member.name: member.address.split(":")[0] for member in cluster.members("s5")}
    assert listed[before.name] == cluster.node(before.name).address != before.address

    cluster.start("alone", join=False)
    cluster.restart("alone", join=False)
    cut = cluster.partition("s5")
    cluster.expect(checks.status("s5", "failed", seen_by=before.name), within="2m")
    cluster.heal(cut)
    assert [member.name for member in cluster.members("alone")] == ["alone"]
    assert cluster.logs().keys() == cluster.nodes.keys()


@pytest.mark.parametrize(
    "options",
    [
        {},
        {"product": "consul"},
        pytest.param({"listen": "127.97.9.1"}, marks=REAL),
        pytest.param({"on": "live"}, marks=REAL),
        pytest.param({"on": "hosts"}, marks=pytest.mark.needs(*HOSTS)),
        pytest.param(
            {"on": "hosts", "product": "consul", "program": "consul"},
            marks=pytest.mark.needs(*HOSTS, "consul"),
        ),
    ],
    ids=lambda options: "-".join(options.values()) or "sim",
)
def test_new_cluster_grows(options):
    with Cluster(3, raft=True, **options) as cluster:
        grow_and_move(cluster)


def listing(url):
    """Return a cluster's processes, members and Raft peers."""
    with httpx.Client(base_url=url, trust_env=False, timeout=60) as api:
        members = api.get("/v1/agent/members").json()["Members"]
        return (
            [(node["name"], node["state"], node["http"]) for node in cluster_status()["nodes"]],
            sorted((member["Name"], member["Addr"], member["Status"]) for member in members),
            sorted(api.get("/v1/status/peers").json()),
        )


@pytest.mark.parametrize(("on", "subnet"), LOCAL)
def test_attached_run_removes_the_nodes_that_it_added(cluster_at, tmp_path, on, subnet):
    with cluster_at(f"127.97.{subnet}.1", "--on", on, "-n", "3") as url:
        before = listing(url)
        with Cluster(attach="local") as cluster:
            grow_and_move(cluster)
        assert listing(url) == before

        file = tmp_path / "grow.yaml"
        steps = "[start: 2, {after: peers, leave: node-1}, restart: {target: s1, address: new}]"
        file.write_text(
            f"{{cluster: {{nodes: 2}}, steps: {steps}, expect: [{{peers: , within: 2m}}]}}"
        )
        run("run", file, "--attach", "local", "--keep-faults")
        status = cluster_status()
        assert status["faults"] == ["add s4", "add s5", f"move s1 from {status['base']}"]
        assert "no difference" in run("cluster", "heal")
        assert listing(url) == before


@pytest.mark.parametrize(("on", "subnet"), LOCAL)
def test_commands_add_and_restart_nodes(cluster_at, on, subnet):
    with cluster_at(f"127.97.{subnet + 2}.1", "--on", on, "-n", "1") as url:
        assert run("cluster", "add", "-n", "2", "--clients", "2").count("Added") == 4
        wait_for("three peers", lambda: len(listing(url)[2]) == 3)
        assert "at most 64 servers" in run("cluster", "add", "-n", "62", status=1)
        (leader,) = cluster_status()["leaders"]
        assert leader not in run("cluster", "kill", "follower", "client-1")
        assert run("cluster", "restart", "c*").count("Started") == 2
        run("cluster", "heal")
        nodes = {
            one["name"]: one["node_status"] or one["state"] for one in cluster_status()["nodes"]
        }
        assert nodes == dict.fromkeys(("s1", "s2", "s3"), "running") | {
            "c1": "ready",
            "c2": "ready",
        }
        assert "s3.global" in run("cluster", "logs", "node-3", "-n", "500")
        run("cluster", "partition", "s3")
        assert "neither side" in run("cluster", "add")


@pytest.mark.parametrize(("on", "subnet"), LOCAL)
def test_kill_that_cannot_be_recorded_is_not_reported(cluster_at, monkeypatch, on, subnet):
    def fail(*_):
        raise OSError(errno.ENOSPC, "No space left on device")

    with cluster_at(f"127.97.{subnet + 4}.1", "--on", on, "-n", "1"):
        monkeypatch.setattr("swimnomad.clusters.ledger.write_whole", fail)
        result = CliRunner().invoke(cluster_nodes.kill, ["s1"])
        assert "no space left" in str(result.exception).lower()
        assert (result.output, cluster_status()["nodes"][0]["state"]) == ("", "running")


@pytest.mark.live
@pytest.mark.real_clock
def test_attached_script_says_which_arguments_it_ignores(cluster_at, caplog):
    with cluster_at("127.97.7.1", "--on", "sim", "-n", "3"):
        Cluster(3, raft=True, attach="local").close()
        assert not caplog.text
        Cluster(5, product="consul", overrides={"gossip_nodes": 5}, attach="local").close()
    assert "ignored `nodes`, `product` and `overrides`" in caplog.text
    assert "keeps its 3 members of swimnomad" in caplog.text


@pytest.mark.parametrize(
    ("step", "message"),
    [
        ("start: {target: a, copy-of: s1}", "not supported on live; it works on sim$"),
        ("disk: {target: s1, full: true}", "not supported on live; it works on sim and hosts"),
        ("start: 300", "at most 250 nodes on live, got 305"),
    ],
)
def test_refusal_names_what_works(step, message):
    with pytest.raises(ConfigError, match=message):
        load_text(f"{{cluster: {{raft: true}}, steps: [{step}]}}", "live")
