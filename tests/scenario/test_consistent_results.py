"""The checks and the summary of a result agree with each other, and with what happened."""

import re

import pytest
from msgspec.structs import replace

from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.files.shipped import find_scenario
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.results.executed import _product
from swimnomad.scenario.results.terminal import report_lines
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.sweep.grid import Grid
from swimnomad.tools.sweep.settings import parse_setting


def simulate(text):
    return run_scenario(load_text(text), 1, NO_JOURNAL)


def simulate_built_in(name, *settings):
    grid = Grid(find_scenario(name), [parse_setting(setting) for setting in settings])
    return run_scenario(grid.scenario(next(iter(grid))), 1, NO_JOURNAL)


def test_late_check_says_how_late_it_was():
    result = simulate_built_in("kill-one", "cluster.product=nomad", "expect[0].within=35s")
    check = result.checks[0]
    assert not check.passed
    assert check.late_s == pytest.approx(result.detection.max_s - 35)
    assert re.match(r"all 4 peers marked \S+ failed after 39.7 s, 4.\d+ s late", check.measured)


def test_brief_violation_names_the_observer_the_member_and_the_time():
    # A pruned member is listed as left, and removed at the same instant.
    result = simulate("""
cluster: {nodes: 3, profile: lan, start: converged}
steps: [{at: 1s, kill: node-3}, {at: 10s, prune: {target: node-3, by: node-1}}]
expect: [{status: {of: node-3, as: [alive, failed, none]}, always: true}]
duration: 14s
""")
    assert result.checks[0].measured == "node-1 listed node-3 as left at 10 s"
    assert " 0 s" not in "\n".join(report_lines(result))


def test_failed_set_up_is_reported_once():
    lines = report_lines(simulate_built_in("kill-one", "steps[0].timeout=1ms"))
    assert sum(line.startswith("FAIL  ") for line in lines) == 1
    assert any(line.startswith("UNKNOWN  detected, converged, agree") for line in lines)


def test_partition_summary_speaks_of_both_sides():
    result = simulate("steps: [{after: 5s, partition: {side: [node-1, node-2], for: 40s}}]")
    assert "ach side marked the other's nodes failed" in " ".join(result.summary)


def test_equal_checks_name_their_steps():
    result = run_scenario(load_scenario(find_scenario("demo")), 1, NO_JOURNAL)
    steps = re.findall(r'PASS  after "(\w+)", ', "\n".join(report_lines(result)))
    assert steps == ["crash", "farewell", "return"]


def test_our_real_agents_are_not_called_consul():
    text = "cluster: {product: consul}\nduration: 1s"
    on_live = replace(simulate(text), backend="live")
    assert _product(load_text(text).cluster, on_live) == "swimnomad with Consul's settings on "


def test_check_that_queries_every_node_says_how_late_it_was():
    result = simulate("""
cluster: {profile: lan, start: converged}
steps: [partition: {side: node-1, for: 50s}]
expect: [{agree: , within: 1s}, {converged: , within: 1s}]
""")
    agree, converged = result.checks
    assert converged.late_s > 0
    assert agree.late_s == pytest.approx(converged.late_s)


def test_broken_leader_check_names_the_time_and_the_dead_leader():
    result = simulate("""
cluster: {nodes: 3, raft: true, start: ready}
steps: [{after: 1s, kill: leader}]
expect: [{leader: , always: true}]
""")
    assert re.search(r"follow \S+ \(killed\) \(first wrong at 2.5 s\)", result.checks[0].measured)


def test_check_that_starts_after_a_recovery_says_since_when_it_watched():
    result = simulate("""
cluster: {start: converged}
steps: [{kill: node-1}, {at: 30s, event: later}]
expect: [{converged: , within: 5s}]
""")
    assert result.checks[0].measured == "membership stayed converged from 30 s on"


def test_check_that_breaks_after_its_limit_says_when():
    result = simulate("""
cluster: {nodes: 3, profile: lan, start: converged}
steps: [kill: node-1]
expect: [{agree: , within: 1s}]
""")
    assert not result.passed
    took = show_seconds(result.detection.p50_s)  # The earlier of the two peers.
    assert result.checks[0].measured.endswith(f"; the step took {took} to have this effect")
    assert "node-1 as failed" in result.checks[0].measured
