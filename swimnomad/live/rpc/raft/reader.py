"""Incremental parsers for the two directions of a Raft connection."""

from collections import deque
from typing import Final, NamedTuple

from swimnomad.errors import MalformedMessage
from swimnomad.live.rpc.raft.answers import decode_reply_untrusted
from swimnomad.live.rpc.raft.codec import Asked, RequestType, decode_request_untrusted
from swimnomad.live.rpc.raft.entries import RaftWireLimits
from swimnomad.protocol.raft.messages import InstallSnapshot, Reply, Request
from swimnomad.protocol.wire.dialect import scan_untrusted
from swimnomad.protocol.wire.objects import ObjectSplitter

REPLY_BYTES_MAX: Final = 64 * 1024
_TYPES: Final = {int(kind): kind for kind in RequestType}


class SnapshotPiece(NamedTuple):
    """A chunk of the snapshot data that follows an `InstallSnapshot` request."""

    data: bytes
    is_last: bool


class RequestReader:
    """A parser for incoming Raft requests and the snapshot data between them.

    Messages are decoded one at a time, on demand, so a busy server does no work ahead.
    """

    def __init__(self, limits: RaftWireLimits | None = None) -> None:
        self._limits = limits or RaftWireLimits()
        self._buffer = bytearray()
        self._start = 0  # offset of the next message
        self._walked = 0  # offset up to which its map has been scanned
        self._pending = 0  # objects still missing from the map
        self._in_map = False  # whether its type byte was seen
        self._contents = 0  # bytes of a snapshot still to come
        self._in_contents = False

    @property
    def buffered_bytes(self) -> int:
        """The number of bytes received but not yet parsed."""
        return len(self._buffer) - self._start

    @property
    def is_between_requests(self) -> bool:
        """Whether all received data has been parsed and no message is incomplete."""
        return not self.buffered_bytes and not self._in_contents

    def receive(self, data: bytes) -> None:
        """Append received bytes to the buffer."""
        if self._start:
            del self._buffer[: self._start]
            self._walked -= self._start
            self._start = 0
        self._buffer += data

    def next(self) -> Asked | SnapshotPiece | None:
        """Return the next message, or None if more data is needed.

        Raises:
            MalformedMessage: The data is invalid, and the connection is unusable.
        """
        if self._in_contents:
            return self._next_piece()
        limits = self._limits
        if not self._in_map:
            if not self.buffered_bytes:
                return None
            kind = self._buffer[self._start]
            if kind not in _TYPES:
                raise MalformedMessage(f"unknown RPC type {kind}")
            self._in_map, self._walked, self._pending = True, self._start + 1, 1
        self._walked, self._pending = scan_untrusted(
            self._buffer, self._walked, self._pending, limits.objects_max
        )
        if self._walked - self._start > limits.message_bytes_max:
            raise MalformedMessage(f"message exceeds {limits.message_bytes_max} bytes")
        if self._pending or self._walked > len(self._buffer):
            return None
        return self._take()

    def _take(self) -> Asked:
        kind = _TYPES[self._buffer[self._start]]
        body = bytes(memoryview(self._buffer)[self._start + 1 : self._walked])
        self._start, self._in_map = self._walked, False
        asked = decode_request_untrusted(kind, body, self._limits)
        if isinstance(asked.request, InstallSnapshot):
            self._in_contents, self._contents = True, asked.request.snapshot.size
        return asked

    def _next_piece(self) -> SnapshotPiece | None:
        size = min(self._contents, self.buffered_bytes)
        if self._contents and not size:
            return None
        data = bytes(memoryview(self._buffer)[self._start : self._start + size])
        self._start += size
        self._contents -= size
        self._in_contents = self._contents > 0
        return SnapshotPiece(data, not self._in_contents)


class ReplyReader:
    """A parser for Raft responses, which arrive in request order."""

    def __init__(self) -> None:
        self._splitter = ObjectSplitter(REPLY_BYTES_MAX)
        self._asked: deque[Request] = deque()
        self._error: bytes | None = None

    @property
    def waiting_count(self) -> int:
        """The number of requests awaiting a response."""
        return len(self._asked)

    def asked(self, request: Request) -> None:
        """Register a request that has been, or is about to be, sent."""
        self._asked.append(request)

    def receive(self, data: bytes) -> list[Reply]:
        """Consume bytes and return the completed responses.

        Raises:
            MalformedMessage: A response is invalid or unsolicited. Valid responses earlier in
                `data` are discarded, since the connection ends anyway.
        """
        replies = []
        for item in self._splitter.receive(data):
            if self._error is None:
                self._error = item
                continue
            if not self._asked:
                raise MalformedMessage("unsolicited response")
            replies.append(decode_reply_untrusted(self._asked[0], self._error, item))
            self._asked.popleft()
            self._error = None
        return replies
