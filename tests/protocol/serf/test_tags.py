"""Encoding of tags as metadata, by protocol version, and the size limit."""

import pytest

from swimnomad.errors import UsageError
from swimnomad.protocol.serf.tags import meta_of_tags, tags_of_meta


def test_protocol_2_encodes_only_the_role() -> None:
    """serf-42: protocol 2 encodes only the role, as a raw string."""
    assert meta_of_tags({"role": "web", "dc": "eu"}, 2) == b"web"
    assert meta_of_tags({}, 2) == b""
    assert tags_of_meta(b"web") == {"role": "web"}
    assert tags_of_meta(b"") == {"role": ""}


@pytest.mark.parametrize("version", [3, 4, 5])
def test_later_protocols_encode_magic_byte_and_map(version: int) -> None:
    """serf-42: protocol 3 and later encode a map, prefixed with 0xff."""
    meta = meta_of_tags({"foo": "bar", "role": "x"}, version)
    assert meta == bytes.fromhex("ff82a3666f6fa3626172a4726f6c65a178")
    assert tags_of_meta(meta) == {"foo": "bar", "role": "x"}
    assert meta_of_tags({}, version) == b"\xff\x80"
    assert tags_of_meta(b"\xff\x80") == {}


def test_oversized_tags_are_rejected() -> None:
    """serf-42: oversized metadata is an error."""
    assert len(meta_of_tags({"t": "x" * 505}, 4)) == 512
    with pytest.raises(UsageError, match="513 bytes"):
        meta_of_tags({"t": "x" * 506}, 4)
    with pytest.raises(UsageError, match="513 bytes"):
        meta_of_tags({"role": "x" * 513}, 2)


def test_invalid_unicode_tags_are_rejected_except_surrogate_escapes() -> None:
    with pytest.raises(UsageError, match="not text"):
        meta_of_tags({"t": "\ud800"}, 4)
    with pytest.raises(UsageError, match="not text"):
        meta_of_tags({"\ud800": ""}, 4)
    assert tags_of_meta(meta_of_tags({"t": "\udcff"}, 4)) == {"t": "\udcff"}


def test_corrupt_metadata_is_partially_decoded() -> None:
    assert tags_of_meta(b"\xff\x82\xa1a\xa1b\xa1") == {"a": "b"}
    assert tags_of_meta(b"\xff") == {}
