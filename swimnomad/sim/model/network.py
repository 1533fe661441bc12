"""The model's network, which determines packet loss and delay.

Every member is in a region, and every pair of regions has a link with a latency and a loss rate.
Faults apply on top of that. Each packet is lost or delayed independently. TCP turns loss into
delay using Linux's timeouts, as in `sim/network.py` and `sim/streams.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Literal, NamedTuple

import numpy as np

from swimnomad.base.faults import LOSSES_IN_A_ROW_MAX, RETRANSMISSION_TIMEOUT
from swimnomad.sim.model.arrays import Ints, Mask, Times, where
from swimnomad.sim.streams import SYN_TIMEOUT
from swimnomad.sim.tcp_packets import TcpSettings

Delay = Callable[[np.random.Generator, int], Times]
"""A function that samples the given number of one-way delays."""
Transport = Literal["udp", "tcp"]

DIAL_WAITS = (1.0, 2.0, 4.0, 8.0, 16.0, 32.0, np.inf)
"""Seconds to wait after each unanswered SYN."""


class ModelLink(NamedTuple):
    """The path from one region to another."""

    delay: Delay
    loss: float = 0.0
    longest: float = np.inf
    """Upper bound on the delay, in seconds."""


LOCAL_LINK = ModelLink(lambda rng, count: 0.0002 + 0.0006 * rng.random(count), longest=0.0008)
"""An idle local network."""


class Topology(NamedTuple):
    """The region of each member and the link index for each pair of regions."""

    links: Sequence[ModelLink]
    regions: Ints
    udp: Ints
    tcp: Ints


@dataclass(frozen=True, eq=False)
class ModelFault:
    """A fault on packets sent from `senders` to `receivers` before `until`."""

    senders: Mask
    receivers: Mask
    is_mutual: bool = True
    """Whether the fault also applies in the reverse direction."""
    until: float = np.inf
    transport: Literal["udp", "tcp", "both"] = "both"
    loss: float = 0.0
    """Fraction of lost packets. A TCP segment is retransmitted, so it is delayed instead."""
    delay: Delay | None = None
    is_blocked: bool = False
    is_held: bool = False
    """Whether datagrams are held until the fault ends; TCP is blocked meanwhile."""


class ModelNetwork:
    """Samples packet delay and loss, regardless of whether the receiver is running.

    With `tcp`, each datagram needs a new connection, as in `sim/tcp_packets.py`, but the number of
    writers is unlimited.
    """

    def __init__(
        self, paths: Topology | ModelLink, rng: np.random.Generator, tcp: TcpSettings | None = None
    ) -> None:
        self._tcp = tcp
        self.faults: list[ModelFault] = []
        self._paths = paths
        self._rng = rng
        links = [paths] if isinstance(paths, ModelLink) else paths.links
        self._longest = max(np.inf if link.loss else link.longest for link in links)

    def is_reliable(self, timeout: float) -> bool:
        """Return whether every round trip is currently certain to finish within `timeout`."""
        if self._tcp is not None:  # The ping and the ack each follow a handshake.
            timeout = min(timeout / 3, self._tcp.dial_timeout)
        return not self.faults and 2 * self._longest < timeout

    def datagrams(self, sent: Times, senders: Ints, receivers: Ints) -> Times:
        """Return the arrival time of each datagram, or infinity if it is lost."""
        if self._tcp is not None:
            connected = self._connect(sent, senders, receivers)
            arrival = self._travel("tcp", connected, senders, receivers)
            arrival[connected >= sent + self._tcp.dial_timeout] = np.inf
            return arrival
        arrival = self._travel("udp", sent, senders, receivers)
        for fault, hit in self._hits("udp", sent, senders, receivers):
            if fault.is_blocked:
                arrival[hit] = np.inf
            elif fault.is_held:
                arrival[hit] += fault.until - sent[hit]
            elif fault.loss:
                arrival[hit[self._rng.random(len(hit)) < fault.loss]] = np.inf
        return arrival

    def exchanges(self, dialled: Times, callers: Ints, callees: Ints) -> tuple[Times, Times]:
        """Return the arrival times of requests and responses over new TCP connections."""
        there, back = (callers, callees), (callees, callers)
        connected = self._connect(dialled, callers, callees)
        # The request follows the handshake's last ACK, and repeats it if that is lost.
        ack = self._travel("tcp", connected, *there, 0.0)
        request = np.maximum(ack, self._travel("tcp", connected, *there))
        return request, self._travel("tcp", request, *back)

    def _connect(self, dialled: Times, callers: Ints, callees: Ints) -> Times:
        """Return when each connection is established."""
        time = dialled.copy()
        there, back = (callers, callees), (callees, callers)
        for wait in DIAL_WAITS:
            is_blocked = np.zeros(len(time), np.bool_)
            for way in (there, back):
                for fault, hit in self._hits("tcp", time, *way):
                    is_blocked[hit] |= fault.is_blocked or fault.is_held
            if not is_blocked.any():
                break
            time[is_blocked] += wait
        syn = self._travel("tcp", time, *there, SYN_TIMEOUT)
        return self._travel("tcp", syn, *back, SYN_TIMEOUT)

    def _travel(
        self,
        transport: Transport,
        sent: Times,
        senders: Ints,
        receivers: Ints,
        timeout: float = RETRANSMISSION_TIMEOUT,
    ) -> Times:
        paths = self._paths
        if isinstance(paths, ModelLink):
            delays = self._delays(paths, transport, len(sent), timeout)
        else:
            table = paths.udp if transport == "udp" else paths.tcp
            links = table[paths.regions[senders], paths.regions[receivers]]
            delays = np.empty(len(sent))
            for number in where(np.bincount(links) > 0):
                chosen = where(links == number)
                delays[chosen] = self._delays(paths.links[number], transport, len(chosen), timeout)
        has_loss = transport == "tcp" and any(fault.loss for fault in self.faults)
        if has_loss or any(fault.delay for fault in self.faults):
            for fault, hit in self._hits(transport, sent, senders, receivers):
                if fault.delay is not None:
                    delays[hit] += fault.delay(self._rng, len(hit))
                if has_loss and fault.loss:
                    self._retransmit(
                        delays, hit[self._rng.random(len(hit)) < fault.loss], fault.loss, timeout
                    )
        return sent + delays

    def _delays(self, link: ModelLink, transport: Transport, count: int, timeout: float) -> Times:
        delays = link.delay(self._rng, count)
        if not link.loss:
            return delays
        lost = where(self._rng.random(count) < link.loss)
        if transport == "udp":
            delays[lost] = np.inf
        else:
            self._retransmit(delays, lost, link.loss, timeout)
        return delays

    def _retransmit(self, delays: Times, lost: Ints, loss: float, timeout: float) -> None:
        """Add retransmission timeouts to TCP segment delays; retransmissions can also be lost."""
        for attempt in range(LOSSES_IN_A_ROW_MAX if len(lost) else 0):
            delays[lost] += timeout * 2**attempt
            lost = lost[self._rng.random(len(lost)) < loss]

    def _hits(
        self, transport: Transport, sent: Times, senders: Ints, receivers: Ints
    ) -> Iterator[tuple[ModelFault, Ints]]:
        """Yield each fault with the indices of the packets it affects."""
        for fault in self.faults:
            if fault.transport in (transport, "both"):
                is_hit = fault.senders[senders] & fault.receivers[receivers]
                if fault.is_mutual:
                    is_hit |= fault.senders[receivers] & fault.receivers[senders]
                if len(hit := where(is_hit & (sent < fault.until))):
                    yield fault, hit
