"""Measures the sizes of a product's messages on a small pool of the exact simulator."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from statistics import fmean
from typing import Literal

from swimnomad.protocol.swim.datagrams import USER_PREFIX
from swimnomad.protocol.swim.members import NodeEntry
from swimnomad.protocol.wire.codec import encode
from swimnomad.protocol.wire.compound import PART_OVERHEAD_BYTES, make_compound
from swimnomad.protocol.wire.compression import wrap_if_shorter
from swimnomad.protocol.wire.encryption import OVERHEAD_BYTES
from swimnomad.protocol.wire.messages import Ack, Alive, IndirectPing, Ping, Suspect
from swimnomad.protocol.wire.serf_bodies import JoinIntent, LeaveIntent
from swimnomad.protocol.wire.serf_messages import encode_serf
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.cluster import NetworkSpec, ScenarioCluster
from swimnomad.scenario.steps.base.backend import run_to_end
from swimnomad.sim.cores import gossip_node
from swimnomad.sim.model.settings import MessageSizes

SAMPLE_MAX = 200
"""Maximum sample size. The LZW dictionary is full at this size, so compression levels off."""
PACKET_BYTES = 1400
"""The size of the packets whose compression is measured."""
COMPRESSION_OVERHEAD = 16
"""The bytes of the message that wraps a compressed packet."""


@lru_cache(maxsize=32)
def message_sizes(
    nodes: int,
    *,
    is_compressed: bool,
    is_encrypted: bool = False,
    compat: Literal["safe", "upstream"] = "safe",
    product: str = "",
    ack_payload: int = 0,
) -> MessageSizes:
    """Return the message sizes in a cluster of `nodes` members."""
    count = min(nodes, SAMPLE_MAX)
    settings: dict[str, object] = {"compression": is_compressed, "probe_interval": 0.0}
    sample = ScenarioCluster(
        nodes=count, product=product, overrides=settings, start="converged", compat=compat
    )
    backend = SimBackend(EventStream(), 0, has_journal=False)
    run_to_end(backend.open(sample, NetworkSpec()))
    hosts = list(backend.world.hosts.values())
    while not (state := max(host.traffic.stream_bytes_sent for host in hosts)):
        backend.world.schedule.step()
    entries = [gossip_node(host.core).own for host in hosts]
    run_to_end(backend.close())
    own = entries[-1]
    name = own.name.replace(str(count), str(nodes // 2))
    # The names of a large cluster are longer than those of the sample.
    names = [
        name.replace(str(nodes // 2), str(nodes - one * nodes // count)) for one in range(count)
    ]
    messages = list(zip(*map(_gossip_about, entries, names, reversed(names)), strict=True))
    return MessageSizes(
        ping=len(encode(Ping(1, name, own.ip, own.port, name))),
        ack=len(encode(Ack(1))),
        indirect_ping=len(
            encode(IndirectPing(1, name, own.ip, own.port, True, own.ip, own.port, name))
        ),
        gossip=tuple(fmean(map(len, its)) for its in messages),
        packed=tuple(map(_packed_size, messages)) if is_compressed else None,
        compression_overhead=COMPRESSION_OVERHEAD,
        encryption_overhead=OVERHEAD_BYTES[1] if is_encrypted else 0,
        record=state / count,
        ack_payload=ack_payload,
    )


def _gossip_about(entry: NodeEntry, name: str, accuser: str) -> tuple[bytes, ...]:
    """Return a message of each type about a member, in the order of `MessageSizes.gossip`."""
    return (
        encode(Alive(name, 1, entry.ip, entry.port, entry.meta, entry.versions)),
        encode(Suspect(name, 1, accuser)),
        USER_PREFIX + encode_serf(LeaveIntent(1, name)),
        USER_PREFIX + encode_serf(JoinIntent(1, name)),
    )


def _packed_size(messages: Sequence[bytes]) -> float:
    """Return the compressed bytes of each message after the first in a full packet."""
    first = len(messages[0]) + PART_OVERHEAD_BYTES
    parts = list(messages[: max(PACKET_BYTES // first, 2)])
    packed = len(wrap_if_shorter(make_compound(parts))) - COMPRESSION_OVERHEAD
    return min((packed - first) / (len(parts) - 1), first)
