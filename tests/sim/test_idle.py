"""Skipping idle time leaves each node in the same state as simulating it."""

import pytest

from swimnomad.protocol.serf.timers import ROUTINE_TIMERS, HeartbeatTick
from swimnomad.protocol.swim.events import PingCompleted
from swimnomad.protocol.swim.timers import GossipTick
from swimnomad.sim.cluster import SimCluster
from swimnomad.sim.core_rest import CoreGossip
from swimnomad.sim.host_faults import set_clock_rate
from swimnomad.sim.idle import IdleSkipper
from swimnomad.sim.rest import Calm
from swimnomad.sim.world import World


def cluster_of(size, *, skips):
    cluster = SimCluster(World(1))
    cluster.build_converged({"global": size}, "lan")
    return cluster, IdleSkipper(cluster.world, CoreGossip(cluster)) if skips else None


def probes_after(seconds, *, skips):
    """Return node-1's periodic timers, the rest of its pass, and its next probe targets."""
    cluster, skipper = cluster_of(6, skips=skips)
    world, targets = cluster.world, []
    world.run_until(seconds)
    if skipper:
        assert skipper.is_skipping
        set_clock_rate(world.hosts["node-2"], 1.001)  # Stops idle skipping for good.
    timers = {
        type(timer): setting.at
        for timer, setting in world.hosts["node-1"]._timers.settings.items()
        if isinstance(timer, ROUTINE_TIMERS)
    }

    swim = cluster.core("node-1").serf.swim
    rest_of_pass = sum(entry is not swim.own for entry in swim.table.order[swim._prober._index :])

    def observe(now, node, event):
        if node == "node-1" and isinstance(event, PingCompleted):
            targets.append(event.node)

    world.observers.append(observe)
    world.run_for(15)
    return timers, rest_of_pass, targets


@pytest.mark.parametrize("seconds", [100.5, 101.5, 103.5])
def test_timers_and_probe_passes_keep_their_phase(seconds):
    timers, _, targets = probes_after(seconds, skips=True)
    full_timers, rest_of_pass, _ = probes_after(seconds, skips=False)
    assert timers.keys() == set(ROUTINE_TIMERS) - {GossipTick, HeartbeatTick}  # It has no ring.
    assert timers == pytest.approx(full_timers)
    # Each pass probes all five peers once.
    for start in (rest_of_pass, rest_of_pass + 5):
        assert len(set(targets[start : start + 5])) == 5


def test_idle_skip_shuffles_probe_order_and_drops_dead_members():
    cluster, skipper = cluster_of(10, skips=True)
    swim = cluster.core("node-1").serf.swim
    cluster.kill("node-10")
    cluster.world.run_while(lambda: not skipper.is_skipping, 100)
    before = [entry.name for entry in swim.table if entry.is_live]
    assert "node-10.global" in swim.table
    cluster.world.run_for(1000)
    skipper.wake()
    after = [entry.name for entry in swim.table]
    assert after != before
    assert sorted(after) == sorted(before)


def unrest_of(cluster):
    return [unrest.text for unrest in CoreGossip(cluster).unrest(Calm())]


def test_pool_with_an_undetected_crash_is_not_at_rest():
    cluster, _ = cluster_of(3, skips=False)
    cluster.world.run_for(1)
    assert unrest_of(cluster) == []
    cluster.kill("node-3")
    assert unrest_of(cluster) == ["unreachable members to be marked failed"]


def test_pool_that_disagrees_on_tags_is_not_at_rest():
    cluster, _ = cluster_of(3, skips=False)
    cluster.world.run_for(1)
    table = cluster.core("node-1").serf.swim.table
    table.edit(table.get("node-2.global")).meta = b"old"
    assert unrest_of(cluster) == ["tags, keys and user events to spread"]


def test_pool_of_two_probes_as_often_right_after_a_jump():
    cluster, skipper = cluster_of(2, skips=True)
    host, probes = cluster.host("node-1"), 0
    for _ in range(400):
        cluster.world.run_for(100)
        skipper.wake()
        probes += host.core.serf.swim._prober._next_target() is not None
    assert probes / 400 == pytest.approx(4 / 7, abs=0.07)
