"""A source for a Serf agent, which streams its log over RPC.

Serf's event stream is batched and seconds late, whereas its log is immediate and more detailed. The
log stream starts with buffered lines; the entry for our own connection marks where new ones start.
"""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Any, Final, cast

import trio

from swimnomad.base.names import Address, host_of_ip
from swimnomad.clusters.observing.log_events import event_in_line, stamped
from swimnomad.clusters.observing.source import (
    HEARTBEAT_INTERVAL,
    AgentEvent,
    ListedMember,
    Snapshot,
    Unavailable,
)
from swimnomad.errors import MalformedMessage
from swimnomad.live.ipc.codec import pack
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.protocol.wire.dialect import load_untrusted
from swimnomad.protocol.wire.objects import ObjectSplitter

PORT: Final = 7373
ANSWER_TIME: Final = 10.0
READ_BYTES: Final = 65_536
_CONNECTED: Final = "agent.ipc: Accepted client: "
_REQUEST, _MONITOR, _HEARTBEAT = 0, 1, 2
"""RPC sequence numbers for one-off requests, the log stream and heartbeats."""


class _Connection:
    """An RPC connection to a Serf agent. All failures raise `Unavailable`."""

    def __init__(self, stream: trio.SocketStream) -> None:
        self._stream = stream
        self._splitter = ObjectSplitter()
        self._objects: deque[Any] = deque()
        self._lock = trio.Lock()

    @property
    def local_address(self) -> str:
        """The local address of the connection, as it appears in the agent's log."""
        host, port = self._stream.socket.getsockname()[:2]
        return str(Address(host, port))

    async def send(self, command: str, seq: int, **body: object) -> None:
        """Send a request, whose response will carry the same sequence number."""
        data = pack({"Command": command, "Seq": seq}) + (pack(body) if body else b"")
        try:
            async with self._lock:
                await self._stream.send_all(data)
        except (trio.BrokenResourceError, trio.ClosedResourceError):
            raise Unavailable("the agent closed the connection") from None

    async def read(self) -> Any:  # noqa: ANN401 - untrusted input
        """Read the next MessagePack object."""
        while not self._objects:
            try:
                data = await self._stream.receive_some(READ_BYTES)
                if not data:
                    raise Unavailable("the agent closed the connection")
                self._objects += map(load_untrusted, self._splitter.receive(bytes(data)))
            except (trio.BrokenResourceError, trio.ClosedResourceError):
                raise Unavailable("the agent closed the connection") from None
            except MalformedMessage as error:
                raise Unavailable(f"the response is not valid Serf RPC ({error})") from None
        return self._objects.popleft()

    async def read_header(self) -> int:
        """Read a response header and return its sequence number."""
        header = await self.read()
        if not isinstance(header, dict) or not isinstance(header.get(b"Seq"), int):
            raise Unavailable("the response is not valid Serf RPC")
        if error := _text(header.get(b"Error")):
            raise Unavailable(error)
        return cast("int", header[b"Seq"])

    async def ask(
        self, command: str, seq: int = _REQUEST, *, has_body: bool = True, **body: object
    ) -> Any:  # noqa: ANN401 - as `read`
        """Send a request and return its response; no other response may be outstanding."""
        with trio.move_on_after(ANSWER_TIME):
            await self.send(command, seq, **body)
            await self.read_header()
            return await self.read() if has_body else None
        # An HTTP server accepts the connection, then waits for the end of a request line.
        hint = f"; is this Serf's RPC port ({PORT} by default)?" if command == "handshake" else ""
        raise Unavailable(f"no response to Serf's {command} request in {ANSWER_TIME:g} s{hint}")


class SerfSource:
    """A `Source` for a real Serf agent.

    Args:
        rpc_address: The agent's RPC address, `host:port`.
        key: The RPC auth token (`-rpc-auth`), or empty.
    """

    reads_log = True

    def __init__(self, rpc_address: Address, key: str = "") -> None:
        self.address = f"serf at {rpc_address}"
        self._rpc_address = rpc_address
        self._key = key
        self._name = ""

    @asynccontextmanager
    async def events(self) -> AsyncIterator[AsyncIterator[AgentEvent | None]]:
        async with self._connected() as connection, plain_nursery() as nursery:
            await connection.ask("monitor", _MONITOR, has_body=False, LogLevel="DEBUG")
            nursery.start_soon(_request_heartbeats, connection)
            yield self._events_in(connection)
            nursery.cancel_scope.cancel()

    async def snapshot(self) -> Snapshot:
        async with self._connected() as connection:
            listed = await connection.ask("members")
            stats = await connection.ask("stats")
        try:
            members = tuple(map(_read_member, listed[b"Members"] or ()))
            self._name = _text(stats[b"agent"][b"name"])
        except (TypeError, KeyError, AttributeError):
            raise Unavailable("the response is not valid Serf RPC") from None
        return Snapshot(self._name, members, health=_health_in(stats))

    async def counters(self) -> Mapping[str, int]:
        return {}

    def at(self, host: str) -> SerfSource:
        return SerfSource(Address(host, self._rpc_address.port), self._key)

    @asynccontextmanager
    async def _connected(self) -> AsyncIterator[_Connection]:
        try:
            with trio.fail_after(ANSWER_TIME):
                stream = await trio.open_tcp_stream(*self._rpc_address)
        except OSError as error:
            raise Unavailable(f"cannot connect ({error})", is_gone=True) from None
        except trio.TooSlowError:
            raise Unavailable("connection timed out") from None
        async with stream:
            connection = _Connection(stream)
            await connection.ask("handshake", has_body=False, Version=1)
            if self._key:
                await connection.ask("auth", has_body=False, AuthKey=self._key)
            yield connection

    async def _events_in(self, connection: _Connection) -> AsyncIterator[AgentEvent | None]:
        """Yield events and a heartbeat every second, after skipping the buffered log lines."""
        arrival, is_new, heartbeats = _CONNECTED + connection.local_address, False, 0
        health = 0
        while True:
            number, record = await connection.read_header(), await connection.read()
            if number == _MONITOR:
                line = _text(record.get(b"Log")) if isinstance(record, dict) else ""
                if is_new:
                    if event := event_in_line(line, self._name):
                        yield stamped(event)
                elif arrival in line:
                    is_new = True
                    yield None
                continue
            heartbeats += 1
            # The log may omit our connection. The buffered lines arrive within a second.
            is_new = is_new or heartbeats > 1
            if is_new:
                yield None
                if (score := _health_in(record)) != health:
                    health = score
                    yield stamped(AgentEvent("health-changed", score=score))


async def _request_heartbeats(connection: _Connection) -> None:
    with suppress(Unavailable):  # the reader sees the failure too
        while True:
            await connection.send("stats", _HEARTBEAT)
            await trio.sleep(HEARTBEAT_INTERVAL)


def _read_member(record: Any) -> ListedMember:  # noqa: ANN401 - untrusted input
    ip, tags = record[b"Addr"], record[b"Tags"] or {}
    return ListedMember(
        name=_text(record[b"Name"]),
        status=_text(record[b"Status"]),
        host=host_of_ip(ip) if isinstance(ip, bytes) and len(ip) in (4, 16) else "",
        region=_text(tags.get(b"region")),
    )


def _health_in(stats: Any) -> int:  # noqa: ANN401 - as above
    """Extract the health score from an agent's statistics; older Serf versions have none."""
    text = _text(stats.get(b"serf", {}).get(b"health_score")) if isinstance(stats, dict) else ""
    return int(text) if text.isdecimal() and len(text) < 10 else 0


def _text(value: object) -> str:
    return value.decode("utf-8", "replace") if isinstance(value, bytes) else ""
