"""Streaming calls: the handshake, the request and the response frames."""

import pytest

from swimnomad.errors import MalformedMessage
from swimnomad.live.rpc.failures import unknown_streaming_method
from swimnomad.live.rpc.streaming import (
    HANDSHAKE_BYTES_MAX,
    ClientHandshake,
    HandshakeAnswered,
    MethodAsked,
    RpcRequestReceived,
    ServerHandshake,
    StreamFailure,
    StreamPayload,
    WrapperReader,
    encode_wrapper,
)

# Bytes as encoded by HashiCorp's library.
HEADER = bytes.fromhex("81a64d6574686f64ad4167656e742e4d6f6e69746f72")
YES = bytes.fromhex("81a54572726f72a0")
HEARTBEAT = bytes.fromhex("82a54572726f72c0a75061796c6f6164a27b7d")
REQUEST = b"\x81\xa8LogLevel\xa4INFO"
FAILURE = bytes.fromhex("82a54572726f7282a4436f6465d10190a74d657373616765a178a75061796c6f6164c0")


def test_wire_format_matches_specification() -> None:
    assert ClientHandshake().header("Agent.Monitor") == HEADER
    assert ServerHandshake().accept() == YES
    assert encode_wrapper(StreamPayload(b"{}")) == HEARTBEAT
    assert encode_wrapper(StreamFailure(400, "x")) == FAILURE
    assert WrapperReader().receive(HEARTBEAT + FAILURE) == [
        StreamPayload(b"{}"),
        StreamFailure(400, "x"),
    ]


def test_callee_accepts_fragmented_header_and_request() -> None:
    data = HEADER + REQUEST
    expected = [MethodAsked("Agent.Monitor"), RpcRequestReceived(REQUEST)]
    for cut in range(len(data) + 1):
        callee = ServerHandshake()
        assert callee.receive(data[:cut]) + callee.receive(data[cut:]) == expected, cut
        assert callee.receive(b"anything") == []


def test_bytes_after_request_are_ignored() -> None:
    assert len(ServerHandshake().receive(HEADER + REQUEST + REQUEST)) == 2
    assert len(ServerHandshake().receive(HEADER + REQUEST + b"\xc1")) == 2


def test_header_is_delivered_despite_trailing_garbage() -> None:
    callee = ServerHandshake()
    assert callee.receive(HEADER + b"\xc1") == [MethodAsked("Agent.Monitor")]
    with pytest.raises(MalformedMessage):
        callee.receive(b"")


def test_large_wrapper_may_arrive_with_handshake_reply() -> None:
    wrapper = encode_wrapper(StreamPayload(bytes(2 * HANDSHAKE_BYTES_MAX)))
    assert ClientHandshake().receive(YES + wrapper) == HandshakeAnswered("", wrapper)


@pytest.mark.parametrize("cut", range(len(YES) + 1))
def test_caller_forwards_bytes_after_handshake_reply(cut: int) -> None:
    caller = ClientHandshake()
    data = YES + HEARTBEAT[:5]
    answers = [answer for part in (data[:cut], data[cut:]) if (answer := caller.receive(part))]
    if cut == len(YES):
        answers = answers[:1]
        assert answers == [HandshakeAnswered("", b"")]
    else:
        assert answers == [HandshakeAnswered("", HEARTBEAT[:5])]


def test_handshake_rejection_is_reported() -> None:
    text = unknown_streaming_method("Nope.Nope")
    refusal = ServerHandshake().refuse(text)
    assert ClientHandshake().receive(refusal) == HandshakeAnswered(
        'Unknown rpc method: "Nope.Nope"', b""
    )
    answer = ClientHandshake().receive(ServerHandshake().refuse(""))
    assert answer is not None
    assert answer.error


@pytest.mark.parametrize(
    "wrapper",
    [
        StreamPayload(None),
        StreamPayload(b""),
        StreamPayload(bytes(range(256)) * 300),
        StreamFailure(None, "ACL token not found"),
        StreamFailure(500, 'RPC Error:: 404,Unknown node "x"'),
    ],
)
def test_wrappers_round_trip(wrapper: StreamPayload | StreamFailure) -> None:
    assert WrapperReader().receive(encode_wrapper(wrapper)) == [wrapper]


def test_error_wrapper_ends_the_stream() -> None:
    reader = WrapperReader()
    assert reader.receive(FAILURE + HEARTBEAT) == [StreamFailure(400, "x")]
    assert reader.receive(HEARTBEAT) == []
    for garbage in (b"\xc1", b"\xa1x"):
        reader = WrapperReader()
        assert reader.receive(HEARTBEAT + garbage) == [StreamPayload(b"{}")]
        with pytest.raises(MalformedMessage):
            reader.receive(b"")


def test_malformed_input_is_rejected() -> None:
    for data in (b"\x07", b"\xc1", b"\x81\xa6Method\x07"):
        with pytest.raises(MalformedMessage):
            ServerHandshake().receive(data)
    for data in (b"\xa1x", b"\x81\xa5Error\x07"):
        with pytest.raises(MalformedMessage):
            ClientHandshake().receive(data)
    for data in (b"\x81\xa5Error\xa1x", b"\x81\xa7Payload\x07"):
        with pytest.raises(MalformedMessage):
            WrapperReader().receive(data)


def test_message_limits_are_enforced() -> None:
    long = b"\x81\xa6Method\xdb" + HANDSHAKE_BYTES_MAX.to_bytes(4, "big")
    with pytest.raises(MalformedMessage):
        ServerHandshake().receive(long + bytes(HANDSHAKE_BYTES_MAX))
    with pytest.raises(MalformedMessage):
        ClientHandshake().receive(long)
    with pytest.raises(MalformedMessage):
        WrapperReader(100).receive(b"\x81\xa7Payload\xda\x00\x80")
