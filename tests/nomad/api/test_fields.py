"""Encodings derived from a record declaration: MessagePack, JSON and the JSON type."""

from collections.abc import Mapping
from typing import Annotated

import msgpack  # type: ignore[import-untyped]
import msgspec
import pytest

from swimnomad.nomad.api.fields import (
    OPTIONAL,
    UNSENT,
    ApiRecord,
    Duration,
    Named,
    UnixTime,
    codec_of,
    shown_type,
    to_json,
)
from swimnomad.nomad.api.nodes import Node


class Part(ApiRecord, frozen=True):
    node_id: str = ""
    hash: bytes = b""


class Base(ApiRecord, frozen=True, kw_only=True):
    index: int = 0


class Whole(Base, frozen=True, kw_only=True):
    stable_since: UnixTime = 0.0
    last_contact: Duration = 0.0
    parts: tuple[Part, ...] = ()
    by_name: Mapping[str, Part] | None = None
    leads: Annotated[bool, Named("Leader")] = False
    note: Annotated[str | None, OPTIONAL] = None
    archive: Annotated[bytes, UNSENT] = b""


WHOLE = Whole(last_contact=0.25, parts=(Part("a", b"\1"),), leads=True, index=7)


def test_record_is_encoded_with_nomad_field_names() -> None:
    data = codec_of(Whole).encode(WHOLE)
    found = msgpack.unpackb(data, raw=True)
    assert list(found) == sorted(found)
    assert found[b"Parts"] == [{b"Hash": b"\1", b"NodeID": b"a"}]
    assert (found[b"LastContact"], found[b"Leader"], found[b"ByName"]) == (250_000_000, True, None)
    assert b"Archive" not in found
    assert codec_of(Whole).decode_untrusted(data) == WHOLE


def test_array_encoding_keeps_declared_order_with_base_fields_last() -> None:
    data = msgpack.packb([None, 250_000_000, [[b"a", b"\1"]], None, True, None, 7])
    assert codec_of(Whole).decode_untrusted(data) == WHOLE


def test_json_field_order_matches_nomad() -> None:
    shown = to_json(WHOLE)
    assert list(shown) == ["LastContact", "StableSince", "Parts", "ByName", "Leader", "Index"]
    assert shown["LastContact"] == "250ms"
    assert shown["Parts"] == [{"Hash": "AQ==", "NodeID": "a"}]
    assert list(to_json(Part())) == ["Hash", "NodeID"]


def test_derived_json_type_decodes_encoded_record() -> None:
    read = msgspec.json.decode(msgspec.json.encode(to_json(WHOLE)), type=shown_type(Whole))
    assert (read.last_contact, read.parts[0].node_id, read.note) == ("250ms", "a", None)
    with pytest.raises(msgspec.ValidationError, match="Leader"):
        msgspec.convert({**to_json(WHOLE), "Leader": "yes"}, shown_type(Whole))


def test_node_details_are_flattened() -> None:
    node = Node(id="x", details={"Drivers": {"exec": {"Healthy": True}}})
    assert codec_of(Node).decode_untrusted(codec_of(Node).encode(node)) == node
    assert to_json(node)["Drivers"] == {"exec": {"Healthy": True}}
    assert to_json(node)["Links"] is None
