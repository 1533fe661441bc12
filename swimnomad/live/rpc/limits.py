"""Resource limits and timeouts for RPC.

Nomad exposes two of them: `limits.rpc_handshake_timeout` and `limits.rpc_max_conns_per_client`. The
others are either constants in Nomad or do not exist there.

Source: nomad v1.0.4, nomad/structs/config/limits.go, helper/pool/pool.go.
"""

from typing import Final

from swimnomad.base.values import Value
from swimnomad.live.rpc.yamux.session import YamuxLimits
from swimnomad.protocol.wire.objects import OBJECT_BYTES_MAX

STREAMING_RESERVE: Final = 20
"""Connections per client address that are reserved for non-streaming calls."""
REPLY_FACTOR: Final = 16
"""Ratio of the maximum reply size to the maximum request size."""
REPLY_BYTES_MAX: Final = REPLY_FACTOR * OBJECT_BYTES_MAX
"""Maximum size of a list reply, enough for the allocations of 1,000 fake jobs."""


class RpcLimits(Value, frozen=True):
    """Limits for RPC listeners, pools and sessions. Durations are in seconds."""

    handshake_timeout: float = 5.0
    """Timeout for the protocol byte, and again for the TLS handshake; 0 disables it."""
    connections_per_client: int = 100
    """Maximum number of connections from one client address; 0 for no limit."""
    connections_max: int = 4096
    """Maximum number of connections from all clients combined."""
    handshakes_max: int = 1024
    """Maximum number of connections that have not yet completed the handshake."""
    streams_per_session: int = 1024
    """Maximum number of open streams per session; further ones are reset."""
    unread_bytes_max: int = 64 * 1024 * 1024
    """Maximum number of unread bytes per session; exceeding it ends the session."""
    message_bytes_max: int = OBJECT_BYTES_MAX
    """Maximum size of a request or stream chunk; replies may be `REPLY_FACTOR` times larger."""
    unfinished_bytes_max: int = 256 * 1024 * 1024
    """Maximum bytes of partial requests per listener; the peer that exceeds it is dropped."""
    stall_timeout: float = 60.0
    """How long a peer may stall while sending a request or reading a response."""
    departure_grace: float = 5.0
    """How long a call continues after its caller half-closes.

    Some tools half-close and then read the reply, whereas for a Go client it means a disconnect.
    """
    keep_alive_interval: float = 30.0
    """Interval between keep-alive pings on a session."""
    keep_alive_timeout: float = 10.0
    """Timeout for the reply to a keep-alive ping."""
    write_timeout: float = 10.0
    """Timeout for one write on a session's connection."""
    dial_timeout: float = 10.0
    """Timeout for connecting to a server, and again for the TLS handshake."""
    idle_streams: int = 64
    """Idle streams kept per session for reuse; client agents keep 2."""
    idle_timeout: float = 120.0
    """How long an idle session stays open; client agents use 300 s."""

    @property
    def streaming_per_client(self) -> int:
        """Maximum number of streaming connections from one client address; 0 for no limit."""
        limit = self.connections_per_client
        return max(limit - STREAMING_RESERVE, 1) if limit else 0

    def of_session(self) -> YamuxLimits:
        """Return the limits for a yamux session."""
        return YamuxLimits(
            streams_max=self.streams_per_session,
            unread_bytes_max=self.unread_bytes_max,
            ping_interval=self.keep_alive_interval,
            ping_timeout=self.keep_alive_timeout,
        )
