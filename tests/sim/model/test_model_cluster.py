"""The large-cluster model's rules, tested on whole clusters."""

import random

import numpy as np
import pytest

from swimnomad.base.latency import Latency
from swimnomad.errors import UsageError
from swimnomad.sim.model import tables
from swimnomad.sim.model.crash import crash_one
from swimnomad.sim.model.loops import layout
from swimnomad.sim.model.loops.layout import LISTED_ALIVE, LISTED_FAILED, LISTED_LEFT
from swimnomad.sim.model.network import LOCAL_LINK, ModelLink
from swimnomad.sim.model_limits import TooManySubjects
from tests.sim.model.clusters import block, cluster_of, count_listed, incarnations, logged


def test_count_of_suspicions_follows_refutations_failures_and_stops() -> None:
    cluster, counts = cluster_of(8), []
    block(cluster, 3, until=6.0)
    for second in range(1, 12):
        cluster.run_until(float(second))
        cluster.kill([7] if second == 4 else [])
        slots = cluster.peers["slot"][cluster.lists.in_flux()]
        ranks = cluster.tables.views["rank"][cluster.is_live][:, slots]
        suspecting = cluster.tables["subjects"]["suspecting"][slots]
        assert suspecting.tolist() == (ranks & layout.STATE == layout.SUSPECT).sum(0).tolist()
        counts.append(suspecting.sum())
    assert max(counts) > 10


def test_same_seed_gives_same_run() -> None:
    first, again, other = (crash_one(cluster_of(10, seed)) for seed in (1, 1, 2))
    assert first == again != other


@pytest.mark.slow
def test_large_cluster_detects_crash_soon_after_minimum_suspicion_timeout() -> None:
    times = crash_one(cluster_of(100_000))
    assert 1 + 4 * 5 < times.first < 1 + 4 * 5 + 6
    assert 0.6 < times.last - times.first < 1.5


@pytest.mark.parametrize("link", [LOCAL_LINK, ModelLink(Latency("normal", 0.001, 0.0001))])
def test_idle_member_sends_one_ping_and_one_ack_per_interval(link) -> None:
    cluster = cluster_of(20, paths=link)
    cluster.run_until(30.0)
    assert (cluster.state.datagrams, cluster.state.streams) == (20 * 30 * 2, 20)
    assert not cluster.state.slots_used


@pytest.mark.parametrize(("survivors", "seconds"), [(9, 4.0), (2, 11.381), (1, 24.0)])
def test_confirmations_shorten_a_suspicion(survivors, seconds) -> None:
    cluster = cluster_of(10, awareness_max_multiplier=1)
    accusations, changes = logged(cluster, layout.ACCUSED), logged(cluster, layout.STATUS_CHANGED)
    cluster.kill(range(survivors, 10))
    cluster.run_until(seconds + 11.0)
    suspected = next(row for row in accusations if row["subject"] == changes[0]["subject"])
    assert changes[0]["time"] - suspected["time"] == pytest.approx(seconds)


@pytest.mark.parametrize(
    ("settings", "is_suspected"),
    [({"indirect_checks": 0}, False), ({"stream_pings": False}, True)],
)
def test_tcp_fallback_prevents_suspicion_when_udp_is_blocked(settings, is_suspected) -> None:
    cluster = cluster_of(10, **settings)
    accusations = logged(cluster, layout.ACCUSED)
    block(cluster, 1, transport="udp")
    cluster.run_until(5.0)
    assert bool(accusations) == is_suspected


def test_indirect_probes_prevent_most_false_suspicions() -> None:
    def refutations(helpers):
        lossy = LOCAL_LINK._replace(loss=0.05)
        cluster = cluster_of(30, paths=lossy, stream_pings=False, indirect_checks=helpers)
        cluster.run_until(8.0)
        return sum(incarnations(cluster, one)[one] - 1 for one in range(30))

    assert refutations(0) > 12
    assert refutations(3) < 3


def test_only_isolated_member_loses_local_health() -> None:
    cluster = cluster_of()
    block(cluster, 1)
    cluster.run_until(14.0)
    assert cluster.members["health"][0] == 7
    assert np.median(cluster.members["health"]) == 0


def test_paused_member_refutes_and_its_slot_is_freed() -> None:
    cluster = cluster_of()
    cluster.pause([7])
    cluster.run_until(15.0)
    assert count_listed(cluster, LISTED_FAILED) == 49
    cluster.resume([7])
    cluster.run_until(22.0)
    assert set(incarnations(cluster, 7)) == {2}
    assert not cluster.state.slots_used


@pytest.mark.parametrize(("interval", "is_spread"), [(0.0, False), (0.2, True)])
def test_push_pull_spreads_message_too_large_for_udp(interval, is_spread) -> None:
    # Use a long suspicion timeout, and a packet size limit too small for the alive message.
    cluster = cluster_of(10, packet_bytes_max=128, suspicion_mult=20, push_pull_interval=interval)
    block(cluster, 1, until=5.0)
    cluster.run_until(10.0)
    views = incarnations(cluster, 0)
    assert views[0] > 1
    assert (len(set(views)) == 1) == is_spread


@pytest.mark.parametrize(("reconnect", "wrong"), [(0.0, 2 * 3 * 3), (5.0, 0)])
def test_long_partition_heals_only_through_reconnect(reconnect, wrong) -> None:
    cluster = cluster_of(6, reconnect_interval=reconnect, gossip_to_the_dead_time=1.0)
    block(cluster, 3, until=40.0)
    cluster.run_until(55.0)
    assert count_listed(cluster, LISTED_FAILED) == wrong


def test_exceeded_limits_are_reported(monkeypatch) -> None:
    with pytest.raises(UsageError, match="expected 2 to 1000000 members"):
        cluster_of(10**9)
    with pytest.raises(UsageError, match="at most 40 in the model, got 98"):
        cluster_of(200, suspicion_mult=100)
    monkeypatch.setattr(tables, "SLOTS_MAX", 4)
    with pytest.raises(TooManySubjects, match="more than 3 members"):
        cluster_of().kill(range(4))


def test_graceful_leave_passes_through_leaving_and_waits_for_the_propagation() -> None:
    cluster = cluster_of(10, leave_propagate_delay=3.0)
    changes = logged(cluster, layout.STATUS_CHANGED)
    cluster.leave([4])
    assert not cluster.run_until(20.0, lambda: cluster.have_left(4))
    assert 3.5 < cluster.now < 5.0
    seen = [int(row["after"]) for row in changes if row["observer"] == 0]
    assert seen == [layout.LISTED_LEAVING, LISTED_LEFT]


def test_new_member_queues_an_alive_for_each_member_but_needs_only_one_slot() -> None:
    cluster = cluster_of(60, capacity=61)
    cluster.start(60, [0])
    cluster.run_until(0.01)
    assert (cluster.depths(layout.BROADCASTS)[60], cluster.state.slots_used) == (61, 1)
    cluster.run_until(8.0)
    assert count_listed(cluster, LISTED_ALIVE) == 61 * 61
    assert (cluster.depths(layout.BROADCASTS).max(), cluster.state.slots_used) == (0, 0)


def test_join_is_repeated_until_a_seed_answers() -> None:
    cluster = cluster_of(3, capacity=4)
    block(cluster, 3, until=15.0)
    cluster.start(3, [0])
    cluster.run_until(15.0)
    assert cluster.members["listed"][3] == 1
    cluster.run_until(25.0)
    assert count_listed(cluster, LISTED_ALIVE) == 4 * 4


def test_gone_member_needs_no_slot_and_is_unknown_to_later_members() -> None:
    cluster = cluster_of(8, capacity=9, gossip_to_the_dead_time=2.0, retransmit_mult=8)
    cluster.kill([1])
    cluster.run_until(15.0)
    cluster.start(8, [0])
    cluster.run_until(20.0)
    assert not cluster.state.slots_used
    assert cluster.lists.of(1)[cluster.is_live].tolist() == [LISTED_FAILED] * 7 + [
        layout.NOT_LISTED
    ]
    cluster.start(1, [0])
    cluster.run_until(25.0)
    assert count_listed(cluster, LISTED_ALIVE) == 9 * 9


def test_settled_member_is_reaped_at_each_observers_own_tick() -> None:
    cluster = cluster_of(6, gossip_to_the_dead_time=2.0, reconnect_timeout=20.0, reap_interval=5.0)
    changes = logged(cluster, layout.STATUS_CHANGED)
    cluster.kill([1])
    cluster.run_until(20.0)
    assert (cluster.state.slots_used, count_listed(cluster, LISTED_FAILED)) == (0, 5)
    cluster.run_until(45.0)
    assert (cluster.state.slots_used, count_listed(cluster, LISTED_FAILED)) == (0, 0)
    failed, reaped = ([row["time"] for row in rows] for rows in (changes[:5], changes[5:]))
    assert len(set(reaped)) == 5
    assert max(failed) + 20 < min(reaped) < max(reaped) < max(failed) + 25


@pytest.mark.slow
def test_slots_do_not_accumulate_in_hours_of_churn() -> None:
    cluster = cluster_of(200, capacity=2000, reconnect_interval=30.0)
    for new in range(200, 2000):
        cluster.leave([new - 200])
        cluster.run_until(cluster.now + 4.0)
        cluster.kill([new - 200])
        cluster.start(new, [new - 100])
    assert cluster.now == pytest.approx(2 * 3600)
    assert cluster.state.slots < 100


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_totals_match_the_lists_after_random_commands(seed) -> None:
    settings = {"gossip_to_the_dead_time": 2.0, "tombstone_timeout": 9.0, "reap_interval": 2.0}
    compat = ["safe", "upstream"][seed % 2]
    lossy = LOCAL_LINK._replace(loss=0.05)
    cluster = cluster_of(8, seed, capacity=12, paths=lossy, compat=compat, **settings)
    rng, members = random.Random(seed), cluster.members
    for _ in range(60):
        member = rng.randrange(min(cluster.state.count + 1, 12))
        life = cluster.peers["life"][member]
        if life == layout.STOPPED:
            cluster.start(member, np.flatnonzero(cluster.is_running)[:3].tolist(), rng.randrange(3))
        elif life == layout.PAUSED:
            rng.choice([cluster.resume, cluster.kill])([member])
        elif members["leave_phase"][member]:
            cluster.kill([member])
        elif rng.random() < 0.4:
            rng.choice([cluster.kill, cluster.pause, cluster.leave])([member])
        cluster.run_until(cluster.now + rng.choice([0.0, 0.3, 3.0]))
        lists = np.array([cluster.lists.of(subject) for subject in range(12)])
        for live in np.flatnonzero(cluster.is_live):
            counts = np.bincount(lists[:, live], minlength=5)[1:]
            assert members["statuses"][live, 1:].tolist() == counts.tolist()
            known = sum(incarnations(cluster, one)[live] > 0 for one in range(cluster.state.count))
            assert members["known"][live] == known
        for subject in np.flatnonzero(cluster.lists.in_flux()):
            listed = cluster.tables["subjects"]["listed"][cluster.peers["slot"][subject]]
            counts = np.bincount(lists[subject, cluster.is_live], minlength=5)
            assert listed.tolist() == counts.tolist()
