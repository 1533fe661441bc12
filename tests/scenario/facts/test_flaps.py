"""What counts as a flap, and which fault it is attributed to."""

import pytest

from swimnomad.scenario.expect.flap_text import describe_flaps, flap_rows
from swimnomad.scenario.facts.flaps import Flap
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.results.terminal import report_lines
from swimnomad.scenario.run import run_scenario
from tests.scenario.feed import Feed


@pytest.fixture
def feed():
    return Feed("abcd")


def test_episode_spans_first_failure_event_to_last_recovery(feed):
    feed.see(1.0, "b", "a", "failed")
    feed.see(2.0, "c", "a", "failed")
    feed.see(3.0, "b", "a", "alive")
    assert feed.facts.flaps.episodes[0].end_s is None
    feed.see(4.0, "c", "a", "alive")
    (flap,) = feed.facts.flaps.episodes
    assert (flap.node, flap.start_s, flap.end_s, flap.observers, flap.peers) == ("a", 1, 4, 2, 3)
    assert (
        describe_flaps([flap])
        == "a was marked failed once with no direct cause, by 2 peers, for 3 s"
    )


def test_slow_peer_does_not_merge_two_flaps(feed):
    feed.see(1.0, "bc", "a", "failed")
    feed.see(2.0, "b", "a", "alive")
    feed.see(9.0, "b", "a", "failed")
    assert feed.facts.flaps.count == 2


def test_episode_ends_when_its_only_observer_stops(feed):
    feed.see(1.0, "b", "a", "failed")
    feed.lives(2.0, "b", "killed")
    assert feed.facts.flaps.episodes[0].end_s == 2.0


def test_crash_detection_is_not_a_flap_even_after_the_restart(feed):
    feed.lives(1.0, "a", "killed")
    feed.see(5.0, "b", "a", "failed")
    feed.lives(6.0, "a", "running")
    feed.see(6.1, "c", "a", "failed")
    assert feed.facts.flaps.episodes == []


def test_late_detected_restart_counts_as_a_flap(feed):
    feed.lives(1.0, "a", "killed")
    feed.lives(6.0, "a", "running")
    feed.see(6.1, "bc", "a", "failed")
    (flap,) = feed.facts.flaps.episodes
    assert (flap.fault, flap.fault_had_ended, flap.observers) == ("kill", True, 2)


def test_graceful_leave_seen_as_failure_is_neither_a_flap_nor_a_false_positive(feed):
    feed.lives(1.0, "a", "left")
    feed.see(1.5, "cd", "a", "left")
    feed.see(5.0, "b", "a", "failed")
    feed.see(9.0, "b", "a", "left")
    assert (feed.facts.flaps.episodes, feed.facts.failures.false_positives) == ([], 0)
    assert (feed.facts.leaves.noticed, feed.facts.leaves.mistaken) == (3, {"a": 1})


def test_leave_that_was_taken_for_a_crash_is_no_flap_after_the_restart(feed):
    feed.lives(1.0, "a", "left")
    feed.see(5.0, "b", "a", "failed")
    feed.lives(5.1, "a", "running")
    feed.see(5.2, "c", "a", "failed")
    assert feed.facts.flaps.episodes == []


def test_only_cross_partition_failures_are_counted_separately(feed):
    heal = feed.fault("partition", 1.0, {"a", "b"}, {"c", "d"})
    feed.see(5.0, "cd", "a", "failed")
    heal(6.0)
    feed.see(7.0, "c", "b", "failed")
    assert feed.facts.flaps.count == 0
    feed.see(7.0, "b", "a", "failed")
    feed.see(17.0, "d", "b", "failed")
    assert [(one.node, one.fault, one.across_partition) for one in feed.facts.flaps.episodes] == [
        ("a", "partition", True),
        ("b", "partition", True),
        ("a", "partition", False),
        ("b", None, False),
    ]


def test_flap_is_attributed_to_the_most_specific_fault(feed):
    feed.fault("loss", 1.0, None)
    feed.fault("block", 1.0, {"d"})
    feed.lives(1.0, "a", "paused")
    feed.see(5.0, "d", "a", "failed")
    feed.see(5.0, "d", "b", "failed")
    feed.see(5.0, "b", "c", "failed")
    blamed = [(flap.fault, flap.fault_node) for flap in feed.facts.flaps.episodes]
    assert blamed == [("pause", "a"), ("block", "d"), ("loss", None)]


def run(text, on="sim"):
    return run_scenario(load_text(text, on), 1, RunOptions(on=on, has_journal=False))


@pytest.mark.parametrize(("on", "limit", "passed"), [("model", 1, False), ("sim", 2, True)])
def test_flaps_check_excludes_partitions(on, limit, passed):
    result = run(
        f"""
cluster: {{nodes: 8, start: converged}}
steps:
  - pause: {{target: node-3, for: 15s, every: 30s, times: 2}}
  # After a heal, node-5 could spread its suspicions and cause flaps within the other side.
  - {{after: 80s, partition: {{side: node-5}}}}
duration: 110s
expect: [{{flaps: {limit}}}]
""",
        on,
    )
    flaps = [flap for flap in result.flap_episodes if flap.fault == "pause"]
    assert [(flap.node, flap.observers) for flap in flaps] == [("node-3", 7)] * 2
    assert any(flap.across_partition and flap.node == "node-5" for flap in result.flap_episodes)
    assert result.summary[0].startswith("node-3 was marked failed twice while paused, by all 7")
    assert (result.flaps, result.passed) == (2, passed)


@pytest.mark.parametrize("on", ["sim", "model"])
@pytest.mark.parametrize(
    "harmless",
    ["latency: 5ms", "loss: 1%", "loss: {rate: 1%, target: node-*}", "loss: 20%"],
)
def test_flap_is_attributed_to_the_severe_fault_and_not_the_newest(on, harmless):
    result = run(
        f"""
cluster: {{nodes: 5, start: converged}}
steps:
  - stall: {{for: 40s}}
  - {{after: 1s, {harmless}}}
duration: 40s
""",
        on,
    )
    assert {flap.fault for flap in result.flap_episodes} == {"stall"}


@pytest.mark.parametrize(("transport", "is_named"), [("udp", False), ("both", True)])
def test_outage_is_attributed_only_to_loss_that_affects_raft(transport, is_named):
    result = run(
        f"""
cluster: {{nodes: 3, raft: true}}
steps:
  - {{after: leader, write: {{for: 60s}}}}
  - loss: {{rate: 5%, transport: {transport}}}
  - {{after: 2s, restart: "*"}}
"""
    )
    (outage,) = result.write_outages
    assert ("packet loss" in outage.reason) == is_named


def test_flaps_check_waits_for_the_last_fault_to_take_effect():
    result = run("steps: [{after: converged, pause: node-3}]\nexpect: [{flaps: 0}]")
    assert (result.flaps, result.passed) == (1, False)


def test_flapping_nodes_are_listed_individually():
    result = run("steps: [{after: converged, pause: {target: [node-1, node-2], for: 20s}}]")
    rows = [line.split() for line in report_lines(result) if line.endswith("  while paused")]
    assert sorted(row[:2] for row in rows) == [["node-1", "1"], ["node-2", "1"]]


def test_nodes_restarted_together_do_not_flap_on_stale_leave_messages():
    text = """
cluster: {nodes: 6, profile: lan}
steps:
  - {after: converged, leave: [node-1, node-2, node-3, node-4], id: gone}
  - {after: 15s, restart: of gone}
expect: [{converged: , within: 60s}]
"""
    results = [run_scenario(load_text(text), seed, NO_JOURNAL) for seed in range(1, 6)]
    assert any(result.excused_reports for result in results)
    assert [result.flaps for result in results] == [0] * 5


def flap_once(feed, now, observer="b", subject="a"):
    feed.see(now, observer, subject, "failed")
    feed.see(now + 0.5, observer, subject, "alive")


def test_flaps_after_a_resume_are_counted_separately(feed):
    feed.lives(1.0, "a", "paused")
    flap_once(feed, 2.0)
    feed.lives(3.0, "a", "running")
    for now in (4.0, 5.0, 6.0):
        flap_once(feed, now)
    timing = "once while paused, 3 times after resuming"
    flaps = feed.facts.flaps.episodes
    assert describe_flaps(flaps).startswith(f"a was marked failed 4 times ({timing}), by b")
    assert describe_flaps(flaps[1:]).startswith("a was marked failed 3 times after resuming, by b")
    assert flap_rows(flaps) == [("a", 4, "500 ms", timing)]


@pytest.mark.parametrize(
    ("word", "nodes", "other_side", "noun"),
    [
        ("loss", None, None, "packet loss"),
        ("starve", "a", None, "CPU starvation"),
        ("pause", "b", None, "a pause on b"),
        ("partition", "ab", "cd", "a partition"),
        ("network-stall", None, None, "a network stall"),
    ],
)
def test_flaps_after_any_fault_are_counted_separately(feed, word, nodes, other_side, noun):
    feed.fault(word, 1.0, nodes, other_side, end=3.0)
    for now in (2.0, 4.0, 5.0):
        flap_once(feed, now)
    timing = f"(once during {noun}, twice after {noun} had ended)"
    assert timing in describe_flaps(feed.facts.flaps.episodes)


def test_flap_long_after_a_fault_is_not_attributed_to_it(feed):
    feed.fault("loss", 1.0, None, end=3.0)
    flap_once(feed, 60.0)
    assert "once with no direct cause" in describe_flaps(feed.facts.flaps.episodes)


def test_instant_fault_is_not_said_to_end():
    flap = Flap("a", 2.0, 3.0, 1, 3, "b", "force-leave", "a", 1.0, fault_had_ended=True)
    assert "once after a force-leave, by b" in describe_flaps([flap])


def test_late_flaps_with_rare_causes_are_counted():
    flaps = [
        Flap("a", 2.0, 3.0, 1, 3, "b", fault, fault_had_ended=fault == "flood")
        for fault in ("loss", "loss", "block", "block", "flood", "starve")
    ]
    assert describe_flaps(flaps).endswith(
        "2 more flaps had other causes (1 of 2 episodes started after the fault had ended)"
    )


def test_summary_counts_failures_across_a_partition_that_has_healed():
    result = run("""
cluster: {nodes: 8, start: converged}
steps: [{partition: {side: [node-1, node-2, node-3], for: 8s}}]
duration: 40s
""")
    across = [flap for flap in result.flap_episodes if flap.across_partition]
    late = sum(flap.start_s >= 8 for flap in across)
    assert 0 < late < len(across)
    note = f"({late} of {len(across)} episodes started after the partition had ended)"
    assert note in " ".join(result.summary)
