"""A lower bound on the model's CPU time per packet while all queues are full.

    python -m bench.packet_floor MEMBERS SECONDS

This is not the protocol, but it moves as many messages through tables of the smallest possible
size. Each member has a ring of queued claims, and a row with the newest incarnation of every peer.
A packet takes claims from the front of the ring, and returns them to its back. A claim that has
been superseded is dropped when it reaches the front, so nothing is searched or shifted.
"""

import sys
import time
from typing import NamedTuple

import numpy as np
from numba import njit
from numpy.typing import NDArray

CLAIMS_PER_PACKET = 25
RETRANSMIT_LIMIT = 16
TICKS_PER_SECOND, PACKETS_PER_TICK = 5, 3
REFUTATIONS_PER_TICK = 4
"""New claims in the whole pool, which keep the queues full."""
SPARE_PLACES = 8
"""The places of a ring that only its member's refutations may use."""


class Pool(NamedTuple):
    """The tables, each with a row or an entry for every member.

    Attributes:
        incarnations: The newest incarnation that it knows of each peer.
        subjects: The peer that each claim in its ring is about.
        values: Each claim's incarnation times `RETRANSMIT_LIMIT`, plus its transmissions.
        fronts: The position of the ring's first claim.
        depths: The number of claims in the ring.
    """

    incarnations: NDArray[np.int16]
    subjects: NDArray[np.int16]
    values: NDArray[np.int16]
    fronts: NDArray[np.int64]
    depths: NDArray[np.int64]


def full_pool(members: int) -> Pool:
    """Return a pool in which each member has queued a claim about every member."""
    places = 1 << (members + 64).bit_length()
    subjects = np.zeros((members, places), np.int16)
    in_order = np.tile(np.arange(members, dtype=np.int16), (members, 1))
    subjects[:, :members] = np.random.default_rng(1).permuted(in_order, axis=1)
    return Pool(
        np.ones((members, members), np.int16),
        subjects,
        np.full((members, places), RETRANSMIT_LIMIT, np.int16),
        np.zeros(members, np.int64),
        np.full(members, members, np.int64),
    )


def gossip(pool: Pool, seconds: int) -> int:
    """Gossip for this many simulated seconds, and return the number of packets.

    It is one function, because Numba counts references to the arrays at each call.
    """
    incarnations, subjects, values, fronts, depths = pool
    members, places = subjects.shape
    mask, packets = places - 1, 0
    for _ in range(seconds * TICKS_PER_SECOND):
        for _ in range(REFUTATIONS_PER_TICK):
            member = np.random.randint(members)
            incarnations[member, member] += 1
            front = fronts[member] = (fronts[member] - 1) & mask
            subjects[member, front] = member
            values[member, front] = incarnations[member, member] * RETRANSMIT_LIMIT
            depths[member] += 1
        for packet in range(members * PACKETS_PER_TICK):
            sender, receiver, sent = packet // PACKETS_PER_TICK, np.random.randint(members), 0
            packets += 1
            while sent < CLAIMS_PER_PACKET and sent < depths[sender]:
                front = fronts[sender]
                subject, value = subjects[sender, front], values[sender, front]
                fronts[sender] = (front + 1) & mask
                incarnation = value // RETRANSMIT_LIMIT
                is_spent = value % RETRANSMIT_LIMIT == RETRANSMIT_LIMIT - 1
                if is_spent or incarnation != incarnations[sender, subject]:
                    depths[sender] -= 1
                    continue
                back = (front + depths[sender]) & mask
                subjects[sender, back], values[sender, back] = subject, value + 1
                sent += 1
                is_news = incarnation > incarnations[receiver, subject]
                if is_news and depths[receiver] < places - SPARE_PLACES:
                    incarnations[receiver, subject] = incarnation
                    front = fronts[receiver] = (fronts[receiver] - 1) & mask
                    subjects[receiver, front] = subject
                    values[receiver, front] = incarnation * RETRANSMIT_LIMIT
                    depths[receiver] += 1
    return packets


def seconds_per_packet(members: int, seconds: int) -> float:
    """Return the CPU time of a packet, without compiling and without filling the tables."""
    compiled = njit(gossip)
    compiled(full_pool(40), 1)
    pool = full_pool(members)
    start = time.process_time()
    packets = compiled(pool, seconds)
    return float((time.process_time() - start) / packets)


if __name__ == "__main__":
    print(f"{seconds_per_packet(*map(int, sys.argv[1:])) * 1e6:.3g} µs per packet")
