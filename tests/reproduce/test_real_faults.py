"""The simulator against the stored runs of real Consul and Nomad."""

import pytest

from reproduce.real_faults import CASES, differences, simulate, stored_runs


@pytest.mark.long
@pytest.mark.parametrize("case", CASES, ids=lambda case: case.key)
def test_simulator_agrees_on_whether_the_leader_changes(case):
    real = stored_runs()[case]
    assert "leader" not in differences(real, simulate(case, real[0].version, range(1, 4)))
