"""Counters of sent messages by type."""

import pytest

from swimnomad.protocol.swim.datagrams import USER_PREFIX
from swimnomad.protocol.swim.effects import OpenStream, SendDatagram
from swimnomad.protocol.swim.inputs import SendUserMessage
from swimnomad.protocol.swim.sent_kinds import NAMES, SentCounts
from swimnomad.protocol.swim.timers import ProbeTick, ProbeTimeout, PushPullTick
from swimnomad.protocol.wire.codec import encode
from swimnomad.protocol.wire.compound import make_compound
from swimnomad.protocol.wire.messages import Alive, Nack, Ping, Suspect
from tests.protocol.swim.swim_support import PEER, rig_with


@pytest.fixture
def counts():
    return SentCounts()


def test_counting_is_off_by_default() -> None:
    rig = rig_with("b")
    rig.fire(ProbeTick)
    assert not [name for name in rig.node.counters if name.startswith("sent.")]


def test_messages_and_bytes_are_counted_per_type(counts) -> None:
    rig = rig_with("b", "c", "d")
    rig.node.count_kinds(counts)
    total = 0
    for kind in (
        ProbeTick,
        ProbeTimeout,
        PushPullTick,
        PushPullTick,
    ):  # the first push/pull tick only staggers the start
        rig.fire(kind)
        for opening in rig.of(OpenStream):
            rig.node.note_connected(opening.stream)
        total += sum(len(one.data) for one in (*rig.of(SendDatagram), *rig.of(OpenStream)))
    rig.feed(SendUserMessage(PEER, b"hello", "b"))
    total += sum(len(one.data) for one in rig.of(SendDatagram))
    found = counts.kinds()
    assert (rig.node.counters["sent.ping"], rig.node.counters["sent.ping.bytes"]) == found["ping"]
    assert {kind: messages for kind, (messages, _) in found.items()} == {
        "ping": 2,  # the second is the TCP fallback ping
        "indirect-ping": 2,
        "push-pull": 1,
        "user": 1,
    }
    assert sum(size for _, size in found.values()) == total


def test_bytes_of_a_request_are_counted_once_and_only_when_its_stream_is_connected(counts) -> None:
    rig = rig_with("b")
    rig.node.count_kinds(counts)
    rig.fire(PushPullTick)
    rig.fire(PushPullTick)
    (opening,) = rig.of(OpenStream)
    assert (counts.kinds(), rig.node.counters.get("tcp.sent")) == ({"push-pull": (1, 0)}, None)
    rig.node.note_connected(opening.stream)
    rig.node.note_connected(opening.stream)
    assert counts.kinds() == {"push-pull": (1, len(opening.data))}
    assert rig.node.counters["tcp.sent"] == len(opening.data)


@pytest.mark.parametrize("size", [40, 1400])
def test_packet_bytes_are_split_among_its_messages(counts, size: int) -> None:
    parts = [
        encode(Ping(1, "b")),
        encode(Suspect("c", 1, "a")),
        encode(Suspect("d", 1, "a")),
        encode(Alive("e", 1, bytes(4), 1, None, bytes(6))),
        USER_PREFIX + b"x",
    ]
    counts.add_datagram(make_compound(parts), size, parts)
    counts.add_datagram(encode(Nack(1)), 9, None)
    found = counts.kinds()
    assert {kind: messages for kind, (messages, _) in found.items()} == {
        "ping": 1,
        "suspect": 2,
        "alive": 1,
        "user": 1,
        "nack": 1,
    }
    assert sum(size for _, size in found.values()) == size + 9


def test_packet_bytes_are_fully_apportioned_by_message_length(counts) -> None:
    parts = [b"\x00" + bytes(29), b"\x03" + bytes(9)]  # the ping is 3 times the size of the suspect
    for _ in range(1000):
        counts.add_datagram(make_compound(parts), 48, parts)
    assert counts.take() == {"ping": (1000, 36_000), "suspect": (1000, 12_000)}
    assert counts.kinds() == {}


def test_unknown_message_kind_is_rejected(counts) -> None:
    for wrong in (b"", b"\x0e", b"\xff"):
        with pytest.raises(IndexError):
            counts.add_datagram(wrong, 1, None)
        with pytest.raises(IndexError):
            counts.add_datagram(b"\x07", 1, [wrong, wrong])
    with pytest.raises(IndexError):
        counts.add(len(NAMES), 1)
