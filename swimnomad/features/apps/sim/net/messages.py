"""The effects and inputs of sockets, besides the stream inputs that the protocol core also gets."""

from swimnomad.base.faults import Transport
from swimnomad.base.names import Address, Stream
from swimnomad.base.values import Value
from swimnomad.sim.streams import StreamInput

ANY_HOST = "0.0.0.0"
LOOPBACK = "127.0.0.1"
ANY_HOST_V6 = "::"
LOOPBACK_V6 = "::1"
WINDOW_STEP_BYTES = 65_536
"""Bytes that a reader consumes before it sends a window update."""
WINDOW_BYTES = 4 * WINDOW_STEP_BYTES
"""Unread data at which a writer blocks."""
LOOPBACK_WINDOW_BYTES = 40 * WINDOW_STEP_BYTES
"""The same on loopback, where Linux starts with a larger send buffer."""
TIME_WAIT = 60.0
"""Seconds for which the end that closes a connection first keeps its port."""


class Binding(Value, frozen=True):
    """The local address of a socket."""

    transport: Transport
    address: Address


class TcpTimeouts(Value, frozen=True):
    """The socket options that end a silent connection. Times are in seconds; 0 disables."""

    keepalive_idle: float = 0.0
    keepalive_interval: float = 0.0
    keepalive_probes: int = 0
    user_timeout: float = 0.0


class SocketEffect(Value, frozen=True):
    """A request from a socket to the network."""


class Listen(SocketEffect, frozen=True):
    """Start receiving packets, or up to `backlog` connections that are not yet accepted."""

    binding: Binding
    backlog: int = 0


class Accept(SocketEffect, frozen=True):
    """Free a place in a listener's backlog."""

    binding: Binding


class Unbind(SocketEffect, frozen=True):
    """Undo `Listen`."""

    binding: Binding


class SendPacket(SocketEffect, frozen=True):
    """Send a UDP packet. Only a connected socket is notified of a closed port."""

    source: Address
    to: Address
    data: bytes
    is_connected: bool


class Connect(SocketEffect, frozen=True):
    """Open a connection. `Connected` or `StreamFailed` follows."""

    stream: Stream
    source: Address
    to: Address


class Write(SocketEffect, frozen=True):
    """Send data on a connection."""

    stream: Stream
    data: bytes


class SetTimeouts(SocketEffect, frozen=True):
    """Replace the timeouts of a connection."""

    stream: Stream
    timeouts: TcpTimeouts


class OpenWindow(SocketEffect, frozen=True):
    """Let the peer send another `WINDOW_STEP_BYTES`. It gets an empty `StreamReceived`."""

    stream: Stream


class EndWriting(SocketEffect, frozen=True):
    """Send end-of-stream, and continue to receive."""

    stream: Stream


class Close(SocketEffect, frozen=True):
    """Close a connection, gracefully or with a reset."""

    stream: Stream
    is_reset: bool


class Connected(Value, frozen=True):
    """The input that completes `Connect`."""

    stream: Stream


class ConnectionArrived(Value, frozen=True):
    """The input for a new connection in a listener's backlog."""

    binding: Binding
    stream: Stream
    local: Address
    remote: Address


class PacketArrived(Value, frozen=True):
    """The input for a UDP packet."""

    binding: Binding
    source: Address
    data: bytes


class PortUnreachable(Value, frozen=True):
    """The input for the ICMP error that a UDP packet from `source` to `to` has caused."""

    source: Address
    to: Address


class PortsLinger(Value, frozen=True):
    """The input with the remaining seconds for which earlier processes keep each TCP port."""

    seconds: dict[int, float]


SocketInput = (
    StreamInput | Connected | ConnectionArrived | PacketArrived | PortUnreachable | PortsLinger
)


def is_loopback(host: str) -> bool:
    return host.startswith("127.") or host == LOOPBACK_V6


def wildcard_of(host: str) -> str:
    """Return the wildcard address of a host's IP version."""
    return ANY_HOST_V6 if ":" in host else ANY_HOST
