"""The acceptor's handling of in-memory connections, in virtual time."""

from collections.abc import Iterator

import pytest
import trio
from trio.testing import MockClock, lockstep_stream_pair, wait_all_tasks_blocked

from swimnomad.base.names import Address
from swimnomad.live.rpc.caller import SessionCaller
from swimnomad.live.rpc.failures import RpcFailed
from swimnomad.live.rpc.limits import RpcLimits
from swimnomad.live.rpc.listener import Acceptor
from swimnomad.live.rpc.mux import MuxSession
from swimnomad.live.rpc.service import Peer
from swimnomad.live.rpc.serving import RpcServer
from swimnomad.live.rpc.streaming import (
    ClientHandshake,
    StreamFailure,
    StreamPayload,
    WrapperReader,
)
from swimnomad.live.rpc.yamux.frames import SYN
from swimnomad.live.rpc.yamux.session import YamuxRole
from tests.live.rpc.rpc_support import (
    REMOTE,
    FakeService,
    RawClient,
    RecordingLog,
    acceptor_harness,
    ack,
    data,
    fin,
    plain_acceptor,
    request_bytes,
    response_bytes,
    rst,
    session_pair,
    syn,
)


@pytest.fixture
def service() -> FakeService:
    return FakeService()


@pytest.fixture
def log() -> RecordingLog:
    return RecordingLog()


@pytest.fixture
def acceptor(service: FakeService, log: RecordingLog) -> Iterator[Acceptor]:
    acceptor = plain_acceptor(service, log)
    yield acceptor
    assert acceptor.open_count == 0
    assert acceptor.handshakes == 0
    assert acceptor._server.unfinished_bytes == 0


# --- the first byte -------------------------------------------------------------------------------


@pytest.mark.parametrize("first", [0x00, 0x07, 0x47, 0xFF])
async def test_unknown_first_byte_closes_the_connection(
    first: int, acceptor: Acceptor, log: RecordingLog
) -> None:
    """rpc-4"""
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        await raw_client.send(bytes((first, 0x80)))
        assert await raw_client.rest() == b""
    assert log.lines[0][:2] == ("error", "unrecognized RPC byte")
    assert log.lines[0].pairs["byte"] == first


async def test_silent_connection_is_closed_after_handshake_timeout(
    acceptor: Acceptor, log: RecordingLog, autojump_clock: MockClock
) -> None:
    """rpc-5"""
    async with acceptor_harness(acceptor) as gate:
        begin = trio.current_time()
        raw_client = gate.visit()
        assert acceptor.handshakes == 1
        assert await raw_client.rest() == b""
        assert trio.current_time() - begin == pytest.approx(5)
    assert log.messages == ["failed to read first RPC byte"]
    assert str(log.lines[0].pairs["error"]).endswith("i/o timeout")


async def test_zero_disables_handshake_timeout(
    service: FakeService, autojump_clock: MockClock
) -> None:
    """rpc-5"""
    async with acceptor_harness(
        plain_acceptor(service, limits=RpcLimits(handshake_timeout=0))
    ) as gate:
        raw_client = gate.visit()
        await trio.sleep(80_000)
        await raw_client.send(b"\x01" + request_bytes("Status.Ping"))
        assert await raw_client.take(40)


async def test_immediately_closed_connection_is_not_logged(
    acceptor: Acceptor, log: RecordingLog
) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        await raw_client.stream.aclose()
        await wait_all_tasks_blocked()
        assert acceptor.open_count == 0
    assert log.lines == []


async def test_tls_byte_on_plaintext_server_closes_the_connection(
    acceptor: Acceptor, log: RecordingLog
) -> None:
    """rpc-9"""
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        await raw_client.send(b"\x04\x16\x03\x01")
        assert await raw_client.rest() == b""
    assert log.messages == ["TLS connection attempted, server not configured for TLS"]
    assert log.lines[0].level == "warn"


async def test_raft_connections_are_routed_to_raft_handler(service: FakeService) -> None:
    seen: list[tuple[bytes | bytearray, Address]] = []

    async def raft(stream: trio.abc.Stream, remote: Address) -> None:
        seen.append((await stream.receive_some(), remote))
        await stream.send_all(b"vote")

    async with acceptor_harness(Acceptor(RpcServer(service), raft=raft)) as gate:
        raw_client = gate.visit()
        await raw_client.send(b"\x02term")
        assert await raw_client.rest() == b"vote"
    assert seen == [(b"term", REMOTE)]


async def test_raft_connections_without_a_handler_are_closed(
    acceptor: Acceptor, log: RecordingLog
) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        await raw_client.send(b"\x02term")
        assert await raw_client.rest() == b""
    assert log.lines[0].level == "warn"


# --- calls on a plain connection ------------------------------------------------------------------


async def test_pipelined_requests_are_answered_in_order(acceptor: Acceptor) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        requests = [request_bytes("Status.Echo", number, bytes((number,))) for number in range(9)]
        await raw_client.send(b"\x01", *requests)
        for number in range(9):
            answer = response_bytes("Status.Echo", number, bytes((number,)))
            assert await raw_client.take(len(answer)) == answer


async def test_request_can_arrive_byte_by_byte(acceptor: Acceptor) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        for byte in b"\x01" + request_bytes("Status.Ping"):
            await raw_client.send(bytes((byte,)))
            await wait_all_tasks_blocked()
        answer = response_bytes("Status.Ping")
        assert await raw_client.take(len(answer)) == answer


@pytest.mark.parametrize(
    ("method", "error"),
    [
        ("Status.Nope", "rpc: can't find method Status.Nope"),
        ("Nope.Nope", "rpc: can't find service Nope.Nope"),
        ("garbage", "rpc: service/method request ill-formed: garbage"),
        ("Status.Bad", "msgpack decode error [pos 32]: wrong"),
    ],
)
async def test_fatal_errors_are_sent_before_closing_the_connection(
    method: str, error: str, acceptor: Acceptor, log: RecordingLog
) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        await raw_client.send(b"\x01", request_bytes(method), request_bytes("Status.Ping", 2))
        assert await raw_client.rest() == response_bytes(method, error=error)
    assert log.messages == ["RPC error"]


@pytest.mark.parametrize(
    ("method", "error"),
    [
        ("Status.Fail", "No cluster leader"),
        ("Status.Coded", "RPC Error:: 404,No path to node"),
        ("Status.Crash", "internal error"),
    ],
)
async def test_method_errors_leave_connection_usable(
    method: str, error: str, acceptor: Acceptor
) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        await raw_client.send(b"\x01", request_bytes(method))
        answer = response_bytes(method, error=error)
        assert await raw_client.take(len(answer)) == answer
        await raw_client.send(request_bytes("Status.Ping", 2))
        answer = response_bytes("Status.Ping", 2)
        assert await raw_client.take(len(answer)) == answer


async def test_garbage_closes_connection_silently(acceptor: Acceptor, log: RecordingLog) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        await raw_client.send(b"\x01", request_bytes("Status.Ping"), b"\xc1\xc1")
        assert await raw_client.rest() == response_bytes("Status.Ping")
    assert log.messages == ["RPC error"]


async def test_server_closes_connection_on_client_eof(acceptor: Acceptor) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        await raw_client.send(b"\x01", request_bytes("Status.Ping"))
        assert isinstance(raw_client.stream, trio.StapledStream)
        await raw_client.stream.send_eof()
        assert await raw_client.rest() == response_bytes("Status.Ping")


async def test_incomplete_request_times_out(acceptor: Acceptor, autojump_clock: MockClock) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        begin = trio.current_time()
        await raw_client.send(b"\x01", request_bytes("Status.Ping")[:-1])
        assert await raw_client.rest() == b""
        assert trio.current_time() - begin == pytest.approx(60)


async def test_connection_may_idle_between_requests(
    acceptor: Acceptor, autojump_clock: MockClock
) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        answer = response_bytes("Status.Ping")
        await raw_client.send(b"\x01", request_bytes("Status.Ping"))
        for _ in range(3):
            assert await raw_client.take(len(answer)) == answer
            await trio.sleep(80_000)
            await raw_client.send(request_bytes("Status.Ping"))


async def test_unread_reply_closes_the_connection(
    acceptor: Acceptor, autojump_clock: MockClock
) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit(pair=lockstep_stream_pair())
        await raw_client.send(b"\x01", request_bytes("Status.Ping"))
        begin = trio.current_time()
        while acceptor.open_count:  # noqa: ASYNC110 - virtual time
            await trio.sleep(1)
        assert 59 <= trio.current_time() - begin <= 62


async def test_half_closed_caller_gets_reply_within_grace_period(
    service: FakeService, acceptor: Acceptor, autojump_clock: MockClock
) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        await raw_client.send(b"\x01", request_bytes("Status.Wait"))
        assert isinstance(raw_client.stream, trio.StapledStream)
        await raw_client.stream.send_eof()
        await trio.sleep(4)
        service.gate.set()
        assert await raw_client.rest() == response_bytes("Status.Wait")
    assert service.cancelled == []


async def test_call_is_cancelled_when_caller_disconnects(
    service: FakeService, acceptor: Acceptor, autojump_clock: MockClock
) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        await raw_client.send(b"\x01", request_bytes("Status.Wait"))
        await service.until_waiting(1)
        begin = trio.current_time()
        await raw_client.stream.aclose()
        await service.until_waiting(0)
        assert trio.current_time() - begin <= 5
    assert service.cancelled == ["Status.Wait"]


async def test_partial_request_limit_is_shared_across_connections(
    service: FakeService, log: RecordingLog
) -> None:
    limits = RpcLimits(unfinished_bytes_max=100_000)
    acceptor = plain_acceptor(service, log, limits)
    async with acceptor_harness(acceptor) as gate:
        visitors = [gate.visit() for _ in range(5)]
        for raw_client in visitors:
            half = request_bytes("Status.Echo", 1, b"\xdb\x00\x01\x00\x00")
            await raw_client.send(b"\x01", half, bytes(24_000))
            await wait_all_tasks_blocked()
        assert log.messages == ["RPC error"]
        await visitors[0].send(bytes(65_536 - 24_000))
        assert await visitors[0].take(65_536)
        assert acceptor._server.unfinished_bytes < 80_000
        assert await visitors[4].rest() == b""


async def test_oversized_message_closes_the_connection(service: FakeService) -> None:
    acceptor = plain_acceptor(service, limits=RpcLimits(message_bytes_max=1000))
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        await raw_client.send(
            b"\x01", request_bytes("Status.Echo", 1, b"\xdb\x7f\xff\xff\xff"), bytes(999)
        )
        assert await raw_client.rest() == b""
    assert service.calls == []


# --- streaming on a plain connection --------------------------------------------------------------


async def shake_hands(raw_client: RawClient, method: str, request: bytes = b"\x80") -> None:
    await raw_client.send(b"\x05", ClientHandshake().header(method))
    assert await raw_client.take(8) == b"\x81\xa5Error\xa0"
    await raw_client.send(request)


async def test_streaming_call_sends_wrappers(acceptor: Acceptor, service: FakeService) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        await shake_hands(raw_client, "Agent.Monitor", b"\x81\xa1x\x01")
        wrappers = WrapperReader().receive(await raw_client.rest())
        payloads = [b"{}", None, b"\x81\xa1x\x01"]
        assert wrappers == [StreamPayload(payload) for payload in payloads]
    assert service.streaming_peers == [Peer(REMOTE)]


async def test_unknown_streaming_method_is_rejected(acceptor: Acceptor, log: RecordingLog) -> None:
    """rpc-2"""
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        await raw_client.send(b"\x05", ClientHandshake().header("Nope.Nope"))
        assert await raw_client.rest() == b'\x81\xa5Error\xbfUnknown rpc method: "Nope.Nope"'
    assert log.messages == ["streaming RPC error"]


@pytest.mark.parametrize(
    ("method", "failure"),
    [
        ("Agent.Refuse", StreamFailure(400, "Unknown log level")),
        ("Agent.Crash", StreamFailure(500, "internal error")),
    ],
)
async def test_streaming_method_error_is_sent_to_caller(
    method: str, failure: StreamFailure, acceptor: Acceptor
) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        await shake_hands(raw_client, method)
        assert WrapperReader().receive(await raw_client.rest()) == [failure]


async def test_streaming_call_ends_when_caller_disconnects(
    acceptor: Acceptor, service: FakeService
) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        await shake_hands(raw_client, "Agent.Wait")
        await service.until_waiting(1)
        assert isinstance(raw_client.stream, trio.StapledStream)
        await raw_client.stream.send_eof()
        assert await raw_client.rest() == b""
    assert service.cancelled == ["stream"]


@pytest.mark.parametrize(
    "sent",
    [
        b"",
        b"\x81",
        ClientHandshake().header("Agent.Wait"),
        ClientHandshake().header("Agent.Wait") + b"\x81",
    ],
)
async def test_incomplete_streaming_handshake_times_out(
    sent: bytes, acceptor: Acceptor, service: FakeService, autojump_clock: MockClock
) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        await raw_client.send(b"\x05", sent)
        begin = trio.current_time()
        await raw_client.rest()
        assert trio.current_time() - begin == pytest.approx(60)
    assert service.waiting == 0


async def test_unread_stream_is_closed(
    acceptor: Acceptor, service: FakeService, autojump_clock: MockClock
) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit(pair=lockstep_stream_pair())
        await raw_client.send(b"\x05", ClientHandshake().header("Agent.Flood"))
        await raw_client.take(8)
        await raw_client.send(b"\x80")
        await service.until_waiting(0 if service.waiting else 1)
        while acceptor.open_count:  # noqa: ASYNC110 - virtual time
            await trio.sleep(10)
    assert service.cancelled == ["flood stalled"]


# --- sessions -------------------------------------------------------------------------------------


async def test_call_works_on_each_session_type(acceptor: Acceptor, service: FakeService) -> None:
    """rpc-2, rpc-3"""
    async with acceptor_harness(acceptor) as gate:
        for kind, prefix in ((b"\x03", b""), (b"\x06", b"\x01")):
            raw_client = gate.visit()
            await raw_client.send(kind, syn(), data(prefix + request_bytes("Status.Ping")))
            answer = ack() + data(response_bytes("Status.Ping"))
            assert await raw_client.take(len(answer)) == answer
            await raw_client.send(fin())
            assert await raw_client.take(12) == fin()
    assert all(call[2].session is not None for call in service.calls)


async def test_slow_call_does_not_block_other_streams(
    acceptor: Acceptor, service: FakeService
) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        slow, quick = request_bytes("Status.Wait"), request_bytes("Status.Ping", 2)
        await raw_client.send(b"\x06", data(b"\x01" + slow, 1, SYN), data(b"\x01" + quick, 3, SYN))
        answer = data(response_bytes("Status.Ping", 2), 3)
        while answer not in (received := await raw_client.take(24 + len(answer))):
            await raw_client.send(b"")
        assert ack(1) in received
        service.gate.set()
        answer = data(response_bytes("Status.Wait"))
        assert await raw_client.take(len(answer)) == answer


@pytest.mark.parametrize(
    ("sent", "line"),
    [
        (data(b"\x09", 1, SYN), "multiplex_v2 unrecognized first RPC byte"),
        (data(b"\x02", 1, SYN), "multiplex_v2 unrecognized first RPC byte"),
        (syn() + fin(), None),
        (syn() + rst(), None),
        (b"\x01" + bytes(11), "multiplex_v2 conn accept failed"),
        (syn() + syn(), "multiplex_v2 conn accept failed"),
    ],
)
async def test_protocol_errors_end_the_session(
    sent: bytes, line: str | None, acceptor: Acceptor, log: RecordingLog, service: FakeService
) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        # A pending call ends with the session.
        await raw_client.send(b"\x06", data(b"\x01" + request_bytes("Status.Wait"), 7, SYN))
        await service.until_waiting(1)
        await raw_client.send(sent)
        received = await raw_client.rest()
        assert received.startswith(ack(7))
        await wait_all_tasks_blocked()
        assert acceptor.open_count == 0
    assert log.messages == ([] if line is None else [line])
    assert service.cancelled == ["Status.Wait"]


async def test_stream_without_type_byte_blocks_only_later_streams(
    acceptor: Acceptor, service: FakeService
) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        request = data(b"\x01" + request_bytes("Status.Ping"), 1, SYN)
        answer = ack(1) + data(response_bytes("Status.Ping"), 1)
        await raw_client.send(b"\x06", request)
        assert await raw_client.take(len(answer)) == answer
        await raw_client.send(syn(3), data(b"\x01" + request_bytes("Status.Ping"), 5, SYN))
        assert await raw_client.take(12) == ack(3)
        await raw_client.send(data(request_bytes("Status.Ping", 2)))
        answer = data(response_bytes("Status.Ping", 2))
        assert await raw_client.take(len(answer)) == answer
        await wait_all_tasks_blocked()
        assert len(service.calls) == 2
        await raw_client.send(data(b"\x01", 3))
        answer = ack(5) + data(response_bytes("Status.Ping"), 5)
        assert await raw_client.take(len(answer)) == answer


async def test_reset_cancels_only_its_own_call(
    acceptor: Acceptor, service: FakeService, autojump_clock: MockClock
) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        wait = b"\x01" + request_bytes("Status.Wait")
        await raw_client.send(b"\x06", data(wait, 1, SYN), data(wait, 3, SYN), data(wait, 5, SYN))
        await service.until_waiting(3)
        begin = trio.current_time()
        await raw_client.send(rst(3))
        await service.until_waiting(2)
        assert trio.current_time() == begin
        await raw_client.send(fin(5))
        await service.until_waiting(1)
        assert trio.current_time() - begin == pytest.approx(5)
        service.gate.set()
        received = await raw_client.take(48 + len(data(response_bytes("Status.Wait"))))
        assert received == ack(1) + ack(3) + ack(5) + fin(5) + data(response_bytes("Status.Wait"))


async def test_stream_errors_do_not_affect_other_streams(acceptor: Acceptor) -> None:
    async with acceptor_harness(acceptor) as gate:
        raw_client = gate.visit()
        await raw_client.send(b"\x06", data(b"\x01\xc1", 1, SYN))
        assert await raw_client.take(24) == ack(1) + fin(1)
        await raw_client.send(data(b"\x05\xc1", 3, SYN))
        assert await raw_client.take(24) == ack(3) + fin(3)
        await raw_client.send(data(b"\x01" + request_bytes("Status.Ping"), 5, SYN))
        answer = ack(5) + data(response_bytes("Status.Ping"), 5)
        assert await raw_client.take(len(answer)) == answer


async def test_unread_stream_is_reset_and_session_continues(
    service: FakeService, autojump_clock: MockClock
) -> None:
    acceptor = plain_acceptor(service)
    async with acceptor_harness(acceptor) as gate, trio.open_nursery() as nursery:
        raw_client = gate.visit()
        await raw_client.send(b"\x06")
        session = MuxSession(raw_client.stream, YamuxRole.DIALLER)
        nursery.start_soon(session.run)
        flood = await session.open()
        await flood.send_all(b"\x05" + ClientHandshake().header("Agent.Flood") + b"\x80")
        caller = SessionCaller(session, iter(range(1, 100)))
        for _ in range(10):
            assert await caller.call(await caller.line(), "Status.Echo", b"\x01") == b"\x01"
            await trio.sleep(10)
        assert service.cancelled == ["flood stalled"]
        with pytest.raises(trio.BrokenResourceError):
            await flood.receive_some()
        session.end()


# --- reverse RPC ----------------------------------------------------------------------------------


async def test_server_can_make_reverse_calls_over_session() -> None:
    """rpc-31"""
    ours, theirs = FakeService(), FakeService()
    async with session_pair() as (dialler, acceptor), trio.open_nursery() as nursery:
        server = RpcServer(theirs)
        nursery.start_soon(server.serve_called_back, dialler, Peer(REMOTE, dialler))
        caller = SessionCaller(acceptor, iter(range(1, 100)), idle_streams=0)
        assert await caller.call(await caller.line(), "Status.Echo", b"\x05") == b"\x05"
        with pytest.raises(RpcFailed, match="No cluster leader"):
            await caller.call(await caller.line(), "Status.Fail", b"\x80")
        async with caller.stream("Agent.Monitor", b"\x80") as stream:
            assert [payload async for payload in stream] == [b"{}", None, b"\x80"]
        with pytest.raises(RpcFailed, match='Unknown rpc method: "Bogus"'):
            async with caller.stream("Bogus", b"\x80"):
                pass
        wrong = await acceptor.open()
        await wrong.send_all(b"\x09")
        assert await wrong.receive_some() == b""
        assert await caller.call(await caller.line(), "Status.Echo", b"\x06") == b"\x06"
        dialler.end()
    assert ours.calls == []
    assert theirs.calls[0][2].session is dialler
