"""TCP streams: requests, errors, limits and deadlines."""

import pytest

from swimnomad.base.names import Address, Stream
from swimnomad.base.timers import TimerFired
from swimnomad.protocol.swim.effects import CloseStream, WriteStream
from swimnomad.protocol.swim.events import (
    InputDropped,
    JoinFinished,
    NodeJoined,
    UserMessageReceived,
)
from swimnomad.protocol.swim.inputs import (
    Join,
    JoinTarget,
    StreamEnded,
    StreamFailed,
    StreamOpened,
    StreamReceived,
)
from swimnomad.protocol.swim.timers import StreamDeadline
from swimnomad.protocol.wire.frames import StreamCodec, StreamSettings
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.messages import Ack, ErrorReply, Ping, PushPull, UserMessage
from tests.protocol.swim.swim_support import OTHER, PEER, Rig, record, rig_with

CODEC = StreamCodec(StreamSettings(compression=False), Keyring(), lambda: bytes(12))
STATE = CODEC.pack(PushPull(False, (record("b"),)), True)


def test_stream_ping_is_answered_and_the_stream_closed() -> None:
    """gossip-6: a stream ping is answered with an ack of equal sequence number."""
    rig = rig_with()
    rig.request(Ping(9, "a"))
    assert rig.written() == [Ack(9)]
    assert rig.closed() == [Stream(True, 1)]
    assert not rig.has_timer(StreamDeadline)


def test_stream_ping_for_another_node_is_closed_without_reply() -> None:
    rig = rig_with()
    rig.request(Ping(9, "b"))
    assert rig.of(WriteStream) == []
    assert rig.closed() == [Stream(True, 1)]
    assert [event.kind for event in rig.events(InputDropped)] == ["ping"]


def test_user_message_on_stream_emits_event_without_reply() -> None:
    rig = rig_with()
    rig.request(UserMessage(b"x" * 5000))
    assert rig.events(UserMessageReceived) == [UserMessageReceived(b"x" * 5000, PEER, True)]
    assert rig.of(WriteStream) == []
    assert rig.closed() == [Stream(True, 1)]


@pytest.mark.parametrize("data", [b"\x0d\x80", b"\x02\x80", b"\x63", b"\x06\x00"])
def test_invalid_request_closes_stream_without_reply(data: bytes) -> None:
    rig = rig_with()
    stream = rig.accept()
    rig.feed(StreamReceived(stream, data))
    assert rig.of(WriteStream) == []
    assert rig.closed() == [stream]
    assert [event.kind for event in rig.events(InputDropped)] == ["stream"]


@pytest.mark.parametrize("data", [b"\x0a\x00\x00\x00\x2e", b"\x09\xc1", b"\x09\x00"])
def test_undecodable_stream_gets_error_reply(data: bytes) -> None:
    rig = rig_with()
    stream = rig.accept()
    rig.feed(StreamReceived(stream, data))
    (answer,) = rig.written()
    assert isinstance(answer, ErrorReply)
    assert rig.closed() == [stream]
    assert rig.feed(StreamReceived(stream, b"more")) == []


def test_plaintext_stream_is_rejected_if_encryption_is_required() -> None:
    rig = rig_with(keyring=Keyring(primary=bytes(16)))
    stream = rig.accept()
    rig.feed(StreamReceived(stream, STATE))
    (effect,) = rig.of(WriteStream)
    assert effect.data[0] == 10
    assert rig.closed() == [stream]


@pytest.mark.parametrize(
    "head",
    [
        "0683a44a6f696ec3a54e6f646573ce00989680ac5573657253746174654c656e00",
        "0683a44a6f696ec3a54e6f64657301ac5573657253746174654c656ece01c9c380",
        "0881aa557365724d73674c656ece01c9c380",
    ],
)
def test_oversized_length_headers_close_the_stream(head: str) -> None:
    """gossip-21: a header declaring 10,000,000 nodes or 30 MB of data closes the stream."""
    rig = rig_with()
    stream = rig.accept()
    # Only the header is sent: the declared length is enough to reject the message.
    rig.feed(StreamReceived(stream, bytes.fromhex(head)))
    assert rig.closed() == [stream]
    assert rig.of(WriteStream) == []


def test_fragmented_request_is_served_once_complete() -> None:
    rig = rig_with()
    stream = rig.accept()
    for byte in STATE[:-1]:
        assert rig.feed(StreamReceived(stream, bytes((byte,)))) == []
    rig.feed(StreamReceived(stream, STATE[-1:]))
    assert len(rig.written()) == 1
    assert len(rig.events(NodeJoined)) == 1


def test_stalled_stream_is_closed_at_deadline() -> None:
    rig = rig_with()
    stream = rig.accept()
    assert rig.at_of(StreamDeadline) == 10.0
    rig.feed(StreamReceived(stream, STATE[:5]))
    # Sending data slowly does not extend the deadline.
    assert rig.at_of(StreamDeadline) == 10.0
    rig.fire(StreamDeadline)
    assert rig.closed() == [stream]
    assert rig.node.counters["dropped.timeout"] == 1


def test_connection_without_data_is_not_reported() -> None:
    rig = rig_with()
    stream = rig.accept(1)
    rig.feed(StreamEnded(stream))
    assert rig.closed() == [stream]
    assert rig.events(InputDropped) == []
    stream = rig.accept(2)
    rig.feed(StreamFailed(stream, "reset by peer"))
    assert rig.of(CloseStream) == []
    assert rig.events(InputDropped) == []


def test_truncated_request_is_dropped() -> None:
    rig = rig_with()
    stream = rig.accept(1)
    rig.feed(StreamReceived(stream, STATE[:5]))
    rig.feed(StreamEnded(stream))
    assert rig.closed() == [stream]
    assert len(rig.events(InputDropped)) == 1
    stream = rig.accept(2)
    rig.feed(StreamReceived(stream, STATE[:5]))
    rig.feed(StreamFailed(stream, "reset by peer"))
    assert [event.reason for event in rig.events(InputDropped)] == ["reset by peer"]


def test_unknown_streams_are_ignored() -> None:
    rig = rig_with()
    stream = Stream(True, 5)
    assert rig.feed(StreamReceived(stream, b"x")) == []
    assert rig.feed(StreamEnded(stream)) == []
    assert rig.feed(StreamFailed(stream, "x")) == []
    assert rig.feed(TimerFired(StreamDeadline(stream))) == []


def test_inbound_streams_are_limited() -> None:
    rig = rig_with(streams_max=1)
    first = rig.accept(1)
    second = rig.accept(2)
    assert rig.closed() == [second]
    assert rig.node.counters["dropped.full"] == 1
    rig.feed(StreamEnded(first))
    third = rig.accept(3)
    assert rig.closed() == []
    assert rig.feed(StreamReceived(third, STATE))


def test_concurrent_push_pulls_are_limited_but_pings_are_served() -> None:
    rig = rig_with(inflight_push_pulls_max=1)
    first, second = rig.accept(1), rig.accept(2)
    rig.feed(StreamReceived(first, STATE[:9]))
    rig.feed(StreamReceived(second, STATE[:9]))
    assert rig.closed() == [second]
    assert rig.of(WriteStream) == []
    assert rig.node.counters["dropped.full"] == 1
    rig.request(Ping(1, ""), 3)
    assert rig.written() == [Ack(1)]
    rig.feed(StreamReceived(first, STATE[9:]))
    assert len(rig.written()) == 1
    fourth = rig.accept(4)
    rig.feed(StreamReceived(fourth, STATE[:9]))
    assert rig.closed() == []


# --- outbound -------------------------------------------------------------------------------------


def joining(*targets: Address) -> Rig:
    rig = rig_with()
    rig.feed(Join(1, tuple(map(JoinTarget, targets))))
    return rig


def test_request_deadline_is_extended_once_when_reply_starts() -> None:
    rig = joining(PEER)
    stream = rig.opened()
    answer = CODEC.pack(PushPull(True, (record("b"),)), False)
    assert rig.at_of(StreamDeadline) == 10.0
    rig.now += 9
    rig.feed(StreamReceived(stream, answer[:3]))
    assert rig.at_of(StreamDeadline) == 10.0
    rig.now += 9
    rig.feed(StreamReceived(stream, answer[3:5]))
    assert rig.at_of(StreamDeadline) == 1.0
    rig.feed(StreamReceived(stream, answer[5:]))
    assert rig.closed() == [stream]
    assert not rig.has_timer(StreamDeadline)
    assert [event.joined for event in rig.events(JoinFinished)] == [1]


@pytest.mark.parametrize("data", [b"\x0a\x00\x00\x00\x2e", b"\x06\x00", b"\x08\x80"])
def test_invalid_reply_fails_push_pull_without_error_message(data: bytes) -> None:
    rig = joining(PEER)
    stream = rig.opened()
    rig.feed(StreamReceived(stream, data))
    assert rig.of(WriteStream) == []
    assert rig.closed() == [stream]
    (finished,) = rig.events(JoinFinished)
    assert finished.joined == 0
    assert finished.failures[0][0] == JoinTarget(PEER)


def test_stream_numbers_are_not_reused() -> None:
    rig = joining(PEER, OTHER)
    first = rig.opened()
    rig.feed(StreamFailed(first, "refused"))
    assert rig.opened() == Stream(False, first.number + 1)


def test_inbound_stream_records_peer_address() -> None:
    rig = rig_with()
    rig.feed(StreamOpened(Stream(True, 1), OTHER))
    rig.feed(StreamReceived(Stream(True, 1), b"\x63"))
    assert [event.source for event in rig.events(InputDropped)] == [OTHER]
