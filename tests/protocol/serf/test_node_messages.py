"""Handling of Serf messages in packets and of Serf state in push/pulls."""

import random

import pytest

from swimnomad.base.names import Address, Stream
from swimnomad.base.timers import TimerFired
from swimnomad.protocol.serf.events import (
    MemberJoined,
    MemberLeft,
    MemberReaped,
    MessageDropped,
    Status,
    UserEventReceived,
)
from swimnomad.protocol.serf.pushpull import read_state_untrusted
from swimnomad.protocol.swim.effects import SendDatagram, WriteStream
from swimnomad.protocol.swim.inputs import DatagramReceived, StreamOpened, StreamReceived
from swimnomad.protocol.wire.codec import encode
from swimnomad.protocol.wire.compound import make_compound
from swimnomad.protocol.wire.frames import StreamCodec, StreamSettings
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.messages import Alive, Dead, NodeRecord, PushPull
from swimnomad.protocol.wire.serf_bodies import (
    BufferedEvent,
    EventSlot,
    JoinIntent,
    KeyRequest,
    LeaveIntent,
    MemberState,
    Query,
    QueryFlag,
    QueryResponse,
    Relay,
    SerfMessage,
    UserEvent,
)
from swimnomad.protocol.wire.serf_messages import encode_serf
from tests.protocol.serf.helpers import Host, Net, serf_config

PEER = Address("10.9.9.9", 7946)
VERSIONS = bytes((1, 5, 2, 2, 5, 5))


@pytest.fixture
def host() -> Host:
    """Return a single node `me` at time 0, with probing disabled because its peers are fake."""
    return Net().add(serf_config("me", gossip={"probe_interval": 0.0}))


def deliver(host: Host, message: SerfMessage | bytes) -> None:
    data = message if isinstance(message, bytes) else encode_serf(message)
    host.feed(DatagramReceived(b"\x08" + data, PEER))


def introduce(host: Host, name: str, incarnation: int = 1) -> None:
    """Deliver an alive message for a fake node."""
    alive = Alive(name, incarnation, b"\x0a\x09\x09\x09", 7946, b"\xff\x80", VERSIONS)
    host.feed(DatagramReceived(encode(alive), PEER))


def bury(host: Host, name: str, incarnation: int = 1) -> None:
    host.feed(DatagramReceived(encode(Dead(name, incarnation, "someone")), PEER))


def queued(host: Host, queue: str) -> int:
    return int(host.node.stats()[f"{queue}_queue"])


def exchange(host: Host, state: MemberState, *, is_join: bool = False) -> MemberState:
    """Deliver a push/pull from a peer and return the local Serf state."""
    codec = StreamCodec(StreamSettings(), Keyring(), lambda: bytes(12))
    record = NodeRecord("peer", 1, b"\x0a\x09\x09\x09", 7946, b"\xff\x80", VERSIONS, 0)
    request = PushPull(is_join, (record,), encode_serf(state))
    stream = Stream(True, 1000 + len(host.events))
    reader = codec.reader(dialer=False)
    effects = host.node.handle(StreamOpened(stream, PEER), host.net.now)
    data = codec.pack(request, dialer=True)
    effects += host.node.handle(StreamReceived(stream, data), host.net.now)
    for effect in effects:
        host._carry_out(effect)
    written = b"".join(effect.data for effect in effects if isinstance(effect, WriteStream))
    reply = reader.feed(written)
    assert isinstance(reply, PushPull)
    return read_state_untrusted(reply.user_state)


# -- intents


def test_duplicate_join_intent_is_skipped_until_member_is_erased(host: Host) -> None:
    introduce(host, "x")
    for _ in range(3):
        deliver(host, JoinIntent(20, "x"))
    assert queued(host, "intent") == 1
    bury(host, "x")
    deliver(host, LeaveIntent(21, "x", prune=True))
    assert "x" not in host.node.members
    deliver(host, JoinIntent(20, "x"))
    assert queued(host, "intent") == 3


def test_duplicate_join_intents_are_counted_in_metrics(host: Host) -> None:
    samples: list[str] = []
    host.node.set_sample_listener(lambda metric, _: samples.append(metric))
    introduce(host, "x")
    for _ in range(3):
        deliver(host, JoinIntent(20, "x"))
    assert samples.count("serf.msgs.received") == 3


def test_intent_for_unknown_node_is_rebroadcast_once(host: Host) -> None:
    """serf-37: an intent for an unknown node is buffered; duplicates are not rebroadcast."""
    for _ in range(2):
        deliver(host, JoinIntent(20, "x"))
        assert queued(host, "intent") == 1
        assert host.node.stats()["member_time"] == "21"
    deliver(host, LeaveIntent(21, "x"))
    deliver(host, LeaveIntent(21, "x"))
    assert queued(host, "intent") == 2


def test_joining_node_applies_earlier_leave_intent(host: Host) -> None:
    """serf-39: a node join consumes a buffered intent."""
    deliver(host, LeaveIntent(9, "x"))
    introduce(host, "x")
    assert host.status("x") == "leaving"
    bury(host, "x")
    assert host.kinds("x") == ["MemberJoined", "MemberLeft"]


def test_leave_intent_about_self_is_refuted_with_newer_join(host: Host) -> None:
    deliver(host, LeaveIntent(9, "me"))
    assert host.status("me") == "alive"
    assert queued(host, "intent") == 1, "the join, and not the leave"
    assert host.node.local_member.status_ltime == 11
    assert host.node.stats()["member_time"] == "12"
    deliver(host, LeaveIntent(9, "me"))
    assert queued(host, "intent") == 1


def test_pruning_a_failed_member_erases_it_immediately(host: Host) -> None:
    """serf-11: force-leave with prune removes a failed node."""
    introduce(host, "x")
    bury(host, "x")
    deliver(host, LeaveIntent(9, "x", prune=True))
    assert host.kinds("x") == ["MemberJoined", "MemberFailed", "MemberLeft", "MemberReaped"]
    assert host.status("x") == "unknown"


def test_pruning_a_left_member_erases_it_immediately(host: Host) -> None:
    """serf-11: force-leave with prune removes a left node."""
    introduce(host, "x")
    deliver(host, LeaveIntent(9, "x"))
    bury(host, "x")
    deliver(host, LeaveIntent(10, "x", prune=True))
    assert host.announced(MemberReaped)[0].member.status is Status.LEFT


def test_pruning_a_leaving_member_is_deferred_without_blocking(host: Host) -> None:
    """serf-11: force-leave with prune removes a leaving node, 6 s later."""
    introduce(host, "x")
    deliver(host, LeaveIntent(9, "x", prune=True))
    host.net.run(5.9)
    assert host.status("x") == "leaving"
    introduce(host, "y")
    assert host.status("y") == "alive"
    assert host.net.until(lambda: host.status("x") == "unknown") <= 0.11


def test_pruned_member_returns_after_late_refutation(host: Host) -> None:
    introduce(host, "x")
    deliver(host, LeaveIntent(9, "x", prune=True))
    host.net.run(7.0)
    assert host.status("x") == "unknown"
    deliver(host, JoinIntent(10, "x"))
    assert host.kinds("x") == ["MemberJoined", "MemberReaped", "MemberJoined"]
    assert host.status("x") == "alive"


def test_refutation_cancels_pending_prune(host: Host) -> None:
    introduce(host, "x")
    deliver(host, LeaveIntent(9, "x", prune=True))
    deliver(host, JoinIntent(10, "x"))
    host.net.run(7.0)
    assert host.announced(MemberReaped) == []


# -- user events and queries


def test_user_events_are_emitted_once_and_rebroadcast(host: Host) -> None:
    """serf-41: events may share an ltime; exact duplicates are dropped."""
    for payload in (b"x", b"x", b"y", b""):
        deliver(host, UserEvent(3, "deploy", payload, coalesce=True))
    deliver(host, UserEvent(3, "deploy", None))
    assert [event.payload for event in host.announced(UserEventReceived)] == [b"x", b"y", b""]
    assert host.announced(UserEventReceived)[0] == UserEventReceived(3, "deploy", b"x", True)
    assert queued(host, "event") == 3
    assert host.node.stats()["event_time"] == "4"


def test_events_older_than_buffer_are_dropped_and_reported(host: Host) -> None:
    """serf-41: drops events older than the buffer."""
    deliver(host, UserEvent(1000, "new", b""))
    deliver(host, UserEvent(488, "old", b""))
    deliver(host, UserEvent(489, "just in time", b""))
    assert [event.name for event in host.announced(UserEventReceived)] == ["new", "just in time"]
    assert "older than the event buffer" in host.announced(MessageDropped)[0].reason


def query(ltime: int, number: int, flags: int = 0) -> Query:
    return Query(
        ltime=ltime,
        id=number,
        ip=b"\x0a\x09\x09\x09",
        port=7946,
        source_node="peer",
        filters=None,
        flags=flags,
        relay_factor=0,
        timeout_ns=1_000_000_000,
        name="load",
        payload=b"",
    )


def test_queries_are_rebroadcast_once_without_automatic_reply(host: Host) -> None:
    """serf-41: duplicate queries are detected by ltime and ID."""
    for ltime, number in ((5, 1), (5, 1), (5, 2), (6, 1)):
        deliver(host, query(ltime, number, QueryFlag.ACK))
    assert queued(host, "query") == 3
    assert host.node.stats()["query_time"] == "7"
    assert host.announced(MessageDropped) == []


def test_query_with_no_broadcast_flag_is_not_rebroadcast(host: Host) -> None:
    deliver(host, query(5, 1, QueryFlag.NO_BROADCAST))
    assert queued(host, "query") == 0
    assert host.node.stats()["query_time"] == "6"


def test_queries_older_than_buffer_are_dropped_and_reported(host: Host) -> None:
    """serf-41: drops queries older than the buffer."""
    deliver(host, query(1000, 1))
    deliver(host, query(10, 1))
    assert queued(host, "query") == 1
    assert "older than the query buffer" in host.announced(MessageDropped)[0].reason


def test_rebroadcast_preserves_original_bytes(host: Host) -> None:
    # Different key order, one unknown key, and an integer wider than necessary.
    odd = bytes.fromhex("0184a44e6f6465a178a54c54696d65cd0007a6467574757265c3a153c0")
    introduce(host, "peer")
    deliver(host, odd)
    sent: list[bytes] = []
    for timer in list(host.timers):  # This includes the gossip tick.
        effects = host.node.handle(TimerFired(timer), 1.0)
        sent += [effect.data for effect in effects if isinstance(effect, SendDatagram)]
    assert any(odd in data for data in sent)


# -- relays


def test_relay_forwards_inner_message_without_decoding_it(host: Host) -> None:
    """serf-48: the bytes after the relay header are forwarded verbatim to DestAddr."""
    inner = b"\x05anything, even what nobody understands"
    relay = encode_serf(Relay(b"\x0a\0\0\x07", 4648, "py1", inner))
    effects = host.node.handle(DatagramReceived(b"\x08" + relay, PEER), 0.0)
    (sent,) = [effect for effect in effects if isinstance(effect, SendDatagram)]
    assert sent == SendDatagram(Address("10.0.0.7", 4648), b"\x08" + inner)


def test_recorded_relay_is_decoded(host: Host) -> None:
    """serf-48: a message recorded from the reference implementation."""
    recorded = bytes.fromhex(
        "080982a8446573744164647283a24950a47f00001fa4506f7274cd1f0aa45a6f6e65a0a8446573744e61"
        "6d65a37079310585a5466c61677300a446726f6da26e33a249444ea54c54696d6532a75061796c6f6164"
        "a206c0"
    )
    effects = host.node.handle(DatagramReceived(recorded, PEER), 0.0)
    (sent,) = [effect for effect in effects if isinstance(effect, SendDatagram)]
    assert sent.to == Address("127.0.0.31", 7946)
    assert sent.data == b"\x08" + recorded[recorded.index(b"\xa3py1") + 4 :]


def test_relay_to_self_is_delivered_locally(host: Host) -> None:
    inner = encode_serf(UserEvent(3, "round trip", b""))
    deliver(host, Relay(b"\x0a\0\0\2", 7946, "me", inner))
    host.net.run(0.1)
    assert [event.name for event in host.announced(UserEventReceived)] == ["round trip"]


@pytest.mark.parametrize(
    "relay",
    [
        Relay(None, 7946, "x", b"\x05"),
        Relay(bytes(5), 7946, "x", b"\x05"),
        Relay(b"\x0a\0\0\7", 0, "x", b"\x05"),
        Relay(b"\x0a\0\0\7", 7946, "x", b""),
    ],
    ids=["no address", "odd address", "no port", "nothing inside"],
)
def test_relay_with_invalid_destination_is_dropped(host: Host, relay: Relay) -> None:
    deliver(host, relay)
    assert "relay" in host.announced(MessageDropped)[0].reason


# -- invalid messages


@pytest.mark.parametrize(
    "message",
    [
        b"\x0a\x80",
        b"\xff",
        b"\x00\xc1",
        b"\x01\x81\xa5LTime\xff",
        b"\x09\x81",
        QueryResponse(1, 2, "x"),
        KeyRequest(b""),
        MemberState(1),
    ],
    ids=[
        "unknown type",
        "no such type",
        "no MessagePack",
        "negative time",
        "half a relay",
        "an answer to nothing",
        "a key request outside of a query",
        "a state outside of a push/pull",
    ],
)
def test_invalid_message_is_dropped_and_reported(host: Host, message: SerfMessage | bytes) -> None:
    deliver(host, message)
    assert len(host.announced(MessageDropped)) == 1
    assert [queued(host, queue) for queue in ("intent", "query", "event")] == [0, 0, 0]


# -- push/pull


def test_merged_state_sets_clocks_intents_and_events(host: Host) -> None:
    """serf-44: merge the example state of the conformance rule."""
    slot = EventSlot(45, (BufferedEvent("deploy", b"v1"),))
    state = MemberState(
        ltime=42,
        status_ltimes={"test": 20, "foo": 15},
        left_members=("foo",),
        event_ltime=50,
        events=(slot,),
        query_ltime=100,
    )
    exchange(host, state)
    stats = host.node.stats()
    clocks = [stats[key] for key in ("member_time", "event_time", "query_time")]
    assert clocks == ["42", "50", "100"]
    after = exchange(host, MemberState(0))
    assert after.events[45] == slot
    assert host.announced(UserEventReceived) == [UserEventReceived(45, "deploy", b"v1", False)]
    introduce(host, "test")
    introduce(host, "foo")
    members = host.node.members
    assert (members["test"].status, members["test"].status_ltime) == (Status.ALIVE, 20)
    assert (members["foo"].status, members["foo"].status_ltime) == (Status.LEAVING, 16)


def test_intents_implied_by_merged_state_are_not_rebroadcast(host: Host) -> None:
    slot = EventSlot(45, (BufferedEvent("deploy", b"v1"),))
    exchange(host, MemberState(42, {"test": 20, "foo": 15}, ("foo",), 50, (slot,), 100))
    assert [queued(host, queue) for queue in ("intent", "query", "event")] == [0, 0, 0]


def test_local_state_has_local_status_and_full_event_buffer(host: Host) -> None:
    """serf-43: the local state includes every EventBuffer slot."""
    state = exchange(host, MemberState(0))
    assert len(state.events) == 512
    assert "me" in state.status_ltimes


def test_merged_state_marks_failed_member_left(host: Host) -> None:
    introduce(host, "x")
    bury(host, "x")
    exchange(host, MemberState(1, {"x": 3}, ("x",)))
    assert host.status("x") == "left"
    assert host.announced(MemberLeft)[0].forced


def test_state_listing_local_node_as_left_is_refuted(host: Host) -> None:
    exchange(host, MemberState(5, {"me": 4}, ("me",)))
    assert host.status("me") == "alive"
    assert queued(host, "intent") == 1
    assert host.node.local_member.status_ltime > 5


def test_unexpected_local_status_time_is_refuted_with_join(
    host: Host,
) -> None:
    exchange(host, MemberState(5, {"me": 4}))
    assert queued(host, "intent") == 1
    assert host.node.local_member.status_ltime == 6
    exchange(host, MemberState(5, {"me": 6}))
    assert queued(host, "intent") == 1, "the node announced this itself"


def test_upstream_refutes_only_explicit_leave_using_current_clock() -> None:
    host = Net().add(serf_config("me", gossip={"compat": "upstream"}))
    exchange(host, MemberState(5, {"me": 4}))
    assert queued(host, "intent") == 0
    deliver(host, LeaveIntent(9, "me"))
    assert host.node.local_member.status_ltime == 10


@pytest.mark.parametrize("state", [b"\x02\xc1", b"\x03\x80", b"\x01\x82"])
def test_invalid_serf_state_is_dropped_but_nodes_are_still_merged(host: Host, state: bytes) -> None:
    codec = StreamCodec(StreamSettings(), Keyring(), lambda: bytes(12))
    record = NodeRecord("peer", 1, b"\x0a\x09\x09\x09", 7946, b"\xff\x80", VERSIONS, 0)
    stream = Stream(True, 1)
    host.feed(StreamOpened(stream, PEER))
    host.feed(StreamReceived(stream, codec.pack(PushPull(False, (record,), state), dialer=True)))
    assert len(host.announced(MessageDropped)) == 1
    assert [event.member.name for event in host.announced(MemberJoined)] == ["me", "peer"]


# -- floods


def test_buffered_intents_for_unknown_nodes_are_bounded() -> None:
    host = Net().add(serf_config("me", intents_max=50, queue_check_interval=1.0))
    rng = random.Random(1)
    for i in range(200):
        deliver(host, JoinIntent(rng.randrange(1, 100), f"ghost-{i}"))
    assert queued(host, "intent") == 50


def test_oversized_queue_is_pruned_at_next_check() -> None:
    host = Net().add(serf_config("me", queue_depth_max=10, queue_check_interval=5.0))
    for i in range(30):
        deliver(host, UserEvent(1, f"event-{i}", b""))
    assert queued(host, "event") == 30
    host.net.run(5.1)
    assert queued(host, "event") == 10


def test_dead_message_followed_by_leave_intent_in_one_packet_is_a_plain_leave(host: Host) -> None:
    introduce(host, "x")
    parts = [encode(Dead("x", 1, "x")), b"\x08" + encode_serf(LeaveIntent(5, "x"))]
    host.feed(DatagramReceived(make_compound(parts), PEER))
    assert host.kinds("x") == ["MemberJoined", "MemberLeft"]
