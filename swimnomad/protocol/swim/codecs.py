"""The codecs of a node, made from its settings: some that compress and some that do not.

All read the same messages. The plain ones are for moments in which the node has no time to spare,
see `gossip`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.wire.frames import StreamCodec, StreamSettings
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.packets import PacketCodec, PacketSettings

_SAME_NAMES = (
    *("label", "skip_inbound_label_check", "verify_incoming", "verify_outgoing"),
    "decompressed_bytes_max",
)


def codecs(
    config: SwimConfig, keyring: Keyring, nonces: Callable[[], bytes], *, compression: bool
) -> tuple[PacketCodec, StreamCodec]:
    """One codec for datagrams and one for streams."""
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
