"""Queries and their responses in a small cluster."""

import random
from collections.abc import Sequence

import pytest

from swimnomad.base.names import Address
from swimnomad.protocol.serf.events import (
    MessageDropped,
    QueryFinished,
    QueryReceived,
    QueryReplied,
)
from swimnomad.protocol.serf.inputs import KeyAction, SendQuery
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.serf.query_replies import UNANSWERED_MAX
from swimnomad.protocol.swim.effects import Emit, SendDatagram
from swimnomad.protocol.swim.inputs import DatagramReceived, Shutdown, Start
from swimnomad.protocol.wire.serf_bodies import (
    ConflictResponse,
    NodeFilter,
    Query,
    QueryFlag,
    QueryResponse,
    Relay,
    ResponseFlag,
    SerfMessage,
    TagFilter,
)
from swimnomad.protocol.wire.serf_messages import decode_serf_untrusted, encode_serf
from tests.protocol.serf.helpers import Host, Net, serf_config

USER = b"\x08"
"""Gossip-layer type byte of a user message."""


def read_user_message(data: bytes) -> SerfMessage:
    """Decode the only Serf message in a packet."""
    return decode_serf_untrusted(data[data.index(USER) + 1 :])


def answer_all(hosts: Sequence[Host], name: str) -> None:
    """Have each host that received a query respond with its name."""
    for host in hosts:
        for query in host.announced(QueryReceived):
            if query.name == name:
                assert host.answer(query, host.name.encode()) == ""


def test_query_collects_responses_and_acks_from_all_nodes() -> None:
    """serf-24: a query with acks in a two-node pool yields two acks and the response."""
    net = Net()
    a, b = net.pool(2)
    net.at(net.now + 0.5, lambda: answer_all([b], "load"))
    outcome = a.query("load", b"now", wants_acks=True)
    assert sorted(outcome.acks) == ["a", "b"]
    assert outcome.answers == (("b", b"b"),)
    assert [event.payload for event in b.announced(QueryReceived)] == [b"now"]
    replies = [(event.node, event.payload) for event in a.announced(QueryReplied)]
    assert sorted(replies, key=str) == [("a", None), ("b", None), ("b", b"b")]


def test_filtered_query_with_relay_yields_one_ack_and_one_response() -> None:
    """serf-25: a single-node query with relay factor 1 yields one ack and one response."""
    net = Net()
    a, b, c = net.pool(3)
    net.at(net.now + 0.5, lambda: answer_all([b, c], "load"))
    outcome = a.query("load", wants_acks=True, relay_factor=1, filters=(NodeFilter(("b",)),))
    assert outcome.acks == ("b",)
    assert outcome.answers == (("b", b"b"),)
    assert not c.announced(QueryReceived)


def test_responses_are_relayed_when_direct_path_is_blocked() -> None:
    net = Net(7)
    a, b, c = net.pool(3, gossip={"indirect_checks": 0})
    straight: list[bytes] = []
    send = net.send_datagram

    def send_but_not_straight(sender: Host, to: Address, data: bytes) -> None:
        if sender is b and to == a.address and USER + b"\x05" in data:
            straight.append(data)
        else:
            send(sender, to, data)

    net.send_datagram = send_but_not_straight  # type: ignore[method-assign]
    outcome = a.query("load", wants_acks=True, relay_factor=2)
    assert straight
    assert sorted(outcome.acks) == ["a", "b", "c"]
    assert c.status("a") == "alive"


def test_duplicate_replies_are_delivered_once() -> None:
    """serf-26: duplicate acks/responses from one node are delivered once."""
    net = Net()
    (a, b) = net.pool(2)
    operation = 99
    a.feed(SendQuery(operation, "load", wants_acks=True))
    heard = net.until(lambda: bool(b.announced(QueryReceived)))
    assert heard < 1
    query = b.announced(QueryReceived)[0]
    for flags, payload in ((ResponseFlag.ACK, None), (0, b"first"), (0, b"second")):
        reply = QueryResponse(query.ltime, query.id, "b", flags, payload)
        for _ in range(3):
            a.feed(DatagramReceived(USER + encode_serf(reply), b.address))
    net.until(lambda: bool(a.announced(QueryFinished)))
    (outcome,) = a.announced(QueryFinished)
    assert sorted(outcome.acks) == ["a", "b"]
    assert outcome.answers == (("b", b"first"),)
    assert len([r for r in a.announced(QueryReplied) if r.node == "b"]) == 2
    replies = {name: count for name, count in a.node.counters.items() if name.startswith("query_")}
    assert replies == {
        "query_acks": 2,
        "query_duplicate_acks": 3,  # includes b's own ack
        "query_responses": 1,
        "query_duplicate_responses": 5,
    }


def test_query_size_limit_is_enforced_and_configurable() -> None:
    """serf-27: rejects queries above QuerySizeLimit and accepts them once it is raised."""
    net = Net()
    a = net.add(serf_config("a"))
    b = net.add(serf_config("b", query_bytes_max=2048))
    error = "query exceeds limit of 1024 bytes"
    assert a.query("load", bytes(1024)).error == error
    assert b.query("load", bytes(1024)).error == ""


@pytest.mark.parametrize(
    ("settings", "error"),
    [
        ({"name": "_serf_list-keys"}, "cannot contain the '_serf_' prefix"),
        ({"name": "_serf_ping", "payload": b"x"}, "cannot contain the '_serf_' prefix"),
        ({"name": "\ud800"}, "is not text"),
        ({"name": "q", "timeout": -1.0}, "lasts 0 to 86400 s, not -1"),
        ({"name": "q", "timeout": float("nan")}, "lasts 0 to 86400 s, not nan"),
        ({"name": "q", "relay_factor": 256}, "the relay factor is 0 to 255, not 256"),
        ({"name": "q", "filters": (TagFilter("role", "("),)}, "tag 'role' is not valid: missing )"),
    ],
)
def test_invalid_query_is_rejected(settings: dict[str, object], error: str) -> None:
    a = Net().add(serf_config("a"))
    outcome = a.query(**settings)  # type: ignore[arg-type]  # settings vary
    assert error in outcome.error
    assert not outcome.may_have_happened


def test_old_protocol_version_rejects_queries() -> None:
    a = Net().add(serf_config("a", protocol_version=3))
    assert a.query("load").error == "Feature not supported"


def test_default_query_timeout_scales_with_cluster_size() -> None:
    net = Net()
    a, *_ = net.pool(10, "lan")
    begin = net.now
    a.query("load")
    # Serf's formula: 0.2 s × 16 × ceil(log10(11)).
    assert net.now - begin == pytest.approx(6.4)
    a.query("load", timeout=0.5)
    assert net.now - begin == pytest.approx(6.9)


def test_response_is_allowed_once_and_only_before_deadline() -> None:
    net = Net()
    a, b = net.pool(2)
    a.query("load", timeout=1.0)
    a.query("load", timeout=5.0)
    late, later = b.announced(QueryReceived)
    assert b.answer(later, bytes(1024)) == "response exceeds limit of 1024 bytes"
    net.run(1.0)
    assert b.answer(late, b"1") == b.answer(later, b"1") == "response is past the deadline"
    net.at(net.now + 0.5, lambda: answer_all([b], "again"))
    assert a.query("again", timeout=1.0).answers == (("b", b"b"),)
    assert "has been answered" in b.answer(b.announced(QueryReceived)[2], b"2")


def test_unanswered_queries_are_evicted() -> None:
    net = Net()
    a = net.add(serf_config("a", waits_max=2 * UNANSWERED_MAX))
    for _ in range(UNANSWERED_MAX + 1):
        a.feed(SendQuery(1, "load", timeout=10.0))
    first, second, *_, last = a.announced(QueryReceived)
    assert "no such query" in a.answer(first, b"")
    assert a.answer(second, b"") == a.answer(last, b"") == ""


def test_concurrent_queries_are_limited() -> None:
    net = Net()
    a = net.add(serf_config("a", waits_max=1))
    a.feed(SendQuery(1, "load", timeout=10.0))
    assert a.query("load").error == "too many queries wait for their answers"


def test_shutdown_finishes_open_queries_and_rejects_new_ones() -> None:
    net = Net()
    a = net.add(serf_config("a"))
    a.feed(SendQuery(99, "load", wants_acks=True, timeout=10.0))
    a.feed(Shutdown())
    (outcome,) = a.announced(QueryFinished)
    assert (outcome.acks, outcome.may_have_happened) == (("a",), True)
    assert outcome.error == "this node was shut down before the time was up"
    error = "this node is shut down"
    (query,) = a.announced(QueryReceived)
    assert a.query("load").error == a.answer(query, b"") == error
    assert a.change_keys(KeyAction.LIST).error == error


# -- incoming queries


class Asker:
    """A node that receives handcrafted queries and records its replies."""

    def __init__(self) -> None:
        self.node = SerfNode(serf_config("n1"), random.Random(1))
        self.node.handle(Start(Address("127.0.0.1", 7946)), 0.0)

    def ask(self, query: Query) -> tuple[list[tuple[Address, SerfMessage]], list[object]]:
        datagram = DatagramReceived(USER + encode_serf(query), Address("127.0.0.2", 7946))
        effects = self.node.handle(datagram, 1.0)
        sent = [
            (effect.to, read_user_message(effect.data))
            for effect in effects
            if isinstance(effect, SendDatagram)
        ]
        return sent, [effect.event for effect in effects if isinstance(effect, Emit)]


def query_of(name: str, **changes: object) -> Query:
    fields: dict[str, object] = {
        "ltime": 5,
        "id": 77,
        "ip": bytes((127, 0, 0, 2)),
        "port": 7946,
        "source_node": "n2",
        "filters": None,
        "flags": 0,
        "relay_factor": 0,
        "timeout_ns": 10**9,
        "name": name,
        "payload": None,
    }
    return Query(**(fields | changes))  # type: ignore[arg-type]  # fields vary


def test_user_queries_reach_application_but_internal_ping_does_not() -> None:
    """serf-45: delivers user queries to the application, but not `_serf_ping`."""
    asked = Asker()
    sent, events = asked.ask(query_of("load", payload=b"x"))
    assert not sent
    assert events == [QueryReceived(5, 77, "load", b"x", 1.0)]
    sent, events = asked.ask(query_of("_serf_ping", id=78, flags=QueryFlag.ACK))
    assert sent == [(Address("127.0.0.2", 7946), QueryResponse(5, 78, "n1", 1))]
    assert not events


def test_conflict_query_is_answered_only_for_other_nodes() -> None:
    """serf-45: does not answer `_serf_conflict` about itself."""
    asked = Asker()
    assert asked.ask(query_of("_serf_conflict", payload=b"n1")) == ([], [])
    ((_, reply),), _ = asked.ask(query_of("_serf_conflict", id=78, payload=b"n2"))
    assert isinstance(reply, QueryResponse)
    assert decode_serf_untrusted(reply.payload or b"") == ConflictResponse(None)


def test_conflict_response_includes_member_address() -> None:
    net = Net()
    a, b = net.pool(2)
    outcome = a.node.members["b"]
    query = encode_serf(query_of("_serf_conflict", ip=bytes((10, 0, 0, 9)), payload=b"b"))
    effects = a.node.handle(DatagramReceived(USER + query, b.address), net.now)
    (data,) = [one.data for one in effects if isinstance(one, SendDatagram)]
    reply = read_user_message(data)
    assert isinstance(reply, QueryResponse)
    found = decode_serf_untrusted(reply.payload or b"")
    assert isinstance(found, ConflictResponse)
    assert found.member is not None
    assert (found.member.ip, found.member.port) == (outcome.ip, outcome.port)
    assert (found.member.protocol_max, found.member.delegate_current) == (5, 4)


@pytest.mark.parametrize(
    "changes",
    [{"ip": None}, {"ip": b"abc"}, {"port": 0}],
    ids=["no address", "half an address", "no port"],
)
def test_query_without_return_address_is_reported(changes: dict[str, object]) -> None:
    sent, events = Asker().ask(query_of("load", flags=QueryFlag.ACK, **changes))
    assert not sent
    assert MessageDropped("query 'load' names no address to answer to") in events


def test_unknown_internal_query_is_reported() -> None:
    assert Asker().ask(query_of("_serf_dance")) == (
        [],
        [MessageDropped("the internal query '_serf_dance' is unknown")],
    )


def test_oversized_relay_is_skipped() -> None:
    net = Net()
    a, b = net.pool(2)

    def answer() -> None:
        assert b.answer(b.announced(QueryReceived)[0], bytes(950)) == ""

    net.at(net.now + 0.5, answer)
    sent: list[bytes] = []
    send = net.send_datagram

    def note(sender: Host, to: Address, data: bytes) -> None:
        sent.append(data)
        send(sender, to, data)

    net.send_datagram = note  # type: ignore[method-assign]
    assert a.query("load", relay_factor=1).answers == (("b", bytes(950)),)
    assert not [data for data in sent if USER + b"\x09" in data]


def test_no_broadcast_query_is_not_rebroadcast() -> None:
    asked = Asker()
    asked.ask(query_of("load", flags=QueryFlag.NO_BROADCAST))
    assert asked.node.stats()["query_queue"] == "0"
    asked.ask(query_of("load", id=78))
    assert asked.node.stats()["query_queue"] == "1"


def test_response_to_unknown_query_is_reported() -> None:
    asked = Asker()
    reply = USER + encode_serf(QueryResponse(1, 2, "n9"))
    (effect,) = asked.node.handle(DatagramReceived(reply, Address("127.0.0.2", 7946)), 1.0)
    assert isinstance(effect, Emit)
    assert effect.event == MessageDropped("a reply of 'n9' to a query that is over or not ours")


def test_relay_is_skipped_with_too_few_members() -> None:
    net = Net()
    a, b = net.pool(2)
    query = encode_serf(
        query_of("load", ip=bytes((10, 0, 0, 9)), flags=QueryFlag.ACK, relay_factor=1)
    )
    effects = a.node.handle(DatagramReceived(USER + query, b.address), net.now)
    sent = {one.to: one.data for one in effects if isinstance(one, SendDatagram)}
    assert set(sent) == {Address("10.0.0.9", 7946), b.address}
    relay = read_user_message(sent[b.address])
    assert isinstance(relay, Relay)
    assert decode_serf_untrusted(relay.inner) == QueryResponse(5, 77, "a", 1)
    more = encode_serf(
        query_of("load", id=78, ip=bytes((10, 0, 0, 9)), flags=QueryFlag.ACK, relay_factor=2)
    )
    effects = a.node.handle(DatagramReceived(USER + more, b.address), net.now)
    assert len([one for one in effects if isinstance(one, SendDatagram)]) == 1
