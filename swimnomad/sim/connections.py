"""Executes the stream effects of a host's core, and counts their traffic."""

from functools import partial
from typing import Protocol

from swimnomad.base.names import Address, Stream
from swimnomad.protocol.swim.effects import (
    CloseStream,
    Core,
    Effect,
    OpenOneWayStream,
    OpenStream,
    WriteStream,
)
from swimnomad.protocol.swim.inputs import StreamEnded
from swimnomad.protocol.wire.messages import MessageType
from swimnomad.sim.cores import find_gossip_node
from swimnomad.sim.network import Network
from swimnomad.sim.schedule import Schedule
from swimnomad.sim.streams import StreamEnd, StreamHost, StreamNetwork
from swimnomad.sim.traffic import Traffic

_ASIDE_STREAMS = 1 << 40
"""A stream number that no core reaches."""


class _Host(StreamHost, Protocol):
    core: Core | None
    traffic: Traffic


class Connections:
    """The TCP connections of one host."""

    __slots__ = ("_accepted", "_host", "_network", "_schedule", "_stream_network")

    def __init__(
        self, host: _Host, schedule: Schedule, network: Network, streams: StreamNetwork
    ) -> None:
        self._host, self._schedule = host, schedule
        self._network, self._stream_network = network, streams
        self._accepted = 0

    def next_inbound(self) -> Stream:
        """Return an ID for an accepted connection, unique even across restarts."""
        self._accepted += 1
        return Stream(True, self._accepted)

    def next_aside(self) -> Stream:
        """Return an ID for an outbound connection that the core does not know."""
        return Stream(False, _ASIDE_STREAMS + self.next_inbound().number)

    def carry_out(self, effect: Effect) -> None:
        """Open, write to or close a stream."""
        match effect:
            case OpenStream(stream, to, data):
                self._host.traffic.streams_opened += 1
                self._stream_network.dial(self._host, stream, to, data)
                self._host.streams[stream].on_established = partial(self._on_established, effect)
            case WriteStream(stream, data):
                if end := self._host.streams.get(stream):
                    self._count(end.peer.host.address if end.peer else end.remote, data)
                    self._stream_network.write(end, data)
            case CloseStream(stream):
                if end := self._host.streams.get(stream):
                    self._stream_network.close(end)
            case _:
                raise AssertionError(f"unknown effect {effect!r}")

    def _on_established(self, opening: OpenStream) -> None:
        """Count the request of a connection. One that is refused or blocked writes nothing."""
        self._count(opening.to, opening.data)
        if (swim := find_gossip_node(self._host.core)) is not None:
            if opening.stream.number < _ASIDE_STREAMS:
                swim.note_connected(opening.stream)
            elif swim.sent_counts is not None:
                swim.sent_counts.add_bytes(MessageType.PUSH_PULL, len(opening.data))
        if isinstance(opening, OpenOneWayStream):
            self._schedule.at(
                self._schedule.now, self._end_one_way, self._host.streams[opening.stream]
            )

    def _end_one_way(self, end: StreamEnd) -> None:
        """Let the core close a stream that expects no reply, once the kernel has taken its data."""
        if not end.is_closed:
            self._host.receive_stream(StreamEnded(end.stream))

    def _count(self, to: Address, data: bytes) -> None:
        traffic = self._host.traffic
        traffic.stream_bytes_sent += len(data)
        if self._network.has_zones and self._network.crosses_zones(self._host, to):
            traffic.cross_zone_bytes_sent += len(data)
