"""The `rollout` step. `python -m reproduce.kubernetes rollouts` compares it with real ones."""

import pytest

from swimnomad.errors import ConfigError
from swimnomad.features.servers.facts import ELECTION
from swimnomad.protocol.cluster_events import StepDone
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.run import run_scenario

CONSUL = "nodes: 3, servers: 3, product: consul"
NOMAD = "nodes: 3, servers: 3, product: nomad"
GOSSIP = "nodes: 4, profile: lan, start: converged"


def scenario(cluster, arguments, checks="converged"):
    return load_text(
        f"cluster: {{{cluster}}}\nsteps: [rollout: {{{arguments}}}]\nexpect: [{checks}]"
    )


def run(cluster, arguments, checks="converged", seed=1):
    return run_scenario(scenario(cluster, arguments, checks), seed, NO_JOURNAL)


def timeline(cluster, arguments):
    """Return the time since the first stop, the action and the nodes of each step of a rollout."""
    events = []
    assert run_scenario(
        scenario(cluster, arguments), 1, RunOptions(watched_by=events.append)
    ).passed
    steps = [event for event in events if isinstance(event, StepDone) and event.word != "rollout"]
    return [(round(step.time - steps[0].time), step.word, *step.nodes) for step in steps]


def test_nodes_restart_in_order_and_in_batches():
    arguments = "target: [node-4, node-3, node-1], batch: 2, ready-after: 3s, pause: 10s"
    assert timeline(GOSSIP, arguments) == [
        (0, "kill", "node-4", "node-3"),
        (2, "restart", "node-4", "node-3"),
        (15, "kill", "node-1"),
        (17, "restart", "node-1"),
    ]


def test_polling_delays_the_next_batch():
    steps = timeline(GOSSIP, "pause: 10s, poll: 10s")
    assert [time for time, action, _ in steps if action == "kill"] == [0, 20, 40, 60]


@pytest.mark.parametrize(("grace", "action"), [("30s", "leave"), ("2s", "kill")])
def test_server_is_killed_if_its_grace_period_is_too_short_to_leave(grace, action):
    assert timeline(CONSUL, f"target: node-1, how: leave, grace: {grace}")[0][1] == action


@pytest.mark.parametrize("surge", ["true", "false"])
def test_nodes_are_replaced_under_new_names(surge):
    checks = "converged, status: {of: node-4-r1, as: alive}, flaps: 0"
    result = run(GOSSIP, f"name: new, how: leave, surge: {surge}, pause: 5s", checks)
    assert result.passed
    assert result.write_outage_s is None


def test_push_pull_of_a_replacement_does_not_hide_a_leave_intent():
    # As in Serf, a dead message can overtake the intent, which corrects the status on arrival.
    for seed in range(1, 16):
        result = run(GOSSIP, "name: new, how: leave, surge: true, pause: 5s", seed=seed)
        assert all(flap.end_s - flap.start_s < 1 for flap in result.flap_episodes), seed


def test_headline_gives_the_outage_and_its_reason():
    result = run(CONSUL, "address: new, pause: 10s", "leader, no-lost-writes")
    assert result.passed
    assert 40 < result.write_outage_s < 90
    assert result.headline.startswith(
        f"No write succeeded for {result.write_outage_s:.3g} s, because only 1 of 3 voters was"
        " available: node-1 had a new address that Raft did not know and node-2 was stopped"
    )


@pytest.mark.parametrize("arguments", ["address: new, pause: 90s", "pause: 20s"])
def test_well_paced_rollout_costs_only_an_election(arguments):
    (outage,) = run(CONSUL, arguments).write_outages
    assert outage.reason.endswith(ELECTION)
    assert 4 < outage.outage_s < 20


def test_readiness_probe_for_a_voter_protects_the_quorum_without_a_pause():
    (outage,) = run(CONSUL, "address: new, ready: voter").write_outages
    assert outage.reason.endswith(ELECTION)


def test_restarting_all_servers_without_data_loses_writes():
    result = run(CONSUL, "data: empty, batch: 3", "no-lost-writes")
    assert not result.passed
    assert result.write_outages[0].reason


@pytest.mark.parametrize(("cluster", "recovers"), [(CONSUL, True), (NOMAD, False)])
def test_only_consul_recovers_when_all_servers_have_new_addresses(cluster, recovers):
    result = run(cluster, "address: new, batch: 3, timeout: 2m", "leader")
    assert result.passed is recovers
    assert result.write_outages[0].is_lower_bound is not recovers


def test_nomad_voter_at_a_new_address_wins_an_election_and_then_removes_itself():
    """In three runs on Nomad 1.11.3, node-3 led after 5 s, and node-2 had no leader after 30 s."""
    text = f"""
    cluster: {{{NOMAD}}}
    steps:
      - {{after: leader, leave: node-1}}
      - {{after: 1s, kill: node-2}}
      - {{at: 80s, restart: {{target: [node-1, node-2], address: new}}}}
    expect: [{{leader: , at: 110s}}]
    """
    (check,) = run_scenario(load_text(text), 1, NO_JOURNAL).checks
    assert check.measured == "node-2 follows no leader (not a Raft peer of node-3)"


def test_rollout_fails_if_a_node_does_not_become_ready():
    result = run(NOMAD, "address: new, batch: 3, ready: leader, timeout: 30s", "no-lost-writes")
    assert not result.passed
    assert "safety" not in result.headline
    assert "did not become ready within 30 s" in result.checks[0].measured
    assert "none of 3 voters was available" in result.headline
    assert "had a new address that Raft did not know" in result.headline


@pytest.mark.parametrize(("min_quorum", "has_leader"), [(0, True), (5, False)])
def test_min_quorum_keeps_dead_servers_as_voters(min_quorum, has_leader):
    text = f"""
    cluster: {{nodes: 5, servers: 5, product: consul, overrides: {{min_quorum: {min_quorum}}}}}
    steps: [{{after: 30s, kill: node-1}}, {{after: 1m, kill: node-2}}, {{after: 1m, kill: node-3}}]
    expect: [{{leader: , at: 4m}}]
    """
    assert run_scenario(load_text(text), 1, NO_JOURNAL).passed is has_leader


@pytest.mark.slow
@pytest.mark.parametrize(
    ("product", "has_leader"),
    [
        ("nomad", True),
        ("consul", True),
        ("swimnomad, cleanup: true", True),
        ("nomad, version: 1.3.5", False),
        ("consul, version: 1.8.5", False),
    ],
)
def test_autopilot_removes_dead_voters_down_to_min_quorum(product, has_leader):
    """Real Nomad 1.11.3 kept its leader. Versions without raft-autopilot remove all or none."""
    text = f"""
    cluster: {{servers: 5, product: {product}, start: ready, overrides: {{min_quorum: 5}}}}
    steps:
      - kill: [node-4, node-5]
      - {{after: 100s, start: {{target: node-6, server: true}}}}
      - {{after: 50s, kill: node-6}}
    expect: [{{leader: , at: 3m}}]
    """
    assert run_scenario(load_text(text), 1, NO_JOURNAL).passed is has_leader


def test_dead_majority_stays_failed():
    """region-14"""
    text = """
    cluster: {servers: 3, cleanup: true, start: ready}
    steps: [{kill: [node-2, node-3]}]
    expect: [{status: {of: [node-2, node-3], as: failed}, at: 1m}]
    """
    assert run_scenario(load_text(text), 1, NO_JOURNAL).passed


@pytest.mark.parametrize(
    ("cluster", "arguments", "problem"),
    [
        (GOSSIP, "surge: true", "requires `name: new`"),
        (GOSSIP, "ready: voter", "requires Raft"),
        (GOSSIP, "batch: 0", "batch"),
        (GOSSIP, "target: nobody", "nobody"),
        ("regions: {eu: 3, us: 3}, raft: true", "", "several regions"),
        (f"{CONSUL}, overrides: {{min_quorum: -1}}", "", "min_quorum"),
    ],
)
def test_invalid_rollout_is_rejected(cluster, arguments, problem):
    with pytest.raises(ConfigError, match=problem):
        scenario(cluster, arguments)


def test_server_that_stays_out_of_raft_is_named():
    """After Autopilot's force-leave, Serf lists node-1 as leaving for good at the new leader."""
    result = run(CONSUL, "address: new, pause: 10s, timeout: 1m", "leader", seed=10)
    assert result.checks[0].measured == "node-1 follows no leader (not a Raft peer of node-3)"
