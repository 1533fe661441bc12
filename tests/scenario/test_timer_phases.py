"""A cluster that starts `converged` or `ready` behaves as if it had been running for a while."""

import random
import statistics
from bisect import bisect
from collections import defaultdict

import pytest

from swimnomad.features.servers.sim.process_loop import time_to_renewal
from swimnomad.journal.replay import replay
from swimnomad.nomad.client.node import NodeCall
from swimnomad.nomad.duties.node import LEADERS_TIMERS
from swimnomad.nomad.interfaces.identifiers import key_of
from swimnomad.protocol.raft.timers import ElectionTimeout, SnapshotTick
from swimnomad.protocol.serf.timers import QueueCheckTick, ReapTick, ReconnectTick
from swimnomad.protocol.swim.timers import GossipTick, ProbeTick, PushPullTick
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.run import run_scenario

PARTITION = """
cluster: {nodes: 12, start: converged, product: consul}
steps:
  - {at: 2s, partition: {side: [node-1, node-2], for: 14s}}
duration: 52s
"""


def assert_same_distribution(first, second):
    """Apply the two-sample Kolmogorov-Smirnov test at a significance level of 0.1%."""
    first, second = sorted(first), sorted(second)
    distance = max(
        abs(bisect(first, value) / len(first) - bisect(second, value) / len(second))
        for value in first + second
    )
    assert distance < 1.95 * (1 / len(first) + 1 / len(second)) ** 0.5


def assert_uniform(fractions):
    assert_same_distribution(fractions, [number / 1000 for number in range(1000)])


def opened(cluster, seed=1):
    """Return the backend of a run whose first step is about to start."""
    run = simulated_run(load_text(f"cluster: {cluster}\nduration: 1s"), seed, NO_JOURNAL)
    run.backend.complete(run.open())
    return run.backend


def time_left(loop, timer):
    return loop._timers[timer].at - loop.now


@pytest.mark.long
@pytest.mark.parametrize("on", ["sim", "model"])
def test_convergence_time_does_not_depend_on_when_a_partition_starts(on):
    def times(at, seeds):
        scenario = load_text(PARTITION.replace("at: 2s", f"at: {at}"), on)
        options = RunOptions(on=on, has_journal=False)
        found = (run_scenario(scenario, seed, options).convergence_s for seed in seeds)
        # With `at: 17s`, 21 s remain after the heal. Later times count as equal in both samples.
        return [20.0 if seconds is None else min(seconds, 20.0) for seconds in found]

    assert_same_distribution(times("2s", range(1, 55)), times("17s", range(101, 155)))


def test_each_gossip_timer_has_its_own_uniform_phase():
    backend = opened("{nodes: 200, profile: lan, start: converged}")
    config = backend.cluster.core("node-1").serf.config
    intervals = {
        GossipTick(): config.swim.gossip_interval,
        ProbeTick(): config.swim.probe_interval,
        PushPullTick(): 4 * config.swim.push_pull_interval,  # Scaled for 200 nodes.
        ReapTick(): config.reap_interval,
        ReconnectTick(): config.reconnect_interval,
        QueueCheckTick(): config.queue_check_interval,
    }
    hosts = backend.world.hosts.values()
    phases = {
        timer: [host.due(timer) / interval for host in hosts]
        for timer, interval in intervals.items()
    }
    phases["pass"] = [host.core.serf.swim._prober._index / len(hosts) for host in hosts]
    for timer, fractions in phases.items():
        assert_uniform(fractions)
        for other in phases.keys() - {timer}:
            assert abs(statistics.correlation(fractions, phases[other])) < 0.3


def test_serf_timers_of_an_empty_start_count_from_the_boot():
    backend = opened("{nodes: 3, profile: lan}")
    for host in backend.world.hosts.values():
        interval = host.core.serf.config.reconnect_interval
        assert host.due(ReconnectTick()) == host.booted_at + interval


@pytest.mark.slow
def test_server_timers_have_random_phases_when_the_cluster_is_ready():
    left, rng = defaultdict(list), random.Random(1)
    for seed in range(60):
        backend = opened("{nodes: 3, product: consul, raft: true, start: ready}", seed)
        for server in backend.cluster.servers.running.values():
            config = server.node.config
            left["snapshot"].append(
                time_left(server.loop, SnapshotTick()) / config.snapshot_interval
            )
            if not server.leads:
                seconds = time_left(server.loop, ElectionTimeout())
                left["election"].append(seconds / config.heartbeat_timeout)
                continue
            for timer, interval in LEADERS_TIMERS.items():
                left[timer].append(time_left(server.loop, timer) / interval)
    for timer in LEADERS_TIMERS:
        assert_uniform(left[timer])
    for timer in ("snapshot", "election"):
        assert_same_distribution(left[timer], [time_to_renewal(1.0, rng) for _ in range(1000)])


def test_time_to_renewal_matches_a_timer_that_has_long_been_running():
    rng = random.Random(1)

    def simulated():
        due = 0.0
        while due < 50:
            due += rng.uniform(1.0, 2.0)
        return due - 50

    sampled = [time_to_renewal(1.0, rng) for _ in range(5000)]
    assert_same_distribution(sampled, [simulated() for _ in range(5000)])


@pytest.mark.slow
def test_client_heartbeats_have_random_phases_and_matching_deadlines():
    backend = opened("{nodes: 3, product: nomad, clients: 200, start: ready}")
    backend.world.run_for(0.1)
    (leader,) = (server for server in backend.cluster.servers.running.values() if server.leads)
    settings, rng, left = leader.settings.heartbeats, random.Random(1), []
    for client in (host.core for host in backend.client_hosts.values()):
        if NodeCall.BEAT in client.loop._timers:  # Otherwise a heartbeat is in flight.
            left.append(time_left(client.loop, NodeCall.BEAT))
            deadline = leader.heartbeats._deadlines[key_of(client._id)] - leader.loop.now
            assert deadline == pytest.approx(left[-1] + settings.grace, abs=0.05)
    assert_same_distribution(left, [time_to_renewal(settings.ttl_min, rng) for _ in range(1000)])


def test_journal_of_a_ready_cluster_replays_and_depends_on_the_recorded_phases(tmp_path):
    path = tmp_path / "journal"
    text = "cluster: {nodes: 3, product: nomad, raft: true, start: ready}\nduration: 35s"
    run_scenario(load_text(text), 1, RunOptions(journal_path=path))
    lines = path.read_text().splitlines(keepends=True)
    for node in ("node-1", "node-2", "node-3"):
        assert replay(lines, node).difference is None
    # Earlier versions did not write this field, and did not randomize the phases.
    earlier = [line.replace(',"randomizes_phases":true', "") for line in lines]
    assert "ReapTick" in replay(earlier, "node-1").difference.expected
