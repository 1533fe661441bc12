"""The trace's decoder knows every message that real Serf and Consul agents have sent."""

import base64
import json
import random
from pathlib import Path

from hypothesis import given
from hypothesis import strategies as st

from swimnomad.base.names import Address, Stream
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.inputs import DatagramReceived, StreamOpened, StreamReceived
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.swim.tap import Tap, describe_write
from swimnomad.protocol.swim.trace_lines import TraceLine
from swimnomad.protocol.wire.keyring import Keyring
from tests.vectors.test_vectors_streams import is_dialer
from tests.vectors.vector_files import keyring, load, wire_bytes

PEER = Address("10.0.0.1", 7946)
CONSUL = json.loads(Path(__file__).with_name("consul-gossip.json").read_text())
PROBES = {"ping", "indirect-ping", "ack", "nack"}
CLAIMS = {"alive", "suspect", "dead", "push-pull"}
SERF = {"join-intent", "leave-intent", "event", "query", "query-response", "relay"}


def node(keys=None):
    return SwimNode(SwimConfig(name="reader"), random.Random(1), keyring=keys)


def received(tap, step):
    return tap.messages_in(tap.packet_in(step))


def types_of(messages):
    return {message.serf or message.kind for message in messages}


def test_packets_of_the_serf_agent_have_no_unknown_message():
    def recorded(name):
        return [one for one in load(name) if one["origin"] == "serf 0.9.4 agent"]

    messages = []
    for vector in recorded("gossip-udp"):
        messages += received(Tap(node(keyring(vector))), DatagramReceived(wire_bytes(vector), PEER))
    for vector in recorded("gossip-tcp"):
        swim, is_answer = node(keyring(vector)), not is_dialer(vector)
        messages.append(describe_write(swim, wire_bytes(vector), str, is_answer=is_answer))
    assert types_of(messages) == PROBES | CLAIMS | SERF | {"query-ack", "error"}


def test_packets_of_consul_have_no_unknown_message_and_show_no_key():
    swim = node(Keyring(primary=base64.b64decode(CONSUL["key"])))
    messages = []
    for packet in CONSUL["packets"]:
        data = bytes.fromhex(packet["hex"])
        if packet["transport"] == "udp":
            messages += received(Tap(swim), DatagramReceived(data, PEER))
        else:
            messages.append(describe_write(swim, data, str, is_answer=packet["is_answer"]))
    assert types_of(messages) == PROBES | CLAIMS | SERF
    lines = [TraceLine(0, 0, "a", "b", "udp", message) for message in messages]
    shown = "".join(line.text() + line.json() for line in lines)
    assert "query _serf_install-key" in shown
    assert CONSUL["key"] not in shown
    assert CONSUL["installed_key"] not in shown


def test_message_that_arrives_in_pieces_is_described_once():
    vector = next(one for one in load("gossip-tcp") if is_dialer(one))
    tap, stream, data = Tap(node(keyring(vector))), Stream(True, 1), wire_bytes(vector)
    tap.packet_in(StreamOpened(stream, PEER))
    pieces = [data[start : start + 100] for start in range(0, len(data), 100)]
    described = [received(tap, StreamReceived(stream, piece)) for piece in pieces]
    assert [types_of(one) for one in described] == [set()] * (len(pieces) - 1) + [{"push-pull"}]


@given(st.sampled_from([one for one in load("gossip-udp") if not one.get("key")]), st.data())
def test_damaged_packet_gives_printable_lines(vector, data):
    packet = bytearray(wire_bytes(vector))
    packet[data.draw(st.integers(0, len(packet) - 1))] = data.draw(st.integers(0, 255))
    for message in received(Tap(node()), DatagramReceived(bytes(packet), PEER)):
        line = TraceLine(0, 0, "a", "b", "udp", message)
        assert line.text().isprintable()
        assert json.loads(line.json())["kind"] == message.kind
