"""The options of a socket, and which of them are simulated."""

import socket
import struct

from swimnomad.features.apps.sim.net.messages import WINDOW_BYTES, TcpTimeouts
from swimnomad.sim.inbox import RECEIVE_BUFFER_BYTES

_LEVELS = {
    socket.SOL_SOCKET: "SO_",
    socket.IPPROTO_TCP: "TCP_",
    socket.IPPROTO_IP: "IP_",
    socket.IPPROTO_IPV6: "IPV6_",
}
DEFAULTS = {
    "SO_KEEPALIVE": 0,
    "SO_LINGER": 0,
    "SO_REUSEADDR": 0,
    "SO_REUSEPORT": 0,
    "TCP_KEEPCNT": 9,
    "TCP_KEEPIDLE": 7200,
    "TCP_KEEPINTVL": 75,
    "TCP_USER_TIMEOUT": 0,
    "IPV6_V6ONLY": 0,
}
"""The options that are simulated, with their defaults on Linux."""
WITHOUT_EFFECT = ("TCP_NODELAY", "TCP_NOTSENT_LOWAT", "TCP_QUICKACK")
"""Options against delays that simulated connections never have."""
_NO_LINGER = struct.pack("ii", 1, 0)
_BUFFERS = ("SO_RCVBUF", "SO_SNDBUF")
_READ_ONLY = ("SO_ACCEPTCONN", "SO_DOMAIN", "SO_ERROR", "SO_TYPE")
_NAMES = {
    (level, getattr(socket, name)): name
    for level, prefix in _LEVELS.items()
    for name in (*dir(socket), *DEFAULTS, *WITHOUT_EFFECT, *_BUFFERS, *_READ_ONLY)
    if name.startswith(prefix) and hasattr(socket, name)
}
"""The name of each option. Some numbers have several, of which the last is used."""


def option_name(level: int, option: int) -> str:
    return _NAMES.get((level, option), f"{option} at level {level}")


class SocketOptions(dict[str, int | bytes]):
    """The values that were set, by the name of the option."""

    def number(self, name: str) -> int:
        value = self.value(name)
        return value if isinstance(value, int) else struct.unpack("i", value.ljust(4, b"\0")[:4])[0]

    def value(self, name: str) -> int | bytes:
        return self.get(name, WINDOW_BYTES if name in _BUFFERS else DEFAULTS.get(name, 0))

    @property
    def resets_on_close(self) -> bool:
        return self.get("SO_LINGER") == _NO_LINGER

    @property
    def packet_bytes_max(self) -> int:
        """The size of a UDP socket's buffer. Linux doubles the value that was asked for."""
        return min(2 * self.number("SO_RCVBUF"), RECEIVE_BUFFER_BYTES)

    @property
    def timeouts(self) -> TcpTimeouts:
        return TcpTimeouts(
            keepalive_idle=self.number("TCP_KEEPIDLE") if self.number("SO_KEEPALIVE") else 0,
            keepalive_interval=self.number("TCP_KEEPINTVL"),
            keepalive_probes=self.number("TCP_KEEPCNT"),
            user_timeout=self.number("TCP_USER_TIMEOUT") / 1000,
        )
