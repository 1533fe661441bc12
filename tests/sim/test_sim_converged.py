"""Clusters that start converged, and skipping of empty gossip ticks."""

import gc
import re
import sys
from collections.abc import Callable
from pathlib import Path
from types import ModuleType

import pytest

from swimnomad.base.faults import LinkFault
from swimnomad.base.latency import Latency
from swimnomad.errors import UsageError
from swimnomad.journal.writer import Journal
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.protocol.serf.checksums import membership_checksum
from swimnomad.protocol.serf.events import Status
from swimnomad.protocol.serf.inputs import ForceLeave, SendUserEvent
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.events import NodeSuspected
from swimnomad.protocol.swim.inputs import Leave, UpdateMeta
from swimnomad.sim.cluster import SimCluster
from swimnomad.sim.converged import boot_converged, converge, swim_nodes
from swimnomad.sim.host_faults import jump_clock, set_clock_rate, starve
from swimnomad.sim.world import World
from tests.sim.sim_toys import Toy


def test_converged_swim_nodes_know_each_other_and_stay_stable() -> None:
    world = World(1)
    told: list[Event] = []
    nodes = swim_nodes(world, 20, probe_timeout=0.3)
    world.observers.append(lambda _, __, event: told.append(event))
    assert {node.node_count for node in nodes} == {20}
    assert nodes[3].own.name == "node-4"
    world.run_for(30)
    assert {node.live_count for node in nodes} == {20}
    assert not any(isinstance(event, NodeSuspected) for event in told)


def test_converged_multi_region_cluster_has_all_members_and_servers() -> None:
    cluster = SimCluster(World(1))
    names = cluster.build_converged({"eu": 3, "us": 2}, "local")
    assert names == ["eu-1", "eu-2", "eu-3", "us-1", "us-2"]
    assert cluster.world.now == 0
    for name in names:
        members = cluster.members(name)
        assert len(members) == 5
        assert {member.status for member in members.values()} == {Status.ALIVE}
        core = cluster.core(name)
        assert isinstance(core, NomadCore)
        assert core.servers.regions == ["eu", "us"]
        assert {s.name for s in core.servers.local_peers.values()} == set(
            core.servers.peers[name[:2]]
        )


def test_converged_cluster_detects_changes() -> None:
    cluster = SimCluster(World(1))
    cluster.build_converged({"global": 8}, "local")
    cluster.kill("node-3")
    leave = cluster.command("node-5", Leave)
    cluster.world.run_for(30)
    assert cluster.outcome(leave) is not None
    for name in ("node-1", "node-8"):
        members = cluster.members(name)
        assert members["node-3.global"].status is Status.FAILED
        assert members["node-5.global"].status is Status.LEFT
        core = cluster.core(name)
        assert isinstance(core, NomadCore)
        assert len(core.servers.local_peers) == 6


def test_converged_start_requires_gossip_layer() -> None:
    world = World(1)
    with pytest.raises(UsageError, match="Toy has no gossip layer"):
        boot_converged(world, {"a": Toy()})
    with pytest.raises(UsageError, match="NoneType has no gossip layer"):
        converge([world.add_host("b")])


def test_cluster_construction_restores_garbage_collector_state() -> None:
    gc.disable()
    try:
        swim_nodes(World(1), 2)
        assert not gc.isenabled()
    finally:
        gc.enable()
    swim_nodes(World(1), 2)
    assert gc.isenabled()


def eventful_life(rests: bool, path: Path) -> str:
    """Return the journal of a run with joins, faults, events and a leave, without empty ticks."""
    journal = Journal(3, path)
    world = World(3, journal, rests=rests)
    cluster = SimCluster(world)
    cluster.build({"global": 6}, "local")
    world.run_for(20)
    cluster.command("node-1", lambda operation: SendUserEvent(operation, "deploy", b"1"))
    world.run_for(10)
    cluster.host("node-2").pause()
    world.set_fault("node-4", "weather", LinkFault(loss=0.3))
    world.run_for(7.3)
    cluster.host("node-2").resume()
    world.run_for(10)
    world.heal()
    starve(cluster.host("node-4"), Latency("uniform", 0.0, 0.3))
    set_clock_rate(cluster.host("node-6"), 1.25)
    world.run_for(10)
    cluster.host("node-4").feed()
    jump_clock(cluster.host("node-6"), 1.7)
    world.run_for(5)
    jump_clock(cluster.host("node-6"), -0.7)
    cluster.kill("node-3")
    world.run_for(25)
    cluster.command("node-1", lambda op: ForceLeave(op, "node-3.global"))
    cluster.command("node-5", Leave)
    world.run_for(15)
    cluster.stop("node-5")
    cluster.restart("node-3", same_data=True, new_address=False, join=["node-1"])
    world.run_for(15)
    journal.close()
    ticks = re.compile(r'"type":"GossipTick"|"input":"LetTicksRest"|^{"end":')
    lines = path.read_text().splitlines(keepends=True)
    return "".join(line for line in lines if not ticks.search(line))


def test_skipping_empty_ticks_has_no_side_effects(tmp_path: Path) -> None:
    """Timestamps, random numbers and packets are identical, even if a fault delays ticks."""
    resting = eventful_life(True, tmp_path / "resting")
    restless = eventful_life(False, tmp_path / "restless")
    assert resting.count("\n") > 5000
    assert resting == restless
    sizes = [(tmp_path / name).stat().st_size for name in ("resting", "restless")]
    assert sizes[0] < 0.8 * sizes[1]


def test_cached_push_pull_records_match_member_table() -> None:
    world = World(3)
    nodes = swim_nodes(world, 8, meta=b"tags", push_pull_interval=0.5, gossip_to_the_dead_time=5.0)
    hosts = world.hosts
    actions: dict[int, Callable[[], None]] = {
        2: hosts["node-2"].kill,
        4: lambda: hosts["node-3"].give(UpdateMeta(1, b"other tags")),
        6: hosts["node-4"].pause,
        14: hosts["node-4"].resume,
        16: lambda: hosts["node-5"].give(Leave(2)),
    }
    written = 0
    for second in range(30):
        actions.get(second, lambda: None)()
        world.run_for(1.0)
        for table, own in ((node.table, node.own) for node in nodes):
            if table.records is not None:
                written += 1
                entries = sorted(table, key=lambda entry: entry.name)
                known = tuple(entry.record(is_own=entry is own) for entry in entries)
                assert table.records.nodes == known
    assert written > 100
    assert len({id(node.table.records) for node in nodes[5:]}) == 1  # shared again


def test_run_restores_garbage_collector_threshold() -> None:
    before, during = gc.get_threshold(), list[tuple[int, int, int]]()
    world = World(1)
    world.schedule.at(1.0, lambda: during.append(gc.get_threshold()))
    world.run_for(2.0)
    assert gc.get_threshold() == before
    assert during[0][0] >= before[0]


def reachable_bytes(root: object) -> int:
    """Return the size of all objects reachable from `root`, except classes and module globals.

    Unlike `tracemalloc`, this does not depend on the free lists and caches that earlier tests left.
    """
    seen = {id(getattr(module, "__dict__", None)) for module in list(sys.modules.values())}
    pending, total = [root], 0
    while pending:
        one = pending.pop()
        if id(one) not in seen and not isinstance(one, type | ModuleType):
            seen.add(id(one))
            total += sys.getsizeof(one)
            pending += gc.get_referents(one)
    return total


def test_converged_cluster_uses_few_bytes_per_node_pair() -> None:
    def size_of(nodes: int) -> int:
        cluster = SimCluster(World(1))
        cluster.build_converged({"global": nodes}, "lan")
        return reachable_bytes(cluster)

    size_of(40)  # The first instances of a class reserve space for more attributes.
    # These weights cancel the fixed cost and the cost per node.
    weights = {20: 2, 40: -3, 80: 1}
    size = sum(weight * size_of(nodes) for nodes, weight in weights.items())
    pairs = sum(weight * nodes**2 for nodes, weight in weights.items())
    assert 0 < size / pairs < 16  # A single dict of members per node would add 19.


def test_crash_changes_one_entry_per_table_and_updates_checksums() -> None:
    cluster = SimCluster(World(1))
    killed, *others = cluster.build_converged({"global": 10}, "local")
    cluster.kill(killed)
    nodes = [cluster.core(name).serf for name in others]
    found = set()
    for _ in range(200):
        cluster.world.run_for(0.05)
        for serf in nodes:
            found.add(membership_checksum(serf.members.values()))
    assert len(found) == 2
    for serf in nodes:
        assert set(serf.swim.table.changed_names()) == {serf.name, f"{killed}.global"}
