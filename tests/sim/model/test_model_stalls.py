"""TCP connections that are dialled during a stall, on the model and on `sim`."""

from __future__ import annotations

import pytest

from tests.sim.model.differences import run_on

STALL = """\
cluster: {nodes: 6, profile: lan, start: converged}
steps: [{at: 1s, stall: {target: node-2, packets: lost, for: 2s}}]
expect: [{health-score: 4, always: true}]
duration: 20s
"""


@pytest.mark.parametrize("on", ["sim", "model"])
def test_tcp_ping_gets_through_once_a_stall_has_ended(on) -> None:
    # One probe fails. The next has a longer deadline, within which its SYN is repeated.
    assert all(run_on(on, STALL, seed).passed for seed in range(1, 7))
