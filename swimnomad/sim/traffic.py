"""Traffic counters for simulated hosts and links."""

from dataclasses import dataclass


@dataclass(slots=True)
class MtuCounts:
    """Counts of the datagrams on the links with one MTU."""

    packets: int = 0
    largest: int = 0
    """Size of the largest IP packet in bytes, whether or not it was dropped."""
    dropped: int = 0


class Traffic:
    """Counts of the datagrams, streams and bytes that a host has sent and received."""

    __slots__ = (
        "cross_zone_bytes_sent",
        "datagram_bytes_received",
        "datagram_bytes_sent",
        "datagrams_dropped",
        "datagrams_received",
        "datagrams_sent",
        "skipped_acks",
        "stream_bytes_sent",
        "streams_opened",
        "update_bytes_sent",
    )

    def __init__(self) -> None:
        self.datagrams_sent = 0
        self.datagram_bytes_sent = 0
        self.datagrams_received = 0
        self.datagram_bytes_received = 0
        self.datagrams_dropped = 0
        """Datagrams dropped because a paused or starved process's receive buffer was full."""
        self.skipped_acks = 0
        """Acks that the node would have sent while idle time was skipped."""
        self.streams_opened = 0
        """Connection attempts, including those that were refused or blocked."""
        self.stream_bytes_sent = 0
        self.update_bytes_sent = 0
        """The part of `datagram_bytes_sent` that was an application's updates, if it is counted."""
        self.cross_zone_bytes_sent = 0
        """The part of `bytes_sent` that went to other zones, if the network `has_zones`."""

    def count_updates(self, size: int) -> None:
        """Add to `update_bytes_sent`."""
        self.update_bytes_sent += size

    @property
    def bytes_sent(self) -> int:
        """Bytes sent in datagrams and on streams."""
        return self.datagram_bytes_sent + self.stream_bytes_sent

    @property
    def sendings(self) -> int:
        """Datagrams sent and streams opened."""
        return self.datagrams_sent + self.streams_opened
