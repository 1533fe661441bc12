"""A name means one node for a whole run, and every call takes all of a node's names."""

import httpx
import pytest

from swimnomad import Cluster, checks
from swimnomad.errors import ConfigError, UsageError
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario
from swimnomad.testing import running_cluster
from tests.scripting.test_cluster import LIVE


@pytest.fixture
def cluster():
    return Cluster(3, raft=True)


@pytest.mark.parametrize("use", [Cluster.kill, Cluster.members, Cluster.partition, Cluster.node])
def test_name_that_was_used_cannot_be_given_to_a_new_node(cluster, use):
    use(cluster, "s3")
    with pytest.raises(ConfigError, match="'node-3' already exists; use restart"):
        cluster.start("s3")


def test_names_survive_the_start_of_further_nodes(cluster):
    cluster.start("s4")
    assert cluster.start(2).nodes == ("node-4", "node-5")
    assert cluster.kill(["s1", "s4", "s5"]).nodes == ("node-1", "s4", "node-5")
    assert cluster.replace("s2").nodes == ("node-2",)
    assert cluster.kill("s2-r1").nodes == (cluster.node("s2-r1").name,) == ("node-2-r1",)
    cluster.expect(checks.status("s1", "failed"), within="1m")
    assert run_scenario(load_text(cluster.scenario()), 1, NO_JOURNAL).passed


def test_unused_name_can_be_given_to_a_new_node_as_in_earlier_versions(cluster):
    cluster.pause("s1")
    assert cluster.start("s2").nodes == ("s2",)
    assert cluster.resume("s1").nodes == ("node-1",)
    with pytest.raises(ConfigError, match="unknown target 's3'"):
        cluster.kill("s3")


def test_number_is_a_name_only_among_numbers():
    assert Cluster(["1", "2"]).start(3).nodes == ("3",)
    assert Cluster(["db1"]).start(2, join=False).nodes == ("db2", "db3")
    with pytest.raises(ConfigError, match="got 0"):
        Cluster(1).start(0)


def test_node_takes_every_name_and_nodes_is_a_plain_dictionary(cluster):
    before = cluster.nodes
    cluster.pause("s3")
    assert type(before) is dict
    assert before == dict.fromkeys(["node-1", "node-2", "node-3"], "running")
    assert cluster.node("s3").state == cluster.nodes["node-3"] == "paused"
    assert Cluster(1, product="nomad", clients=1).node("c1").state == "running"


def test_leader_cannot_be_assigned(cluster):
    with pytest.raises(AttributeError):
        cluster.leader = "node-1"


def test_check_has_no_truth_value():
    with pytest.raises(TypeError, match=r"call cluster\.expect\(checks\.leader\(…\)\)"):
        assert checks.leader(none=True)


def test_roles_work_wherever_a_node_does(cluster):
    leader = cluster.node("leader")
    assert leader.name == cluster.leader != cluster.node("follower").name
    assert cluster.http("follower").get("/v1/status/leader").json() == f"{leader.address}:4647"
    assert cluster.http("leader").get("/v1/agent/self").json()["member"]["Name"] == leader.api_name
    cluster.expect(checks.status("leader", "alive", seen_by="follower"))
    cluster.start("twin", copy_of="follower", join=False)
    cluster.kill("leader")
    assert cluster.leader == ""
    with pytest.raises(UsageError, match="has no leader at the moment"):
        cluster.members("leader")


def test_role_can_name_a_region():
    cluster = Cluster(regions={"eu": 1, "us": 1}, raft=True)
    assert (cluster.leader, cluster.node("leader us").api_name) == ("eu-1", "us-1.us")


def test_result_of_a_step_stands_for_its_id(cluster):
    cut = cluster.partition("s3")
    cluster.expect(checks.detected(), within="1m", of=cut)
    cluster.heal(cut)
    cluster.expect(checks.converged(), within="2m")


@pytest.mark.parametrize("on", ["sim", LIVE])
def test_api_name_selects_the_node_in_a_request(on):
    with Cluster(3, on=on) as cluster, cluster.http("s1", timeout=60) as api:
        cluster.kill("s3")
        api.put("/v1/agent/force-leave", params={"node": cluster.node("s3").api_name})
        cluster.expect(checks.status("s3", "left"), within="1m")
        with pytest.raises(UsageError, match="raft=True"):
            cluster.node("leader")
        if on == "live":
            with pytest.raises(httpx.ReadTimeout, match="raft=True"):
                api.get("/v1/status/leader", timeout=1)


@pytest.mark.parametrize(("expect", "is_noted"), [(5, True), (3, False)])
def test_bootstrap_expect_that_does_not_apply_gets_a_note(tmp_path, caplog, expect, is_noted):
    config = tmp_path / "consul.hcl"
    config.write_text(f"server = true\nbootstrap_expect = {expect}\n")
    Cluster(3, raft=True, config=config)
    assert ("ignored bootstrap_expect" in caplog.text) == is_noted


@pytest.mark.parametrize("on", [pytest.param("sim", marks=pytest.mark.live), LIVE])
def test_fixture_has_the_same_words(on):
    with running_cluster(3, on=on) as cluster:
        leader = cluster.leader
        assert cluster.http_url("leader") == cluster.http_url(leader)
        cluster.kill("follower")
        (killed,) = {"s1", "s2", "s3"} - set(cluster.names)
        assert killed != leader
        cluster.restart(killed.replace("s", "node-"))
        cluster.restart(leader)
        assert cluster.names == ["s1", "s2", "s3"]


@pytest.mark.live
def test_partition_separates_the_same_nodes_in_the_fixture_and_in_cluster():
    expected = ["alive", "alive", "failed", "failed"]
    with Cluster(4) as cluster:
        cluster.partition(["s1", "s2"])
        cluster.run(until=lambda: [one.status for one in cluster.members("s1")] == expected)
    with running_cluster(4, on="sim", elects=False) as fixture:
        fixture.partition(["s1", "s2"])
        fixture.wait_until(lambda: list(map(fixture.statuses("s1").get, fixture.names)) == expected)
