"""Datagrams that a misdirected or hostile sender makes: junk, and servers that do not exist."""

from __future__ import annotations

import random
from typing import Final

from swimnomad.base.names import Address, ip_of_host
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import Ports, ServerConfig
from swimnomad.protocol.wire.codec import encode
from swimnomad.protocol.wire.messages import Alive
from swimnomad.protocol.wire.tags import encode_tags

MESSAGE_TYPES = 16
"""First bytes that are, or nearly are, message types: junk that begins so gets further in."""
_VERSIONS: Final = bytes((1, 5, 2, 2, 5, 4))
"""As Nomad 1.0.4 sends them: of memberlist's protocol, then of Serf's."""


def junk(rng: random.Random, size: int) -> bytes:
    """Random bytes; half of them begin with what could be the type of a message."""
    data = rng.randbytes(size)
    return bytes((rng.randrange(MESSAGE_TYPES),)) + data[1:] if rng.getrandbits(1) else data


def announcement(name: str, region: str, at: Address, rpc_port: int = Ports().rpc) -> bytes:
    """The datagram that says a server is alive whose gossip is at an address.

    It is plain: a pool with a gossip key or a label does not take it.
    """
    config = AgentConfig(
        name=name,
        region=region,
        bind_addr=at.host,
        ports=Ports(rpc=rpc_port),
        server=ServerConfig(enabled=True, bootstrap_expect=3),
    )
    meta = encode_tags(config.server_tags(f"made up by {name}"))
    return encode(Alive(f"{name}.{region}", 1, ip_of_host(at.host), at.port, meta, _VERSIONS))
