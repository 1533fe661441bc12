"""Servers that have another server's node ID or address."""

import pytest

from swimnomad.tools.diagnose.state.assessment import assess
from tests.tools.diagnose.state.worlds import Server, raft_state

pytestmark = pytest.mark.parametrize("product", ["consul", "nomad"])


def test_stopped_voter_keeps_its_entry_when_a_non_voter_has_its_id(product):
    servers = [Server(1, "stopped"), Server(2, seat="non-voter", clone_of=1)]
    (finding,) = assess(raft_state(product, servers)).findings
    assert finding.cause == "no-quorum"
    assert "n1 is the only voter" in finding.summary


@pytest.mark.parametrize(("number", "address_of"), [(1, 2), (2, 1)])
def test_stopped_voter_counts_when_another_has_its_address(product, number, address_of):
    servers = [Server(n, "stopped") for n in (1, 2, 3)]
    servers[number - 1] = Server(number, has_moved=True, address_of=address_of)
    (finding,) = assess(raft_state(product, servers)).findings
    assert f"only 1 of 3 voters is known to run (n{number})" in finding.summary


@pytest.mark.parametrize(
    "others",
    [
        [Server(2, data="theirs"), Server(3, seat="none", index=20, clone_of=1)],
        [Server(2, seat="non-voter", clone_of=1, data="theirs")],
        [Server(2, seat="none", clone_of=1, data="theirs")],
    ],
    ids=["outdated-copy", "copy-that-the-repair-empties", "copy-without-a-leader"],
)
def test_no_repair_silently_empties_the_only_server_with_the_leaders_log(product, others):
    finding, *_ = assess(raft_state(product, [Server(1), *others], leader=1)).findings
    assert finding.cause in ("split-cluster", "name-conflict")
    for repair in finding.repairs:
        if any(step.command.startswith("mv /data/n1/raft ") for step in repair.steps):
            assert "n1" in repair.risk
