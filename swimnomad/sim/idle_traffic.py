"""Computes what idle nodes send, from their timers and the sizes of their messages."""

import math
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from functools import cache, partial
from typing import NamedTuple

from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.serf.timers import ReconnectTick
from swimnomad.protocol.swim.codecs import codecs
from swimnomad.protocol.swim.pushpull import push_pull_interval
from swimnomad.protocol.swim.timers import ProbeTick, PushPullTick
from swimnomad.protocol.wire.encryption import NONCE_BYTES
from swimnomad.protocol.wire.frames import StreamCodec
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.packets import PacketCodec
from swimnomad.sim.host import Host

SEQUENCE_GROWTH = {1 << 7: 1, 1 << 8: 1, 1 << 16: 2}
"""The sequence numbers at which their MessagePack encoding grows, and by how many bytes."""


class Increment(NamedTuple):
    """Adds `amount` to a counter of a host's `Traffic` at `first`, and after every `interval`."""

    host: Host
    first: float
    interval: float
    counter: str
    amount: float

    def total(self, now: float) -> int:
        ticks = (now - self.first) // self.interval + 1 if now >= self.first else 0
        return round(ticks * self.amount)


class IdleLoad:
    """Something that an application sends even when its cluster is idle."""

    replaces_packets = False
    """Whether it keeps the gossip ticks busy. Its traffic then includes the packets of probes."""

    def obstacle(self, nodes: Mapping[Host, SerfNode]) -> str:
        """Return why no jump can start, although the nodes are at rest; empty if one can."""
        return ""

    def interrupt(self) -> None:
        """Note that the nodes are not quiet."""

    def freeze(self, nodes: Mapping[Host, SerfNode]) -> Iterator[Increment]:
        """Yield what the nodes would send during the jump that starts now."""
        raise NotImplementedError

    def thaw(self) -> None:
        """Bring the nodes up to date after a jump."""


def _codecs(node: SerfNode, *, compression: bool) -> tuple[PacketCodec, StreamCodec]:
    # The node's own codecs would consume its random numbers, and break its replay.
    keyring, nonces = node.keyring or Keyring(), partial(bytes, NONCE_BYTES)
    return codecs(node.swim.config, keyring, nonces, compression=compression)


def state_bytes(node: SerfNode) -> int:
    """Return the size of a node's push/pull."""
    state = node.swim.exchanger.local_state(False)
    _, streams = _codecs(node, compression=node.swim.compresses(state))
    return len(streams.pack(state, dialer=True))


def between_zones(traffic: Iterable[Increment], zones: Mapping[Host, str]) -> Iterator[Increment]:
    """Yield the part of the bytes that goes to other zones, given that peers are picked evenly."""
    sizes = Counter(zones.values())
    for one in traffic if len(sizes) > 1 else ():
        if one.counter.endswith("bytes_sent"):
            fraction = (len(zones) - sizes[zones[one.host]]) / (len(zones) - 1)
            yield one._replace(counter="cross_zone_bytes_sent", amount=one.amount * fraction)


def idle_traffic(nodes: Mapping[Host, SerfNode], retry_rate: float) -> Iterator[Increment]:
    """Yield the traffic of settled nodes. A node is taken to answer as often as it asks.

    `retry_rate` is the fraction of probes that fall back to indirect and TCP pings.
    """
    states: dict[object, int] = {}
    for host, node in nodes.items():
        swim, config = node.swim, node.swim.config
        size, peers = len(swim.table), swim.live_count - 1
        packets, _ = _codecs(node, compression=config.compression)
        if (pool := (config.label, config.compression, size, len(node.members))) not in states:
            states[pool] = state_bytes(node)

        # A reconnect attempt is refused, so it writes nothing.
        first, wait = host.due(ReconnectTick()), node.config.reconnect_interval
        attempts = min(node.table.failed_count / swim.live_count, 1.0)
        yield Increment(host, first, wait, "streams_opened", attempts)
        if not peers:
            continue

        wait = push_pull_interval(config.push_pull_interval, size)
        first = host.due(PushPullTick()) + (0.0 if swim.exchanger.has_waited else wait)
        # A peer is picked in a limited number of tries.
        found = 1 - (1 - peers / size) ** (3 * size)
        yield Increment(host, first, wait, "streams_opened", found)
        yield Increment(host, first, wait, "stream_bytes_sent", 2 * found * states[pool])

        first, (sequence, messages) = host.due(ProbeTick()), swim.sample_probe()
        rate = _probes_per_tick(size, peers) if config.round_robin else found
        sent = sum(len(packets.pack(one, False, None)) for one in messages)
        per_tick = partial(Increment, host, first, config.probe_interval)
        yield per_tick("datagrams_sent", 2 * rate)
        yield per_tick("skipped_acks", rate)
        retries = rate * retry_rate
        relayed = 2 * retries * min(config.indirect_checks, peers - 1)  # Pairs of ping and ack.
        yield per_tick("datagrams_sent", 2 * relayed)
        yield per_tick("datagram_bytes_sent", relayed * sent)
        if config.stream_pings:
            yield per_tick("streams_opened", retries)
            yield per_tick("stream_bytes_sent", retries * sent)
        # The node does not count skipped probes, so its age tells which number it would have.
        growth = {at: 2 * more for at, more in SEQUENCE_GROWTH.items() if at > sequence}
        for probes, added in {0: sent, **growth}.items():
            start = max(first, host.booted_at + probes * config.probe_interval / rate)
            yield Increment(host, start, config.probe_interval, "datagram_bytes_sent", rate * added)


@cache
def _probes_per_tick(size: int, peers: int) -> float:
    """Return the fraction of ticks that find one of `peers` live members in a shuffled table.

    A tick gives up after `size` steps, of which starting a new pass is one. So a pool of two probes
    in only 4 of 7 ticks.
    """
    # The probability that a pass starts, or ends, with this many entries that are not probed.
    runs = [
        math.comb(size - 1 - length, peers - 1) / math.comb(size, peers)
        for length in range(size - peers + 1)
    ]
    missed = sum(one * sum(runs[size - 1 - length :]) for length, one in enumerate(runs))
    return peers / (peers + missed)
