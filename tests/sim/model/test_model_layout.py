"""The layout of the model's memory decides what a run costs, but never what happens in it."""

import ctypes
import random
import sys

import numpy as np
import pytest

from swimnomad.sim.model import memory, settings, tables
from swimnomad.sim.model.loops import layout, packets
from swimnomad.sim.model.loops.claims import broadcast
from swimnomad.sim.model.loops.prefetching import LINE_BYTES
from swimnomad.sim.model.loops.views import track
from tests.sim.model.clusters import block, cluster_of


def lines_run_by(work):
    """Return the number of lines of Python that a function runs."""
    count, tracer = 0, sys.gettrace()

    def trace(_frame, event, _argument):
        nonlocal count
        count += event == "line"
        return trace

    sys.settrace(trace)
    try:
        work()
    finally:
        sys.settrace(tracer)
    return count


def cost_of_gossip(depth):
    """Return the cost of packets from a queue whose claims are replaced at random."""
    cluster, rng = cluster_of(depth, retransmit_mult=1000), random.Random(1)
    cluster.tables.reserve(depth)
    pool = cluster.tables.pool
    for member in range(depth):
        broadcast(pool, 0, track(pool, member), layout.SUSPECT, 0)

    def replace_claim_and_send_packet():
        broadcast(pool, 0, rng.randrange(depth), layout.SUSPECT, 0)
        packets.fill_packet(pool, 0, pool.settings.packet_space)
        packets.count_transmissions(pool, 0, 1)

    cost = 0
    for _ in range(200):
        cluster.tables.reserve()
        cost += lines_run_by(replace_claim_and_send_packet)
    assert cluster.depths(layout.BROADCASTS)[0] == depth
    return cost


@pytest.mark.slow
def test_packet_costs_the_same_however_deep_the_queue_is() -> None:
    assert cost_of_gossip(600) < 1.2 * cost_of_gossip(60)


def history_of_a_storm(subjects=0):
    """Return the log and the traffic of a run that uses every lane."""
    cluster = cluster_of(14, capacity=15, reconnect_interval=2.0, suspicion_max_timeout_mult=1)
    cluster.tables.reserve(subjects)
    history, fields = [], ["time", "kind", "observer", "subject", "value"]
    cluster.listeners.append(lambda rows: history.extend(rows[fields].tolist()))
    cluster.start(14, [0])
    cluster.leave([5, 6])
    for number in range(8):
        cluster.send_event(1, number, 300)
    block(cluster, 4, until=7.0)
    cluster.run_until(10.0)
    return history, cluster.state.datagrams, cluster.state.bytes


def test_growth_of_the_tables_does_not_change_a_run(monkeypatch) -> None:
    expected = history_of_a_storm(subjects=30)
    # Use the paths of large tables: small steps, mapped pages and copies in several parts.
    monkeypatch.setattr(tables, "LARGE_ITEMS", 1)
    monkeypatch.setattr(tables, "COPY_BYTES", 256)
    monkeypatch.setattr(memory, "MAPPED_BYTES_MIN", 1)
    assert history_of_a_storm() == expected


def test_prefetching_stays_within_the_tables_and_does_not_change_a_run(monkeypatch) -> None:
    expected = history_of_a_storm()
    monkeypatch.setattr(settings, "PREFETCH_MEMBERS_MIN", 0)
    assert history_of_a_storm() == expected


@pytest.mark.skipif(sys.platform != "linux", reason="other systems keep the memory")
def test_release_keeps_the_values_before_its_index() -> None:
    array = memory.zeros(1 << 16, np.dtype(np.int64))
    array[:] = 1
    memory.release(array, 10_001)
    assert array[:10_001].all()
    assert not array[-1]


def test_fields_that_a_packet_reads_are_in_two_cache_lines_of_a_member() -> None:
    assert ctypes.sizeof(layout.Member) == 4 * LINE_BYTES
    assert layout.Member.backlog.offset + layout.Backlog.depth.size <= 2 * LINE_BYTES
