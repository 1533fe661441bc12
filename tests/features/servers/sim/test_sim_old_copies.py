"""No write is lost when a server restarts with a stale or empty disk."""

import pytest

from swimnomad.base.faults import LinkFault
from swimnomad.features.servers.sim.server import SimServer
from swimnomad.nomad.state.commands import encode_command
from swimnomad.protocol.raft.events import CaughtUp, EntriesLost
from swimnomad.sim.cluster import NodeSpec
from tests.features.servers.sim.server_regions import Region, write_of


def has(server: SimServer, name: str) -> bool:
    return server.state.policy(name) is not None


def elections_with_an_older_copy(*, others_remember: bool, is_empty: bool = False) -> Region:
    """Commit a write on the leader and one follower, then restart the follower without it."""
    region = Region(3)
    leader = region.leader()
    returning, behind = region.followers()
    copy = region.cluster.disk(returning.name).copy()
    region.written("told")
    region.run(3.0 if others_remember else 0.0)
    region.world.set_fault(behind.name, "wall", LinkFault(transport="tcp", blocked=True))
    region.written("last")
    region.cluster.kill(returning.name)
    region.cluster.kill(leader.name)
    region.cluster.disk(returning.name).put_back(copy)
    region.world.clear_faults(behind.name)
    region.restart(returning.name, same_data=not is_empty)
    region.run(30.0)
    if others_remember:
        assert (
            region.find_leader() is None
        )  # the two remaining servers cannot know which writes were acknowledged
    region.restart(leader.name)
    region.leader()
    region.run(30.0)
    return region


@pytest.mark.parametrize("is_empty", [False, True])
def test_stale_disk_does_not_elect_leader_missing_a_write(is_empty: bool) -> None:
    region = elections_with_an_older_copy(others_remember=True, is_empty=is_empty)
    assert all(has(server, "last") for server in region.running())
    region.run_until(lambda: not any(one.node.is_newcomer for one in region.running()))
    kinds = {type(event) for _, _, event in region.events}
    assert is_empty or {EntriesLost, CaughtUp} <= kinds


def test_holder_of_a_write_keeps_it_if_a_stale_disk_was_not_noticed() -> None:
    """Without records of its peers' progress, the lagging server cannot detect the loss."""
    region = elections_with_an_older_copy(others_remember=False)
    logs = [region.cluster.disk(name).entries for name in region.names]
    assert (
        sum(any(entry.data == encode_command(write_of("last")) for entry in log) for log in logs)
        == 1
    )
    assert "kept-writes" not in {name for name, *_ in region.violations}


def test_stale_logs_on_majority_do_not_elect_leader_missing_a_write() -> None:
    """No leader is elected without the write, so it survives once the disks are restored."""
    region = Region(3)
    leader, (returning, behind) = region.leader(), region.followers()
    names = leader.name, returning.name
    old = {name: region.cluster.disk(name).copy() for name in names}
    region.world.set_fault(behind.name, "wall", LinkFault(transport="tcp", blocked=True))
    region.written("told")
    region.run(3.0)
    right = {name: region.cluster.disk(name).copy() for name in names}
    for name in region.names:
        region.cluster.kill(name)
    region.world.clear_faults(behind.name)
    for name in names:  # replace only the logs; the peers' progress is stored separately
        region.cluster.disk(name).put_back(old[name]._replace(marks=right[name].marks))
    for name in region.names:
        region.restart(name)
    region.run(30.0)
    assert region.find_leader() is None
    for name in names:
        region.cluster.kill(name)
        region.cluster.disk(name).put_back(right[name])
        region.restart(name)
    region.leader()
    region.run_until(region.agree)
    assert all(has(server, "told") for server in region.running())


def test_stale_disk_is_detected_after_full_shutdown() -> None:
    region = Region(3)
    region.leader()
    name = region.followers()[0].name
    copy = region.cluster.disk(name).copy()
    region.written("kept")
    region.run(3.0)
    for each in region.names:
        region.cluster.kill(each)
    region.cluster.disk(name).put_back(copy)
    for each in region.names:
        region.restart(each)
    region.leader()
    region.run_until(region.agree)
    lost = [node for _, node, event in region.events if isinstance(event, EntriesLost)]
    assert lost == [name]
    assert all(has(server, "kept") for server in region.running())


def test_region_elects_leader_promptly_after_full_restart() -> None:
    region = Region(5)
    region.written("kept")
    region.run(3.0)
    for name in region.names:
        region.cluster.kill(name)
    region.run(1.0)
    for name in region.names:
        region.restart(name)
    begun = region.world.now
    region.leader()
    assert region.world.now - begun < 5.0
    assert not [event for _, _, event in region.events if isinstance(event, EntriesLost)]


def test_server_with_stale_single_server_disk_does_not_become_leader() -> None:
    region = Region(1)
    region.written("first")
    copy = region.cluster.disk("node-1").copy()
    for number in (2, 3):
        region.cluster.start(NodeSpec(f"node-{number}", profile="local"), join=["node-1"])
    region.run_until(lambda: len(region.leader().node.configuration.voters) == 3, 90.0)
    region.written("second")
    region.run(3.0)
    region.cluster.kill("node-1")
    leader = region.leader(other_than="node-1")
    region.cluster.disk("node-1").put_back(copy)
    region.restart("node-1")
    region.run(10.0)
    assert region.leader() is leader
    region.run_until(region.agree)
    assert has(region.server("node-1"), "second")
