"""The UDP side of a gossip endpoint."""

import socket
from collections.abc import Callable

from swimnomad.base.names import Address, address_of
from swimnomad.errors import error_text
from swimnomad.live.gossip.counters import EndpointCounters, ReceiveFailed, SendFailed
from swimnomad.live.runtime.peer_guard import PeerGuard
from swimnomad.protocol.swim.remarks import NoteRemark

DATAGRAM_BYTES_MAX = 65_536

Deliver = Callable[[bytes, Address], None]


class DatagramPort:
    """A UDP socket that reads in batches and never blocks on sending.

    Waiting for readability costs several times as much as a read, so one wait serves a whole batch.
    A datagram that the kernel does not accept is dropped, like any other lost packet.
    """

    def __init__(
        self,
        sock: socket.socket,
        counters: EndpointCounters,
        batch: int,
        remark: NoteRemark,
        guard: PeerGuard | None = None,
    ) -> None:
        self._sock = sock
        self._counters = counters
        self._batch = batch
        self._remark = remark
        self._guard = guard
        self._is_v6 = sock.family == socket.AF_INET6

    def drain(self, deliver: Deliver) -> None:
        """Deliver up to one batch of queued datagrams, ignoring empty ones."""
        receive, counters = self._sock.recvfrom, self._counters
        for _ in range(self._batch):
            try:
                data, source = receive(DATAGRAM_BYTES_MAX)
            except BlockingIOError:
                return
            except OSError as error:
                counters.receive_errors += 1
                self._remark(ReceiveFailed(error_text(error)))
                continue
            if not data:
                continue
            counters.datagrams_in += 1
            counters.datagram_bytes_in += len(data)
            sender = address_of(source) if self._is_v6 else Address(source[0], source[1])
            if self._guard is None or self._guard.admits(self._sock, sender):
                deliver(data, sender)

    def send(self, data: bytes, to: Address) -> None:
        """Send a datagram; a failure is counted, reported and treated as packet loss."""
        host, port = to
        if self._is_v6 and ":" not in host:
            host = f"::ffff:{host}"
        counters = self._counters
        try:
            self._sock.sendto(data, (host, port))
        except OSError as error:
            counters.send_errors += 1
            self._remark(SendFailed(to, error_text(error)))
        else:
            counters.datagrams_out += 1
            counters.datagram_bytes_out += len(data)
