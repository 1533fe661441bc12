"""Builds a node's compressing and non-compressing codecs from its configuration.

Both decode the same messages. An overloaded node sends with the non-compressing ones; see `gossip`.
"""

from collections.abc import Callable
from typing import Any

from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.wire.frames import StreamCodec, StreamSettings
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.packets import PacketCodec, PacketSettings

_SAME_NAMES = (
    *("label", "skip_inbound_label_check", "verify_incoming", "verify_outgoing"),
    *("accept_any_label", "decompressed_bytes_max"),
)


def codecs(
    config: SwimConfig, keyring: Keyring, nonces: Callable[[], bytes], *, compression: bool
) -> tuple[PacketCodec, StreamCodec]:
    """Return a packet codec and a stream codec for the configuration."""
    shared: dict[str, Any] = {name: getattr(config, name) for name in _SAME_NAMES}
    shared["compression"] = compression
    shared["encryption_version"] = 0 if config.versions[2] < 2 else 1
    streams = StreamSettings(
        **shared, nodes_max=config.nodes_max, user_state_bytes_max=config.user_state_bytes_max
    )
    return (
        PacketCodec(PacketSettings(**shared), keyring, nonces),
        StreamCodec(streams, keyring, nonces),
    )
