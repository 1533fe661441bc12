"""`replay CAPTURE --packets`: messages, names, keys, and what is not decoded."""

import base64
import random
from collections import Counter
from pathlib import Path

import pytest

from swimnomad.protocol.wire import dskit
from swimnomad.protocol.wire.dialect import pack
from swimnomad.protocol.wire.messages import Ack, Alive, Ping, UserMessage
from tests.tools.captures.frames import (
    ACK,
    CONSUL,
    DIALER,
    DSKIT,
    FIN,
    KEY,
    SYN,
    A,
    B,
    C,
    decode,
    json_lines,
    packed,
    packet,
    pcap,
    ping,
    state,
    stream,
    tcp,
    udp,
)

REQUEST, ANSWER = stream(state(a=A, b=B)), stream(state(a=A, b=B, c=C), dialer=False)
EXCHANGE = ["a > b tcp push-pull members=2", "b > a tcp push-pull members=3"]


def key_file(*keys):
    Path("keys").write_text("\n".join(base64.b64encode(key).decode() for key in keys))
    return "--key-file", "keys"


def connection(request, answer=b"", dialer=DIALER, listener=B, start=100):
    frames = [tcp(dialer, listener, start, flags=SYN), tcp(listener, dialer, 7, flags=SYN | ACK)]
    frames += [tcp(dialer, listener, start + 1, request), tcp(listener, dialer, 8, answer)]
    return [*frames, tcp(dialer, listener, start + 1 + len(request), flags=FIN | ACK)]


def test_real_consul_capture_is_decoded_completely(command):
    outcome = command("replay", str(CONSUL), "--packets", "--json")
    lines = json_lines(outcome.out)
    assert Counter(line["transport"] for line in lines)["udp"] == 237
    assert {(line["read_at"], line["problem"]) for line in lines} == {(None, None)}
    assert {line["sender"] for line in lines if line["transport"] == "udp"} == {"c1", "c2", "c3"}
    assert {line["subject"] for line in lines if line["kind"] in ("suspect", "dead")} == {"c3"}
    assert "push-pull" in {line["kind"] for line in lines}
    assert len(outcome.err.splitlines()) == 1


def test_real_dskit_capture_is_decoded_completely(command):
    outcome = command("replay", str(DSKIT), "--packets", "--json")
    lines = json_lines(outcome.out)
    assert {(line["transport"], line["problem"]) for line in lines} == {("tcp", None)}
    assert {line["sender"][:3] for line in lines} == {"n1-", "n2-", "n3-"}
    assert {"ping", "ack", "suspect", "push-pull", "user"} <= {line["kind"] for line in lines}
    assert len(outcome.err.splitlines()) == 1


def test_filters_select_nodes_and_a_period(command):
    options = "--json", "--packet-nodes", "c3", "--packet-period", "1s..3s"
    everything = json_lines(command("replay", str(CONSUL), "--packets", "--json").out)
    wanted = [
        line
        for line in everything
        if 1 <= line["time"] <= 3 and "c3" in (line["sender"], line["receiver"])
    ]
    assert wanted
    assert json_lines(command("replay", str(CONSUL), *options).out) == wanted


def test_name_from_a_later_packet_applies_until_another_member_uses_the_address(command):
    stale = packet(Alive("old", 1, packed(A[0]), A[1], None, None))
    frames = [
        udp(A, B, packet(Ack(5))),
        udp(A, B, ping(source="old")),
        udp(A, B, ping(2, source="new")),
    ]
    frames += [udp(B, A, stale), udp(B, A, ping(3, "old", "b"))]
    assert decode(command, pcap(frames))[0] == [
        "old > b udp ack seq=5",
        "old > b udp ping seq=1",
        "new > b udp ping seq=2",
        "b > new udp alive old incarnation=1 address=10.0.0.1:7946",
        "b > new udp ping old seq=3",
    ]


@pytest.mark.parametrize(
    ("members", "dialer", "expected"),
    [
        ({"a": A, "a.dc1": (A[0], 8302), "b": B}, A[0], "a"),
        ({"a": (A[0], 5000), "b": B}, A[0], "a"),
        ({"a": A, "other": (A[0], 7947), "b": B}, A[0], "10.0.0.1:40000"),
        ({"a": A, "b": B}, B[0], "10.0.0.2:40000"),
        ({"a": ("127.0.0.1", 7946), "b": B}, "127.0.0.1", "127.0.0.1:40000"),
    ],
)
def test_connection_is_attributed_only_to_the_one_agent_on_its_host(
    command, members, dialer, expected
):
    frames = connection(stream(state(**members)), dialer=(dialer, 40000))
    assert decode(command, pcap(frames))[0] == [
        f"{expected} > b tcp push-pull members={len(members)}"
    ]


def test_ping_over_tcp_names_its_sender(command):
    frames = connection(stream(Ping(4, "b", source_node="a")), stream(Ack(4), dialer=False))
    assert decode(command, pcap(frames)) == (["a > b tcp ping seq=4", "b > a tcp ack seq=4"], [])


@pytest.mark.parametrize("seed", range(5))
def test_reordered_repeated_and_overlapping_segments_give_one_message(command, seed):
    start = 2**32 - 30  # The sequence numbers wrap around.
    pieces = [tcp(DIALER, B, start + 1 + n, REQUEST[n : n + 13]) for n in range(0, len(REQUEST), 9)]
    pieces = random.Random(seed).sample(pieces * 2, 2 * len(pieces))
    frames = connection(b"", ANSWER, start=start)
    assert decode(command, pcap([*frames[:2], *pieces, frames[3]])) == (EXCHANGE, [])


def test_reused_port_starts_another_connection(command):
    frames = connection(REQUEST, ANSWER) + connection(REQUEST, start=9000)
    assert decode(command, pcap(frames))[0] == [*EXCHANGE, EXCHANGE[0]]


def test_dskit_packets_and_streams_are_decoded(command):
    framed = dskit.frame_packet("10.0.0.9:7946", ping(source="behind-nat", label="blue"))
    frames = connection(framed) + connection(dskit.STREAM + REQUEST, ANSWER, (A[0], 40001))
    assert decode(command, pcap(frames)) == (["behind-nat > b tcp ping seq=1", *EXCHANGE], [])


@pytest.mark.parametrize("options", [("--packets",), ("--node", "node-1")])
def test_key_file_is_refused_for_a_journal(command, options):
    Path("journal").write_text('{"journal":7}\n')
    outcome = command("replay", "journal", *options, *key_file(KEY))
    assert outcome.status == 2
    assert "--key-file requires a capture" in outcome.err


def test_keys_decrypt_any_label_beside_plain_traffic(command):
    frames = [udp(A, B, ping(key=KEY, label="blue")), udp(A, B, ping(2))]
    frames += connection(stream(state(a=A, b=B), KEY, "red"), stream(Ack(1), KEY, "red", False))
    lines = ["a > b udp ping seq=1", "a > b udp ping seq=2", EXCHANGE[0], "b > a tcp ack seq=1"]
    # The answer is authenticated with the label of its request.
    assert decode(command, pcap(frames), *key_file(bytes(32), KEY)) == (lines, [])


@pytest.mark.parametrize(
    ("keys", "note"),
    [
        ((), "encrypted, and no key was given; pass it with --key-file"),
        ((bytes(16),), "encrypted with another key; put all keys of the pool into --key-file"),
    ],
)
def test_encrypted_traffic_is_never_mistaken_for_a_message(command, keys, note):
    # After the version byte, some of these nonces are valid bodies of an indirect ping.
    frames = [udp(A, B, ping(key=KEY, nonce=bytes([n]) + bytes(11))) for n in range(256)]
    frames += connection(stream(state(a=A), KEY))
    lines, notes = decode(command, pcap(frames), *(key_file(*keys) if keys else ()))
    assert {line.split()[4] for line in lines} == {"undecodable"}
    assert notes == [f"could not decode 257 packets: {note}"]


SNAPPY = b"\x09" + pack({"Algo": 1, "Buf": b"data"})


@pytest.mark.parametrize(
    ("data", "note"),
    [
        (
            pcap([udp(A, B, ping()), *connection(REQUEST)], snap_length=50),
            "2 packets: cut by the snap length; capture with tcpdump -s 0",
        ),
        (
            pcap(connection(REQUEST[:-1])),
            "1 packet: a part of the TCP message is not in the capture",
        ),
        (
            pcap([tcp(DIALER, B, 50, b"the rest")]),
            "1 packet: the start of the connection is not in the capture",
        ),
        (pcap(connection(b"\x16\x03\x01", b"\x16\x03\x03")), "2 packets: the connection uses TLS"),
        (
            pcap([udp(A, B, SNAPPY), *connection(SNAPPY)]),
            "2 packets: only LZW compression is supported, not Snappy",
        ),
        (pcap([udp(A, B, ping()[:-1] + b"!"), udp(A, B, b"")]), "2 packets: not a valid message"),
    ],
    ids=["snap length", "unfinished", "no start", "TLS", "Snappy", "malformed"],
)
def test_each_undecodable_packet_has_its_reason(command, data, note):
    lines, notes = decode(command, data)
    assert notes == [f"could not decode {note}"]
    reason = note.partition(": ")[2].partition(";")[0]
    assert len(lines) == int(note[0])
    assert all("undecodable bytes=" in line and reason in line for line in lines)


def test_gossip_is_recognized_on_any_port_and_other_programs_are_listed(command):
    here, there = (A[0], 5000), (B[0], 6000)
    dns = udp(DIALER, (B[0], 53), b"\x08\x15 looks like a user message")
    rpc = connection(b"\x00" + pack({"ServiceMethod": "Status.Ping"}), listener=(B[0], 8300))
    frames = [
        udp(here, there, packet(UserMessage(b"\xffdata"))),
        udp(here, there, ping()),
        dns,
        *rpc,
    ]
    assert decode(command, pcap(frames)) == (
        ["a > b udp user bytes=5", "a > b udp ping seq=1"],
        ["ignored the traffic on 53/udp and 8300/tcp, in which no gossip was recognized"],
    )


@pytest.mark.parametrize("head", [b"\x08", b"\x03\x80", b"\x01\0\0\x01", b"\x02\x81"])
def test_packet_that_only_quotes_gossip_gives_no_line(command, head):
    frames = [udp(DIALER, (B[0], 6343), head + udp(A, B, ping()))]
    lines, notes = decode(command, pcap(frames))
    assert lines == []
    assert notes[-1].startswith("ignored the traffic on 6343/udp, in which no gossip")


@pytest.mark.parametrize("middle", [b"\x00\x80", b"\x02\x80", b"\x16\x03"])
def test_middle_of_a_connection_is_not_taken_for_a_message(command, middle):
    lines, _ = decode(command, pcap([udp(A, B, ping()), tcp(DIALER, B, 50, middle)]))
    assert lines[1].endswith("the start of the connection is not in the capture")


def test_default_port_does_not_make_another_program_a_member(command):
    frames = [udp(A, B, b"\x08\x15 looks like a user message")]
    frames += connection(b"\x00" + pack({"ServiceMethod": "Status.Ping"}))
    lines, notes = decode(command, pcap(frames))
    assert lines == []
    assert notes[-1].startswith("ignored the traffic on 7946/udp and 7946/tcp, in which no gossip")


def test_control_characters_in_a_name_are_quoted(command):
    lines, _ = decode(command, pcap([udp(A, B, ping(source="\x1b[2J"))]))
    assert lines == ['"\\u001b[2J" > b udp ping seq=1']
