"""Disk faults, versions and held requests, against what real Consul and Nomad were seen to do."""

import statistics

import pytest

from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.files.shipped import find_scenario
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.run import run_scenario


def run(text, seed=1):
    return run_scenario(load_text(text), seed, NO_JOURNAL)


def during_writes(cluster, *steps, seconds=35, rate=2, seed=1):
    lines = [f"{{after: leader, write: {{rate: {rate}, for: {seconds}s}}}}", *steps]
    text = (
        f"cluster: {{nodes: 3, raft: true, {cluster}}}\nduration: 1s\nsteps: [{', '.join(lines)}]"
    )
    return run(text, seed)


@pytest.mark.parametrize("product", ["consul", "nomad"])
@pytest.mark.parametrize("fault", ["slow: 60s", "frozen: true"])
def test_leader_with_a_hung_disk_stays_and_commits_nothing(product, fault):
    step = f"{{after: 5s, disk: {{target: leader, {fault}, for: 20s}}}}"
    result = during_writes(f"product: {product}", step)
    assert result.leader_changes == 0
    assert 20 <= result.write_outage_s < 23


def test_slow_leader_disk_delays_acknowledgements_by_several_writes():
    step = "{after: 2s, disk: {target: leader, slow: 2s, for: 30s}}"
    result = during_writes("product: consul", step, rate=5, seconds=45)
    assert result.leader_changes == 0
    assert 4 <= result.write_outage_s < 20


@pytest.mark.parametrize("multiplier", [5, 10])
def test_removed_server_regains_its_vote_in_an_idle_cluster(multiplier):
    """If it stayed a non-voter, the second crash would cost the quorum."""
    overrides = f"{{raft_multiplier: {multiplier}}}"
    result = run(
        f"cluster: {{nodes: 3, raft: true, product: consul, overrides: {overrides}}}\n"
        "steps: [{after: leader, kill: {target: leader, for: 70s}}, {after: 2m, kill: leader}]\n"
        "expect: [{leader: , within: 1m}]"
    )
    assert (result.passed, result.leader_changes) == (True, 2)


def test_own_leader_with_a_frozen_disk_is_replaced():
    result = during_writes("profile: lan", "{after: 5s, disk: {target: leader, frozen: true}}")
    assert result.leader_changes == 1
    assert result.write_outage_s < 6


def test_followers_with_frozen_disks_keep_their_leader():
    result = during_writes(
        "product: nomad",
        "{after: 5s, disk: {target: leader, slow: 1ms}, id: lead}",
        "{disk: {target: not of lead, frozen: true, for: 15s}}",
    )
    assert result.leader_changes == 0
    assert 15 <= result.write_outage_s < 18


def test_product_leader_with_a_full_disk_steps_down_and_keeps_running():
    result = run("""
cluster: {nodes: 3, raft: true, product: nomad}
steps:
  - {after: leader, write: {rate: 5, for: 30s}}
  - {after: 5s, disk: {target: leader, full: true, for: 15s}}
expect: [linearizable, no-lost-writes, peers, invariants, {status: {of: "*", as: alive}}]
""")
    assert result.passed, result.checks
    assert result.leader_changes >= 1


def test_disk_fault_recurs():
    step = "{after: 2s, disk: {target: leader, frozen: true, for: 3s, every: 10s, times: 3}}"
    result = during_writes("product: nomad", step, rate=5)
    assert "froze the disk of node-1 for 3 s (3 times)" in result.notes[0]
    assert 3 <= result.write_outage_s < 4


def test_built_in_scenario_says_first_that_consul_does_not_fail_over():
    result = run_scenario(load_scenario(find_scenario("slow-leader-disk")), 1, NO_JOURNAL)
    assert result.headline.startswith("No write succeeded for 6")
    assert result.headline.endswith("node-1 remained the leader while its disk hung.")


@pytest.mark.slow
def test_paused_nomad_leader_stops_writes_for_3_to_5_seconds():
    step = "{after: 20s, pause: {target: leader, for: 60s}}"
    results = [during_writes("product: nomad", step, seconds=105, seed=n) for n in range(1, 12)]
    assert 3 <= statistics.median(one.write_outage_s for one in results) <= 5


def test_requests_keep_their_rate_while_they_hang():
    step = "{after: 1s, disk: {target: leader, frozen: true}}"
    counts = during_writes("product: nomad", step).facts["Client requests"]
    assert sum(int(word) for word in counts.split() if word.isdecimal()) == 2 * 35


def test_requests_are_held_during_an_election():
    result = during_writes("product: nomad", "{after: 5s, leave: leader}", rate=10, seconds=20)
    assert result.leaderless_s > 0.5
    assert result.write_outage_s == pytest.approx(result.leaderless_s, abs=0.5)


def test_dead_follower_causes_no_write_outage():
    result = during_writes("product: nomad", "{after: 5s, kill: node-3}")
    assert result.leader_changes == 0
    assert result.write_outage_s < 0.1


@pytest.mark.parametrize(
    ("product", "version", "has_pre_vote", "protocol"),
    [
        ("consul", "", True, 3),
        ("consul", "1.20", True, 3),
        ("consul", "1.2", False, 3),
        ("consul", "v1.19.2", False, 3),
        ("nomad", "1.9.0", True, 3),
        ("nomad", "1.3", False, 3),
        ("nomad", "1.0.4", False, 2),
    ],
)
def test_version_selects_defaults(product, version, has_pre_vote, protocol):
    key = f", version: {version}" if version else ""
    values = load_text(f"cluster: {{product: {product}{key}}}\nduration: 1s").cluster.agent_values
    assert (not values["raft_prevote_disabled"], values["raft_protocol"]) == (
        has_pre_vote,
        protocol,
    )


@pytest.mark.parametrize(("version", "is_instant"), [("1.7.3", False), ("1.21", True)])
def test_only_a_recent_consul_leader_hands_over_when_it_leaves(version, is_instant):
    result = during_writes(f"product: consul, version: {version}", "{leave: leader}", seconds=25)
    assert f"Ran Consul {version} (default settings)" in result.notes[0]
    assert (result.leaderless_s < 1) == is_instant


@pytest.mark.parametrize(
    ("cluster", "step", "on", "problem"),
    [
        ("product: consul, version: latest", "heal", "sim", "expected a version such as 1.7.3"),
        ("product: loki, version: 3.1", "heal", "sim", "no particular version"),
        ("raft: true", "disk: {target: leader, frozen: true, slow: 1s}", "sim", "combined"),
        ("raft: true", "disk: {target: leader, crash: lose}", "hosts", "not supported on hosts"),
        ("raft: true, product: consul", "disk: {target: leader, full: true}", "hosts", "--program"),
        ("zones: {a: 2, b: 2}", "kill: random 3 of a", "sim", "expected 1 to 2 random nodes"),
        ("zones: {a: 2, b: 2}", "kill: random 101% of a", "sim", "at most 100"),
        ("zones: {a: 2, b: 2}", "kill: random 1 of c", "sim", "unknown target 'c'"),
    ],
)
def test_invalid_scenario_is_rejected(cluster, step, on, problem):
    with pytest.raises(ConfigError, match=problem):
        load_text(f"cluster: {{{cluster}}}\nsteps:\n  - {step}", on)


@pytest.mark.parametrize("on", ["sim", "model"])
@pytest.mark.parametrize(("target", "count"), [("30% of b", 3), ("1% of b", 1), ("2 of b-*", 2)])
def test_random_target_picks_from_a_group(on, target, count):
    text = f"""
cluster: {{zones: {{a: 10, b: 10}}, start: converged}}
steps: [{{kill: random {target}}}]
expect: [{{converged: , within: 1m}}, {{status: {{of: a, as: alive}}, always: true}}]
"""
    result = run_scenario(load_text(text, on), 1, RunOptions(on=on, has_journal=False))
    assert result.passed, result.checks
    assert result.failed_members == count


def test_summary_says_why_a_lost_quorum_stays_lost():
    result = during_writes(
        "product: nomad",
        "{after: 10s, kill: [node-2, node-3]}",
        "{after: 1m, force-leave: [node-2, node-3]}",
        "{after: 10s, start: [new-1, new-2]}",
        "{after: 10s, heal: }",
    )
    assert result.headline.startswith("No write succeeded for at least")
    why = "only 1 of 3 voters was available: new-1 and new-2 had no vote yet"
    assert f"because {why}" in result.headline


@pytest.mark.parametrize(
    ("steps", "why"),
    [
        (["{kill: '*'}"], "no server was running"),
        (
            ["{partition: node-1}", "{partition: node-2}"],
            "only 1 of 3 voters was available: node-2 and node-3 could not reach node-1",
        ),
    ],
)
def test_summary_says_why_there_is_no_leader(steps, why):
    result = during_writes("product: nomad", *steps, seconds=5)
    assert f", because {why}" in " ".join(result.summary)


@pytest.mark.parametrize(("cleanup", "is_removed"), [("false", False), ("true", True)])
def test_nomad_keeps_an_old_address_under_protocol_2_without_cleanup(cleanup, is_removed):
    """Nomad 1.0.4 reconciles only current members; see nomad/leader.go, reconcile."""
    result = run(f"""
cluster: {{nodes: 3, product: nomad, raft: true, raft-protocol: 2, cleanup: {cleanup}}}
steps:
  - {{after: leader, kill: node-3}}
  - {{after: 1m, restart: {{target: node-3, address: new}}, id: back}}
expect: [{{peers: , within: 3m, of: back}}]
""")
    assert result.passed == is_removed
    assert result.summary[-1] == "Nomad 1.4 and later refuses to start with Raft protocol 2."


@pytest.mark.parametrize("product", ["loki", "mimir", "tempo", "alertmanager", "metallb"])
def test_product_without_raft_runs_and_says_so(product):
    result = run(f"cluster: {{nodes: 3, product: {product}, raft: true}}\nduration: 5s")
    assert " has no Raft; " in result.summary[-1]


@pytest.mark.parametrize(("nodes", "fanout"), [(3, None), (7, None), (8, 4), (21, 10)])
def test_alertmanager_gossips_to_half_of_a_large_pool(nodes, fanout):
    scenario = load_text(f"cluster: {{nodes: {nodes}, product: alertmanager}}\nduration: 1s")
    assert scenario.cluster.settings.get("gossip_nodes") == fanout
