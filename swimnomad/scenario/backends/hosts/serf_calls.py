"""Requests to the RPC port of a real Serf agent on a host.

The `serf` command takes 15 ms or more to start. That would stretch a burst of events, and leave
the agents less CPU time.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import trio  # noqa: TID251 - real agents run in real time

from swimnomad.clusters.observing.serf_rpc import PORT, SerfConnection, text_of
from swimnomad.clusters.observing.source import Unavailable
from swimnomad.errors import error_text
from swimnomad.live.hosts.network import tcp_socket_on
from swimnomad.products.launch import SERF_QUEUE_STATS, depths_in
from swimnomad.protocol.cluster_events import QueueName


async def send_event(number: int, name: str, payload: bytes) -> None:
    """Make the agent on a host broadcast a user event, or raise `Unavailable`."""
    async with _connected(number) as connection:
        await connection.ask("event", has_body=False, Name=name, Payload=payload, Coalesce=False)


async def queue_depths(number: int) -> dict[QueueName, int]:
    """Return the depths of the queues of the agent on a host, or raise `Unavailable`."""
    async with _connected(number) as connection:
        reply = await connection.ask("stats")
    stats = reply.get(b"serf") if isinstance(reply, dict) else None
    if not isinstance(stats, dict):
        raise Unavailable("the response is not valid Serf RPC")
    texts = {name: text_of(stats.get(key.encode())) for name, key in SERF_QUEUE_STATS.items()}
    return depths_in(texts)


@asynccontextmanager
async def _connected(number: int) -> AsyncIterator[SerfConnection]:
    try:
        with trio.socket.from_stdlib_socket(tcp_socket_on(number)) as socket:
            await socket.connect(("127.0.0.1", PORT))
            connection = SerfConnection(trio.SocketStream(socket))
            await connection.ask("handshake", has_body=False, Version=1)
            yield connection
    except OSError as error:
        raise Unavailable(f"cannot connect to Serf's RPC port: {error_text(error)}") from None
