"""Decoding responses from other agent versions."""

from typing import Any

import msgspec
import pytest

from swimnomad.base.faults import LinkFault
from swimnomad.nomad.api.acl import Token
from swimnomad.nomad.api.answers import Keys, RoleHealth
from swimnomad.nomad.api.operators import RaftConfiguration, RegionHealth
from swimnomad.nomad.api.reading import LogFrames, body_type, read_answer


def read(value: object, kind: Any) -> Any:
    return read_answer(msgspec.json.encode(value), kind)


def test_missing_or_null_fields_decode_as_empty() -> None:
    health = read({"Servers": [{"Name": "s1", "LastContact": "5ms"}]}, RegionHealth)
    [server] = health.servers
    assert (server.name, server.last_contact, server.id, server.voter) == ("s1", "5ms", "", False)
    assert read({"Keys": None}, Keys) == Keys({}, {}, 0)
    assert read({"Servers": None}, RaftConfiguration).servers is None
    assert read(None, tuple[str, ...]) == []
    assert read({"server": {"ok": True}}, dict[str, RoleHealth]) == {"server": RoleHealth(True, "")}


def test_unknown_fields_are_ignored() -> None:
    assert read({"Index": 0, "Servers": [], "Zones": 3}, RaftConfiguration).servers == []
    assert read({"x": {"loss": 0.5, "of_later": 1}}, dict[str, LinkFault])["x"].loss == 0.5


@pytest.mark.parametrize("value", [{"hello": 1}, {"Servers": [{"hello": 1}]}, {"Servers": 1}, []])
def test_malformed_response_is_rejected(value: object) -> None:
    with pytest.raises(msgspec.ValidationError):
        read(value, RegionHealth)


def test_request_body_omits_server_assigned_fields() -> None:
    fields = [field.encode_name for field in msgspec.structs.fields(body_type(Token))]
    expiry = ["ExpirationTTL", "ExpirationTime"]
    assert sorted(fields) == ["AccessorID", *expiry, "Global", "Name", "Policies", "Type"]
    assert msgspec.convert({"Name": "x"}, body_type(Token)).type is msgspec.UNSET


def test_log_frames_may_arrive_in_chunks() -> None:
    frames = LogFrames()
    assert list(frames.feed(b'{"Data":"aGVs')) == []
    assert list(frames.feed(b'bG8="}{}3 errors')) == [b"hello", b""]
    assert frames.rest == b"3 errors"
    with pytest.raises(msgspec.DecodeError):
        list(frames.feed(b"}"))
