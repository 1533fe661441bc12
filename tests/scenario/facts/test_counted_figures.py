"""Figures and sentences of runs in which faults overlap, or nodes start during a fault."""

import re

import pytest

from swimnomad.protocol.cluster_events import ViewChanged
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.spec.units import show_seconds

BACKENDS = pytest.mark.parametrize("on", ["sim", "model"])


def run(cluster, *steps, seconds=60, on="sim", seed=1, events=None, expect=""):
    text = f"""
cluster: {{{cluster}}}
steps: [{", ".join(f"{{{step}}}" for step in steps)}]
expect: [{expect}]
duration: {seconds}s
"""
    watcher = {} if events is None else {"watched_by": events.append}
    return run_scenario(load_text(text, on), seed, RunOptions(on=on, has_journal=False, **watcher))


def converged(nodes, product="consul"):
    return f"nodes: {nodes}, product: {product}, start: converged"


def text_of(result):
    return " ".join(result.summary)


@BACKENDS
@pytest.mark.parametrize(
    "fault",
    [
        "partition: {side: node-5, for: 1ms}",
        "block: {target: node-5, for: 1ms}",
        "pause: {target: '*', for: 1ms}",
    ],
)
def test_fault_too_short_to_fail_a_probe_excuses_nothing(on, fault):
    loss = "at: 2s, loss: {rate: 0.95, transport: both, for: 40s}"
    result = run(converged(5), f"at: 1s, {fault}", loss, on=on, expect="false-positives: 0")
    assert (result.passed, result.excused_reports) == (False, 0)
    assert result.false_positives >= result.flaps > 0
    assert {flap.fault for flap in result.flap_episodes} == {"loss"}


@BACKENDS
def test_partition_excuses_nothing_within_one_side(on):
    result = run(
        converged(6),
        "at: 1s, partition: node-6",
        "at: 20s, stall: {target: node-1, for: 40s}",
        on=on,
    )
    (flap,) = (one for one in result.flap_episodes if one.node == "node-1" and one.observers > 1)
    assert (flap.fault, flap.across_partition) == ("stall", False)
    assert result.false_positives >= flap.observers == 4


def test_restart_does_not_hide_later_close_calls():
    pause = "at: 120s, pause: {target: node-1, for: 25s}"
    result = run(converged(5, "nomad"), "at: 1s, restart: node-1", pause, seconds=160)
    assert result.close_calls >= 4


def test_failure_after_a_restart_at_a_new_address_is_no_false_positive():
    result = run(converged(5), "at: 1s, restart: {target: node-1, address: new}")
    assert result.false_positives == 0 < result.excused_reports


@pytest.mark.parametrize("alone", ["node-1", "node-4"], ids=["join address", "other"])
@pytest.mark.parametrize("fault", ["partition", "block"])
def test_new_node_is_one_of_the_other_nodes(fault, alone):
    result = run(
        converged(4, "serf"),
        f"at: 1s, {fault}: {alone}",
        "at: 2s, start: extra-1",
        "at: 20s, event: {name: news, target: node-2}",
    )
    assert f"event news did not reach {alone}." in text_of(result)
    assert f"{alone} does not list extra-1" in text_of(result)
    assert (result.flaps, result.false_positives) == (0, 0)


def test_new_node_takes_the_side_that_its_name_or_region_selects():
    result = run(
        "regions: {eu: 2, us: 2}, start: converged",
        "at: 1s, partition: {side: us, against: eu}",
        "at: 2s, start: {target: extra-1, region: us}",
        "at: 20s, event: {name: news, target: eu-1}",
    )
    assert "event news did not reach us-1, us-2 and extra-1." in text_of(result)


@BACKENDS
def test_paused_peer_does_not_prolong_a_flap(on):
    result = run(
        converged(5),
        "at: 1s, pause: {target: node-1, for: 15s}",
        "at: 15s, pause: {target: node-2, for: 60s}",
        seconds=90,
        on=on,
    )
    first = result.flap_episodes[0]
    assert (first.node, first.observers) == ("node-1", 4)
    assert 16 <= first.end_s < 18


@BACKENDS
def test_peer_that_was_paused_at_the_kill_is_an_observer(on):
    result = run(
        converged(5),
        "at: 1s, pause: {target: node-2, for: 20s}",
        "at: 2s, kill: node-1",
        on=on,
    )
    assert result.detection.count == result.failure_spread.nodes == 4
    assert result.detection.max_s >= 19
    assert on == "model" or "one of them paused at the kill" in text_of(result)


def test_node_that_starts_after_the_kill_is_an_observer():
    steps = "at: 1s, kill: node-3, id: crash", "at: 1.1s, start: extra-1"
    result = run(converged(3), *steps, expect="{detected: , within: 30s, of: crash}")
    assert result.detection.count == result.failure_spread.nodes == 3
    assert result.checks[0].measured.startswith("all 3 peers marked node-3 failed")
    assert "one of them started after the kill" in text_of(result)


def test_crash_of_a_node_that_is_already_failed_is_not_called_undetected():
    result = run(converged(3), "at: 1s, pause: node-1", "at: 15s, kill: node-1")
    assert "all peers already listed node-1 as failed before the crash" in text_of(result)
    assert "no peer" not in text_of(result).lower()


def test_summary_names_the_peers_that_do_not_list_a_node_that_left():
    result = run(converged(3, "serf"), "at: 1s, leave: node-1", "at: 20s, start: 3")
    expected = "Peers now list node-1 as left, but node-4, node-5 and node-6 do not list node-1"
    assert result.headline.startswith(expected)


def test_convergence_in_the_summary_is_the_figure():
    result = run(converged(5), "at: 1s, leave: node-1")
    assert result.convergence_s > 0
    assert f"converged {show_seconds(result.convergence_s)} after the leave" in text_of(result)


@pytest.mark.parametrize(("overlap", "nodes"), [("5s", 4), ("0s", 3)])
def test_largest_number_of_nodes_includes_an_overlap(overlap, nodes):
    step = f"at: 1s, replace: {{target: node-1, overlap: {overlap}}}"
    assert run(converged(3), step, seconds=30).nodes == nodes


def test_one_way_partition_says_what_is_counted_and_who_knew_no_leader():
    result = run(
        "zones: {a: 2, b: 2, c: 1}, raft: true, start: ready",
        "at: 1s, transfer-leadership: a-2",
        "at: 5s, partition: {side: a, against: b, one-way: true, for: 30s}",
    )
    assert "not counting the peers across the partition" in result.headline
    assert re.search(r"but b-1 and b-2 knew no leader for up to 2\d", text_of(result))


def test_zone_is_a_plural_subject():
    result = run("zones: {a: 2, b: 3}, start: converged", "at: 1s, pause: {target: a, for: 30s}")
    assert result.headline.startswith("The nodes of zone a were marked failed")


def test_outage_is_not_blamed_on_a_leave_during_it():
    result = run(
        "nodes: 3, start: ready, product: consul, raft: true",
        "at: 0.5s, write: {rate: 2, for: 30s}",
        "at: 1s, block: {target: follower, direction: in}, id: blocked",
        "at: 12s, leave: of blocked, background: true",
        seconds=35,
    )
    (outage,) = result.write_outages
    assert re.fullmatch(r"node-\d could not reach the leader node-\d", outage.reason)


def test_each_status_is_emitted_once():
    events = []
    run(converged(5), "at: 1s, kill: node-1", seconds=20, events=events)
    failed = [one.observer for one in events if type(one) is ViewChanged and one.seen == "failed"]
    assert sorted(failed) == ["node-2", "node-3", "node-4", "node-5"]
