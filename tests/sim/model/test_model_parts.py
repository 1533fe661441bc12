"""Model components, compared with their protocol core counterparts where they exist."""

from __future__ import annotations

import random

import numpy as np
import pytest

from swimnomad.protocol.swim.broadcasts import TransmitLimitedQueue
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.sim.model.broadcasts import Broadcasts
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.network import ModelFault, ModelLink, ModelNetwork, Topology
from swimnomad.sim.model.probe_order import ProbeOrder
from swimnomad.sim.model.tickers import Tickers
from swimnomad.sim.model.views import ACCUSER_BITS, ALIVE, SUSPECT


@pytest.mark.parametrize("packet_bytes", [128, 300, 1400, 9000])
def test_packets_are_filled_like_the_real_broadcast_queue(packet_bytes) -> None:
    cluster = ModelCluster(30, SwimConfig(name="any", packet_bytes_max=packet_bytes), 1)
    model, real = Broadcasts(cluster.members, cluster.views), TransmitLimitedQueue(4, 1000)
    sizes = {ALIVE: cluster.members.sizes.alive, SUSPECT: cluster.members.sizes.accusation}
    rng = random.Random(packet_bytes)
    for turn in range(1, 150):
        row, state = rng.randrange(30), rng.choice((ALIVE, SUSPECT))
        real.queue(bytes([row]) * sizes[state], name=str(row))
        model.queue(np.array([row * 30]), np.array([state << ACCUSER_BITS]), np.zeros(1))
        cluster.views.since[row * 30] = turn
        if turn % 5 == 0:
            places, cells = model.queued(np.array([0]))
            for is_sent in model.fetch(places, cells, np.full(len(cells), 3), 0).is_sent:
                wanted = sorted(message[0] for message in real.fetch(2, packet_bytes - 2, 30))
                assert (cells[is_sent] // 30).tolist() == wanted


def test_simultaneous_acks_respect_retransmit_limit() -> None:
    cluster = ModelCluster(30, SwimConfig(name="any"), 1)
    queues = Broadcasts(cluster.members, cluster.views)
    queues.queue(np.array([0]), np.array([0]), np.zeros(1))
    fetched = queues.fetch(*queues.queued(np.zeros(20, int)), np.ones(20, int), 0)
    assert fetched.is_sent.tolist() == [[True] * 8 + [False] * 12]


def test_probe_pass_visits_each_peer_once() -> None:
    cluster = ModelCluster(12, SwimConfig(name="any"), 1)
    order = ProbeOrder(cluster.members, cluster.views, cluster.claims)
    targets = np.array([order.next_targets(np.arange(12), 0.0)[0] for _ in range(44)])
    first_passes = set()
    for own, its in enumerate(targets.T):
        # Each member starts in the middle of a pass.
        starts = [
            start
            for start in range(11)
            if all(sorted([own, *one]) == [*range(12)] for one in its[start:][:33].reshape(3, 11))
        ]
        assert starts
        first_passes.add(starts[0])
    assert len(first_passes) > 3


@pytest.mark.parametrize("spans", [100, 400, 731])
def test_no_tick_is_lost_or_duplicated(spans) -> None:
    tickers, counts = Tickers(3000, 0.3, np.random.default_rng(1)), np.zeros(3000)
    edges = np.linspace(0, 30, spans + 1)
    for span in range(spans):
        start, end = edges[span : span + 2]
        members, times = tickers.due(start, end, np.ones(3000, bool))
        assert start <= times.min() <= times.max() <= end
        counts[members] += 1
    assert set(counts) == {100}


def test_lost_syn_adds_one_second_and_lost_final_ack_adds_no_delay() -> None:
    link = ModelLink(lambda _, count: np.zeros(count), loss=0.2)
    network = ModelNetwork(link, np.random.default_rng(1))
    requests, _ = network.exchanges(np.zeros(4000), np.zeros(4000, int), np.ones(4000, int))
    assert np.mean(requests == 0) == pytest.approx(0.8**3, abs=0.03)
    assert np.mean(requests < 1) == pytest.approx(0.8**2 * (1 - 0.2**3), abs=0.03)


def test_packet_arrival_time_depends_on_regions_and_stalls() -> None:
    links = [ModelLink(lambda _, count, its=its: np.full(count, its)) for its in (0.001, 0.1)]
    table = np.array([[0, 1], [1, 0]])
    regions = Topology(links, np.array([0, 0, 1]), table, table)
    network = ModelNetwork(regions, np.random.default_rng(1))
    packets = np.zeros(2), np.array([0, 0]), np.array([1, 2])
    assert network.datagrams(*packets) == pytest.approx([0.001, 0.1])
    far = np.array([False, False, True])
    network.faults.append(ModelFault(far, ~far, until=2.0, is_held=True))
    assert network.datagrams(*packets) == pytest.approx([0.001, 2.1])
    # The third SYN gets through, then two round trips follow.
    assert network.exchanges(*packets)[1] == pytest.approx([0.004, 3.4])
