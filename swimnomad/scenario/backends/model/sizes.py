"""Measures the sizes of a scenario's messages on a small pool of the exact simulator."""

import random
from collections.abc import Sequence
from copy import copy
from functools import lru_cache
from itertools import cycle, islice
from operator import attrgetter
from statistics import fmean
from typing import Literal, NamedTuple

from swimnomad.products.product import Profile
from swimnomad.protocol.serf.tags import meta_of_tags, tags_of_meta
from swimnomad.protocol.swim.datagrams import USER_PREFIX
from swimnomad.protocol.swim.members import NodeEntry
from swimnomad.protocol.wire.codec import encode
from swimnomad.protocol.wire.compound import PART_OVERHEAD_BYTES, make_compound
from swimnomad.protocol.wire.compression import wrap_if_shorter
from swimnomad.protocol.wire.encryption import OVERHEAD_BYTES
from swimnomad.protocol.wire.frames import encode_stream
from swimnomad.protocol.wire.messages import Ack, Alive, IndirectPing, Ping, Suspect
from swimnomad.protocol.wire.serf_bodies import JoinIntent, LeaveIntent
from swimnomad.protocol.wire.serf_messages import encode_serf
from swimnomad.scenario.backends.model.names import NameSamples, Node, name_samples
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.cluster import NodeGroup, ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.payloads import long_name
from swimnomad.scenario.steps.base.backend import run_to_end
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.sim.cores import gossip_node
from swimnomad.sim.model.settings import MessageSizes

PACKET_BYTES = 1400
"""The size of the packets whose compression is measured."""
PACKETS_MEASURED = 4
COMPRESSION_OVERHEAD = 16
"""The bytes of the message that wraps a compressed packet."""


class _Pool(NamedTuple):
    """What the sizes depend on, apart from the names."""

    product: str
    profile: Profile
    compat: Literal["safe", "upstream"]
    regions: tuple[str, ...]
    is_compressed: bool
    tags: tuple[tuple[str, str], ...]
    metadata: int
    name_length: int


def message_sizes(scenario: Scenario, *, is_compressed: bool) -> MessageSizes:
    """Return the mean message sizes for the names, the regions and the product of a scenario."""
    cluster = scenario.cluster
    regions = tuple(cluster.sizes)
    carried = tuple(cluster.tags.items()), cluster.metadata, cluster.name_length
    pool = _Pool(cluster.product, cluster.profile, cluster.compat, regions, is_compressed, *carried)
    return _measure(pool, name_samples(scenario))._replace(
        encryption_overhead=OVERHEAD_BYTES[1] if cluster.encrypt else 0,
        ack_payload=cluster.added_probe_bytes,
    )


@lru_cache(maxsize=32)
def _measure(pool: _Pool, samples: NameSamples) -> MessageSizes:
    entries, state_bytes, plain_bytes = _run_sample(pool, samples.members)
    by_region: dict[str, list[tuple[Node, NodeEntry]]] = {}
    for node, entry in zip(samples.members, entries, strict=True):
        by_region.setdefault(node.region, []).append((node, entry))

    def subjects(nodes: Sequence[Node]) -> list[tuple[str, NodeEntry]]:
        """Pair the member name of each node with the address and tags of one in its region."""
        found = []
        for number, node in enumerate(nodes):
            peers = by_region.get(node.region) or next(iter(by_region.values()))
            name = long_name(node.name, node.region, pool.name_length)
            found.append((f"{name}.{node.region}", _retagged(*peers[number % len(peers)], node)))
        return found

    # A new node gossips every member that it learns of, and every member gossips the new node.
    announced = list(samples.arriving) * 2
    if samples.has_joins:
        announced = [one for pair in zip(samples.members, cycle(samples.arriving)) for one in pair]
    arriving, departing = subjects(samples.arriving), subjects(samples.departing)
    pairs = list(zip(entries, reversed(entries), strict=True))
    accusers = cycle(entry.name for entry in reversed(entries))
    messages = (
        [_alive(name, like) for name, like in subjects(announced)],
        [encode(Suspect(name, 1, next(accusers))) for name, _ in departing],
        [USER_PREFIX + encode_serf(LeaveIntent(1, name)) for name, _ in departing],
        [USER_PREFIX + encode_serf(JoinIntent(1, name)) for name, _ in arriving],
    )
    return MessageSizes(
        ping=round(fmean(len(_ping(*pair)) for pair in pairs)),
        ack=len(encode(Ack(1))),
        indirect_ping=round(fmean(len(_indirect_ping(*pair)) for pair in pairs)),
        gossip=tuple(fmean(map(len, its)) for its in messages),
        roster=tuple(len(_alive(entry.name, entry)) for entry in entries),
        packed=tuple(map(_packed_size, messages)) if pool.is_compressed else None,
        compression_overhead=COMPRESSION_OVERHEAD,
        record=state_bytes / len(entries),
        plain_record=plain_bytes / len(entries),
    )


def _retagged(sampled: Node, entry: NodeEntry, node: Node) -> NodeEntry:
    """Return the entry of a sampled node, with the further tags of another node instead."""
    if node.tags == sampled.tags:
        return entry
    tags = {
        key: text for key, text in tags_of_meta(entry.meta).items() if key not in dict(sampled.tags)
    }
    entry, protocol = copy(entry), entry.versions[-1]
    entry.meta = meta_of_tags(tags | dict(node.tags), protocol)
    return entry


def _run_sample(pool: _Pool, nodes: Sequence[Node]) -> tuple[list[NodeEntry], int, int]:
    """Return the nodes' own entries in a converged pool, and the bytes of its first push/pull.

    The first size is that on the wire, and the second is that before compression.
    """
    tagged: dict[tuple[tuple[str, str], ...], list[str]] = {}
    for node in filter(attrgetter("tags"), nodes):
        tagged.setdefault(node.tags, []).append(node.name)
    sample = ScenarioCluster(
        regions={
            region: tuple(node.name for node in nodes if node.region == region)
            for region in pool.regions
        },
        product=pool.product,
        profile=pool.profile,
        overrides={"compression": pool.is_compressed, "probe_interval": 0.0},
        start="converged",
        compat=pool.compat,
        tags=dict(pool.tags),
        metadata=pool.metadata,
        name_length=pool.name_length,
        groups={
            names[0]: NodeGroup(tuple(names), tags=dict(tags)) for tags, names in tagged.items()
        },
    )
    backend = SimBackend(EventStream(), 0, has_journal=False)
    run_to_end(backend.open(sample, NetworkSpec()))
    hosts = [backend.host(node.name) for node in nodes]
    while not (state_bytes := max(host.traffic.stream_bytes_sent for host in hosts)):
        backend.world.schedule.step()
    entries = [gossip_node(host.core).own for host in hosts]
    state = gossip_node(hosts[0].core).exchanger.local_state(is_join=False)
    run_to_end(backend.close())
    return entries, state_bytes, len(encode_stream(state))


def _alive(name: str, like: NodeEntry) -> bytes:
    return encode(Alive(name, 1, like.ip, like.port, like.meta, like.versions))


def _ping(source: NodeEntry, target: NodeEntry) -> bytes:
    return encode(Ping(1, target.name, source.ip, source.port, source.name))


def _indirect_ping(source: NodeEntry, target: NodeEntry) -> bytes:
    return encode(
        IndirectPing(
            1, target.name, target.ip, target.port, True, source.ip, source.port, source.name
        )
    )


def _packed_size(messages: Sequence[bytes]) -> float:
    """Return the compressed bytes of each message after the first in a full packet."""
    first = fmean(map(len, messages)) + PART_OVERHEAD_BYTES
    count = max(min(int(PACKET_BYTES / first), len(messages)), 2)
    shuffled = random.Random(0).sample(messages, len(messages))
    remaining, sizes = cycle(shuffled), []
    for _ in range(PACKETS_MEASURED):
        packet = make_compound(list(islice(remaining, count)))
        sizes.append(len(wrap_if_shorter(packet)) - COMPRESSION_OVERHEAD)
    return min((fmean(sizes) - first) / (count - 1), first)
