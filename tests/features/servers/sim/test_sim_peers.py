"""Raft peers with forged servers, cloned disks and changed addresses."""

import pytest

from swimnomad.features.servers.sim.settings import RaftSettings
from swimnomad.scenario.backends.sim.junk_sender import JunkSender
from swimnomad.sim.cluster import NodeSpec
from tests.features.servers.sim.server_regions import Region

BY_ID = RaftSettings(protocol=3)
MOVED_SECONDS = 120.0
PROTOCOLS = pytest.mark.parametrize("settings", [RaftSettings(), BY_ID])


def announce(region: Region, to: str, count: int = 4) -> None:
    JunkSender(region.world).announce(region.cluster.host(to).address, "global", count)


def members(region: Region, name: str) -> int:
    return len(region.cluster.members(name))


def is_whole(region: Region) -> bool:
    """Return whether all servers are voters at their current addresses."""
    leader = region.find_leader()
    return (
        leader is not None
        and region.peers(leader) == set(region.names)
        and all(peer.is_voter for peer in leader.configuration)
    )


@PROTOCOLS
def test_forged_servers_do_not_depose_leader(settings: RaftSettings) -> None:
    region = Region(3, settings=settings)
    leader = region.leader()
    announce(region, leader.name)
    region.run_until(lambda: members(region, leader.name) == 7)
    region.run(70.0)  # includes a reconciliation
    assert region.leader() is leader
    assert region.peers(leader) == set(region.names)
    region.written("after-them")
    assert not region.violations


def test_forged_servers_do_not_block_bootstrap() -> None:
    region = Region(3)
    for name in region.names:
        announce(region, name)
    leader = region.leader()
    assert region.peers(leader) == set(region.names)
    assert not region.violations


@pytest.mark.parametrize("size", [1, 3])
def test_clone_cannot_vote_as_the_original(size: int) -> None:
    """Otherwise a single-voter region would have two leaders with diverging writes."""
    region = Region(size, settings=BY_ID)
    leader = region.leader()
    region.written("before-it")
    region.cluster.copy_disk(leader.name, "copy")
    region.cluster.start(NodeSpec("copy", profile="local"), join=region.names)
    region.run(30.0)
    copy = region.server("copy")
    assert not copy.status.owns_id
    assert copy.leader is None
    assert members(region, leader.name) == size + 1
    assert region.leader() is leader
    region.written("after-it")
    assert copy.state.policy("after-it") is None
    assert not region.violations


def test_clone_replaces_permanently_lost_original() -> None:
    region = Region(3, settings=BY_ID)
    region.leader()
    original = region.followers()[0].name
    region.cluster.copy_disk(original, "copy")
    region.cluster.start(NodeSpec("copy", profile="local"), join=region.names)
    region.written("after-the-copy")
    region.run(10.0)
    region.cluster.kill(original)
    region.run_until(lambda: "copy" in region.peers(region.leader()), 200.0)
    region.run_until(lambda: region.server("copy").status.owns_id)
    region.run_until(region.agree)
    assert region.server("copy").state.policy("after-the-copy")
    assert not region.violations


def test_two_single_servers_with_same_node_id_resolve_to_one_leader() -> None:
    """The clone starts while the original is down, so it looks like a moved server."""
    region = Region(1, settings=BY_ID)
    region.leader()
    region.cluster.kill("node-1")
    region.cluster.copy_disk("node-1", "copy")
    region.cluster.start(NodeSpec("copy", profile="local"))
    region.run_until(lambda: region.server("copy").leads)
    region.restart("node-1")
    region.run(15.0)
    assert [server.name for server in region.running() if server.leads] == ["copy"]
    assert not region.server("node-1").status.owns_id


def test_clone_of_single_server_does_not_replace_it() -> None:
    """If the clone took over during a short outage or after a restart, writes would be lost."""
    region = Region(1, settings=BY_ID)
    region.leader()
    region.cluster.copy_disk("node-1", "copy")
    region.cluster.start(NodeSpec("copy", profile="local"), join=region.names)
    region.written("after-the-copy")
    region.run(5.0)
    region.cluster.kill("node-1")
    region.run(60.0)
    assert region.find_leader() is None
    region.cluster.kill("copy")
    region.restart("copy")
    region.run(30.0)
    assert region.find_leader() is None
    region.restart("node-1")
    assert region.leader().name == "node-1"
    region.run(30.0)
    assert not region.server("copy").status.owns_id
    region.written("and-on")
    assert not region.violations


def test_cloned_disk_evicts_no_peer() -> None:
    region = Region(3)
    leader = region.leader()
    region.written("before-it")
    original = region.followers()[0].name
    region.cluster.copy_disk(original, "copy")
    region.cluster.start(NodeSpec("copy", profile="local"), join=region.names)
    region.run_until(lambda: members(region, leader.name) == 4)
    region.run(70.0)  # includes a reconciliation
    assert region.leader() is leader
    assert region.peers(leader) == set(region.names)
    region.written("after-it")
    # Once the original is permanently gone, the clone is treated as an ordinary server.
    region.cluster.kill(original)
    region.run_until(lambda: "copy" in region.peers(region.leader()), 200.0)
    assert original not in region.peers(region.leader())
    region.written("in-its-place")
    assert not region.violations


@PROTOCOLS
def test_server_with_new_address_keeps_its_vote(settings: RaftSettings) -> None:
    region = Region(3, settings=settings)
    leader = region.leader()
    for server in region.followers():
        region.cluster.kill(server.name)
        region.run(0.5)
        region.restart(server.name, new_address=True)
        # Gossip accepts a new address only after the member has been dead for a while.
        region.run_until(lambda: is_whole(region), MOVED_SECONDS)
        region.run_until(region.agree)
    assert region.leader() is leader
    region.written("after-all-have-moved")
    assert not region.violations


@pytest.mark.parametrize("size", [1, 3])
def test_leader_with_new_address_updates_its_own_entry(size: int) -> None:
    region = Region(size, settings=BY_ID)
    name = region.leader().name
    region.written("before")
    region.cluster.kill(name)
    region.restart(name, new_address=True)
    region.run_until(lambda: is_whole(region), MOVED_SECONDS)
    region.written("after")
    assert not region.violations


@pytest.mark.parametrize("size", [2, 3])
def test_region_survives_all_servers_changing_address_at_once(size: int) -> None:
    region = Region(size, settings=BY_ID)
    region.leader()
    region.written("before")
    for name in region.names:
        region.cluster.kill(name)
    for name in region.names:
        region.restart(name, new_address=True)
    region.run_until(lambda: is_whole(region))
    region.written("after")
    assert not region.violations


def test_foreign_cluster_server_in_same_region_is_rejected() -> None:
    region, other = Region(3), Region(3, seed=2)
    leader = region.leader()
    other.run_until(lambda: other.server("node-2").state.cluster)
    assert region.cluster.servers is not None
    assert other.cluster.servers is not None
    region.cluster.servers.copy_disk(other.cluster.servers.disk("node-2"), "stray")
    region.cluster.start(NodeSpec("stray", profile="local"), join=region.names)
    region.run_until(lambda: members(region, leader.name) == 4)
    region.run(70.0)  # includes a reconciliation
    assert region.leader() is leader
    assert region.peers(leader) == set(region.names)
    region.written("after-it")
