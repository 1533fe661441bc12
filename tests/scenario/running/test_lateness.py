"""A result reports steps that missed their `at`, and fails if that has halved a fault."""

import json

import pytest

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.run import run_scenario

NOMAD = "{product: nomad, nodes: 3, raft: true, start: ready}"
BUSY_UNTIL_10S = "rolling: {target: node-4, steps: [loss: {target: each, rate: 1%, for: 10s}]}"


def run(steps, cluster="{nodes: 4, start: converged}", rest="duration: 30s", options=NO_JOURNAL):
    text = f"{{cluster: {cluster}, steps: [{steps}], {rest}}}"
    return run_scenario(load_text(text, options.on), 1, options)


def failures(result):
    failed = {check.name: check.measured for check in result.checks if not check.passed}
    assert result.passed == (not failed)
    return failed


def test_partition_behind_a_query_fails_and_the_advice_restores_it():
    steps = "{at: 1s, query: ping}, {at: 2s, partition: leader}, {at: 7s, heal: }"
    rest = "duration: 30s, expect: [leader-changes: 0]"
    late = run(steps, NOMAD, rest)
    assert failures(late) == {
        "timing": "the fault of step 2 (partition) lasted 0 s instead of 5 s,"
        " because step 1 (query) had not finished"
    }
    assert [
        (step["step"], step["at_s"], step["late_s"], step["waited_for"])
        for step in json.loads(late.to_json())["late_steps"]
    ] == [("step 2 (partition)", 2, 7, "step 1 (query)"), ("step 3 (heal)", 7, 2, "step 1 (query)")]
    assert "started 7 s after its `at`" in late.notes[1]
    assert "`background: true`" in late.notes[1]

    on_time = run(steps.replace("ping", "ping, background: true"), NOMAD, rest)
    assert (on_time.late_steps, list(failures(on_time))) == ((), ["leader-changes"])


def test_partition_behind_a_rolling_restart_fails():
    rolling = "rolling: {target: clients, steps: [leave: each, {after: 3s, restart: each}]}"
    steps = f"{{at: 1s, {rolling}}}, {{at: 5s, partition: leader}}, {{at: 35s, heal: }}"
    result = run(steps, "{product: consul, servers: 3, clients: 6, start: ready}")
    assert "0 s instead of 30 s, because step 1 (rolling)" in failures(result)["timing"]


@pytest.mark.parametrize("on", ["sim", "model"])
@pytest.mark.parametrize(
    ("steps", "lasted"),
    [
        ("{at: 4s, pause: node-2}, {at: 15s, resume: node-2}", "5 s instead of 11 s"),
        ("{at: 4s, pause: node-2}, {at: 16s, resume: node-2}", None),
        ("{at: 4s, pause: node-2}, {after: 1s, resume: node-2}", None),
        ("{at: 4s, pause: {target: node-2, for: 1s}}, {at: 11s, heal: }", None),
        ("{at: 4s, loss: {rate: 5%, for: 3s}}, {at: 11s, heal: }", "1 s instead of 3 s"),
        ("{at: 4s, heal: }, {after: 1s, loss: 5%}, {at: 12s, heal: }", "1 s instead of 7 s"),
        ("{at: 4s, kill: node-2}", "2 s instead of 8 s"),
    ],
)
def test_late_fault_needs_half_of_its_time(on, steps, lasted):
    result = run(f"{BUSY_UNTIL_10S}, {steps}", rest="duration: 12s", options=RunOptions(on=on))
    assert [(step.at_s, step.late_s) for step in result.late_steps] == [(4, 6)]
    if lasted:
        assert f"lasted {lasted}," in failures(result)["timing"]
    else:
        assert not failures(result)


def test_delay_is_blamed_on_the_step_that_took_the_time():
    (late,) = run(f"{BUSY_UNTIL_10S}, heal, {{at: 4s, kill: node-2}}").late_steps
    assert late.waited_for == "step 1 (rolling)"


def test_delay_by_a_wait_does_not_suggest_a_background_step():
    result = run("kill: node-3, {after: converged, heal: }, {at: 1s, kill: node-2}")
    assert result.notes[-1].endswith("because step 2 (heal) was still waiting to start.")


def test_delay_by_the_start_of_the_cluster_is_reported():
    (late,) = run("{at: 1s, kill: client-1}", "{product: nomad, nodes: 3, clients: 1}").late_steps
    assert (late.reason, late.waited_for) == ("the cluster was still starting", None)
