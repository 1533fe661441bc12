"""What results say about harm, and how `run --seeds` summarizes it."""

import re

import pytest

from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.batch.rollouts import rollout_outcome
from swimnomad.tools.batch.runs_summary import summarize_runs
from tests.cli.cli_support import CommandLine

SERVERS = "cluster: {nodes: 3, servers: 3, product: consul}\n"
WRITE = "{after: leader, write: {rate: 5, for: 60s}}"


def run(steps, checks="", **options):
    scenario = load_text(f"{SERVERS}steps: [{steps}]\nexpect: [{checks}]")
    return run_scenario(scenario, options=RunOptions(has_journal=False, **options))


def test_cluster_without_a_quorum_has_not_recovered_but_lost_no_data():
    result = run(f"{WRITE}, {{after: 5s, kill: [node-1, node-2]}}", "no-lost-writes")
    assert (result.recovered, result.lost_quorum, result.lost_data) == (False, True, False)
    assert result.write_outage_is_lower_bound
    assert result.leaderless_is_lower_bound
    assert "at least" in next(text for text in summarize_runs([result]) if "rites stopped" in text)


def test_leader_that_takes_no_writes_has_not_recovered():
    result = run(f"{WRITE}, {{after: 5s, disk: {{target: '*', frozen: true}}}}")
    assert result.recovered is False


def test_recovery_after_the_last_write_counts():
    result = run(f"{WRITE}, {{after: 5s, kill: {{target: [node-1, node-2], for: 70s}}}}")
    assert (result.recovered, result.write_outage_is_lower_bound) == (True, True)


def test_wiped_cluster_has_lost_data():
    write = "{after: leader, write: {rate: 5, for: 5s}}"
    wipe = "{after: 10s, kill: '*'}, {restart: {target: '*', data: empty}}, {after: leader, heal: }"
    result = run(f"{write}, {wipe}", "no-lost-writes")
    assert next(summarize_runs([result])) == "Data was lost or wrong in the only run."


def test_outages_are_counted_and_summed_once_for_overlapping_clients():
    freeze = "{after: 10s, disk: {target: '*', frozen: true, for: 4s}}"
    result = run(f"{WRITE}, {{write: {{rate: 5, for: 60s}}}}, {freeze}, {freeze}")
    assert result.write_outage_count == 2
    assert result.write_outage_total_s == pytest.approx(8, abs=1.5)
    assert "there were 2 outages" in " ".join(result.summary).lower()


def test_run_that_has_lost_its_quorum_can_stop_early():
    rollout = "rollout: {address: new, pause: 10s}"
    whole, stopped = run(rollout), run(rollout, stops_if_hopeless=True)
    assert rollout_outcome(whole) == rollout_outcome(stopped) == "failed"
    assert stopped.cluster_seconds < whole.cluster_seconds / 2
    assert (stopped.recovered, stopped.write_outage_is_lower_bound) == (None, True)


def test_summary_of_a_rollout_starts_with_its_safety_and_ends_with_the_seeds(capsys, monkeypatch):
    outcome = CommandLine(capsys, monkeypatch)("run", "rollout", "--seeds=1..3", "--jobs=1")
    lines = outcome.out.splitlines()
    assert lines[0] == "The rollout was unsafe in all 3 runs."
    # Most of these rollouts recover, but not all.
    seeds = outcome.out.split("\n\n")[-1]
    assert seeds.startswith("seed")
    assert re.search(r"^seeds? [\d., and]+: passed$", seeds, re.MULTILINE)
    assert re.search(
        r"with [\d.]+ outages of [\d.]+ s in total per run", " ".join(outcome.out.split())
    )


@pytest.mark.parametrize(
    ("cluster", "servers"),
    [("nodes: 7, product: consul", 3), ("nodes: 2, product: consul", 2), ("product: nomad", 5)],
)
def test_product_gets_servers_if_a_step_needs_a_leader(cluster, servers):
    scenario = load_text(f"cluster: {{{cluster}}}\nsteps: [{{after: leader, kill: leader}}]")
    assert len(scenario.cluster.server_names) == servers
    assert re.search(f"assumed ({servers}|only) servers", " ".join(run_scenario(scenario).notes))


@pytest.mark.parametrize("cluster", ["product: consul, raft: false", "product: serf", "nodes: 3"])
def test_servers_are_not_assumed_against_the_scenario(cluster):
    with pytest.raises(ConfigError, match="requires Raft"):
        load_text(f"cluster: {{{cluster}}}\nsteps: [kill: leader]")
