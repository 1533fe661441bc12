"""What a drill says about the cost of each fault."""

import pytest

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.shipped import find_scenario
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.tune.simulation import Trial, run_trial

DRILL = find_scenario("drill").read_text().replace("cluster: {start: converged}\n", "")


def run(cluster, text=DRILL, on="sim", **options):
    scenario = load_text(f"{text}\ncluster: {{{cluster}}}", on)
    result = run_scenario(scenario, options=RunOptions(on=on, has_journal=False, **options))
    assert result.passed, result.checks
    return result


def test_drill_without_raft_reports_only_detection_and_recovery():
    result = run("nodes: 3")
    assert [cost.fault for cost in result.fault_costs] == ["kill", "pause", "partition"]
    assert result.fault_costs[0].detection_s == pytest.approx(result.detection.max_s)
    assert {(cost.voters_lost, cost.write_outage_s) for cost in result.fault_costs} == {
        (None, None)
    }
    assert result.headline.startswith("Peers took")


@pytest.mark.parametrize("product", ["consul", "nomad"])
def test_partition_hits_the_leader_and_the_write_outage_is_the_headline(product):
    result = run(f"nodes: 3, raft: true, product: {product}")
    partition = result.fault_costs[-1]
    assert partition.nodes == (partition.leader_before,)
    assert partition.write_outage_s == pytest.approx(partition.leaderless_s, abs=1)
    assert result.headline.startswith("No write succeeded for")


def test_lost_vote_is_reported_and_awaited():
    text = "drill: true\nsteps: [partition: {side: leader, for: 1m}]\nduration: 1s"
    statuses = []
    result = run("nodes: 3, raft: true, product: consul", text, on_progress=statuses.append)
    (cost,) = result.fault_costs
    assert cost.voters_lost == cost.nodes
    assert f"waiting for {cost.nodes[0]} to get the vote back" in statuses
    assert cost.recovery_s > 0


def test_faults_stay_in_the_largest_region():
    result = run("regions: {eu: 1, us: 3}, raft: true")
    assert [name[:2] for cost in result.fault_costs for name in cost.nodes] == ["us"] * 3
    assert any("Write outages were not measured" in note for note in result.notes)


def test_random_faults_skip_nomad_clients():
    result = run("nodes: 3, raft: true, product: nomad, clients: 30")
    assert not any("client" in name for cost in result.fault_costs for name in cost.nodes)


def test_fault_that_never_ends_has_no_recovery():
    result = run("nodes: 3", "drill: true\nsteps: [kill: node-1]")
    assert result.headline == "No recovery from the kill of node-1 was seen."


@pytest.mark.parametrize("on", ["sim", "model"])
def test_drill_measures_the_detection_on_both_simulators(on):
    result = run("nodes: 20, start: converged", "drill: true\nsteps: [kill: leader]", on=on)
    assert [cost.detection_s for cost in result.fault_costs] == [result.detection.max_s]


def test_written_drill_is_still_a_drill():
    assert load_text(to_yaml(load_text(DRILL))).drill


def test_tune_waits_for_a_healthy_cluster_as_a_drill_does():
    text = "cluster: {nodes: 3, raft: true}\nsteps: [kill: {target: leader, for: 12s}]\n"
    assert run_trial(Trial("scenario", load_text(text), 1)).has_failed_step
    assert not run_trial(Trial("scenario", load_text(text + "drill: true"), 1)).has_failed_step
