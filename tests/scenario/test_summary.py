"""Result summaries and their terminal output."""

import re

import pytest

from swimnomad.cli.simulate.run_summary import summary_lines
from swimnomad.features.servers.leadership import Leadership
from swimnomad.scenario.facts.lists import MemberLists
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.shipped import library_folder
from swimnomad.scenario.results.terminal import report_lines
from swimnomad.scenario.run import run_file, run_scenario
from swimnomad.scenario.spec.units import show_seconds
from tests.scenario.feed import Feed


def run(text):
    return run_scenario(load_text(text), 1)


def test_summary_without_checks_describes_detection_and_recovery():
    result = run("steps: [{after: converged, kill: {target: node-2, for: 20s}}]")
    longest = show_seconds(result.detection.max_s)
    recovery = show_seconds(result.convergence_s)
    assert re.fullmatch(
        rf"All 4 peers marked node-2 failed \w+ {longest}.*; "
        rf"membership converged {recovery} after the restart\.",
        result.headline,
    )
    assert result.facts == {"Flaps": "no live node was marked failed"}
    assert result.notes == ("Ran 5 nodes (local profile); killed node-2 for 20 s.",)
    assert result.summary == (result.headline, "No live node was marked failed.", *result.notes)


@pytest.mark.parametrize(
    ("name", "answer"),
    [
        ("slow-leader-disk", r"^No write succeeded for 60.* the leader while its disk hung\.$"),
        ("leader-frozen", "no acknowledged write was lost; there was no leader for"),
        ("gc-pause", "^node-3 was marked failed [45] times while paused"),
        ("partition-heal", "membership converged .* after the partition ended"),
        ("force-leave", "have removed node-4 and now list node-5 as left"),
        ("prune-the-living", "now list node-4 as alive"),
        ("short-freeze", "^No node was marked failed; .* to spare"),
        ("udp-blocked-inbound", "probes to or from node-3 that succeeded only over TCP"),
    ],
)
def test_headline_answers_the_question_of_a_built_in_scenario(name, answer):
    assert re.search(answer, run_file(library_folder() / f"{name}.yaml").headline)


def test_terminal_starts_with_the_headline_and_states_the_detection_time_once():
    result = run_file(library_folder() / "kill-one.yaml")
    lines = report_lines(result)
    assert " ".join(lines[: lines.index("")]) == result.headline
    assert " ".join(lines).count(show_seconds(result.detection.max_s)) == 1


def test_close_call_has_no_count_if_some_nodes_do_not_report_them(monkeypatch):
    never = property(lambda _: False, lambda *_: None)
    monkeypatch.setattr(MemberLists, "show_suspicions", never, raising=False)
    result = run_file(library_folder() / "short-freeze.yaml")
    assert result.close_calls is None
    assert f"{result.closest_call.member} refuted a suspicion with" in result.headline
    assert "close calls: at least 2 in 2 runs" in "\n".join(summary_lines([result, result]))


@pytest.mark.parametrize(
    ("second", "text"),
    [(", for: 9s", " for up to 9 s (twice)"), ("", " for 2 s and killed node-2.")],
)
def test_kills_of_different_lengths_are_not_all_given_the_first(second, text):
    steps = "{at: 1s, kill: {target: node-2, for: 2s}}, "
    steps += f"{{at: 9s, kill: {{target: node-2{second}}}}}"
    assert f"killed node-2{text}" in run(f"steps: [{steps}]").notes[0]


def test_failed_step_leads_the_headline():
    result = run(
        "steps: [{after: converged, kill: node-2}, {after: converged, timeout: 1s, kill: node-3}]"
    )
    assert result.headline.startswith("A step failed, so the run ended early; ")


def test_leaderless_time_matches_the_leader_check():
    result = run("""
cluster: {nodes: 3, raft: true}
steps: [{after: peers, pause: {target: leader, for: 5s}}]
expect: [{leader: , within: 5s}]
""")
    (gap,) = re.findall(
        r"no leader for ([\d.]+) s, then node-\d took over", " ".join(result.summary)
    )
    assert float(gap) == pytest.approx(result.checks[0].after_s, abs=0.15)


def test_paused_leader_resuming_too_late_does_not_end_the_leaderless_period():
    feed = Feed("ab")
    feed.claim(1.0, "a")
    feed.lives(2.0, "a", "paused")
    feed.claim(3.5, "b")
    feed.claim(4.0, "b", is_leader=False)
    feed.lives(5.0, "a", "running")
    region = feed.facts.of(Leadership).regions["eu"]
    assert (region.leaders, region.gaps, region.leaderless_since) == (["a", "b"], [1.5], 4.0)


def test_summary_reports_a_run_that_ends_too_soon():
    result = run("steps: [{after: converged, partition: node-5}]\nduration: 1ms")
    assert "ended 0 s after a fault started" in result.headline


def test_busy_run_summary_has_a_short_headline_and_fits_80_columns():
    result = run("""
cluster: {nodes: [a-rather-long-name-1, a-rather-long-name-2, x, y, z], raft: true}
steps:
  - {after: peers, write: {rate: 5, for: 10s}}
  - block: {target: y, transport: udp}
  - kill: z
  - pause: {target: x, for: 15s}
  - partition: {side: a-rather-long-name-2, for: 15s}
  - duplicate: 5%
expect: [{flaps: 0}, no-lost-writes, {converged: , within: 1s}]
""")
    assert result.headline.count(";") == 1
    assert "x was marked failed" in " ".join(result.summary)
    for verbose in (False, True):
        assert max(map(len, report_lines(result, verbose=verbose))) <= 80


def test_journal_hash_and_traffic_are_shown_only_in_verbose_mode():
    result = run("duration: 1s")
    plain, verbose = ("\n".join(report_lines(result, verbose=one)) for one in (False, True))
    for detail in (result.journal_sha256, f"{result.bytes} bytes"):
        assert detail in verbose
        assert detail not in plain


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (0, "0 s"),
        (0.00254, "2.54 ms"),
        (0.9996, "1 s"),
        (4.872, "4.87 s"),
        (999.6, "16.7 min"),
        (86400, "24 h"),
    ],
)
def test_durations_have_three_significant_digits(seconds, text):
    assert show_seconds(seconds) == text


def test_paused_node_is_not_counted_as_converged():
    result = run("""
cluster: {start: converged}
steps:
  - {pause: {target: node-3, for: 1s}}
  - {after: 5s, pause: node-3}
duration: 30s
""")
    assert re.search(r"paused node-3 for up to 2\d", result.notes[0])
    assert result.facts["Membership"] == (
        "converged, apart from node-3 (still paused); node-3 is still listed as failed"
    )


@pytest.mark.parametrize(
    ("targets", "text"),
    [
        (["a", "a"], "a for 1 s (twice)"),
        (["a", "b", "c"], "all 3 nodes for 1 s in turn"),
        (["a", "[b, c]"], "all 3 nodes for 1 s in turn"),
        (["a", "b", "c", "a"], "one node for 1 s (4 times, across all 3 nodes)"),
        (["[a, b]", "b"], "up to 2 nodes for 1 s (twice, across a and b)"),
    ],
)
def test_faults_from_separate_steps_are_not_described_as_simultaneous(targets, text):
    steps = ", ".join(f"{{after: 2s, pause: {{target: {one}, for: 1s}}}}" for one in targets)
    result = run(f"cluster: {{nodes: [a, b, c]}}\nsteps: [{steps}]\nduration: 10s")
    assert result.notes == (f"Ran 3 nodes (local profile); paused {text}.",)


@pytest.mark.parametrize(
    ("skew", "text"),
    [
        ("rate: 2", "ran the clock of a at 2 times its speed for 3 s"),
        ("drift: 10%", "made the clock of a drift for 3 s"),
        ("jump: -2s", "stopped the clock of a for 2 s"),
        ("jump: -2s, drift: 10%", "made the clock of a drift (after a stop of 2 s) for 3 s"),
        (
            "jump: 5s, rate: 2",
            "ran the clock of a at 2 times its speed (after a jump of 5 s) for 3 s",
        ),
    ],
)
def test_skew_that_heal_ends_is_described_with_its_duration(skew, text):
    steps = f"{{at: 2s, skew: {{target: a, {skew}}}}}, {{at: 5s, heal: }}"
    result = run(f"cluster: {{nodes: [a, b, c]}}\nsteps: [{steps}]\nduration: 10s")
    assert result.notes[0] == f"Ran 3 nodes (local profile); {text}."
    assert bool(result.ineffective_steps) == (skew == "jump: -2s")  # A jump leaves nothing to heal.


@pytest.mark.parametrize(
    ("skew", "text"),
    [
        ("jump: 5s", "advance the clock of a by 5 s"),
        ("jump: -2s", "stop the clock of a for 2 s"),
        ("jump: 5s, drift: 10%", "make the clock of a drift (after a jump of 5 s) for 6 s"),
    ],
)
def test_skew_is_narrated_with_a_duration_only_if_that_ends_it(skew, text):
    step = f"{{at: 2s, skew: {{target: a, {skew}, for: 6s}}}}"
    scenario = load_text(f"cluster: {{nodes: [a, b, c]}}\nsteps: [{step}]")
    assert scenario.steps[0].text(["a"]) == text


@pytest.mark.parametrize(
    ("disk", "text"),
    [
        ("crash: lose", "made crashes lose unsynced writes on a"),
        ("frozen: true, crash: tear", "froze the disk of a (crashes tear unsynced writes)"),
        ("full: true, frozen: true", "filled the disk of a (also frozen)"),
        (
            "slow: 1s, crash: lose",
            "slowed the disk of a by 1 s per write (crashes lose unsynced writes)",
        ),
        (
            "full: true, slow: 1s, crash: lose",
            "filled the disk of a (also slowed by 1 s per write; crashes lose unsynced writes)",
        ),
    ],
)
def test_disk_step_is_described_with_all_its_faults(disk, text):
    step = f"{{at: 5s, disk: {{target: a, {disk}, for: 3s}}}}"
    result = run(f"cluster: {{nodes: [a, b, c], raft: true}}\nsteps: [{step}]\nduration: 10s")
    assert result.notes[0] == f"Ran 3 nodes (local profile); {text} for 3 s."


def test_tcp_read_timeouts_are_not_called_invalid_packets():
    result = run_file(library_folder() / "filling-buffer.yaml", seed=1)
    assert result.warnings["dropped-message"] > 0
    assert result.facts["Logs"].startswith("agents would warn of discarded messages")
