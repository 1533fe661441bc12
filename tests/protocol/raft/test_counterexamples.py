"""Known Raft pitfalls that random schedules rarely hit, run on correct and mutated nodes."""

from collections.abc import Callable

import pytest

from swimnomad.base.timers import TimerFired
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.raft.stats import State
from swimnomad.protocol.raft.timers import ElectionTimeout
from tests.protocol.raft import raft_sabotage as sabotage
from tests.protocol.raft.raft_world import Broken, Host, RaftWorld

Break = Callable[[RaftNode], None]


def connect_only(world: RaftWorld, *hosts: Host) -> None:
    """Block all links except those between these hosts."""
    names = [host.address for host in hosts]
    pairs = ((a, b) for a in world.hosts for b in world.hosts if a != b)
    world.blocked = {(a, b) for a, b in pairs if not (a in names and b in names)}


def core(host: Host) -> RaftNode:
    assert host.node is not None
    return host.node


def force_election(world: RaftWorld, host: Host, until: State = State.LEADER) -> None:
    """Force `host` to be elected now, by expiring leader contact and its election timeout."""
    for _ in range(5):
        for other in world.hosts.values():
            if other.node is not None and not other.is_leader:
                other.node._context.leader = None
        elections = core(host)._elections
        elections._timeout = 0.0
        host.feed(TimerFired(ElectionTimeout()))
        end = world.now + 0.02
        while core(host).state is not until and world.now < end:
            world.step()
        if core(host).state is until:
            return
    raise AssertionError("it is not elected")


def overwrite_a_counted_entry(broken: Break | None) -> None:
    """Reproduce figure 8 of the Raft paper: an old-term entry on a majority is overwritten."""
    world = RaftWorld(8, sabotage=broken, append_entries_max=1)
    world.build(5)
    s1, s2, s3, s4, s5 = world.hosts.values()
    force_election(world, s1)
    world.run(0.2)
    base, first_term = core(s1).log.last_index, core(s1).term
    # (a) s1 replicates an entry to s2 only.
    connect_only(world, s1, s2)
    world.propose(s1)
    world.run_until(lambda: core(s2).log.last_index > base, 0.2)
    # (b) s5 is elected by s3 and s4, and does not replicate its first entry.
    s1.crash()
    connect_only(world, s3, s4, s5)
    force_election(world, s5, State.CANDIDATE)
    world.blocked |= {(s5.address, other) for other in world.hosts}
    world.run_until(lambda: s5.is_leader, 0.2)
    assert core(s5).log.last_index == base + 1
    # (c) s1 is re-elected and replicates only its old entry to a majority.
    s5.crash()
    s1.start()
    connect_only(world, s1, s2, s3)
    force_election(world, s1)
    world.run_until(lambda: core(s3).log.last_index > base, 0.2)
    assert core(s3).log.term_at(base + 1) == first_term
    world.blocked.add((s1.address, s3.address))
    world.run(0.05)
    # (d) s5 is elected and overwrites the entry.
    s1.crash()
    s5.start()
    connect_only(world, s3, s4, s5)
    force_election(world, s5)
    world.run(0.3)
    assert core(s3).log.term_at(base + 1) != first_term


def test_old_term_entries_are_not_committed_by_counting_replicas() -> None:
    overwrite_a_counted_entry(None)
    with pytest.raises(Broken, match=r"state-machine-safety|leader-completeness"):
        overwrite_a_counted_entry(sabotage.commits_old_terms_by_counting)


def read_from_a_deposed_leader(broken: Break | None) -> None:
    """Change the leader while the old leader's lease is still valid."""
    world = RaftWorld(2, sabotage=broken)
    world.build(3)
    s1, s2, s3 = world.hosts.values()
    force_election(world, s1)
    world.run(0.2)
    world.transfer(s1, s2.address)
    world.blocked.add((s2.address, s1.address))
    world.run_until(lambda: core(s2).state is State.CANDIDATE, 0.2)
    connect_only(world, s2, s3)
    world.run_until(lambda: s2.is_leader, 0.2)
    written = world.propose(s2)
    world.run_until(lambda: written in world.outcomes, 0.1)
    assert s1.is_leader
    world.read(s1)
    world.run(2.0)


def test_read_requires_quorum_confirmation() -> None:
    read_from_a_deposed_leader(None)
    with pytest.raises(Broken, match="fresh-reads"):
        read_from_a_deposed_leader(sabotage.reads_without_asking)


def change_two_servers_at_once(broken: Break | None) -> None:
    """Have two leaders each make one membership change with disjoint majorities (Ongaro 2015)."""
    world = RaftWorld(5, sabotage=broken)
    world.build(4, spare=1)
    s1, s2, s3, s4, s5 = world.hosts.values()
    force_election(world, s1)
    world.run(0.2)
    # s1 adds s5; the change reaches two of five servers.
    connect_only(world, s1, s5)
    world.add_server(s1, s5.address, patience=30.0)
    world.run_until(lambda: core(s5).log.last_index == core(s1).log.last_index, 0.2)
    # s2 is elected by s3 and s4, and removes s1; the change reaches two of three.
    connect_only(world, s2, s3, s4)
    force_election(world, s2, State.CANDIDATE)
    world.blocked.add((s2.address, s4.address))
    world.run_until(lambda: s2.is_leader, 0.2)
    removal = world.remove_server(s2, s1.address)
    world.run(0.1)
    assert (removal in world.outcomes) == (broken is None or core(s2).commit_index > 2)
    # s1 is elected by s4 and s5: three of five.
    connect_only(world, s1, s4, s5)
    world.run(0.6)
    assert not s1.is_leader
    force_election(world, s1)
    world.run(0.2)


def test_membership_changes_are_serialized() -> None:
    change_two_servers_at_once(None)
    with pytest.raises(Broken, match="leader-completeness"):
        change_two_servers_at_once(sabotage.changes_two_servers_at_once)


@pytest.mark.parametrize("is_stored", [False, True])
def test_sole_voter_counts_as_the_leader_only_of_a_term_that_it_stored(is_stored):
    world = RaftWorld(1)
    world.build(2)
    removed, sole = world.hosts.values()
    force_election(world, removed)
    world.run(0.2)
    world.remove_server(removed, removed.address)
    world.run(0.2)
    sole.disk_delay = 0.0 if is_stored else 60.0
    world.run_until(lambda: sole.is_leader, 5.0)
    world.run(0.2)
    term = core(sole).term
    for host in (removed, sole):
        host.crash()
        host.disk_delay = 0.0
        host.start()
    assert (sole.disk.term == term) is is_stored
    assert (world.invariants.leaders.get(term) == sole.address) is is_stored
    if not is_stored:
        # After its restart, the removed server does not know that its removal is committed.
        force_election(world, removed)
        assert world.invariants.leaders[term] == removed.address
