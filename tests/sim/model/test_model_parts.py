"""Model components, compared with their protocol core counterparts where they exist."""

import random
from itertools import cycle

import numpy as np
import pytest

from swimnomad.base.latency import Latency
from swimnomad.protocol.swim.broadcasts import TransmitLimitedQueue
from swimnomad.protocol.swim.members import ClaimDecision, NodeEntry, Rules, judge
from swimnomad.protocol.wire.messages import Alive, Dead, NodeState, Suspect
from swimnomad.sim.model.loops import (
    backlogs,
    kinds,
    layout,
    network,
    news,
    packets,
    probes,
    queues,
    schedule,
)
from swimnomad.sim.model.loops.claims import ALL_COUNTED, broadcast
from swimnomad.sim.model.loops.views import track
from swimnomad.sim.model.network import ModelFault, ModelLink, Topology
from swimnomad.sim.model.settings import MessageSizes
from tests.sim.model.clusters import cluster_of


def tracking(count, **settings):
    """Return a cluster in which each member has the slot with its own number."""
    cluster = cluster_of(count, **settings)
    cluster.tables.reserve(count)
    assert [track(cluster.tables.pool, one) for one in range(count)] == list(range(count))
    return cluster


def send_packet(cluster):
    """Send a lost packet from member 0, and return the type and the slot of each message."""
    pool = cluster.tables.pool
    packets.fill_packet(pool, 0, pool.settings.packet_space)
    sent = [
        (kind, pool.sent[kind][place].slot)
        for kind, part in enumerate(pool.state.parts)
        for place in range(part.count)
    ]
    packets.count_transmissions(pool, 0, 1)
    return sorted(sent)


@pytest.mark.parametrize("packet_bytes", [128, 300, 1400, 9000])
def test_packets_are_filled_like_the_real_queues(packet_bytes) -> None:
    cluster, rng = tracking(30, packet_bytes_max=packet_bytes), random.Random(packet_bytes)
    pool, claims, intents = cluster.tables.pool, *(TransmitLimitedQueue(4, 999) for _ in range(2))
    for turn in range(1, 300):
        slot, kind = rng.randrange(30), rng.randrange(kinds.USER_EVENT)
        message = bytes([kind, slot]).ljust(int(pool.settings.message_bytes[kind]) - 2)
        if kind <= kinds.ACCUSATION:
            claims.queue(message, name=str(slot))
            broadcast(pool, 0, slot, kind, 0)
        else:
            intents.queue(message)
            queues.enqueue(pool, 0, kind, slot, 0, 0)
        cluster.tables.reserve()
        if turn % 60 == 0:
            intents.trim(min(len(intents), 7))
            queues.trim(pool, 0, layout.INTENTS, 7)
        for _ in range(3 * (turn % 5 == 0)):
            sent = claims.fetch(2, packet_bytes - 2, 30)
            sent += intents.fetch(2, packet_bytes - 2 - sum(len(one) + 2 for one in sent), 30)
            assert send_packet(cluster) == sorted(tuple(one[:2]) for one in sent)
        assert [cluster.depths(queue)[0] for queue in range(2)] == [len(claims), len(intents)]


def test_claims_are_judged_like_the_core() -> None:
    pool = tracking(2).tables.pool
    rules = Rules("observer", is_safe=False, dead_node_reclaim_time=0.0)
    for held, incarnation in np.ndindex(4, 3):
        entry = NodeEntry("x", b"1234", 1, b"", b"", 2, NodeState(held), 0.0)
        pool.views[0].rank, pool.views[0].counted = 2 << layout.STATE_BITS | held, ALL_COUNTED
        number = incarnation + 1
        alive = Alive("x", number, b"1234", 1, b"", b"")
        claims = alive, Suspect("x", number, "y"), Dead("x", number, "y")
        for state, claim in enumerate(claims):
            is_accepted = judge(entry, claim, rules, 0.0) is ClaimDecision.ACCEPT
            rank = number << layout.STATE_BITS | state
            assert news.is_new_claim(pool, 0, 0, rank, 1) == is_accepted


def test_probe_pass_visits_each_peer_once() -> None:
    pool, first_passes = cluster_of(12).tables.pool, set()
    for own in range(12):
        its = np.array([probes.next_target(pool, own) for _ in range(44)])
        # Each member starts in the middle of a pass.
        starts = [
            start
            for start in range(11)
            if all(sorted([own, *one]) == [*range(12)] for one in its[start:][:33].reshape(3, 11))
        ]
        assert starts
        first_passes.add(starts[0])
    assert len(first_passes) > 3


def test_events_are_taken_in_order_of_time_and_then_of_scheduling() -> None:
    pool, rng = cluster_of(2, push_pull_interval=0.0).tables.pool, random.Random(1)

    def take():
        return schedule.take_event(pool, schedule.next_heap(pool))

    assert take().kind == kinds.SWEEP
    schedule.schedule(pool, 99.0, kinds.SWEEP, 0)
    events = [(rng.randrange(8), number) for number in range(200)]
    for time, number in events:
        schedule.schedule(pool, time, rng.choice([kinds.ACK, kinds.ALARM]), 0).value = number
    assert [take().value for _ in events] == [one for _, one in sorted(events)]


def test_generator_has_the_full_period_of_its_multiplier() -> None:
    modulus = schedule.MULTIPLIER * schedule.WORD - 1
    assert modulus < 2**63
    for prime in (modulus, modulus // 2):
        assert {pow(base, prime - 1, prime) for base in (2, 3, 5, 7, 11, 13)} == {1}


def dialled_arrival(pool, dialled, caller, callee):
    connected = network.connect(pool, dialled, caller, callee)
    return network.request_arrival(pool, connected, caller, callee)


def test_lost_syn_adds_one_second_and_lost_final_ack_adds_no_delay() -> None:
    pool = cluster_of(2, paths=ModelLink(Latency(), loss=0.2)).tables.pool
    requests = np.array([dialled_arrival(pool, 0.0, 0, 1) for _ in range(4000)])
    assert np.mean(requests == 0) == pytest.approx(0.8**3, abs=0.03)
    assert np.mean(requests < 1) == pytest.approx(0.8**2 * (1 - 0.2**3), abs=0.03)


def test_packet_arrival_time_depends_on_regions_and_stalls() -> None:
    links, table = [ModelLink(Latency(a=its)) for its in (0.001, 0.1)], np.array([[0, 1], [1, 0]])
    cluster = cluster_of(3, paths=Topology(links, np.array([0, 0, 1]), table, table))

    def arrivals(sample):
        return [sample(cluster.tables.pool, 0.0, 0, receiver) for receiver in (1, 2)]

    assert arrivals(network.packet_arrival) == pytest.approx([0.001, 0.1])
    far = np.array([False, False, True])
    cluster.network.add(ModelFault(far, ~far, until=2.0, is_held=True))
    assert arrivals(network.packet_arrival) == pytest.approx([0.001, layout.HELD])
    # The third SYN gets through, then the rest of the handshake and the request follow.
    assert arrivals(dialled_arrival) == pytest.approx([0.003, 3.3])


@pytest.mark.parametrize(
    "latency",
    [
        *(Latency(kind, 1.0, 2.0) for kind in ("uniform", "normal", "pareto")),
        Latency("lognormal", 2.0, 0.5),
        Latency("trace", values=(1.0, 2.0, 9.0), shuffled=True),
        Latency("quantiles", values=(1.0, 5.0), shares=(0.3, 0.9)),
    ],
)
def test_delay_distributions_match_exact_simulator(latency) -> None:
    pool, rng = cluster_of(2, paths=ModelLink(latency)).tables.pool, random.Random(1)
    shares = 0.2, 0.5, 0.8
    wanted = np.quantile([latency.sample(rng) for _ in range(8000)], shares)
    found = np.quantile([network.packet_arrival(pool, 0.0, 0, 1) for _ in range(8000)], shares)
    assert found == pytest.approx(wanted, rel=0.06)


@pytest.mark.parametrize("sizes", [(198,), (198,) * 12 + (197,) * 9 + (196,), (400, 90, 90, 250)])
def test_backlog_leaves_as_much_space_in_each_packet_as_the_real_queue(sizes) -> None:
    roster, real = sizes * 3, TransmitLimitedQueue(4, 999)
    pool = cluster_of(30, sizes=MessageSizes(roster=roster)).tables.pool
    backlogs.fill_backlog(pool, 0, len(roster), 0)
    queues.note_growth(pool, 0, layout.BROADCASTS)
    for size in roster:
        real.queue(bytes(size))
    for space in cycle([1398, 1398, 1311]):
        if not real:
            break
        expected = sum(len(message) + 2 for message in real.fetch(2, space, 30))
        assert packets.fill_packet(pool, 0, space) == expected
        packets.count_transmissions(pool, 0, 1)
        assert pool.members[0].backlog.depth == len(real)


def test_many_sizes_of_alive_messages_share_classes() -> None:
    settings = cluster_of(2, sizes=MessageSizes(roster=(*range(100, 124),))).tables.pool.settings
    classes = [(one.size - 2, one.cumulative) for one in settings.size_classes]
    assert classes == [(122 - 3 * number, (number + 1) / 8) for number in range(8)]
