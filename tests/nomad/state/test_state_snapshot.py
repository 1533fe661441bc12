"""Snapshot encoding: a state is restored completely or rejected."""

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad.nomad.state.commands import Command, RegisterNode, UpsertPolicies, UpsertTokens
from swimnomad.nomad.state.snapshot import (
    MAGIC,
    DamagedSnapshot,
    Image,
    read_image,
    write_image,
)
from swimnomad.nomad.state.store import StateStore
from swimnomad.nomad.state.tables import Table
from tests.nomad.state.state_support import COMMANDS, Replica, node, policy, token, uuid


def filled() -> Replica:
    replica = Replica()
    replica.apply(RegisterNode(node(1, details={"Drivers": {"raw": b"\xff", "n": -3}})))
    replica.apply(UpsertTokens((token(1), token(2))))
    replica.apply(UpsertPolicies((policy(),)))
    return replica


def test_snapshot_round_trips() -> None:
    replica = filled()
    told: list[tuple[Table, ...]] = []
    other = StateStore()
    other.subscribe(told.append)
    other.restore(replica.state.snapshot())
    assert other.snapshot() == replica.state.snapshot()
    assert list(other.nodes()) == list(replica.state.nodes())
    assert other.token_of_secret(token(2).secret_id) is not None
    assert [other.index_of(table) for table in Table] == [
        replica.state.index_of(table) for table in Table
    ]
    assert told == [tuple(Table)]


def test_every_corrupt_byte_is_detected() -> None:
    data = filled().state.snapshot()
    state = filled().state
    before = state.snapshot()
    for position in range(len(data)):
        wrong = bytearray(data)
        wrong[position] ^= 0x10
        with pytest.raises(DamagedSnapshot):
            state.restore(bytes(wrong))
    for length in range(0, len(data), 7):
        with pytest.raises(DamagedSnapshot):
            state.restore(data[:length])
    with pytest.raises(DamagedSnapshot):
        state.restore(data + b"\0")
    assert state.snapshot() == before


def test_invalid_snapshot_error_includes_reason() -> None:
    data = filled().state.snapshot()
    for wrong, text in (
        (b"", "not a swimnomad state snapshot"),
        (MAGIC, "the state snapshot is damaged: invalid size of 16 bytes"),
        (
            data[:16] + b"\x09" + data[17:],
            "unsupported state snapshot version: expected 1, got 9",
        ),
        (
            data[:-1] + b"\xc1",
            "the state snapshot is damaged: checksum mismatch",
        ),
    ):
        with pytest.raises(DamagedSnapshot) as caught:
            read_image(wrong)
        assert str(caught.value) == text


IMPOSSIBLE = {
    "an index beyond the last": Image(last_index=1, indexes={"nodes": 2}),
    "an unknown table": Image(last_index=1, indexes={"chairs": 1}),
    "a bad node": Image(last_index=1, indexes={}, nodes=(node(id="x"),)),
    "a bad policy": Image(last_index=1, indexes={}, policies=(policy("not good"),)),
    "a bad token": Image(last_index=1, indexes={}, tokens=(token(type="x"),)),
    "a node twice": Image(last_index=1, indexes={}, nodes=(node(1), node(2, id=uuid(1).upper()))),
    "a secret twice": Image(
        last_index=1, indexes={}, tokens=(token(1), token(2, secret_id=token(1).secret_id))
    ),
    "details of another type": Image(
        last_index=1,
        indexes={},
        nodes=(node(details={"Drivers": msgspec.msgpack.Ext(5, b"")}),),
    ),
}


@pytest.mark.parametrize("image", IMPOSSIBLE.values(), ids=IMPOSSIBLE)
def test_inconsistent_snapshot_is_rejected(image: Image) -> None:
    with pytest.raises(DamagedSnapshot, match="the state snapshot is damaged"):
        StateStore().restore(write_image(image))


@given(st.binary(max_size=100), st.booleans())
def test_arbitrary_bytes_are_rejected(data: bytes, framed: bool) -> None:
    with pytest.raises(DamagedSnapshot):
        StateStore().restore(MAGIC + data if framed else data)


@settings(max_examples=20)
@given(st.lists(COMMANDS, max_size=15))
def test_snapshot_captures_full_state(commands: list[Command]) -> None:
    replica = Replica()
    for command in commands:
        replica.apply(command)
    data = replica.state.snapshot()
    assert write_image(read_image(data)) == data
