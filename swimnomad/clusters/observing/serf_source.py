"""A source for a Serf agent, which streams its log over RPC.

Serf's event stream is batched and seconds late, whereas its log is immediate and more detailed. The
log stream starts with buffered lines; the entry for our own connection marks where new ones start.
"""

from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Any, Final

import trio

from swimnomad.base.names import Address, host_of_ip
from swimnomad.clusters.observing.log_events import event_in_line, stamped
from swimnomad.clusters.observing.serf_rpc import ANSWER_TIME, SerfConnection, text_of
from swimnomad.clusters.observing.source import (
    HEARTBEAT_INTERVAL,
    AgentEvent,
    ListedMember,
    Snapshot,
    Unavailable,
)
from swimnomad.clusters.recipients import Recipients
from swimnomad.live.runtime.nurseries import plain_nursery

_CONNECTED: Final = "agent.ipc: Accepted client: "
_MONITOR, _HEARTBEAT = 1, 2
"""RPC sequence numbers for the log stream and for heartbeats."""


class SerfSource:
    """A `Source` for a real Serf agent.

    Args:
        rpc_address: The agent's RPC address, `host:port`.
        key: The RPC auth token (`-rpc-auth`), or empty.
        recipients: The agents that get the token, as URLs from `serf_url`. The default is this one.
    """

    reads_log = True

    def __init__(
        self, rpc_address: Address, key: str = "", recipients: Recipients | None = None
    ) -> None:
        self.address = f"serf at {rpc_address}"
        self._rpc_address = rpc_address
        self._key = key
        self._recipients = recipients or Recipients(lambda: [serf_url(rpc_address)])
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
            self._name = text_of(stats[b"agent"][b"name"])
        except TypeError, KeyError, AttributeError:
            raise Unavailable("the response is not valid Serf RPC") from None
        return Snapshot(self._name, members, health=_health_in(stats))

    async def counters(self) -> Mapping[str, int]:
        return {}

    def at(self, host: str) -> SerfSource:
        return SerfSource(Address(host, self._rpc_address.port), self._key, self._recipients)

    @asynccontextmanager
    async def _connected(self) -> AsyncIterator[SerfConnection]:
        try:
            with trio.fail_after(ANSWER_TIME):
                stream = await trio.open_tcp_stream(*self._rpc_address)
        except OSError as error:
            raise Unavailable(f"cannot connect ({error})", is_gone=True) from None
        except trio.TooSlowError:
            raise Unavailable("connection timed out") from None
        async with stream:
            connection = SerfConnection(stream)
            await connection.ask("handshake", has_body=False, Version=1)
            if self._key and self._recipients.include(serf_url(self._rpc_address)):
                await connection.ask("auth", has_body=False, AuthKey=self._key)
            yield connection

    async def _events_in(self, connection: SerfConnection) -> AsyncIterator[AgentEvent | None]:
        """Yield events and a heartbeat every second, after skipping the buffered log lines."""
        arrival, is_new, heartbeats = _CONNECTED + connection.local_address, False, 0
        health = 0
        while True:
            number, record = await connection.read_header(), await connection.read()
            if number == _MONITOR:
                line = text_of(record.get(b"Log")) if isinstance(record, dict) else ""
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


def serf_url(rpc_address: Address) -> str:
    """Return an RPC address in the form in which `Recipients` compares addresses."""
    return f"serf://{rpc_address}"


async def _request_heartbeats(connection: SerfConnection) -> None:
    with suppress(Unavailable):  # the reader sees the failure too
        while True:
            await connection.send("stats", _HEARTBEAT)
            await trio.sleep(HEARTBEAT_INTERVAL)


def _read_member(record: Any) -> ListedMember:  # noqa: ANN401 - untrusted input
    ip, tags = record[b"Addr"], record[b"Tags"] or {}
    return ListedMember(
        name=text_of(record[b"Name"]),
        status=text_of(record[b"Status"]),
        host=host_of_ip(ip) if isinstance(ip, bytes) and len(ip) in (4, 16) else "",
        region=text_of(tags.get(b"region")),
    )


def _health_in(stats: Any) -> int:  # noqa: ANN401 - as above
    """Extract the health score from an agent's statistics; older Serf versions have none."""
    text = text_of(stats.get(b"serf", {}).get(b"health_score")) if isinstance(stats, dict) else ""
    return int(text) if text.isdecimal() and len(text) < 10 else 0
