"""The printed repairs and `--safe-to-stop` on real programs.

`python -m reproduce.repairs` runs all states, and `test_saved_states.py` their saved answers.
"""

import pytest

from reproduce.repairs.rollout import roll
from reproduce.repairs.states import STATES
from reproduce.repairs.trial import try_state
from reproduce.testbed import PROGRAMS, run_isolated

pytestmark = [pytest.mark.live, pytest.mark.long, pytest.mark.needs("namespaces", "nft")]
IN_CI = (
    "consul-quorum-lost",
    "consul-two-clusters",
    "nomad-new-addresses",
    "dskit-killed-instances",
    "alertmanager-web-port-as-peer",
)


def with_program(name):
    return pytest.param(name, marks=pytest.mark.needs(PROGRAMS[STATES[name].product]))


@pytest.mark.parametrize("name", [with_program(name) for name in IN_CI])
def test_printed_steps_repair_the_cluster_and_keep_its_data(name):
    result = run_isolated(try_state, name)
    assert result["problem"] == "", result["text"]
    assert result["executed"]


@pytest.mark.needs("nomad")
def test_token_reaches_members_whose_certificates_verify():
    result = run_isolated(try_state, "nomad-healthy-with-tls")
    assert (result["state"]["unread"], result["findings"]) == ([], [])
    assert len(result["state"]["nodes"]) == 3


@pytest.mark.parametrize(
    "product", [pytest.param(name, marks=pytest.mark.needs(name)) for name in ("consul", "nomad")]
)
def test_gated_rolling_restart_keeps_its_quorum_and_gets_no_repair(product):
    result = run_isolated(roll, product, False)
    assert (result["before"], result["during"]) == ([0, 0, 0], [1, 1, 1])
    assert len(result["written"]) == 4
    assert [finding for finding in result["findings"] if finding["repairs"]] == []
