"""Leaves, joins, restarts, tag changes and user events agree with Serf's recorded figures.

To record them again: python -m tests.interop.oracle record
"""

import pytest

from swimnomad.protocol.swim.config import SwimConfig
from tests.interop.oracle.churn import Row, estimate, figures_of, measure, rows_of
from tests.interop.oracle.churn_cases import SMALL_CASES
from tests.interop.oracle.details import QUEUES, SAMPLE_INTERVAL
from tests.interop.oracle.recorded import recorded_figures
from tests.interop.oracle.runs import run_simulator, scenario_of, simulate

GOSSIP_INTERVAL = SwimConfig(name="node").gossip_interval
DELIVERY_TIMES = ("median delivery (s)", "99% delivered (s)", "converged (s)")


def is_due_to_first_tick(experiment, row):
    """Return whether a difference is the one that docs/explanation/accuracy.md lists for a start.

    memberlist first gossips a whole interval after it starts, and the simulator at a random time
    within that interval. News of a node that joins at once is therefore up to one interval early.
    """
    if experiment.faults[-1].kind not in ("start", "restart") or row.figure not in DELIVERY_TIMES:
        return False
    (real, _), (simulated, _) = estimate(row.real), estimate(row.simulated)
    return 0 < real - simulated < GOSSIP_INTERVAL


@pytest.mark.slow
@pytest.mark.parametrize("name", SMALL_CASES)
def test_simulator_agrees_with_recorded_serf(name):
    experiment, count = SMALL_CASES[name]
    real = recorded_figures(name)
    simulated = figures_of(experiment, run_simulator(experiment, count))
    assert real.keys() == simulated.keys()
    differences = [row for row in rows_of(real, simulated) if row.agreement is None]
    assert [row for row in differences if not is_due_to_first_tick(experiment, row)] == []


@pytest.mark.parametrize("name", SMALL_CASES)
def test_result_reports_the_figures_that_are_compared_with_serf(name):
    """The comparison polls the nodes as the Go program does, whereas a result follows events."""
    experiment = SMALL_CASES[name].experiment
    run, result = simulate(experiment, scenario_of(experiment), seed=1)
    figures = measure(experiment, run)
    deliveries = sum(fault.count for fault in experiment.faults) * experiment.members
    assert (result.events_lost or 0) == round(figures["events lost (%)"] * deliveries / 100)
    assert (result.events_replayed or 0) == figures["events replayed"]
    last_step = experiment.faults[-1]
    for queue, depths in zip(QUEUES, zip(*run.depths, strict=True), strict=True):
        reported = getattr(result.queues, queue)
        assert reported.peak == max(depths)
        # A burst is one step for each event, and a result counts from the last one.
        drained = max(figures[f"{queue}: drained (s)"] - last_step.length, 0)
        assert reported.drained_s == pytest.approx(drained, abs=SAMPLE_INTERVAL)


@pytest.mark.parametrize(
    ("real", "simulated", "agreement"),
    [
        ([100, 100], [114, 114], "15%"),
        ([100, 100], [116, 116], None),
        ([90, 110], [125, 125], "sampling error"),
        ([90, 110], [135, 135], None),
        ([0, 0], [1, 1], None),
    ],
)
def test_means_agree_within_tolerance_or_sampling_error(real, simulated, agreement):
    assert Row("figure", real, simulated).agreement == agreement
