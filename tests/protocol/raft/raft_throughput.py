"""Commit throughput of three Raft nodes in one process.

    python -m tests.protocol.raft.raft_throughput

Times are CPU seconds for all three nodes and the simulator together.
"""

import time

from swimnomad.protocol.raft.inputs import Propose
from tests.protocol.raft.raft_world import RaftWorld

DATA = bytes(64)


def throughput(batch: int, entries: int) -> float:
    """Return the entries committed per second when writes arrive in batches of `batch`."""
    world = RaftWorld(1, snapshot_threshold=2**40)
    world.keeps_events = world.keeps_timeouts = False
    world.build(3)
    leader = world.await_leader()
    first = leader.applied
    for number in range(entries):
        world.invariants.note_proposed((leader.address, 1000 + number), DATA)
    began = time.process_time()
    for start in range(0, entries, batch):
        leader.feed(*(Propose(1000 + start + n, DATA, world.now + 10.0) for n in range(batch)))
        world.run(0.005)
    world.run(0.5)
    seconds = time.process_time() - began
    assert all(host.applied == first + entries for host in world.hosts.values())
    return entries / seconds


if __name__ == "__main__":
    for size, total in ((1, 10_000), (8, 40_000), (64, 128_000), (256, 128_000)):
        print(f"{size:4} writes together: {throughput(size, total):8.0f} entries a second of CPU")
