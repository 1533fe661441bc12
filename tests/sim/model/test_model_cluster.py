"""The large-cluster model's rules, tested on whole clusters."""

from __future__ import annotations

import numpy as np
import pytest

from swimnomad.errors import UsageError
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.sim.model import limits
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.crash import crash_one
from swimnomad.sim.model.network import LOCAL_LINK, ModelFault
from swimnomad.sim.model.views import DEAD


def cluster_of(count=50, seed=1, *, paths=None, reconnect=0.0, **settings):
    config = SwimConfig(name="any", **settings)
    return ModelCluster(count, config, seed, paths=paths, reconnect_interval=reconnect)


def block(cluster, count, **more):
    side = np.arange(cluster.members.count) < count
    cluster.network.faults.append(ModelFault(side, ~side, is_blocked=True, **more))


def count_marked_failed(cluster):
    return cluster.views.holds_dead(cluster.views.rows).sum()


def test_same_seed_gives_same_run() -> None:
    first, again, other = (crash_one(cluster_of(10, seed)) for seed in (1, 1, 2))
    assert first == again != other


@pytest.mark.slow
def test_large_cluster_detects_crash_soon_after_minimum_suspicion_timeout() -> None:
    times = crash_one(cluster_of(100_000))
    assert 1 + 4 * 5 < times.first < 1 + 4 * 5 + 6
    assert 0.6 < times.last - times.first < 1.5


@pytest.mark.parametrize("link", [LOCAL_LINK, LOCAL_LINK._replace(longest=np.inf)])
def test_idle_member_sends_one_ping_and_one_ack_per_interval(link) -> None:
    cluster = cluster_of(20, paths=link)
    cluster.run_until(30.0)
    assert (cluster.members.datagrams, cluster.members.streams) == (20 * 30 * 2, 20)
    assert not len(cluster.views.rows)


@pytest.mark.parametrize(("survivors", "seconds"), [(9, 4.0), (2, 11.381), (1, 24.0)])
def test_confirmations_shorten_a_suspicion(survivors, seconds) -> None:
    cluster, lasted = cluster_of(10, awareness_max_multiplier=1), []
    cluster.claims.listeners.append(lambda its: lasted.extend(its.lasted[its.after == DEAD]))
    cluster.kill(range(survivors, 10))
    cluster.run_until(seconds + 11.0)
    assert lasted[0] == pytest.approx(seconds)


@pytest.mark.parametrize(
    ("settings", "is_suspected"),
    [({"indirect_checks": 0}, False), ({"stream_pings": False}, True)],
)
def test_tcp_fallback_prevents_suspicion_when_udp_is_blocked(settings, is_suspected) -> None:
    cluster = cluster_of(10, **settings)
    block(cluster, 1, transport="udp")
    cluster.run_until(5.0)
    assert bool(len(cluster.views.rows)) == is_suspected


def test_indirect_probes_prevent_most_false_suspicions() -> None:
    def refutations(helpers):
        lossy = LOCAL_LINK._replace(loss=0.05)
        cluster = cluster_of(paths=lossy, stream_pings=False, indirect_checks=helpers)
        cluster.run_until(8.0)
        return (cluster.members.incarnation - 1).sum()

    assert refutations(0) > 20
    assert refutations(3) < 3


def test_only_isolated_member_loses_local_health() -> None:
    cluster = cluster_of()
    block(cluster, 1)
    cluster.run_until(14.0)
    assert cluster.members.health[0] == 7
    assert np.median(cluster.members.health) == 0


def test_paused_member_refutes_and_its_row_is_freed() -> None:
    cluster = cluster_of()
    cluster.pause([7])
    cluster.run_until(15.0)
    assert count_marked_failed(cluster) == 49
    cluster.resume([7])
    cluster.run_until(22.0)
    assert cluster.members.incarnation[7] == 2
    assert not len(cluster.views.rows)


@pytest.mark.parametrize(("interval", "is_spread"), [(0.0, False), (0.2, True)])
def test_push_pull_spreads_message_too_large_for_udp(interval, is_spread) -> None:
    # Use a long suspicion timeout, and a packet size limit too small for the alive message.
    cluster = cluster_of(10, packet_bytes_max=128, suspicion_mult=20, push_pull_interval=interval)
    block(cluster, 1, until=5.0)
    cluster.run_until(10.0)
    views = cluster.views.ranks(np.arange(10), np.zeros(10, int))
    assert cluster.members.incarnation[0] > 1
    assert (len(set(views)) == 1) == is_spread


@pytest.mark.parametrize(("reconnect", "wrong"), [(0.0, 2 * 3 * 3), (5.0, 0)])
def test_long_partition_heals_only_through_reconnect(reconnect, wrong) -> None:
    cluster = cluster_of(6, reconnect=reconnect, gossip_to_the_dead_time=1.0)
    block(cluster, 3, until=40.0)
    cluster.run_until(55.0)
    assert count_marked_failed(cluster) == wrong


def test_exceeded_limits_are_reported(monkeypatch) -> None:
    with pytest.raises(UsageError, match="expected 2 to 1000000 members"):
        cluster_of(10**9)
    with pytest.raises(UsageError, match="at most 40 in the model, got 98"):
        cluster_of(200, suspicion_mult=100)
    monkeypatch.setattr(limits, "CELLS_MAX", 3 * 50)
    cluster = cluster_of()
    cluster.kill(range(4))
    with pytest.raises(limits.TooManySubjects, match="more than 3 members"):
        cluster.run_until(20.0)
