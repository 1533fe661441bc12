"""What a gossip endpoint reports to operators: counters, and socket problems that it tolerates."""

from dataclasses import dataclass, fields

from swimnomad.base.names import Address
from swimnomad.protocol.swim.remarks import Remark


@dataclass(slots=True)
class EndpointCounters:
    """Totals since the endpoint was opened, with sizes in bytes. Only the endpoint updates them."""

    datagrams_in: int = 0
    datagram_bytes_in: int = 0
    datagrams_out: int = 0
    datagram_bytes_out: int = 0
    datagrams_dropped: int = 0
    """Datagrams received but dropped because the inbox was full."""
    send_errors: int = 0
    """Datagrams that the kernel refused to send, treated as packet loss."""
    receive_errors: int = 0
    accept_errors: int = 0
    streams_in: int = 0
    streams_out: int = 0
    streams_refused: int = 0
    """Connections closed immediately because too many were open."""
    stream_failures: int = 0
    streams_aborted: int = 0
    """Closed connections that were aborted because the peer did not read the remaining data."""
    stream_bytes_in: int = 0
    stream_bytes_out: int = 0
    inputs_dropped: int = 0
    """Number of `InputDropped` events, for peer input that the core rejected."""
    timers_fired: int = 0
    turns: int = 0
    """Number of times the task that owns the core has woken up."""

    def as_dict(self) -> dict[str, int]:
        """Return the counters by name."""
        return {field.name: getattr(self, field.name) for field in fields(self)}


class SendFailed(Remark, frozen=True):
    """A datagram could not be sent; `reason` is the system's error message."""

    to: Address
    reason: str


class ReceiveFailed(Remark, frozen=True):
    """Receiving a datagram failed."""

    reason: str


class AcceptFailed(Remark, frozen=True):
    """Accepting a connection failed, usually for lack of file descriptors."""

    reason: str


class DatagramDropped(Remark, frozen=True):
    """A datagram was dropped because the core's inbox was full."""

    source: Address


class StreamRefused(Remark, frozen=True):
    """A connection was closed immediately because too many were open."""

    source: Address
