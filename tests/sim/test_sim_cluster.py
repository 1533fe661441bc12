import pytest

from swimnomad.base.faults import Bandwidth, Burst, LinkFault
from swimnomad.base.latency import Latency
from swimnomad.errors import UsageError
from swimnomad.journal.writer import Journal
from swimnomad.protocol.serf.events import MemberFailed, Status
from swimnomad.protocol.serf.inputs import ForceLeave
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.events import JoinFinished, LeaveFinished
from swimnomad.protocol.swim.inputs import Join, Leave
from swimnomad.sim.cluster import NodeSpec, SimCluster, node_names
from swimnomad.sim.host_faults import drift_clock, jump_clock, starve
from swimnomad.sim.network import Link
from swimnomad.sim.world import World


def cluster_of(size: int, seed: int = 1, journal: Journal | None = None) -> SimCluster:
    """A converged cluster with the `local` profile."""
    cluster = SimCluster(World(seed, journal))
    cluster.build({"global": size}, "local")
    assert cluster.world.run_while(lambda: not all_nodes_see(cluster, size), until=30)
    return cluster


def all_nodes_see(cluster: SimCluster, alive: int) -> bool:
    running = [name for name in cluster.specs if cluster.core(name)]
    return all(statuses(cluster, name).count(Status.ALIVE) == alive for name in running)


def statuses(cluster: SimCluster, name: str) -> list[Status]:
    return [member.status for member in cluster.members(name).values()]


def status_of(cluster: SimCluster, observer: str, name: str) -> Status | None:
    member = cluster.members(observer).get(cluster.specs[name].member_name)
    return member.status if member else None


def journal_hash(seed: int) -> str:
    journal = Journal(seed)
    cluster = cluster_of(4, seed, journal)
    world = cluster.world
    world.set_fault("node-2", "weather", LinkFault(loss=0.2, corrupt=0.05))
    world.set_link(
        "global",
        "node-3",
        Link(
            Latency("trace", values=(0.001, 0.02, 0.005), shuffled=True),
            burst=Burst(0.05, 0.3),
            bandwidth=Bandwidth(20_000.0),
            mtu=1200,
        ),
    )
    world.set_fault("node-1", "uplink", LinkFault(bandwidth=Bandwidth(9_000.0), shared=True))
    starve(cluster.host("node-3"), Latency("lognormal", 0.05, 1.0))
    drift_clock(cluster.host("node-1"), 0.2, 0.5)
    world.run_for(10)
    cluster.host("node-3").pause()
    jump_clock(cluster.host("node-2"), 2.5)
    jump_clock(cluster.host("node-1"), -1.0)
    cluster.kill("node-4")
    world.run_for(5)
    cluster.host("node-3").resume()
    cluster.host("node-3").feed()
    world.run_for(10)
    return journal.sha256()


def test_fresh_nodes_join_one_pool() -> None:
    cluster = cluster_of(5)
    assert list(cluster.specs) == [f"node-{number}" for number in range(1, 6)]
    assert all_nodes_see(cluster, 5)


def test_node_names_include_region_in_multi_region_cluster() -> None:
    assert node_names({"global": 2}) == {"node-1": "global", "node-2": "global"}
    assert node_names({"eu": 1, "us": 2}) == {"eu-1": "eu", "us-1": "us", "us-2": "us"}


def test_regions_share_one_gossip_pool() -> None:
    cluster = SimCluster(World(1))
    cluster.build({"eu": 2, "us": 2}, "local")
    assert cluster.world.run_while(lambda: not all_nodes_see(cluster, 4), until=30)
    assert set(cluster.members("eu-1")) == {"eu-1.eu", "eu-2.eu", "us-1.us", "us-2.us"}


def test_killed_node_is_seen_as_failed_by_all_others() -> None:
    cluster = cluster_of(5)
    told: list[tuple[str, Event]] = []
    cluster.world.observers.append(lambda _, node, event: told.append((node, event)))
    cluster.kill("node-3")
    cluster.world.run_for(20)
    failed = [(node, event.member.name) for node, event in told if isinstance(event, MemberFailed)]
    assert sorted(failed) == [
        (f"node-{number}", "node-3.global") for number in range(1, 6) if number != 3
    ]


def test_restarted_node_with_data_rejoins_automatically() -> None:
    cluster = cluster_of(4)
    cluster.kill("node-4")
    cluster.world.run_for(20)
    cluster.restart("node-4", same_data=True, new_address=False, join=())
    assert cluster.world.run_while(lambda: not all_nodes_see(cluster, 4), cluster.world.now + 30)


def test_restarted_node_does_not_rejoin_a_member_that_failed_and_was_reaped() -> None:
    cluster = cluster_of(2)
    world = cluster.world
    cluster.kill("node-1")
    cluster.restart("node-1", same_data=True, new_address=False, join=())
    world.run_for(5)
    cluster.kill("node-2")
    world.run_for(20)
    assert status_of(cluster, "node-1", "node-2") is Status.FAILED
    cluster.command("node-1", lambda operation: ForceLeave(operation, "node-2.global", True))
    world.run_for(1)
    assert status_of(cluster, "node-1", "node-2") is None
    cluster.kill("node-1")
    cluster.restart("node-2", same_data=False, new_address=False, join=())
    cluster.restart("node-1", same_data=True, new_address=False, join=())
    world.run_for(20)
    assert list(cluster.members("node-1")) == ["node-1.global"]


def test_restarted_node_without_data_or_join_stays_alone() -> None:
    cluster = cluster_of(3)
    for other in ("node-1", "node-2", "node-3"):
        cluster.kill(other)
    cluster.restart("node-3", same_data=False, new_address=False, join=())
    cluster.restart("node-2", same_data=False, new_address=True, join=())
    cluster.world.run_for(60)
    assert statuses(cluster, "node-3") == statuses(cluster, "node-2") == [Status.ALIVE]


def test_failed_node_cannot_rejoin_from_a_new_address() -> None:
    """Matches memberlist with a dead-node reclaim time of 0, as used by Serf and Nomad."""
    cluster = cluster_of(4)
    before = cluster.host("node-4").address
    cluster.kill("node-4")
    cluster.world.run_for(20)
    cluster.restart("node-4", same_data=False, new_address=True, join=["node-1"])
    assert cluster.host("node-4").address != before
    cluster.world.run_for(20)
    assert status_of(cluster, "node-4", "node-1") is Status.ALIVE
    assert status_of(cluster, "node-1", "node-4") is Status.FAILED


def test_left_node_can_rejoin_from_a_new_address() -> None:
    cluster = cluster_of(4)
    world = cluster.world
    leave = cluster.command("node-4", Leave)
    assert world.run_while(lambda: cluster.outcome(leave) is None, world.now + 30)
    cluster.stop("node-4")
    cluster.restart("node-4", same_data=False, new_address=True, join=["node-1"])
    assert world.run_while(lambda: not all_nodes_see(cluster, 4), world.now + 20)


def test_join_is_retried_until_a_peer_responds() -> None:
    cluster = cluster_of(1)
    cluster.kill("node-1")
    cluster.start(NodeSpec("late", profile="local"), join=["node-1"])
    cluster.world.run_for(5)
    assert statuses(cluster, "late") == [Status.ALIVE]
    cluster.restart("node-1", same_data=False, new_address=False, join=())
    assert cluster.world.run_while(lambda: not all_nodes_see(cluster, 2), cluster.world.now + 10)


def test_commands_report_their_outcome_by_operation() -> None:
    cluster = cluster_of(3)
    world = cluster.world
    targets = cluster.join_targets(["node-2"])
    join = cluster.command("node-1", lambda operation: Join(operation, targets))
    leave = cluster.command("node-3", Leave)
    assert cluster.outcome(join) is None
    assert world.run_while(lambda: cluster.outcome(leave) is None, world.now + 30)
    done = cluster.outcome(join)
    assert isinstance(done, JoinFinished)
    assert done.joined == 1
    assert isinstance(cluster.outcome(leave), LeaveFinished)
    cluster.stop("node-3")
    assert status_of(cluster, "node-1", "node-3") is Status.LEFT
    assert cluster.members("node-3") == {}


def test_force_leave_marks_failed_node_as_left_on_all_peers() -> None:
    cluster = cluster_of(4)
    cluster.kill("node-4")
    cluster.world.run_for(20)
    cluster.command("node-1", lambda operation: ForceLeave(operation, "node-4.global"))
    cluster.world.run_for(10)
    assert status_of(cluster, "node-1", "node-4") is Status.LEFT
    assert status_of(cluster, "node-3", "node-4") is Status.LEFT


def test_unknown_node_is_rejected() -> None:
    with pytest.raises(UsageError, match="unknown node 'node-9'"):
        cluster_of(1).host("node-9")
