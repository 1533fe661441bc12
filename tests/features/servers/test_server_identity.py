"""Servers keep their writes and recover when disks, addresses and Raft protocols change."""

import pytest

from swimnomad.errors import ConfigError
from swimnomad.scenario.facts.events import RaftViewChanged
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from tests.tools.explore import undone_fixes

THREE = "nodes: 3, raft: true, start: ready"
WRITE = "write: {rate: 10, for: 3s}"
OLD = f"{THREE}, raft-protocol: 2"
UPGRADE = "overrides: {raft_protocol: 3}"


def simulate(cluster, *steps, seed=1, latency="2ms"):
    """Return the failed checks, and the fewest voters that a server with peers has listed."""
    events, listed = [], ", ".join(f"{{{step}}}" for step in steps)
    checks = "{invariants: , always: true}" + (", no-lost-writes" if WRITE in listed else "")
    text = f"""
cluster: {{{cluster}}}
network: {{latency: {latency}}}
steps: [{listed}]
expect: [{checks}]
"""
    result = run_scenario(
        load_text(text), seed, RunOptions(has_journal=False, watched_by=events.append)
    )
    views = (event.view for event in events if isinstance(event, RaftViewChanged))
    failed = {check.name: check.measured for check in result.checks if not check.passed}
    return failed, min(len(view.voters) for view in views if view.peers)


def wiped_voter(protocol, data, delay):
    return simulate(
        f"{THREE}, raft-protocol: {protocol}",
        f"after: {delay}, kill: node-3",
        f"after: 5s, {WRITE}",
        "after: 10s, kill: [node-1, node-2]",
        "after: 1s, restart: node-3",
        f"restart: {{target: node-2, data: {data}}}",
        "after: 20s, recover: ",
    )[0]


@pytest.mark.parametrize("delay", ["0s", "5s"])
@pytest.mark.parametrize("data", ["empty", "empty-log"])
@pytest.mark.parametrize("protocol", [2, 3])
def test_emptied_server_does_not_elect_a_leader_that_lacks_writes(protocol, data, delay):
    assert not wiped_voter(protocol, data, delay)


def test_invariants_stay_on_after_a_disk_was_emptied(monkeypatch):
    undone_fixes.empty_disk_votes(monkeypatch)
    failed = wiped_voter(3, "empty", "5s")
    assert failed["invariants"].startswith("leader-completeness at node-3")
    assert "not guaranteed" not in failed["invariants"]


@pytest.mark.parametrize("wait", ["5s", "90s"])
@pytest.mark.parametrize(("before", "after"), [(2, 3), (3, 2)])
def test_rolling_change_of_the_raft_protocol_keeps_every_vote(before, after, wait):
    restart = f"restart: {{target: each, overrides: {{raft_protocol: {after}}}}}"
    rolling = f"rolling: {{wait: {wait}, steps: [{restart}]}}"
    assert simulate(f"{THREE}, raft-protocol: {before}", WRITE, rolling, "recover: 30s") == ({}, 3)


def test_leader_notices_an_upgrade_that_is_quicker_than_failure_detection():
    upgrade = f"after: 3s, restart: {{target: follower, {UPGRADE}}}"
    assert simulate(OLD, upgrade, "recover: 5s") == ({}, 3)


def test_second_owner_of_an_address_does_not_migrate_to_the_id_of_the_first():
    failed, _ = simulate(
        "nodes: 5, raft: true, start: ready, raft-protocol: 2, profile: lan,"
        " overrides: {migrate_raft_ids: true}",
        f"after: 2s, restart: {{target: node-3, {UPGRADE}}}",
        "recover: ",
        *SWAP,
        "recover: ",
        f"restart: {{target: node-2, {UPGRADE}}}",
        "recover: ",
    )
    assert not failed


def test_simulated_nomad_removes_an_upgraded_server_and_adds_it_again():
    rolling = f"rolling: {{wait: 90s, steps: [restart: {{target: each, {UPGRADE}}}]}}"
    assert simulate(f"{THREE}, product: nomad, raft-protocol: 2", rolling, "recover: ") == ({}, 2)


@pytest.mark.parametrize(("migrates", "limit"), [(True, "90s"), (False, "3m")])
def test_migration_lets_all_servers_change_protocol_and_address_at_once(migrates, limit):
    failed, _ = simulate(
        f"{OLD}, overrides: {{migrate_raft_ids: {migrates}}}",
        f"after: 3s, restart: {{target: '*', address: new, {UPGRADE}}}",
        f"recover: {limit}",
    )
    assert list(failed) == ([] if migrates else ["step 2 (recover)"])


@pytest.mark.parametrize("is_swap", [False, True])
def test_migration_recovers_servers_that_have_already_started_at_new_addresses(is_swap):
    failed, _ = simulate(
        f"{OLD}, overrides: {{migrate_raft_ids: true}}",
        WRITE,
        "after: 5s, kill: node-1",
        *(SWAP if is_swap else ["restart: {target: [node-2, node-3], address: new}"]),
        "restart: node-1",
        f"after: 10s, restart: {{target: '*', {UPGRADE}}}",
        "recover: 90s",
    )
    assert not failed


def test_server_that_moves_during_its_migration_votes_again_once_all_have_migrated():
    failed, _ = simulate(
        f"{OLD}, overrides: {{migrate_raft_ids: true}}",
        WRITE,
        "after: 1s, kill: [node-1, node-2]",
        f"restart: {{target: [node-1, node-2], address: new, {UPGRADE}}}",
        f"after: 30s, restart: {{target: node-3, {UPGRADE}}}",
        "recover: 90s",
    )
    assert not failed


SWAP = "kill: node-3", "restart: {target: node-2, address-of: node-3}", "restart: node-3"


@pytest.mark.parametrize("seed", range(1, 5))
def test_servers_that_swap_addresses_keep_their_votes(seed):
    assert simulate(f"{THREE}, raft-protocol: 3", WRITE, *SWAP, "recover: ", seed=seed)[1] == 3


@pytest.mark.parametrize("seed", range(1, 7))
def test_leader_does_not_remove_itself_after_a_replacement_and_a_swap(seed):
    cluster = f"{THREE}, raft-protocol: 3, cleanup: true"
    replacement = "after: 3s, restart: {target: node-1, data: empty, address: new}"
    failed, voters = simulate(cluster, WRITE, replacement, *SWAP, "recover: ", seed=seed)
    assert not failed
    assert voters >= 2


def first_leader_fails_to_return(delay):
    return simulate(
        "nodes: 3, raft: true, cleanup: true",
        "await-raft: leader, id: first",
        f"after: {delay}s, partition: {{side: of first, one-way: true}}",
        "after: 0.3s, kill: of first",
        "after: 40s, recover: 60s",
        latency="50ms",
    )[0]


def test_first_leader_returns_although_its_cluster_id_was_not_committed(monkeypatch):
    delays = 0.08, 0.18, 0.28, 0.38
    assert not any(map(first_leader_fails_to_return, delays))
    undone_fixes.uncommitted_cluster_id_counts(monkeypatch)
    assert any(map(first_leader_fails_to_return, delays))


def test_servers_that_bootstrap_with_different_peers_agree_afterwards(monkeypatch):
    def failures(seed):
        extras = f"after: {5 * seed}ms, start: [extra-1, extra-2]"
        return simulate("nodes: 3, raft: true", extras, "recover: 30s", seed=seed, latency="5ms")[0]

    assert not any(map(failures, range(12)))
    undone_fixes.bootstrap_configurations_stay_different(monkeypatch)
    assert any(map(failures, range(12)))


def test_copy_across_a_partition_is_reported_as_beyond_the_promise():
    cut = "partition: {side: [node-1, node-2]}"
    failed, _ = simulate(
        f"{THREE}, raft-protocol: 3",
        f"after: 5s, {cut}",
        "after: 1s, restart: node-3",
        "start: {target: copy, copy-of: node-2, join: false}",
        cut,
        "join: {target: copy, to: node-3}",
        f"after: 15s, {WRITE}",
        "after: 10s, heal: ",
    )
    violation = failed["invariants"]
    assert "Raft's invariants were not guaranteed after" in violation
    assert "copy voted with a copy of another server's disk" in violation
    assert "\\x" not in violation


def test_follower_returns_with_an_older_disk():
    steps = "after: 2s, restart: follower, id: saved", f"after: 2s, {WRITE}"
    older = "after: 6s, restart: {target: of saved, data: older}"
    assert simulate(THREE, *steps, older, "recover: 30s") == ({}, 3)


def test_replaced_node_does_not_return_when_its_kill_expires():
    steps = "kill: {target: node-2, for: 5s}", "replace: node-2", "after: 10s, recover: 90s"
    assert not simulate(f"{THREE}, cleanup: true", *steps)[0]


def test_node_can_return_to_its_first_address():
    assert not simulate(f"{THREE}, raft-protocol: 3", *SWAP, *SWAP, "recover: 60s")[0]


def test_address_of_a_running_node_cannot_be_taken():
    failed, _ = simulate(THREE, "after: 1s, restart: {target: node-2, address-of: node-3}")
    assert failed["step 1 (restart)"] == "address-of: node-3 must be another node, and stopped"


@pytest.mark.parametrize(
    "step",
    [
        "restart: {target: node-1, data: older}",
        "restart: {target: node-1, address-of: node-2}",
        "recover: ",
    ],
)
def test_real_agents_refuse_what_only_the_simulator_can_do(step):
    with pytest.raises(ConfigError, match=r"only on sim|not supported on live"):
        load_text(f"{{cluster: {{{THREE}}}, steps: [{{{step}}}]}}", "live")


@pytest.mark.parametrize("seed", [1, 3, 4])
def test_recovery_skips_a_node_that_churn_stops_during_the_repair_of_gossip(seed):
    steps = "churn: {every: 20s, for: 40s}", "restart: {target: node-3, address: new}", "recover: "
    assert simulate("nodes: 5, raft: true, start: ready", *steps, seed=seed) == ({}, 5)
