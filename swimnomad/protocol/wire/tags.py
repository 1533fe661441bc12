"""Serf tags in the metadata of a node.

Source: serf v0.9.5, serf/serf.go, encodeTags, decodeTags.
"""

from collections.abc import Mapping

from swimnomad.errors import MalformedMessage
from swimnomad.protocol.wire.dialect import TEXT, pack, parse_partial_untrusted

_MAGIC = b"\xff"
_READ_BYTES_MAX = 65_536
"""Maximum number of metadata bytes parsed. Valid metadata has at most 512."""

PROTOCOL_WITH_MAP = 3
"""The first Serf protocol version with a map of tags. Earlier ones have only a role."""


def encode_tags(tags: Mapping[str, str], protocol_version: int = PROTOCOL_WITH_MAP) -> bytes:
    """Encode tags as metadata, in order. Protocol 2 encodes only the `role` tag.

    The caller checks the length: at most 512 bytes may be gossiped.
    """
    if protocol_version < PROTOCOL_WITH_MAP:
        return tags.get("role", "").encode("utf-8", "surrogateescape")
    return _MAGIC + pack(dict(tags))


def decode_tags(meta: bytes | None) -> dict[str, str]:
    """Decode the tags in a node's metadata. Never raises.

    Metadata without the magic first byte is a role. As in Serf, corrupt metadata yields the tags
    that precede the corruption.
    """
    if not meta or meta[:1] != _MAGIC:
        return {"role": (meta or b"").decode("utf-8", "surrogateescape")}
    tags: dict[str, str] = {}
    for key, value in parse_partial_untrusted(meta[1:_READ_BYTES_MAX]):
        try:
            tags[TEXT.read(key)] = TEXT.read(value)
        except MalformedMessage:
            break
    return tags
