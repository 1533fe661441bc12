"""What a simulated server's disk keeps, and what its faults do to the server."""

from __future__ import annotations

import random

import pytest

from swimnomad.errors import UsageError
from swimnomad.protocol.raft.effects import (
    Change,
    PersistCompaction,
    PersistEntries,
    PersistTerm,
    PersistTruncation,
)
from swimnomad.protocol.raft.log import LogEntry
from swimnomad.protocol.raft.servers import Configuration
from swimnomad.protocol.raft.snapshot import Snapshot
from swimnomad.sim.servers.disk import SYNC_TIME, Disk
from tests.sim.server_regions import Region, refusal


def new_disk(seed: int = 1) -> Disk:
    disk = Disk(random.Random(seed), lambda fault, **details: None)
    disk.load()
    return disk


def entries(*indexes: int) -> PersistEntries:
    return PersistEntries(tuple(LogEntry(index, 1, data=b"%d" % index) for index in indexes))


def test_what_was_written_is_there_after_a_crash() -> None:
    disk = new_disk()
    writes: list[list[Change]] = [
        [PersistTerm(2, "a"), entries(1, 2, 3, 4)],
        [PersistTruncation(4)],
        [entries(4), PersistCompaction(2)],
    ]
    for changes in writes:
        disk.begin(changes)
        disk.finish()
    disk.keep(Snapshot(2, 1, Configuration(), 0), b"contents")
    disk.crash()
    stored = disk.load()
    assert (stored.term, stored.voted_for) == (2, "a")
    assert (stored.log.first_index, stored.log.last_index) == (3, 4)
    assert stored.snapshot is not None


def test_a_write_under_way_is_kept_whole_or_not_at_all() -> None:
    found = set()
    for seed in range(20):
        disk = new_disk(seed)
        disk.begin([PersistTerm(1, None), entries(1, 2)])
        disk.crash()
        stored = disk.load()
        found.add((stored.term, stored.log.last_index))
    assert found == {(0, 0), (1, 2)}


@pytest.mark.parametrize("fault", ["lose_unsynced", "tear"])
def test_a_power_cut_or_a_torn_write_loses_what_was_under_way(fault: str) -> None:
    for seed in range(10):
        disk = new_disk(seed)
        disk.begin([PersistTerm(1, None), entries(1)])
        disk.finish()
        getattr(disk, fault)()
        disk.begin([entries(2)])
        disk.crash()
        assert disk.load().log.last_index == 1


def test_an_acknowledged_write_that_is_torn_is_damage() -> None:
    disk = new_disk()
    disk.begin([PersistTerm(1, None)])
    disk.finish()
    disk.tear()
    disk.crash()
    with pytest.raises(UsageError, match="it ends with write 0, but 1 writes were acknowledged"):
        disk.load()
    disk.wipe()
    assert disk.load().term == 0


def test_two_snapshots_are_kept() -> None:
    disk = new_disk()
    snapshots = [Snapshot(index, 1, Configuration(), 0) for index in (2, 4, 6, 5)]
    for snapshot in snapshots:
        disk.keep(snapshot, b"")
    assert list(disk.snapshots) == snapshots[1:3]


def test_no_disk_is_faster_than_a_healthy_one() -> None:
    disk = new_disk()
    disk.slow(0.5)
    assert disk.write_time() == SYNC_TIME + 0.5
    with pytest.raises(UsageError, match="delay must be at least 0 s"):
        disk.slow(-1.0)


def test_a_full_disk_ends_the_process_and_the_others_go_on() -> None:
    region = Region(3)
    leader = region.leader()
    region.cluster.disk(leader.name).fill()
    lost = region.write(leader, "lost")
    region.run(0.1)
    assert refusal(lost).may_have_happened
    assert not region.cluster.host(leader.name).is_running
    region.written("kept")
    with pytest.raises(AssertionError):
        region.server(leader.name)
    region.cluster.disk(leader.name).fill(False)
    region.restart(leader.name)
    region.run_until(lambda: region.server(leader.name).state.policy("kept"))
    assert not region.violations


def test_a_slow_disk_holds_up_writes_and_not_the_lead() -> None:
    region = Region(3)
    leader = region.leader()
    for follower in region.followers():
        region.cluster.disk(follower.name).slow(0.4)
    outcomes = region.write(leader, "slow")
    region.run(0.3)
    assert not outcomes
    region.run_until(lambda: outcomes, 2.0)
    assert region.leader() is leader


def test_a_server_does_not_start_on_a_damaged_log_and_gets_all_again_on_an_empty_disk() -> None:
    region = Region(3)
    region.written("one")
    name = region.followers()[0].name
    region.cluster.disk(name).tear()
    region.cluster.kill(name)
    region.cluster.disk(name).tear(False)
    with pytest.raises(UsageError, match="the Raft log is damaged"):
        region.restart(name)
    assert not region.cluster.host(name).is_running
    region.restart(name, same_data=False)
    region.run_until(lambda: region.server(name).state.policy("one"), 90.0)
    assert not region.violations


def test_nothing_is_held_against_a_region_whose_voter_came_back_empty() -> None:
    region = Region(3)
    region.written("one")
    # Both that remain lose everything, and elect each other over the one that was acknowledged.
    names = [one.name for one in region.followers()]
    region.cluster.kill(region.leader().name)
    for name in names:
        region.cluster.kill(name)
        region.restart(name, same_data=False)
    region.run(30.0)
    assert not region.violations
