"""Conversion between Serf tags and the gossip layer's size-limited metadata.

Source: serf v0.9.5, serf/serf.go, encodeTags, decodeTags.
"""

from collections.abc import Mapping
from functools import lru_cache

from swimnomad.base.names import MEMBERS_CACHED
from swimnomad.errors import UsageError
from swimnomad.protocol.swim.config import META_BYTES_MAX
from swimnomad.protocol.wire.dialect import is_writable
from swimnomad.protocol.wire.tags import decode_tags, encode_tags


@lru_cache(maxsize=MEMBERS_CACHED)
def tags_of_meta(meta: bytes) -> Mapping[str, str]:
    """Decode the tags in a member's metadata, for any protocol version.

    The result is cached and shared, because the same metadata arrives many times. Do not modify it.
    """
    return decode_tags(meta)


def meta_of_tags(tags: Mapping[str, str], protocol_version: int) -> bytes:
    """Encode tags as metadata. Protocol version 2 supports only the `role` tag.

    Raises:
        UsageError: If the encoded tags exceed 512 bytes or are not valid Unicode.
    """
    for text in (*tags, *tags.values()):
        if not is_writable(text):
            raise UsageError(f"the tag name or value {text!r} is not text")
    meta = encode_tags(tags, protocol_version)
    if len(meta) > META_BYTES_MAX:
        raise UsageError(
            f"the tags need {len(meta)} bytes, more than the {META_BYTES_MAX} allowed in all"
        )
    return meta
