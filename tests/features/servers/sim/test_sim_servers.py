"""Raft servers on simulated hosts: elections, replication and host faults."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from swimnomad.base.faults import LinkFault
from swimnomad.base.latency import Latency
from swimnomad.features.servers.sim.cluster import RaftCluster, server_on
from swimnomad.features.servers.sim.settings import RaftSettings
from swimnomad.journal.writer import Journal
from swimnomad.nomad.api.operators import AutopilotConfig
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import ServerConfig
from swimnomad.nomad.timings import SWEEP_INTERVAL
from swimnomad.protocol.raft.events import BecameLeader
from swimnomad.protocol.serf.inputs import ForceLeave
from swimnomad.sim.cluster import NodeSpec, SimCluster
from swimnomad.sim.host_faults import set_clock_rate, starve
from swimnomad.sim.world import World
from tests.features.servers.sim.server_regions import Region, refusal
from tests.sim.test_sim_cluster import journal_hash as gossip_journal_hash


def test_servers_bootstrap_through_gossip_and_elect_leader() -> None:
    region = Region(3)
    leader = region.leader()
    region.run(1.0)
    assert [one.leads for one in region.running()].count(True) == 1
    assert {one.leader for one in region.running()} == {leader.address}
    assert all(region.peers(one) == set(region.names) for one in region.running())
    assert all(one.state.cluster is not None for one in region.running())
    assert region.agree()
    assert not region.violations


def test_converged_servers_elect_leader() -> None:
    cluster = RaftCluster(World(3), RaftSettings())
    names = cluster.build_converged({"eu": 3, "us": 1}, "local")
    cluster.world.run_for(10)
    servers = [cluster.server(name) for name in names]
    assert [one.leads for one in servers if one and one.name.startswith("eu")].count(True) == 1
    assert servers[-1] is not None
    assert servers[-1].is_ready


def test_server_tags_match_live_server() -> None:
    region = Region(3)
    core = region.cluster.core("node-2")
    assert core is not None
    tags = core.serf.local_member.tags
    config = AgentConfig(
        name="node-2",
        bind_addr=region.cluster.host("node-2").address.host,
        server=ServerConfig(enabled=True, bootstrap_expect=3),
    )
    assert tags == config.server_tags(tags["id"])


def test_gossip_only_cluster_has_no_raft_servers() -> None:
    cluster = SimCluster(World(1))
    cluster.build({"global": 2}, "local")
    assert server_on(cluster, "node-1") is None


def test_write_is_applied_everywhere() -> None:
    region = Region(3)
    index = region.written("one")
    region.run(1.0)
    for server in region.running():
        policy = server.state.policy("one")
        assert policy is not None
        assert policy.create_index == index
        assert server.applied_index >= index


def test_follower_rejects_writes_and_reads() -> None:
    region = Region(3)
    follower = region.followers()[0]
    write = region.write(follower, "one")
    reads: list[object] = []
    follower.read(1.0, reads.append)
    region.run(0.1)
    assert str(refusal(write)) == str(refusal(reads)) == "No cluster leader"
    assert not refusal(write).may_have_happened


def test_read_is_confirmed_by_a_quorum() -> None:
    region = Region(3)
    leader = region.leader()
    reads: list[object] = []
    leader.read(1.0, reads.append)
    assert not reads
    region.run(0.1)
    assert reads == [None]


def test_killed_leader_is_replaced_and_rejoins() -> None:
    region = Region(3)
    region.written("before")
    old = region.leader()
    region.cluster.kill(old.name)
    assert region.cluster.server(old.name) is None
    new = region.leader()
    assert new.term > old.term
    region.written("between")
    region.restart(old.name)
    region.run_until(lambda: region.server(old.name).state.policy("between"))
    assert region.server(old.name).state.policy("before") is not None
    region.run(5.0)
    assert region.agree()
    assert not region.violations


def test_minority_rejects_writes_and_no_write_is_duplicated() -> None:
    region = Region(5)
    old = region.leader()
    others = [one.name for one in region.followers()]
    region.world.partition([old.name, others[0]], others[1:])
    lost = region.write(old, "lost", patience=2.0)
    new = region.leader(other_than=old.name)
    assert new.name in others[1:]
    region.run(4.0)
    assert refusal(lost).may_have_happened
    refused = region.write(old, "refused")
    region.run(0.1)
    assert str(refusal(refused)) == "No cluster leader"
    region.written("kept")
    region.world.heal()
    region.run_until(region.agree, 40.0)
    assert region.server(old.name).state.policy("kept") is not None
    assert region.server(old.name).state.policy("lost") is None
    assert not region.violations


def test_paused_leader_is_replaced_and_steps_down() -> None:
    region = Region(3)
    old = region.leader()
    region.cluster.host(old.name).pause()
    region.leader(other_than=old.name)
    assert old.leads
    region.cluster.host(old.name).resume()
    region.run(1.0)
    assert not old.leads
    assert not region.violations


def test_follower_reads_queued_messages_before_election_timeout() -> None:
    # The pause spans ten election timeouts, but the leader kept sending heartbeats.
    region = Region(3)
    term, follower = region.leader().term, region.followers()[0]
    region.cluster.host(follower.name).pause()
    region.run(2.5)
    region.cluster.host(follower.name).resume()
    region.run(3.0)
    assert [one.term for one in region.running()] == [term] * 3


def test_starved_follower_keeps_its_leader() -> None:
    region = Region(3, profile="lan")
    follower = region.followers()[0]
    starve(region.cluster.host(follower.name), Latency("uniform", 0.0, 0.1))
    region.written("slow")
    region.run_until(lambda: follower.state.policy("slow"))
    assert not region.violations


def test_server_with_fast_clock_campaigns_early_without_disruption() -> None:
    region = Region(3)
    leader, follower = region.leader(), region.followers()[0]
    set_clock_rate(region.cluster.host(follower.name), 50.0)
    region.run(5.0)
    set_clock_rate(region.cluster.host(follower.name), 1.0)
    region.written("after")
    assert leader.term == region.leader().term  # pre-vote protects the leader
    assert not region.violations


def test_tcp_faults_apply_to_raft() -> None:
    region = Region(3)
    old = region.leader()
    region.world.set_fault(old.name, "wall", LinkFault(transport="tcp", blocked=True))
    new = region.leader(other_than=old.name)
    assert new is not old
    region.run(1.0)
    assert not old.leads


def test_moved_server_participates_at_new_address() -> None:
    region = Region(3)
    name = region.followers()[0].name
    region.cluster.kill(name)
    region.restart(name, new_address=True)
    moved, leader = region.server(name).address, region.leader()
    # Gossip emits only an update event, so the leader notices when it next reconciles.
    region.run_until(
        lambda: moved in [peer.address for peer in leader.configuration], SWEEP_INTERVAL + 1.0
    )
    region.written("after")
    region.run_until(lambda: region.server(name).state.policy("after"))
    assert not region.violations


def test_new_server_joins_region_with_existing_leader() -> None:
    region = Region(3)
    region.written("before")
    region.cluster.start(NodeSpec("late", profile="local"), join=["node-1"])
    region.run_until(lambda: region.server("late").state.policy("before"))
    assert region.peers(region.leader()) == {*region.names, "late"}


def test_force_leave_removes_the_peer() -> None:
    region = Region(4, settings=RaftSettings(autopilot=AutopilotConfig(cleanup_dead_servers=False)))
    leader, name = region.leader(), region.followers()[0].name
    region.cluster.kill(name)
    region.run(30.0)
    assert name in region.peers(leader)
    member = region.cluster.specs[name].member_name
    region.cluster.command(leader.name, lambda operation: ForceLeave(operation, member, False))
    region.run_until(lambda: name not in region.peers(leader), 10.0)


def test_autopilot_cleans_up_dead_servers() -> None:
    region = Region(4)
    leader, name = region.leader(), region.followers()[0].name
    region.cluster.kill(name)
    region.run_until(lambda: name not in region.peers(leader), 60.0)


@pytest.mark.parametrize("who", ["leader", "follower"])
def test_leaving_server_is_removed_from_voters(who: str) -> None:
    region = Region(3)
    leader, follower = region.leader(), region.followers()[0]
    name, term = leader.name if who == "leader" else follower.name, leader.term
    ended: list[float] = []

    def end() -> None:
        ended.append(region.world.now)
        region.world.schedule.at(region.world.now, region.cluster.stop, name)

    region.cluster.leave(name, end)
    region.run_until(lambda: ended, 5.0)
    region.run(0.1)
    others = set(region.names) - {name}
    assert region.leader().name in others
    assert all(region.peers(server) == others for server in region.running())
    region.written("after")
    # A leaving leader transfers leadership, so no election timeout is needed.
    assert region.leader().term == term + (who == "leader")
    assert not region.violations


def test_killed_server_fails_pending_write_as_indeterminate() -> None:
    region = Region(3)
    leader = region.leader()
    outcomes = region.write(leader, "one")
    region.cluster.kill(leader.name)
    assert refusal(outcomes).may_have_happened
    region.run(10.0)
    assert len(outcomes) == 1


def test_request_to_paused_server_times_out() -> None:
    region = Region(3)
    leader = region.leader()
    region.cluster.host(leader.name).pause()
    outcomes = region.write(leader, "one", patience=2.0)
    region.run(3.1)
    assert refusal(outcomes).may_have_happened


def journal_hash(seed: int) -> str:
    journal = Journal(seed)
    region = Region(3, seed, journal=journal)
    region.written("one")
    region.cluster.disk("node-2").slow(0.02)
    region.cluster.kill(region.leader().name)
    region.written("two")
    starve(region.cluster.host(region.leader().name), Latency("lognormal", 0.02, 1.0))
    region.run(10.0)
    return journal.sha256()


def journal_hashes(seed: int) -> list[str]:
    """Return the hashes of a Raft run and of a gossip run with link faults."""
    return [journal_hash(seed), gossip_journal_hash(seed)]


def test_journal_is_independent_of_process_and_hash_seed() -> None:
    expected = journal_hashes(7)
    assert not set(journal_hashes(8)) & set(expected)
    code = f"from {__name__} import journal_hashes; print(*journal_hashes(7))"
    found = subprocess.run(
        [sys.executable, "-c", code],
        cwd=Path(__file__).parents[4],
        env={**os.environ, "PYTHONHASHSEED": "77"},
        capture_output=True,
        text=True,
        check=True,
    )
    assert found.stdout.split() == expected


def test_election_takes_one_to_two_heartbeat_timeouts() -> None:
    region = Region(3, settings=RaftSettings(multiplier=2.0))
    leader = region.leader()
    region.run(5.0)
    killed_at = region.world.now
    region.cluster.kill(leader.name)
    region.leader()
    at = next(time for time, _, event in reversed(region.events) if isinstance(event, BecameLeader))
    assert 1.8 < at - killed_at < 4.5
