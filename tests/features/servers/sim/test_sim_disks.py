"""Durability of simulated disks, and the effect of disk faults on servers."""

import random

import pytest

from swimnomad.errors import UsageError
from swimnomad.features.servers.sim.disk import SYNC_TIME, Disk
from swimnomad.protocol.raft.effects import (
    Change,
    PersistCompaction,
    PersistEntries,
    PersistTerm,
    PersistTruncation,
)
from swimnomad.protocol.raft.log import LogEntry, Snapshot
from swimnomad.protocol.raft.servers import Configuration
from tests.features.servers.sim.server_regions import Region, refusal


def new_disk(seed: int = 1) -> Disk:
    disk = Disk(random.Random(seed), lambda fault, **details: None)
    disk.load()
    return disk


def entries(*indexes: int) -> PersistEntries:
    return PersistEntries(tuple(LogEntry(index, 1, data=b"%d" % index) for index in indexes))


def test_completed_write_survives_crash() -> None:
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


def test_in_flight_write_is_atomic() -> None:
    found = set()
    for seed in range(20):
        disk = new_disk(seed)
        disk.begin([PersistTerm(1, None), entries(1, 2)])
        disk.crash()
        stored = disk.load()
        found.add((stored.term, stored.log.last_index))
    assert found == {(0, 0), (1, 2)}


@pytest.mark.parametrize("fault", ["lose_unsynced", "tear"])
def test_power_cut_or_torn_write_loses_in_flight_write(fault: str) -> None:
    for seed in range(10):
        disk = new_disk(seed)
        disk.begin([PersistTerm(1, None), entries(1)])
        disk.finish()
        getattr(disk, fault)()
        disk.begin([entries(2)])
        disk.crash()
        assert disk.load().log.last_index == 1


def test_torn_acknowledged_write_corrupts_log() -> None:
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


def test_slow_disk_cannot_be_faster_than_healthy_disk() -> None:
    disk = new_disk()
    disk.slow(0.5)
    assert disk.write_time() == SYNC_TIME + 0.5
    with pytest.raises(UsageError, match="delay must be at least 0 s"):
        disk.slow(-1.0)


def test_full_disk_stops_only_that_server() -> None:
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


def test_slow_disk_delays_writes_but_keeps_leader() -> None:
    region = Region(3)
    leader = region.leader()
    for follower in region.followers():
        region.cluster.disk(follower.name).slow(0.4)
    outcomes = region.write(leader, "slow")
    region.run(0.3)
    assert not outcomes
    region.run_until(lambda: outcomes, 2.0)
    assert region.leader() is leader


def test_corrupt_log_prevents_start_and_empty_disk_catches_up() -> None:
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


def lose_acknowledged_write() -> Region:
    """Wipe all voters' disks, so that they elect a leader that lacks an acknowledged write."""
    region = Region(3)
    region.written("lost")
    for name in region.names:
        region.cluster.kill(name)
    for name in region.names:
        region.restart(name, same_data=False)
    region.written("kept")
    region.run_until(region.agree)
    for name in region.names:
        assert [policy.name for policy in region.server(name).state.policies()] == ["kept"]
    return region


def test_loss_of_all_disks_is_a_violation_beyond_the_promise() -> None:
    region = lose_acknowledged_write()
    assert "state-machine-safety" in {name for name, *_ in region.violations}
    excess = region.cluster.servers.excesses[-1]
    assert excess.risks_data
    assert excess.reason == "two separate groups of servers bootstrapped"
