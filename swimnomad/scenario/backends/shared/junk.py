"""Builds the packets of a misdirected or hostile sender: junk, and fake server announcements."""

import random
from typing import Final

from swimnomad.base.names import Address, ip_of_host
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import Ports, ServerConfig
from swimnomad.protocol.wire.codec import encode
from swimnomad.protocol.wire.messages import Alive
from swimnomad.protocol.wire.tags import encode_tags

MESSAGE_TYPES = 16
"""Upper bound for a first byte that looks like a message type, so that junk is parsed further."""
_VERSIONS: Final = bytes((1, 5, 2, 2, 5, 4))
"""The memberlist and Serf protocol versions that Nomad 1.0.4 advertises."""


def junk(rng: random.Random, size: int) -> bytes:
    """Return random bytes. Half of the time, the first byte is a plausible message type."""
    data = rng.randbytes(size)
    return bytes((rng.randrange(MESSAGE_TYPES),)) + data[1:] if rng.getrandbits(1) else data


def announcement(name: str, region: str, at: Address, rpc_port: int = Ports().rpc) -> bytes:
    """Return an `alive` packet for a fake server whose gossip address is `at`.

    The packet is unencrypted and unlabelled, so a pool with a gossip key or label rejects it.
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
