"""The simulator compared with Grafana's dskit: recorded runs and one short live run."""

import json
import statistics
from dataclasses import replace

import pytest

from reproduce.real_dskit import EXPERIMENTS, PROGRAM, STORED, measure
from swimnomad.scenario.run import run_file

RECORDED = json.loads(STORED.read_text())


def simulated(experiment, figure, seeds):
    return statistics.median(measure(experiment, "sim", seed)[figure] for seed in range(seeds))


def test_every_experiment_has_recorded_runs():
    assert {name: runs[0].keys() for name, runs in RECORDED.items()} == {
        name: experiment.measures.keys() for name, experiment in EXPERIMENTS.items()
    }


@pytest.mark.parametrize("name", ["kill", "loss", "loss-mimir"])
@pytest.mark.parametrize("seeds", [1, pytest.param(3, marks=pytest.mark.slow)])
def test_median_is_within_25_percent_of_recorded_runs(name, seeds):
    (figure,) = EXPERIMENTS[name].measures
    real = statistics.median(run[figure] for run in RECORDED[name])
    assert simulated(EXPERIMENTS[name], figure, seeds) == pytest.approx(real, rel=0.25)


@pytest.mark.live
@pytest.mark.needs("dskit-node", "namespaces", "ip", "nft")
@pytest.mark.long
def test_probe_failures_under_loss_roughly_match_dskit():
    loss = EXPERIMENTS["loss"]
    short = replace(loss, scenario=loss.scenario.replace("duration: 130s", "duration: 90s"))
    expected = simulated(short, "failed probes", 9)
    # Runs vary by a factor of two. Without the writer limit, the simulator would be off by a factor
    # of ten.
    assert expected / 4 <= measure(short, "hosts")["failed probes"] <= expected * 2


@pytest.mark.live
@pytest.mark.needs("dskit-node", "namespaces", "ip", "nft")
def test_example_program_leaves_gracefully(tmp_path):
    (tmp_path / "leave.yaml").write_text("""
        cluster: {nodes: 3, product: dskit}
        steps: [{after: converged, leave: node-2, id: left}]
        expect: [{status: {of: node-2, as: left}, within: 20s, of: left}]
    """)
    result = run_file(tmp_path / "leave.yaml", "hosts", program=str(PROGRAM), allow_commands=True)
    assert result.passed, result.checks
