"""The model traces a failure event to the same kind of accusation as `sim` does."""

from statistics import fmean

import pytest
from msgspec.structs import replace

from tests.sim.model.differences import run_on, run_watched

PARTITION = """\
cluster: {{nodes: 7, start: converged}}
steps:
  - {{at: 0s, partition: {{side: [node-1, node-2], for: 45s}}}}
  {}
duration: 40s
"""
FAULTS = {
    "late": "- {at: 20s, stall: {target: node-7, packets: late, for: 25s}}",
    "lost": "- {at: 20s, stall: {target: node-7, packets: lost, for: 25s}}",
    "loss": "- {at: 20s, loss: {target: node-7, rate: 100%, transport: both, for: 25s}}",
}


@pytest.mark.parametrize("on", ["sim", "model"])
def test_partition_alone_causes_no_false_positive(on) -> None:
    result = run_on(on, PARTITION.format(""), 1)
    assert (result.false_positives, result.excused_reports) == (0, 2 * 2 * 5)


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
def test_partition_does_not_excuse_a_suspicion_that_starts_within_one_side(fault) -> None:
    # The other side has accused each member first, at the same incarnation.
    text = PARTITION.format(FAULTS[fault])
    exact, modelled = (
        fmean(run_on(on, text, seed).false_positives for seed in range(1, 9))
        for on in ("sim", "model")
    )
    assert exact >= 4
    assert modelled == pytest.approx(exact, rel=0.3)


def test_tracing_does_not_depend_on_where_the_batches_end() -> None:
    text = PARTITION.format(FAULTS["lost"])
    plain, watched = run_on("model", text, 1), run_watched(text, 1)
    assert plain.false_positives >= 4
    assert replace(watched, wall_seconds=0) == replace(plain, wall_seconds=0)


@pytest.mark.slow
def test_suspicion_that_starts_after_a_partition_is_traced_to_the_next_fault() -> None:
    text = """\
cluster: {zones: {east: 8, west: 8}, start: converged, product: weaviate}
steps:
  - {after: 100ms, partition: {side: west, one-way: true, for: 2s}}
  - {after: 1s, block: {target: west, direction: in}}
duration: 120s
"""
    exact, modelled = (
        fmean(run_on(on, text, seed).flaps for seed in range(1, 5)) for on in ("sim", "model")
    )
    assert modelled == pytest.approx(exact, rel=0.15)
