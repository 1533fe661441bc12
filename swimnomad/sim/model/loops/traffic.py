"""Counts what the pool sends and, on request, what each member sends."""

from swimnomad.sim.model.loops.layout import Pool
from swimnomad.sim.model.loops.starvation import note_sent
from swimnomad.sim.model.loops.structs import loop


@loop
def count_bytes(pool: Pool, sender: int, receiver: int, size: float) -> None:
    """Count the bytes that one member sends to another."""
    pool.state.bytes += size
    if pool.settings.counts_members:
        sent = pool.sent_by[sender]
        sent.bytes += size
        sent.cross_zone_bytes += size * (pool.zones[sender] != pool.zones[receiver])


@loop
def count_packet(pool: Pool, sender: int, receiver: int, size: float) -> None:
    """Count a packet with `size` bytes of messages."""
    pool.state.datagrams += 1
    note_sent(pool, sender)
    count_bytes(pool, sender, receiver, size + pool.settings.packet_overhead)
    if pool.settings.counts_members:
        pool.sent_by[sender].datagrams += 1


@loop
def count_stream(pool: Pool, caller: int) -> None:
    """Count a TCP connection that a member opens."""
    pool.state.streams += 1
    note_sent(pool, caller)
    if pool.settings.counts_members:
        pool.sent_by[caller].streams += 1
