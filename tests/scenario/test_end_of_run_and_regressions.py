"""When a run ends, and cases that the random scenarios of `test_seams.py` have found."""

import json

import msgspec
import pytest

from swimnomad import Simulation
from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.results.result import result_of
from swimnomad.scenario.run import run_file, run_scenario
from swimnomad.scripting.session import ExpectationFailed

ENDS_AT_RESTART = """
cluster: {nodes: 3, product: weaviate, raft: true}
steps:
  - {after: leader, kill: {target: node-1, for: 50s}, id: crash}
expect:
  - {leader: , within: 20s, of: crash}
"""


def run(text):
    return run_scenario(load_text(text))


def test_run_continues_until_peers_have_seen_the_last_restart():
    result = run(ENDS_AT_RESTART)
    assert result.passed
    assert result.convergence_s > 0
    assert result.failed_members == 0
    assert any(one.endswith("after the restart.") for one in result.summary)


def test_final_state_is_unknown_if_duration_ends_the_run_at_a_restart():
    text = ENDS_AT_RESTART + "  - status: {of: node-1, as: failed, seen-by: node-2}"
    assert run(text).outcome == "failed"
    result = run(f"{text}\nduration: 1s")
    assert result.outcome == "unknown"
    summary = " ".join(result.summary)
    assert "had not converged when the run ended" in result.headline
    assert result.facts["Membership"] == (
        "node-2, node-3 list node-1 as failed; node-1 does not list node-2, node-3"
    )
    assert "removed" not in summary


def test_run_ends_once_both_sides_of_a_partition_have_marked_each_other_failed():
    text = "cluster: {start: converged}\nsteps: {partition: node-1}\n"
    result = run(text + "expect: {status: {of: node-1, as: failed, seen-by: node-2}, within: 60s}")
    last = max(flap.start_s for flap in result.flap_episodes)
    assert len(result.flap_episodes) == 5
    # The isolated node's probe takes 8 s.
    assert last < result.cluster_seconds < last + 12


def test_flaps_under_permanent_loss_survive_json():
    result = run("cluster: {nodes: 4}\nnetwork: {loss: 60%}\nduration: 60s")
    assert {one.fault for one in result.flap_episodes} == {"network-loss"}
    assert result_of(msgspec.json.decode(result.to_json())) == result


def test_saved_simulation_continues_after_a_caught_failure(tmp_path):
    sim = Simulation(3)
    sim.partition("node-1")
    with pytest.raises(ExpectationFailed):
        sim.join("node-1", to="node-2")
    sim.kill("node-3")
    sim.run("20s")
    sim.save(tmp_path / "saved.yaml")
    saved = run_file(tmp_path / "saved.yaml")
    assert (saved.cluster_seconds, saved.bytes) == (
        sim.result().cluster_seconds,
        sim.result().bytes,
    )


@pytest.mark.parametrize(
    ("cluster", "data", "looks"),
    [
        ("", "same", 3),
        ("raft: true", "same", 0),
        ("raft: true", "empty", 3),
        ("product: nomad", "same", 0),
    ],
)
def test_restarted_own_agent_asks_its_seeds_for_their_members(cluster, data, looks, tmp_path):
    steps = f"[{{at: 10s, kill: node-5}}, {{at: 11s, restart: {{target: node-5, data: {data}}}}}]"
    scenario = load_text(f"cluster: {{{cluster}}}\nsteps: {steps}\nduration: 12s")
    run_scenario(scenario, options=RunOptions(journal_path=tmp_path / "journal"))
    lines = map(json.loads, (tmp_path / "journal").read_text().splitlines())
    streams = {one.get("stream", "") for one in lines if one.get("node") == "node-5"}
    assert sum(one.startswith("out-") and int(one[4:]) > 1 << 40 for one in streams) == looks


def test_copy_of_something_that_is_no_server_fails_the_step():
    result = run("cluster: {raft: true}\nsteps: {start: {target: new, copy-of: leader}}")
    assert result.checks[0].measured == "leader: there is no leader at this point of the run"


def test_healing_one_step_twice_is_harmless():
    assert run("steps: [{stall: 1s, id: a}, {heal: [a, a]}]").passed


def test_name_limit_below_the_node_names_is_rejected_when_loading():
    with pytest.raises(ConfigError, match=r"too small for the member name node-1\.global"):
        load_text("cluster: {overrides: {name_bytes_max: 4}}")


def test_serf_protocol_without_tags_is_rejected_for_servers():
    with pytest.raises(ConfigError, match="version 2 cannot carry the tags of a server"):
        load_text("cluster: {overrides: {protocol_version: 2}}")


def test_corrupted_names_are_escaped_in_logs():
    sim = Simulation(2, product="memberlist")
    sim.corrupt(rate="100%")
    for _ in range(3):
        sim.announce("node-1", count=100)
    sim.run("5s")
    log = sim.logs()["node-1"]
    assert "\\" in log
    assert log.replace("\n", "").isprintable()
