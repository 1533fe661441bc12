"""What a node gets from a join, on the model and on `sim`."""

from __future__ import annotations

import pytest

from tests.sim.model.differences import run_on

BOTH = pytest.mark.parametrize("on", ["sim", "model"])
EVENT_WHILE_DOWN = """\
cluster: {{nodes: 5, start: converged, product: {product}}}
steps:
  - {{at: 0s, kill: {{target: node-3, for: 4s}}}}
  - {{at: 1s, event: {{name: deploy, target: node-1}}}}
duration: 5s
"""


@BOTH
@pytest.mark.parametrize("product", ["swimnomad", "consul"])
def test_restarted_node_ignores_an_event_that_was_sent_while_it_was_down(on, product) -> None:
    text = EVENT_WHILE_DOWN.format(product=product) + "expect: [{event-delivered: deploy}]"
    # Either the seed or a member from the snapshot answers first.
    outcomes = {run_on(on, text, seed).checks[0].outcome for seed in range(1, 7)}
    assert outcomes == {"failed"}
