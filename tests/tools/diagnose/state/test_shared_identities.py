"""Servers that have another server's node ID or address."""

from itertools import permutations

import pytest
from msgspec.structs import replace

from swimnomad.products.catalog import BY_NAME
from swimnomad.tools.diagnose.state.assessment import assess
from swimnomad.tools.diagnose.state.model.folding import clusters_in
from tests.tools.diagnose.state.saved import saved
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


def without_stopped_members(state):
    """Return a state after a restart of all servers, in which only Raft knows the stopped ones."""

    def restarted(reading):
        views = (replace(v, members=tuple(v.alive)) for v in reading.views if v.has_answered)
        return replace(reading, views=tuple(views))

    return replace(state, readings=tuple(map(restarted, state.readings)))


@pytest.mark.parametrize(("size", "running"), [(3, 1), (3, 2), (3, 3), (5, 1), (5, 2), (5, 3)])
def test_every_voter_counts_whichever_addresses_the_servers_get(product, size, running):
    for addresses in permutations(range(1, size + 2), running):
        servers = [Server(n, address_of=other) for n, other in enumerate(addresses, 1)]
        servers += [Server(n, "stopped") for n in range(running + 1, size + 1)]
        state = without_stopped_members(raft_state(product, servers, expect=size))
        (cluster,) = clusters_in(BY_NAME[product], state.readings)
        assert sorted(node.id for node in cluster.voters) == [server.id for server in servers]
        doubles = [s.name for s in servers[:running] if s.address_of not in (s.number, size + 1)]
        assert [node.name for node in cluster.double_voters] == doubles


def test_only_the_repair_that_empties_a_double_voter_loses_nothing(product):
    (finding,) = assess(saved(f"{product}-address-taken-by-voter")).findings
    assert "only 1 of 3 voters" in finding.summary
    assert "n1 has another voter's address, and so two votes" in " ".join(finding.advice)
    safe, *starts, forced = finding.repairs
    assert safe.risk == "Nothing is lost."
    assert "have not run since n1 moved" in safe.condition
    assert safe.steps[1].command.startswith("mv /run/nodes/n1/")
    assert starts
    assert all("Writes that n1 had missed can be lost" in repair.risk for repair in starts)
    assert "run this command again" in starts[-1].risk
    assert forced.risk == "Writes that only 10.77.0.3 and former-10.77.0.2 had are lost."


@pytest.mark.parametrize(("size", "moved"), [(5, 1), (5, 2), (7, 1), (7, 2), (7, 3)])
def test_emptying_several_double_voters_loses_the_writes_between_them(product, size, moved):
    servers = [Server(n, address_of=n + moved) for n in range(1, moved + 1)]
    servers += [Server(n, "stopped") for n in range(moved + 1, size + 1)]
    (finding,) = assess(without_stopped_members(raft_state(product, servers))).findings
    (repair,) = (one for one in finding.repairs if "old addresses" in one.condition)
    assert repair.risk.endswith("since they moved are lost." if moved > 1 else "Nothing is lost.")


def test_own_server_at_another_voters_address_has_one_vote(product):
    state = replace(saved(f"{product}-address-taken-by-voter"), product="swimnomad")
    (finding,) = assess(state).findings
    assert finding.repairs[0].risk == "Nothing is lost."
    assert {step.action for step in finding.repairs[0].steps} == {"start"}


def test_stopped_server_needs_a_new_address_only_if_its_own_is_taken(product):
    (finding,) = assess(saved(f"{product}-address-taken-by-new-server")).findings
    assert finding.repairs[0].advice == ("n2 needs a new address, to avoid a conflict with n4.",)
    assert "new address" not in str(assess(saved(f"{product}-two-stopped")).findings)


def test_repair_ends_after_a_start_at_an_unknown_address(product):
    servers = [Server(1, address_of=2), Server(2, "stopped"), Server(3, "stopped")]
    (finding,) = assess(raft_state(product, servers)).findings
    (repair,) = (one for one in finding.repairs if one.condition.startswith("n2 still has"))
    assert [(step.node, step.action) for step in repair.steps] == [("n2", "start")]
    assert "run this command again" in repair.risk


@pytest.mark.parametrize("running", [1, 2, 3])
def test_no_repair_that_keeps_a_double_voters_log_claims_to_lose_nothing(product, running):
    checked = 0
    for addresses in permutations((1, 3, 4, 5), running - 1):
        servers = [Server(n, address_of=other) for n, other in enumerate((2, *addresses), 1)]
        servers += [Server(n, "stopped") for n in range(running + 1, 4)]
        finding, *_ = assess(without_stopped_members(raft_state(product, servers))).findings
        assert "two votes" in " ".join(finding.advice)
        for repair in finding.repairs:
            if not any(step.command.startswith("mv /data/n1/raft ") for step in repair.steps):
                assert "Nothing is lost" not in repair.risk
                checked += 1
    assert checked
