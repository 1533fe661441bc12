"""Cluster-wide gossip key operations."""

import base64
import random
from base64 import b64decode
from collections.abc import Sequence

import msgspec
import pytest

from swimnomad.base.names import Address
from swimnomad.protocol.serf.events import KeyQueryAnswered, KeysFinished
from swimnomad.protocol.serf.inputs import ChangeKeys, KeyAction
from swimnomad.protocol.serf.keys import WAITING_MAX, list_keys
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.effects import SendDatagram
from swimnomad.protocol.swim.inputs import DatagramReceived, Start
from swimnomad.protocol.wire.encryption import open_untrusted, seal
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.serf_bodies import KeyResponse, QueryResponse
from swimnomad.protocol.wire.serf_messages import decode_serf_untrusted, encode_serf
from tests.protocol.serf.helpers import Host, Net, serf_config
from tests.protocol.serf.test_sent_queries import USER, query_of, read_user_message
from tests.vectors.vector_files import load, wire_bytes

OLD, NEW = bytes(range(32)), bytes(range(32, 48))
INSTALL, USE, REMOVE, LIST = KeyAction.INSTALL, KeyAction.USE, KeyAction.REMOVE, KeyAction.LIST


def text(key: bytes) -> str:
    return base64.b64encode(key).decode()


def test_key_rotation_is_cluster_wide() -> None:
    """serf-47: install/use/remove/list keys work cluster-wide."""
    net = Net()
    a, b, c = hosts = net.pool(3, key=OLD)
    assert a.change_keys(INSTALL, NEW).error == ""
    listed = b.change_keys(LIST)
    assert listed.keys == {text(OLD): 3, text(NEW): 3}
    assert listed.primary_keys == {text(OLD): 3}
    assert c.change_keys(USE, NEW).error == ""
    assert a.change_keys(LIST).primary_keys == {text(NEW): 3}
    assert a.change_keys(REMOVE, OLD).error == ""
    assert a.change_keys(REMOVE, OLD).error == ""  # Already removed.
    assert b.change_keys(LIST).keys == {text(NEW): 3}
    net.run(5)
    assert all(set(host.statuses().values()) == {"alive"} for host in hosts)


def submit(host: Host, *commands: tuple[KeyAction, bytes]) -> None:
    """Pass key commands to a node at the same moment, with operation IDs from 100."""
    for operation, (action, key) in enumerate(commands, 100):
        host.feed(ChangeKeys(operation, action, key))


def finish_times(host: Host) -> list[float]:
    return [time for time, event in host.events if isinstance(event, KeysFinished)]


@pytest.mark.parametrize("seed", range(3))
def test_overlapping_key_commands_run_in_order(seed: int) -> None:
    net = Net(seed)
    a, *_ = hosts = net.pool(3, key=OLD)
    submit(a, (INSTALL, NEW), (LIST, b""), (USE, NEW), (REMOVE, OLD), (LIST, b""))
    net.run(10)
    outcomes = a.announced(KeysFinished)
    assert [(one.operation, one.error) for one in outcomes] == [(n, "") for n in range(100, 105)]
    assert outcomes[1].keys == {text(OLD): 3, text(NEW): 3}
    assert outcomes[4].keys == {text(NEW): 3}
    assert all(set(host.statuses().values()) == {"alive"} for host in hosts)


@pytest.mark.parametrize(
    ("first", "second", "delay"),
    [(INSTALL, USE, 1.6), (INSTALL, LIST, 1.6), (LIST, INSTALL, 1.6), (LIST, LIST, 0.0)],
)
def test_key_command_waits_for_a_timeout_unless_both_are_listings(
    first: KeyAction, second: KeyAction, delay: float
) -> None:
    net = Net()
    a, _, c = net.pool(3, key=OLD)
    c.kill()
    submit(a, (first, NEW), (second, NEW))
    net.run(5)
    earlier, later = finish_times(a)
    assert later - earlier == pytest.approx(delay)


def test_rejected_key_command_does_not_block_the_next() -> None:
    net = Net()
    a, _ = net.pool(2, key=OLD)
    submit(a, (INSTALL, NEW), (INSTALL, bytes(2000)), (USE, NEW))
    net.run(2)
    errors = [outcome.error for outcome in a.announced(KeysFinished)]
    assert errors == ["", "query exceeds limit of 1024 bytes", ""]


def test_number_of_waiting_key_commands_is_limited() -> None:
    a, _ = Net().pool(2, key=OLD)
    submit(a, *[(INSTALL, NEW)] * (WAITING_MAX + 2))
    (refused,) = a.announced(KeysFinished)
    assert refused.operation == 101 + WAITING_MAX
    assert refused.error == "too many key operations are waiting"
    assert not refused.may_have_happened


def test_shutdown_fails_waiting_key_commands_without_running_them() -> None:
    a, _ = Net().pool(2, key=OLD)
    submit(a, (INSTALL, NEW), (USE, NEW), (LIST, b""))
    a.shutdown()
    running, *waiting = a.announced(KeysFinished)
    assert running.may_have_happened
    assert [(one.error, one.may_have_happened) for one in waiting] == [
        ("this node is shut down", False)
    ] * 2
    assert len(a.announced(KeyQueryAnswered)) == 1


def test_key_operation_finishes_once_all_nodes_respond() -> None:
    net = Net()
    a, *_ = net.pool(3, key=OLD)
    begin = net.now
    a.change_keys(LIST)
    assert net.now - begin < 1.0  # The query timeout would be 1.6 s.


@pytest.mark.parametrize(
    ("action", "key", "message"),
    [
        (USE, NEW, "Requested key is not in the keyring"),
        (REMOVE, OLD, "Removing the primary key is not allowed"),
        (INSTALL, b"short", "key size must be 16, 24 or 32 bytes"),
        (INSTALL, b"", "key size must be 16, 24 or 32 bytes"),
    ],
)
def test_invalid_key_operation_fails_on_every_node(
    action: KeyAction, key: bytes, message: str
) -> None:
    a, _ = Net().pool(2, key=OLD)
    outcome = a.change_keys(action, key)
    assert outcome.error == "2/2 nodes reported failure"
    assert outcome.messages == {"a": message, "b": message}
    assert not outcome.may_have_happened


@pytest.mark.parametrize(
    ("action", "message"),
    [
        (LIST, "Keyring is empty (encryption not enabled)"),
        (INSTALL, "No keyring to modify (encryption not enabled)"),
    ],
)
def test_key_operations_fail_without_encryption(action: KeyAction, message: str) -> None:
    a, _ = Net().pool(2)
    outcome = a.change_keys(action, NEW)
    assert outcome.error == "2/2 nodes reported failure"
    assert set(outcome.messages.values()) == {message}


def test_key_operations_require_protocol_with_query_support() -> None:
    a = Net().add(serf_config("a", protocol_version=3), keyring=Keyring(primary=OLD))
    outcome = a.change_keys(INSTALL, NEW)
    assert (outcome.error, outcome.may_have_happened) == ("Feature not supported", False)


def test_unresponsive_node_is_reported_as_missing() -> None:
    net = Net()
    a, b = net.pool(2, key=OLD)
    b.kill()
    outcome = a.change_keys(INSTALL, NEW)
    assert outcome.error == "1/2 nodes reported success"
    assert outcome.may_have_happened


def test_keyring_is_persisted_after_each_change() -> None:
    """serf-30: install appends a key, use makes it the primary, and remove deletes it."""
    kept: list[tuple[bytes, ...]] = []
    problem = ""

    def keep(keys: Sequence[bytes]) -> str:
        kept.append(tuple(keys))
        return problem

    a = Net().add(serf_config("a"), keyring=Keyring(primary=OLD), keep_keys=keep)
    for action, key in ((INSTALL, NEW), (USE, NEW), (REMOVE, OLD)):
        assert a.change_keys(action, key).error == ""
    assert kept == [(OLD, NEW), (NEW, OLD), (NEW,)]
    problem = "the disk is full"
    outcome = a.change_keys(INSTALL, OLD)
    assert (outcome.error, outcome.messages) == ("1/1 nodes reported failure", {"a": problem})
    answered = a.announced(KeyQueryAnswered)
    assert [(event.action, event.error) for event in answered[2:]] == [
        ("remove-key", ""),
        ("install-key", problem),
    ]


def test_list_keys_failure_reason_is_logged() -> None:
    """Operators need the log, because Nomad's responses only count the failures."""
    a = Net().add(serf_config("a"))
    a.change_keys(LIST)
    reasons = [event.error for event in a.announced(KeyQueryAnswered)]
    assert reasons == ["Keyring is empty (encryption not enabled)"]


@pytest.mark.parametrize(
    ("count", "shown"), [(1, 1), (18, 18), (50, 18)], ids=["one", "all that fit", "too many"]
)
def test_key_list_is_truncated_to_response_size_limit(count: int, shown: int) -> None:
    """serf-46: truncates key lists to fit the response limit: 18 of 50 keys of 32 bytes."""
    keys = [text(bytes((number,)) * 32) for number in range(count)]

    def fits(payload: bytes) -> bool:
        return len(encode_serf(QueryResponse(0, 0, "", 0, payload))) <= 1024

    # Omit the primary key, as Serf's own test does.
    response = decode_serf_untrusted(list_keys(keys, "", 1024, fits))
    assert isinstance(response, KeyResponse)
    assert response.keys == tuple(keys[:shown])
    cut = f"truncated key list response, showing first 18 of {count} keys"
    assert response.message == (cut if shown < count else "")


def test_truncated_key_list_is_reported_to_caller() -> None:
    keys = [bytes((number,)) * 32 for number in range(50)]
    a = Net().add(serf_config("a"), keyring=Keyring(keys, primary=keys[0]))
    outcome = a.change_keys(LIST)
    assert outcome.error == ""
    assert list(outcome.keys) == [text(key) for key in keys[:17]]
    assert "showing first 17 of 50 keys" in outcome.messages["a"]


def test_key_query_response_matches_recording() -> None:
    vectors = {vector["name"]: vector for vector in load("gossip-udp")}
    query = vectors["keyring/encrypted.has-crc.serf-query(_serf_list-keys){key-request}/2"]
    answer = vectors["keyring/encrypted.serf-query-response{key-response}/3"]
    listed = answer["decoded"]["inner"]["serf"]["Payload_decoded"]["body"]["Keys"]
    ring = [b64decode(key) for key in listed]
    node = SerfNode(serf_config("c"), random.Random(1), keyring=Keyring(ring, primary=ring[0]))
    node.handle(Start(Address("127.0.1.3", 7946)), 0.0)
    datagram = DatagramReceived(wire_bytes(query), Address("127.0.1.1", 7946))
    (sent,) = [one for one in node.handle(datagram, 1.0) if isinstance(one, SendDatagram)]
    assert sent.to == Address("127.0.1.1", 7946)
    recorded = open_untrusted(ring, wire_bytes(answer))
    assert read_user_message(open_untrusted(ring, sent.data)) == read_user_message(recorded)
    assert open_untrusted(ring, sent.data).endswith(recorded)


@pytest.mark.parametrize("payload", [None, b"", b"\x07", b"\x07\xc1", b"\x00\x80", b"\xff"])
def test_key_query_without_key_fails_cleanly(payload: bytes | None) -> None:
    node = SerfNode(serf_config("n"), random.Random(1), keyring=Keyring(primary=OLD))
    node.handle(Start(Address("127.0.0.1", 7946)), 0.0)
    query = USER + encode_serf(query_of("_serf_install-key", payload=payload))
    datagram = DatagramReceived(seal(OLD, bytes(12), query), Address("127.0.0.2", 7946))
    (data,) = [one.data for one in node.handle(datagram, 1.0) if isinstance(one, SendDatagram)]
    reply = read_user_message(open_untrusted([OLD], data))
    assert isinstance(reply, QueryResponse)
    assert decode_serf_untrusted(reply.payload or b"") == KeyResponse(False)


@pytest.mark.parametrize(
    ("payload", "message"),
    [
        (b"\x06\xc0", "Invalid key query response type"),
        (b"\x08\xc1", "Failed to decode key query response"),
    ],
)
def test_invalid_responses_count_as_failures(payload: bytes, message: str) -> None:
    net = Net()
    a, b = net.pool(2)
    send = net.send_datagram

    def send_nonsense(sender: Host, to: Address, data: bytes) -> None:
        if sender is b and USER + b"\x05" in data:
            reply = read_user_message(data)
            assert isinstance(reply, QueryResponse)
            data = USER + encode_serf(msgspec.structs.replace(reply, payload=payload))
        send(sender, to, data)

    net.send_datagram = send_nonsense  # type: ignore[method-assign]
    outcome = a.change_keys(LIST)
    assert outcome.failures == 2  # The local node also fails, because it has no keys.
    assert message in outcome.messages["b"]
