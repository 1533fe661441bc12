"""What befalls a region's peers: invented servers, copied disks, changed addresses."""

from __future__ import annotations

import pytest

from swimnomad.scenario.backends.sim.junk_sender import JunkSender
from swimnomad.sim.cluster import NodeSpec
from swimnomad.sim.servers.settings import RaftSettings
from tests.sim.server_regions import Region

BY_ID = RaftSettings(protocol=3)
MOVED_SECONDS = 120.0
PROTOCOLS = pytest.mark.parametrize("settings", [RaftSettings(), BY_ID])


def announce(region: Region, to: str, count: int = 4) -> None:
    JunkSender(region.world).announce(region.cluster.host(to).address, "global", count)


def members(region: Region, name: str) -> int:
    return len(region.cluster.members(name))


def is_whole(region: Region) -> bool:
    """Whether all servers are voters, at the addresses that they have by now."""
    leader = region.find_leader()
    return (
        leader is not None
        and region.peers(leader) == set(region.names)
        and all(peer.is_voter for peer in leader.configuration)
    )


@PROTOCOLS
def test_servers_that_do_not_exist_take_no_leader_away(settings: RaftSettings) -> None:
    region = Region(3, settings=settings)
    leader = region.leader()
    announce(region, leader.name)
    region.run_until(lambda: members(region, leader.name) == 7)
    region.run(120.0)
    assert region.leader() is leader
    assert region.peers(leader) == set(region.names)
    region.written("after-them")
    assert not region.violations


def test_servers_that_do_not_exist_stop_no_bootstrap() -> None:
    region = Region(3)
    for name in region.names:
        announce(region, name)
    leader = region.leader()
    assert region.peers(leader) == set(region.names)
    assert not region.violations


@pytest.mark.parametrize("size", [1, 3])
def test_a_copy_that_has_its_originals_vote_does_not_use_it(size: int) -> None:
    """Else a region of one voter would have two leaders, each with writes of its own."""
    region = Region(size, settings=BY_ID)
    leader = region.leader()
    region.written("before-it")
    region.cluster.start(NodeSpec("copy", profile="local"), join=region.names, copy_of=leader.name)
    region.run(30.0)
    copy = region.server("copy")
    assert not copy.status.owns_id
    assert copy.leader is None
    assert members(region, leader.name) == size + 1
    assert region.leader() is leader
    region.written("after-it")
    assert copy.state.policy("after-it") is None
    assert not region.violations


def test_a_copy_takes_the_place_of_an_original_that_is_gone_for_good() -> None:
    region = Region(3, settings=BY_ID)
    region.leader()
    original = region.followers()[0].name
    region.cluster.start(NodeSpec("copy", profile="local"), join=region.names, copy_of=original)
    region.written("after-the-copy")
    region.run(10.0)
    region.cluster.kill(original)
    region.run_until(lambda: "copy" in region.peers(region.leader()), 200.0)
    region.run_until(lambda: region.server("copy").status.owns_id)
    region.run_until(region.agree)
    assert region.server("copy").state.policy("after-the-copy")
    assert not region.violations


def test_two_only_servers_with_one_node_id_do_not_both_lead_for_long() -> None:
    """The copy was started while the original was away, as a server would be that has moved."""
    region = Region(1, settings=BY_ID)
    region.leader()
    region.cluster.kill("node-1")
    region.cluster.start(NodeSpec("copy", profile="local"), copy_of="node-1")
    region.run_until(lambda: region.server("copy").leads)
    region.restart("node-1")
    region.run(15.0)
    assert [server.name for server in region.running() if server.leads] == ["copy"]
    assert not region.server("node-1").status.owns_id


def test_the_copy_of_an_only_server_does_not_replace_it() -> None:
    """Neither while it is away for a moment, nor after a restart: that would cost writes."""
    region = Region(1, settings=BY_ID)
    region.leader()
    region.cluster.start(NodeSpec("copy", profile="local"), join=region.names, copy_of="node-1")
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


def test_a_copied_disk_pushes_nobody_out() -> None:
    region = Region(3)
    leader = region.leader()
    region.written("before-it")
    original = region.followers()[0].name
    region.cluster.start(NodeSpec("copy", profile="local"), join=region.names, copy_of=original)
    region.run_until(lambda: members(region, leader.name) == 4)
    region.run(100.0)
    assert region.leader() is leader
    assert region.peers(leader) == set(region.names)
    region.written("after-it")
    # Gone for good: then the copy is as good as any other server.
    region.cluster.kill(original)
    region.run_until(lambda: "copy" in region.peers(region.leader()), 200.0)
    assert original not in region.peers(region.leader())
    region.written("in-its-place")
    assert not region.violations


@PROTOCOLS
def test_a_server_that_returns_elsewhere_keeps_its_vote(settings: RaftSettings) -> None:
    region = Region(3, settings=settings)
    leader = region.leader()
    for server in region.followers():
        region.cluster.kill(server.name)
        region.run(0.5)
        region.restart(server.name, new_address=True)
        # Gossip gives a name to another address once its owner has been dead for a while.
        region.run_until(lambda: is_whole(region), MOVED_SECONDS)
        region.run_until(region.agree)
    assert region.leader() is leader
    region.written("after-all-have-moved")
    assert not region.violations


@pytest.mark.parametrize("size", [1, 2, 3])
def test_a_leader_that_returns_elsewhere_corrects_its_own_entry(size: int) -> None:
    region = Region(size, settings=BY_ID)
    name = region.leader().name
    region.written("before")
    region.cluster.kill(name)
    region.restart(name, new_address=True)
    region.run_until(lambda: is_whole(region), MOVED_SECONDS)
    region.written("after")
    assert not region.violations


@pytest.mark.parametrize("size", [2, 3, 5])
def test_a_region_survives_that_all_its_servers_get_new_addresses_at_once(size: int) -> None:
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


def test_a_server_of_another_cluster_is_no_peer_though_it_comes_from_the_same_region() -> None:
    region, other = Region(3), Region(3, seed=2)
    leader = region.leader()
    other.run_until(lambda: other.server("node-2").state.cluster)
    assert region.cluster.servers is not None
    assert other.cluster.servers is not None
    region.cluster.servers.copy_disk(other.cluster.servers.disk("node-2"), "stray")
    region.cluster.start(NodeSpec("stray", profile="local"), join=region.names)
    region.run_until(lambda: members(region, leader.name) == 4)
    region.run(100.0)
    assert region.leader() is leader
    assert region.peers(leader) == set(region.names)
    region.written("after-it")
