"""Starts, leaves, restarts and user events in scenarios on the model."""

import pytest

from reproduce.scale import storms
from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.files.shipped import shipped_scenarios
from swimnomad.scenario.files.storms import storm_of
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario

BOTH = pytest.mark.parametrize("on", ["sim", "model"])
CONVERGES = "{converged: , within: 90s}"


def text_of(steps, expect=CONVERGES, cluster="nodes: 8, start: converged"):
    return f"cluster: {{{cluster}}}\nsteps: [{steps}]\nexpect: [{expect}]"


def run(on, *parts, **more):
    scenario = load_text(text_of(*parts, **more), on)
    return run_scenario(scenario, 1, RunOptions(on=on, has_journal=False))


@BOTH
@pytest.mark.parametrize(
    ("steps", "statuses", "nodes"),
    [
        ("start: [new-1, new-2]", "{of: new-*, as: alive}", 10),
        ("leave: node-2", "{of: node-2, as: left}", 8),
        ("leave: node-2, restart: node-2", "{of: node-2, as: alive}", 8),
        ("restart: {target: node-2, data: empty}", "{of: node-2, as: alive}", 8),
        ("kill: {target: node-2, for: 12s}", "{of: node-2, as: alive}", 8),
        ("replace: {target: node-2, how: kill}", "{of: node-2-r1, as: alive}", 8),
        ("replace: {target: node-2, overlap: 2s}", "{of: node-2, as: left}", 9),
        ("churn: {how: leave, every: 2s, down: 1s, for: 6s}", "{of: '*', as: alive}", 8),
        ("{leave: node-2, background: true}, start: new", "{of: new, as: alive}", 9),
    ],
)
def test_step_ends_with_the_expected_statuses(on, steps, statuses, nodes):
    result = run(on, steps, f"{CONVERGES}, {{status: {statuses}, within: 90s}}, false-positives: 0")
    assert result.passed, result.checks
    assert result.nodes == nodes


@BOTH
def test_cluster_that_starts_empty_converges(on):
    result = run(on, "", cluster="nodes: 8, overrides: {retransmit_mult: 12}")
    assert result.passed
    assert 0.07 < result.convergence_s < 2
    assert (result.queues.broadcasts.peak, result.queues.intents.peak > 4) == (8, True)


def test_joins_are_skipped_if_the_first_step_waits_for_them(monkeypatch):
    monkeypatch.setattr("swimnomad.scenario.files.storms.JOINING_MAX", 7)
    result = run("model", "{after: converged, kill: node-1}", cluster="nodes: 8")
    assert result.queues.intents.peak is None
    assert result.notes[-1].startswith("The cluster started converged, because")


@BOTH
def test_summary_names_the_members_that_have_left_and_who_does_not_know_them(on):
    result = run(on, "leave: node-2, {after: 40s, start: new}")
    assert (
        "peers now list node-2 as left, but new does not list node-2"
        in " ".join(result.summary).lower()
    )


@BOTH
def test_crash_that_ends_before_it_is_detected_is_not_counted_as_detected(on):
    result = run(on, "kill: {target: node-2, for: 1s}, kill: node-3", "{converged: , at: 30s}")
    assert "detected 1 of 2 crashes" in " ".join(result.summary)
    assert (result.flaps, result.close_calls, result.detection.count) == (0, 0, 7)


@BOTH
def test_new_node_takes_the_side_of_a_partition_that_selects_it(on):
    steps = "{partition: [node-7, node-8]}, start: new"
    result = run(on, steps, "{status: {of: new, as: none, seen-by: [node-7, node-8]}, at: 20s}")
    assert result.passed


@BOTH
def test_intents_wait_behind_broadcasts_and_are_trimmed_at_the_limit(on):
    overrides = "{queue_depth_max: 2, queue_check_interval: 200ms, packet_bytes_max: 400}"
    cluster = f"nodes: 12, start: converged, overrides: {overrides}"
    result = run(on, "start: 6", "{queues: {intents: 2}, at: 5s}", cluster)
    assert not result.passed
    assert result.queues.intents.dropped > 0 == result.queues.broadcasts.dropped


@BOTH
def test_events_beyond_the_buffer_are_lost(on):
    burst = "repeat: {times: 6, steps: [event: {name: x, target: node-1}]}"
    steps = f"{{partition: node-2, id: cut}}, {burst}, {{after: 3s, heal: cut}}"
    overrides = "{event_buffer: 4, push_pull_interval: 5s, retransmit_mult: 8}"
    cluster = f"nodes: 5, start: converged, overrides: {overrides}"
    (lost,) = run(on, steps, "{converged: , at: 20s}", cluster).user_events
    assert (lost.sent, lost.lost_reasons) == (6, {"too-old": 2})


@BOTH
def test_product_without_serf_has_only_broadcasts_and_still_sees_a_leave(on):
    cluster = "nodes: 6, product: memberlist, start: converged"
    result = run(on, "leave: node-2", "{status: {of: node-2, as: left}, at: 5s}, flaps: 0", cluster)
    assert result.passed
    assert (result.queues.broadcasts.peak, result.queues.intents.peak) == (1, None)


def test_event_that_is_too_large_fails_its_step_as_on_sim():
    steps = f"event: {{name: x, payload: {'y' * 600}}}"
    assert run("model", steps).checks[0] == run("sim", steps).checks[0]


@pytest.mark.parametrize(
    ("steps", "nodes", "in_flux"),
    [
        ("kill: random 10%", 100, 10),
        ("start: 7, replace: [node-1, node-2]", 109, 7),
        ("rolling: {target: 'node-1?', batch: 4, steps: [replace: each]}", 110, 8),
        ("repeat: {times: 3, steps: [replace: random 5]}", 115, 10),
        ("{kill: random 3, id: crash}, replace: of crash", 103, 6),
        ("churn: {every: 1s}", 100, 1),
        (
            "{repeat: {times: 2, steps: [replace: random 10%]}, background: true}, start: 20",
            144,
            24,
        ),
    ],
)
def test_storm_size_is_known_before_the_run(steps, nodes, in_flux):
    storm = storm_of(load_text(text_of(steps, cluster="nodes: 100, start: converged"), "model"))
    assert (storm.nodes, storm.in_flux) == (nodes, in_flux)


@pytest.mark.slow
@pytest.mark.parametrize("case", [one for one in storms.CASES if one.members == 200], ids=str)
def test_model_agrees_with_the_stored_runs_of_the_simulator(case):
    rows = storms.rows_of(case, storms.read_stored()[case.key], seeds=8)
    assert [row for row in rows if not row.agreement] == []


@pytest.mark.slow
def test_stored_runs_of_the_simulator_are_current():
    case = storms.Case("leave", 200, 1)
    assert storms.figures_of(case, "sim", 1) == storms.read_stored()[case.key][0]


@pytest.mark.long
@pytest.mark.parametrize(
    "path",
    [one.path for one in shipped_scenarios() if one.backends == "model"],
    ids=lambda path: path.stem,
)
def test_built_in_storm_passes(path):
    result = run_scenario(load_scenario(path, "model"), 1, RunOptions(on="model"))
    assert result.passed, result.checks
    assert result.queue_peak >= 200
