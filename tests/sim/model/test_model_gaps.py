"""What depends on something that the model leaves out is unknown there."""

import pytest

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario

DSKIT = """\
cluster: {{nodes: 6, product: dskit, start: converged}}
network: {{{network}}}
steps: [{steps}]
expect:
  - {{converged: true, at: 1s}}
  - {{false-positives: 0, at: 20s}}
  - {{status: {{of: node-1, as: left}}, at: 20s}}
duration: 20s
"""
JOINS = """\
cluster: {nodes: 12, profile: lan}
steps: [{after: converged, kill: node-3, id: crash}]
expect:
  - {queues: {broadcasts: 5}, at: 20s}
  - {queues: {broadcasts: 0}, at: 20s}
  - {status: {of: node-2, as: alive}, always: true}
  - {detected: true, within: 20s, of: crash}
"""


def run(text, on="model"):
    return run_scenario(load_text(text, on), options=RunOptions(on=on, has_journal=False))


def outcomes(result):
    return [check.outcome for check in result.checks]


@pytest.mark.parametrize(
    ("network", "steps", "first"),
    [
        ("loss: 5%", "", "unknown"),
        ("latency: 80ms", "", "unknown"),
        ("", "{at: 2s, partition: {side: node-2, for: 3s}}", "passed"),
        ("", "{at: 2s, block: {target: node-2, for: 3s}}", "passed"),
        ("", "{at: 2s, stall: {for: 3s}}", "passed"),
        ("", "{at: 2s, loss: {rate: 9%, transport: tcp}}", "passed"),
        ("", "{at: 2s, latency: {delay: 300ms}}", "passed"),
    ],
)
def test_dskit_checks_are_unknown_once_writers_can_be_busy(network, steps, first) -> None:
    result = run(DSKIT.format(network=network, steps=steps))
    assert outcomes(result) == [first, "unknown", "unknown"]
    assert result.checks[1].measured.endswith("which the model does not limit; use `--on sim`")


@pytest.mark.parametrize(
    ("network", "steps"),
    [
        ("latency: 5ms", "{at: 2s, kill: node-2}"),
        ("", "{at: 2s, pause: {target: node-2, for: 3s}}"),
    ],
)
def test_dskit_checks_are_decided_while_dials_are_quick(network, steps) -> None:
    result = run(DSKIT.format(network=network, steps=steps))
    assert outcomes(result) == ["passed", "passed", "failed"]


def test_sim_decides_dskit_checks_under_loss() -> None:
    assert "unknown" not in outcomes(run(DSKIT.format(network="loss: 5%", steps=""), "sim"))


def test_small_cluster_simulates_its_joins() -> None:
    exact, modelled = run(JOINS, "sim"), run(JOINS)
    assert outcomes(modelled) == outcomes(exact) == ["failed", "failed", "passed", "passed"]
    assert modelled.queues.broadcasts.peak == pytest.approx(exact.queues.broadcasts.peak, abs=1)
    assert not any("started converged" in note for note in modelled.notes)


def test_skipped_joins_leave_no_pass_and_no_figure_that_they_could_change(monkeypatch) -> None:
    monkeypatch.setattr("swimnomad.scenario.files.storms.JOINING_MAX", 11)
    result = run(JOINS)
    assert outcomes(result) == ["unknown", "failed", "unknown", "passed"]
    assert "skipped the joins; set `start: converged`" in result.checks[0].measured
    assert (result.queues.broadcasts.peak, result.queue_peak, result.bytes) == (None, None, None)
    assert result.notes[-1].startswith("The cluster started converged, because")
