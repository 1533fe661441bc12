"""A member with few live peers probes as often on the model as on `sim`."""

from statistics import fmean

import pytest

from tests.sim.model.differences import run_on

POOL = """\
cluster: {{nodes: {nodes}, start: converged, overrides: {{{overrides}}}}}
steps: [{steps}]
duration: 300s
"""


@pytest.mark.parametrize(
    ("nodes", "steps", "overrides"),
    [
        (2, "", ""),
        (3, "", ""),
        (6, "leave: random 4", ""),
        (6, "leave: random 4", "gossip_to_the_dead_time: 1h"),
        (2, "", "round_robin: false"),
        (9, "leave: random 7", "round_robin: false"),
    ],
)
def test_small_pool_sends_as_many_packets_as_on_sim(nodes, steps, overrides) -> None:
    text = POOL.format(nodes=nodes, steps=steps, overrides=overrides)
    exact, modelled = (
        fmean(run_on(on, text, seed).messages for seed in range(1, 5)) for on in ("sim", "model")
    )
    assert modelled == pytest.approx(exact, rel=0.04)
