"""Tags of a member as metadata of the gossip layer, with its size limit.

Source: serf v0.9.5, serf/serf.go, encodeTags, decodeTags.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache

from swimnomad.base.names import MEMBERS_CACHED
from swimnomad.errors import UsageError
from swimnomad.protocol.serf.text import is_writable
from swimnomad.protocol.swim.config import META_BYTES_MAX
from swimnomad.protocol.wire.tags import decode_tags, encode_tags


@lru_cache(maxsize=MEMBERS_CACHED)
def tags_of_meta(meta: bytes) -> Mapping[str, str]:
    """Tags in a member's metadata, whatever its protocol version.

    Cached, since members announce the same metadata many times. The result is shared: do not write
    to it.
    """
    return decode_tags(meta)


def meta_of_tags(tags: Mapping[str, str], protocol_version: int) -> bytes:
    """Metadata that announces `tags`; protocol version 2 knows the tag `role` only.

    Raises:
        UsageError: If the tags need more than 512 bytes, or are not text.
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
