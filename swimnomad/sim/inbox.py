"""The kernel's buffers, which hold the input of a paused or starved process."""

from swimnomad.protocol.swim.inputs import DatagramReceived, StreamOpened
from swimnomad.sim.streams import StreamInput

RECEIVE_BUFFER_BYTES = 425_984
"""Effective UDP buffer size when a socket requests more than Linux's default 208 KiB limit."""
DATAGRAM_OVERHEAD_BYTES = 768
"""Kernel bookkeeping overhead per queued datagram, in bytes."""
BACKLOG_MAX = 128
"""Size of the accept backlog of a paused process."""

Incoming = DatagramReceived | StreamInput


class Inbox:
    """The input that a process has not read yet, and the buffer space that it takes.

    Attributes:
        held: The input that has arrived during the current pause, in its order.
    """

    __slots__ = ("_bytes", "_connections", "held")

    def __init__(self) -> None:
        self.held: list[Incoming] = []
        self._bytes = 0
        self._connections = 0

    @property
    def can_accept(self) -> bool:
        """Whether the accept backlog has space."""
        return self._connections < BACKLOG_MAX

    def has_space_for(self, datagram: DatagramReceived) -> bool:
        """Return whether a datagram fits into the receive buffer."""
        return self._bytes + _size_of(datagram) <= RECEIVE_BUFFER_BYTES

    def reserve(self, incoming: Incoming) -> None:
        """Take the buffer space for some input."""
        self._bytes += _size_of(incoming)
        self._connections += isinstance(incoming, StreamOpened)

    def release(self, incoming: Incoming) -> None:
        """Free the buffer space of input that the process has read."""
        self._bytes -= _size_of(incoming)
        self._connections -= isinstance(incoming, StreamOpened)


def _size_of(incoming: Incoming) -> int:
    if isinstance(incoming, DatagramReceived):
        return len(incoming.data) + DATAGRAM_OVERHEAD_BYTES
    return 0
