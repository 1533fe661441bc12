"""Summaries of runs with several faults name the right cause, in the right order."""

import re

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario

GOSSIP = "{nodes: 7, profile: lan, start: converged}"
RAFT = "{nodes: 3, profile: lan, raft: true, start: ready}"
WRITE = "write: {rate: 4, for: 30s}"


def simulate(cluster, *steps, seed=1):
    listed = ", ".join(f"{{{step}}}" for step in steps)
    return run_scenario(load_text(f"cluster: {cluster}\nsteps: [{listed}]"), seed, NO_JOURNAL)


def summary(cluster, *steps):
    return " ".join(simulate(cluster, *steps).summary)


def test_brief_loss_of_quorum_does_not_explain_a_whole_outage():
    text = summary(
        "{nodes: 3, product: consul, raft: true, start: ready}",
        WRITE,
        "after: 1s, kill: {target: follower, for: 10s}",
        "after: 1s, disk: {target: leader, frozen: true, for: 25s}",
    )
    assert "had a frozen disk, and for part of the time only 1 of 3 voters" in text


def test_election_before_a_leaderless_period_is_not_said_to_follow_it():
    text = summary(
        RAFT,
        WRITE,
        "after: 1s, disk: {target: leader, frozen: true, for: 4s}",
        "after: 9s, kill: leader",
    )
    assert "the leader changed twice, and there was no leader for" in text


def test_requests_that_failed_without_an_outage_are_explained():
    text = summary(RAFT, WRITE, "after: 1s, kill: follower")
    assert re.search(r" (\d+) failed, 0 indeterminate \(\1 sent to a stopped or paused", text)
    assert "do not retry" not in text


def test_outages_of_a_cluster_that_accepts_writes_are_explained():
    assert "Clients do not retry" in summary(RAFT, WRITE, "partition: {side: follower, for: 25s}")


def test_paused_node_is_not_blamed_on_a_later_partition():
    text = summary(
        GOSSIP, "pause: {target: node-1, for: 20s}", "after: 4s, partition: {side: node-1, for: 9s}"
    )
    assert "marked node-1 failed (already paused)." in text


def test_detection_counts_from_the_first_of_two_partitions():
    partition = "partition: {side: node-1, for: 20s}"
    result = simulate(GOSSIP, partition, f"after: 4s, {partition}")
    assert result.flap_episodes[0].fault_start_s == 0


def test_flap_after_a_partition_is_not_blamed_on_an_old_fault_of_its_observer():
    result = simulate(
        "{nodes: 5, product: nomad, raft: true, start: ready}",
        "after: 20s, block: {target: node-4, transport: tcp, for: 3s}",
        "after: 1s, partition: {side: node-1, for: 25s}",
        seed=10,
    )
    # Few seeds have such a flap, in which node-4 is the first to believe what node-1 spreads.
    flaps = [flap for flap in result.flap_episodes if not flap.across_partition]
    assert [flap.first_observer for flap in flaps] == ["node-4"]
    assert {flap.fault for flap in result.flap_episodes} == {"partition"}


def test_convergence_is_not_attributed_to_the_end_of_a_harmless_delay():
    text = summary(GOSSIP, "partition: {side: node-1, for: 50s}", "latency: {delay: 5ms, for: 51s}")
    assert "after the partition ended" in text


def test_temporary_kill_is_described_apart_from_a_permanent_one():
    text = summary(GOSSIP, "kill: node-1", "after: 1s, kill: {target: node-2, for: 9s}")
    assert "killed node-1 and killed node-2 for 9 s" in text


def test_longer_duration_is_not_advised_after_a_failed_step():
    text = summary(RAFT, "partition: leader", "after: 700ms, kill: leader")
    assert "A step failed" in text
    assert "after a fault started." in text


def test_slow_election_names_the_delay_as_well_as_an_earlier_crash():
    delay = "after: 9s, latency: {target: leader, delay: 2s, for: 20s}"
    text = summary(RAFT, "kill: follower", delay)
    assert re.search(r"still electing a leader while \S+ had added latency", text)


def test_election_of_a_few_milliseconds_has_a_cause():
    text = summary(RAFT, "transfer-leadership: follower")
    assert re.search(r"no leader for \S+ ms", text)
    assert "still electing a leader" in text


def test_outages_through_a_paused_follower_are_explained():
    cluster = "{nodes: 9, servers: 3, profile: lan, start: ready}"
    assert "Clients do not retry" in summary(cluster, WRITE, "pause: {target: follower, for: 9s}")


def test_outage_of_all_clients_is_not_put_down_to_missing_retries():
    block = "block: {target: follower, transport: tcp, for: 100ms}"
    text = summary(RAFT, WRITE, block, "after: 9s, kill: leader")
    assert "No write succeeded" in text
    assert "do not retry" not in text


def test_flap_that_autopilot_ends_does_not_read_as_a_recovery():
    cluster = "{nodes: 5, product: consul, raft: true, start: ready}"
    assert "then listed node-1 as left" in summary(cluster, "pause: {target: node-1, for: 30s}")


def test_crash_that_is_noticed_after_the_restart_is_not_called_undetected():
    text = summary(GOSSIP, "kill: node-1", "after: 1s, restart: {target: node-1, address: new}")
    assert "detected the crash of node-1 before the restart" in text
