"""Rolling steps, faults with `for` and `every`, zones, and per-transport packet loss."""

import pytest

from swimnomad.errors import ConfigError
from swimnomad.protocol.cluster_events import LifeChanged, StepDone
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario

FOUR = "cluster: {nodes: 4, start: converged}\n"
ZONES = "cluster: {zones: {a: 2, b: 2, c: 2}, start: converged}\n"


class Log:
    def __init__(self):
        self.lives, self.steps = [], []

    def __call__(self, event):
        if isinstance(event, LifeChanged) and event.time:
            self.lives.append((round(event.time, 3), event.node, event.life))
        elif isinstance(event, StepDone):
            self.steps.append((round(event.time, 3), event.word, tuple(event.nodes)))


def run(text, on="sim"):
    scenario, log = load_text(text, on), Log()
    assert load_text(to_yaml(scenario), on) == scenario
    log.result = run_scenario(scenario, 1, RunOptions(on=on, has_journal=False, watched_by=log))
    return log


@pytest.mark.parametrize(("word", "life"), [("pause", "paused"), ("kill", "killed")])
def test_fault_with_duration_expires(word, life):
    log = run(FOUR + f"steps: [{{at: 1s, {word}: {{target: node-2, for: 2s}}}}]\nduration: 5s")
    assert log.lives == [(1, "node-2", life), (3, "node-2", "running")]


def test_fault_expiry_does_not_end_a_later_fault():
    steps = "{at: 1s, pause: {target: node-2, for: 5s}}, {at: 2s, resume: node-2}, {pause: node-2}"
    assert run(FOUR + f"steps: [{steps}]\nduration: 9s").lives[-1] == (2, "node-2", "paused")


@pytest.mark.parametrize(
    ("fault", "times", "duration", "starts"),
    [
        ("pause: {target: node-2", ", times: 2", "9s", [0, 2]),
        ("loss: {rate: 5%", "", "6s", [0, 2, 4]),
        ("pause: {target: node-2", "", "", [0, 2, 4, 6, 8]),
    ],
)
def test_recurring_fault_runs_the_expected_number_of_times(fault, times, duration, starts):
    text = f"steps: [{{{fault}, for: 1s, every: 2s{times}}}}}]\nexpect: agree\n"
    log = run(FOUR + text + (f"duration: {duration}" if duration else ""))
    assert [time for time, _, _ in log.steps] == starts


def test_heal_stops_a_recurring_fault():
    log = run(FOUR + "steps: [{stall: {for: 1s, every: 2s}}, {at: 3s, heal: }]\nduration: 9s")
    assert [(time, word) for time, word, _ in log.steps] == [
        (0, "stall"),
        (2, "stall"),
        (3, "heal"),
    ]


def test_recurring_fault_skips_rounds_while_target_is_down():
    steps = (
        "{pause: {target: node-2, for: 1s, every: 3s}}, {at: 2s, kill: {target: node-2, for: 2s}}"
    )
    log = run(FOUR + f"steps: [{steps}]\nduration: 9s")
    assert [time for time, word, _ in log.steps if word == "pause"] == [0, 6]
    assert log.result.passed


@pytest.mark.parametrize("on", ["sim", "model"])
def test_rolling_visits_every_node_once_in_order(on):
    rolling = "{target: [c, a], batch: 3, wait: 2s, steps: [{pause: {target: each, for: 1s}}]}"
    log = run(ZONES + f"steps: [{{rolling: {rolling}}}]\nduration: 1s", on)
    assert "paused a-1, a-2, c-1 and c-2 for 1 s in turn" in " ".join(log.result.summary)
    if on == "sim":
        paused = [(time, node) for time, node, life in log.lives if life == "paused"]
        assert paused == [(3, "a-2")]  # The first batch was paused at 0 s.
    assert log.result.cluster_seconds == 4


def test_rolling_waits_for_its_condition_between_batches():
    wait = "{status: {of: each, as: failed}}"
    rolling = f"{{target: [node-1, node-2], wait: {wait}, steps: [{{kill: each}}]}}"
    log = run(FOUR + f"steps: [{{at: 1s, rolling: {rolling}}}]\nduration: 1s")
    (first, *_), (second, *_) = log.lives
    assert second - first == pytest.approx(log.result.detection.max_s, abs=0.1)


def test_rolling_stops_if_its_condition_times_out():
    rolling = "{wait: converged, timeout: 1s, steps: [{kill: each}]}"
    log = run(FOUR + f"steps: [{{at: 1s, rolling: {rolling}}}]")
    assert [node for _, node, _ in log.lives] == ["node-1"]
    assert [check.name for check in log.result.checks] == ["step 1, batch 2 (rolling)"]


@pytest.mark.parametrize(("kind", "on"), [("zones", "model"), ("regions", "sim")])
def test_steps_and_checks_can_target_a_zone_or_region(kind, on):
    text = """
steps: [{kill: c-1}, {kill: c}]
expect: [{status: {of: c, as: failed, seen-by: a}, within: 30s}]
"""
    result = run(ZONES.replace("zones", kind) + text, on).result
    assert result.passed
    assert "killed " + ("zone c" if kind == "zones" else "region c") in result.notes[0]


def test_zones_share_one_leader_and_can_have_links():
    text = (
        ZONES.replace("start: converged", "raft: true")
        + """
network:
  links:
    - {between: [a, b], loss: 100%, transport: udp}
    - {between: [a, c], loss: 100%, transport: udp}
duration: 30s
expect: [peers, leader]
"""
    )
    result = run(text).result
    assert result.passed
    assert result.checks[1].measured.count("-") == 1
    assert result.warnings["tcp-only-probe"] > 0


@pytest.mark.parametrize("on", ["sim", "model"])
def test_loss_does_not_affect_tcp_by_default(on):
    def close_calls(transport):
        text = f"steps: [{{loss: {{target: c, rate: 50%, for: 60s{transport}}}}}]\nduration: 60s"
        return run(ZONES + text, on).result.close_calls

    assert close_calls("") == close_calls(", transport: tcp") == 0
    assert close_calls(", transport: both") > 0


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("steps: [{kill: each}]", "`each` can only be used inside `rolling`"),
        ("steps: [{rolling: {steps: [{kill: random}]}}]", "no step acts on the batch"),
        ("steps: [{rolling: {steps: [{rolling: {steps: {kill: each}}}]}}]", "cannot be nested"),
        ("steps: [{rolling: {timeout: 1s, steps: {kill: each}}}]", "needs a condition in `wait`"),
        ("steps: [{pause: {target: node-1, every: 1m}}]", "every: needs `for`"),
        ("steps: [{pause: {target: node-1, for: 1s, times: 2}}]", "times: needs `every`"),
        ("steps: [{pause: {target: node-1, for: 8s, every: 8s}}]", "must be longer than `for`"),
        (
            "steps: [{stall: {for: 1ms, every: 2ms}}]\nduration: 1h",
            "expected at most 100000 steps including repetitions, got 1800000",
        ),
        ("steps: [{churn: {every: 1ms, down: 1ms, for: 7d}}]", "repetitions, got 604800000"),
        ("cluster: {nodes: 3, zones: {a: 3}}", "cluster.nodes"),
        ("cluster: {zones: {a: 3}, regions: {b: 3}}", "cannot be combined with regions"),
        (
            "cluster: {zones: {a: 999999999}}",
            "expected 1 to 10000 nodes, or up to 1000000 with `run --on model`, got 999999999",
        ),
        ("cluster: {zones: {east: 2, west: 2}}\nsteps: [{kill: wets}]", "did you mean"),
    ],
)
def test_invalid_step_is_rejected_with_an_explanation(text, error):
    with pytest.raises(ConfigError) as raised:
        load_text(text)
    assert error in str(raised.value)
