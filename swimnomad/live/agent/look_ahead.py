"""Checks, before joining a gossip pool, whether real Nomad servers own the region.

A joining server announces itself in the same exchange, and a real Nomad leader immediately makes it
a voter. A region with one real server would then have two voters, one of them silent, and lose its
quorum for good. So the pool's state is first fetched with an empty push/pull.
"""

import os
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Final

import trio

from swimnomad.base.names import Address
from swimnomad.errors import MalformedMessage, OperationError
from swimnomad.nomad.api.status import NOMAD, StatusPeers
from swimnomad.nomad.config.tags import Server, parse_server
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.interfaces.remote import Remote
from swimnomad.nomad.process.introductions import identify
from swimnomad.protocol.serf.events import Member, Status
from swimnomad.protocol.swim.codecs import codecs
from swimnomad.protocol.wire.encryption import NONCE_BYTES
from swimnomad.protocol.wire.frames import StreamCodec
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.messages import NodeState, PushPull
from swimnomad.protocol.wire.tags import decode_tags

LOOK_TIME: Final = 3.0
"""Timeout in seconds for the whole check; a pool that does not respond in time is joined."""
TARGETS_MAX: Final = 3
SERVERS_MAX: Final = 3
"""Maximum number of servers to query; a few suffice because a region is never mixed."""
_READ_BYTES: Final = 65_536


async def servers_behind(core: NomadCore, targets: Sequence[Address]) -> list[Server]:
    """Return the live servers of the local region that the pool knows about.

    Args:
        core: The local server's core.
        targets: Gossip addresses to query; the first non-empty result is used.
    """
    settings = core.serf.config.swim
    keyring = core.serf.keyring or Keyring()
    nonces = partial(os.urandom, NONCE_BYTES)
    _, codec = codecs(settings, keyring, nonces, compression=settings.compression)
    found: list[Server] = []

    async def look(target: Address, scope: trio.CancelScope) -> None:
        servers = [one for one in await _servers_at(target, codec) if one.region == core.region]
        if servers and not found:
            found.extend(servers)
            scope.cancel()

    with trio.move_on_after(min(LOOK_TIME, settings.tcp_timeout)) as scope:
        async with trio.open_nursery() as nursery:
            for target in targets[:TARGETS_MAX]:
                nursery.start_soon(look, target, scope)
    return found


async def is_region_foreign(region: str, remote: Remote, servers: Sequence[Server]) -> bool | None:
    """Return whether bootstrapped real Nomad servers own the region, or None if unknown."""
    with trio.move_on_after(LOOK_TIME):
        for server in servers[:SERVERS_MAX]:
            with suppress(OperationError):
                if await identify(remote, server.address, region) != NOMAD:
                    return False
                request = StatusPeers(region=region, stale=True)
                if await remote.ask(server.address, region, request):
                    return True
    return None


async def _servers_at(target: Address, codec: StreamCodec) -> list[Server]:
    """Return the live servers known to the agent at `target`; empty if it does not respond."""
    try:
        async with await trio.open_tcp_stream(target.host, target.port) as stream:
            await stream.send_all(codec.pack(PushPull(False, ()), dialer=True))
            reader = codec.reader(dialer=True)
            while data := await stream.receive_some(_READ_BYTES):
                message = reader.feed(data)
                if message is not None:
                    return _servers_of(message) if isinstance(message, PushPull) else []
    except OSError, trio.BrokenResourceError, MalformedMessage:
        pass
    return []


def _servers_of(state: PushPull) -> list[Server]:
    found = [
        parse_server(
            Member(
                record.name,
                record.ip or b"",
                record.port,
                decode_tags(record.meta),
                Status.ALIVE,
                record.versions or b"",
            )
        )
        for record in state.nodes
        if record.state == NodeState.ALIVE
    ]
    return [server for server in found if server is not None]
