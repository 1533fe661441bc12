"""Operators' scenarios: each result opens with the answer to the operator's question."""

import re
from functools import cache
from pathlib import Path

import pytest

from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.files.shipped import find_scenario
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.results.terminal import report_lines
from swimnomad.scenario.run import run_scenario

QUESTIONS = Path(__file__).with_name("questions")


def text_of(name):
    return (QUESTIONS / f"{name}.yaml").read_text()


@cache
def run(text):
    return run_scenario(load_text(text), 1, NO_JOURNAL)


def test_gc_pause_is_reported_in_the_first_line():
    result = run(text_of("gc-pause"))
    first = report_lines(result)[0]
    assert first.startswith("node-3 was marked failed 5 times while paused, by all 9 peers")
    assert (result.flaps, result.false_positives, result.passed) == (5, 0, True)


def test_gc_pause_shorthand_is_equivalent_to_repeat():
    short = """
cluster: {nodes: 3, profile: lan}
steps: [{pause: {target: node-3, for: 8s, every: 1m}}]
"""
    episodes = run(text_of("gc-pause").replace("nodes: 10", "nodes: 3")).flap_episodes
    assert episodes
    assert run(short).flap_episodes == episodes


@pytest.mark.parametrize(("name", "node"), [("permanent", "node-5"), ("repeated", "node-3")])
def test_ongoing_partition_fails_converged_check_and_lists_nodes(name, node):
    (check,) = run(text_of(name)).checks
    assert not check.passed
    assert f"list {node} as failed" in check.measured
    assert f"{node} lists node-1" in check.measured


@pytest.mark.parametrize(("duration", "check"), [("duration: 3m\n", "converged"), ("", "agree")])
def test_check_waits_for_address_change_to_propagate(duration, check):
    text = text_of("new-address").replace("duration: 3m\n", duration)
    (result,) = run(text.replace("{converged: ,", f"{{{check}: ,")).checks
    assert result.passed
    assert result.after_s == pytest.approx(43.8, abs=0.1 if check == "converged" else 1)


def test_outdated_address_is_reported():
    (check,) = run(text_of("new-address").replace("within: 10m", "within: 2s")).checks
    assert check.measured == (
        "membership converged after 43.8 s, 41.8 s late; at the limit, "
        "node-2 lists node-1 as alive at an outdated address"
    )


@pytest.mark.slow
def test_graceful_leaves_seen_as_failures_are_reported():
    # With the safe rules, this is too rare for one seed to show it.
    result = run(text_of("rolling").replace("profile: lan", "profile: lan, compat: upstream"))
    assert result.flaps == 0 < result.leave_failure_events
    assert f"a graceful leave for a crash ({result.leave_failure_events} failure" in result.headline


def test_probes_answered_only_over_tcp_are_counted():
    result = run(text_of("udp-dropped").replace("for: 5m", "for: 100s"))
    count = result.warnings["tcp-only-probe"]
    # Every second, node-1 sends one probe and receives one on average.
    assert count == pytest.approx(2 * 100, rel=0.1)
    assert "probes to or from node-1 that succeeded only over TCP" in result.headline
    assert any(f"{count}  Was able to connect to" in line for line in report_lines(result))


def test_loss_step_reports_that_tcp_is_unaffected():
    result = run(text_of("as-step").replace("for: 5m", "for: 10s"))
    assert "30% of UDP packets (not TCP) to and from region az-c" in result.notes[0]
    assert result.close_calls == 0
    assert "probes that succeeded only over TCP" in result.headline


@pytest.mark.slow
def test_loss_step_on_both_transports_matches_network_loss():
    step = run(text_of("as-step").replace("for: 5m", "for: 5m, transport: both"))
    network = run(text_of("as-network"))
    assert network.close_calls > 1000
    assert step.close_calls == pytest.approx(network.close_calls, rel=0.2)
    tcp_only = [result.warnings["tcp-only-probe"] for result in (step, network)]
    assert tcp_only[0] == pytest.approx(tcp_only[1], rel=0.2)


@pytest.mark.parametrize(
    "name", ["rolling-restart-30", "gc-pause", "zone-loss", "udp-blocked-inbound", "zone-isolated"]
)
def test_common_scenarios_fit_in_twelve_lines(name):
    path = find_scenario(name)
    assert len(re.findall(r"^[^#\n]", path.read_text(), re.MULTILINE)) <= 12
    assert load_scenario(path).steps
