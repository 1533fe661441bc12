"""Outgoing RPC to in-memory servers: session sharing, stream reuse and error messages."""

from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from functools import partial

import pytest
import trio
from trio.testing import MockClock, memory_stream_pair, wait_all_tasks_blocked

from swimnomad.base.names import Address
from swimnomad.live.rpc.caller import was_refused
from swimnomad.live.rpc.dialling import dial_tcp, reaches
from swimnomad.live.rpc.failures import RpcFailed
from swimnomad.live.rpc.limits import RpcLimits
from swimnomad.live.rpc.pool import Pool
from swimnomad.live.rpc.yamux.frames import ACK, GO_AWAY, SYN, pack_header
from tests.live.rpc.rpc_support import (
    LOCAL,
    REMOTE,
    FakeService,
    RecordingLog,
    ack,
    data,
    fin,
    listening,
    plain_acceptor,
    request_bytes,
    response_bytes,
    rst,
    syn,
)

TO = Address("127.0.0.2", 4647)


class World:
    """A connection pool and the fake servers that it dials."""

    def __init__(self, service: FakeService) -> None:
        self.service = service
        self.log = RecordingLog()
        self.acceptor = plain_acceptor(service, self.log)
        self.dialled: list[Address] = []
        self.connections: list[trio.abc.Stream] = []
        self.answers: Callable[[Address], trio.abc.Stream] | None = None
        self.gate = trio.Event()
        self.gate.set()
        self.nursery: trio.Nursery
        self.pool: Pool

    async def dial(self, to: Address) -> trio.abc.Stream:
        self.dialled.append(to)
        await self.gate.wait()
        if self.answers is not None:
            return self.answers(to)
        ours, theirs = memory_stream_pair()
        self.connections.append(ours)
        self.acceptor.enter(REMOTE)
        self.nursery.start_soon(self.acceptor.serve, theirs, REMOTE, LOCAL)
        return ours

    async def call(self, method: str, timeout: float | None = None) -> bytes:
        return await self.pool.call(TO, "global", method, b"\x80", timeout=timeout)

    async def failure(self, method: str, timeout: float | None = None) -> RpcFailed:
        with pytest.raises(RpcFailed) as caught:
            await self.call(method, timeout)
        return caught.value

    def by_hand(self) -> trio.abc.Stream:
        """Connect the next dial to a server that the test controls directly."""
        ours, theirs = memory_stream_pair()
        self.answers = lambda _: ours
        return theirs


@asynccontextmanager
async def world(
    limits: RpcLimits | None = None, back: FakeService | None = None
) -> AsyncIterator[World]:
    one = World(FakeService())
    one.pool = Pool(limits, service=back, dial=one.dial)
    async with trio.open_nursery() as one.nursery:
        await one.nursery.start(one.pool.run)
        yield one
        one.nursery.cancel_scope.cancel()
    assert one.acceptor.open_count == 0
    assert one.pool.session_count == 0


async def test_calls_share_one_session_and_reuse_streams() -> None:
    async with world() as one:
        for _ in range(5):
            assert await one.call("Status.Ping") == b"\x80"
        async with trio.open_nursery() as nursery:
            for _ in range(40):
                nursery.start_soon(one.call, "Status.Ping")
        assert one.dialled == [TO]
        numbers = {call[2].session for call in one.service.calls}
        assert len(numbers) == 1


async def test_each_server_gets_its_own_session() -> None:
    async with world() as one:
        await one.call("Status.Ping")
        await one.pool.call(Address("127.0.0.3", 4647), "global", "Status.Ping", b"\x80")
        assert one.pool.session_count == 2


async def test_call_wire_format() -> None:
    async with world() as one:
        server = one.by_hand()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(one.call, "Status.Ping")
            sent = b""
            wanted = b"\x06" + syn() + data(b"\x01" + request_bytes("Status.Ping", 1))
            while len(sent) < len(wanted):
                sent += await server.receive_some()
            assert sent == wanted
            await server.send_all(ack() + data(response_bytes("Status.Ping", 1)))
        async with trio.open_nursery() as nursery:
            nursery.start_soon(one.call, "Status.Ping")
            assert await server.receive_some() == data(request_bytes("Status.Ping", 2))
            await server.send_all(data(response_bytes("Status.Ping", 2)))


@pytest.mark.parametrize(
    ("method", "text", "happened", "code"),
    [
        ("Status.Fail", "rpc error: No cluster leader", False, None),
        ("Status.Odd", "rpc error: half of it was done", True, None),
        ("Status.Coded", "RPC Error:: 404,No path to node", False, 404),
        ("Status.Nope", "rpc error: rpc: can't find method Status.Nope", False, None),
        ("Status.Bad", "rpc error: msgpack decode error [pos 32]: wrong", False, None),
        ("Status.Crash", "rpc error: internal error", True, None),
    ],
)
async def test_server_errors_are_raised(
    method: str, text: str, happened: bool, code: int | None
) -> None:
    async with world() as one:
        failure = await one.failure(method)
        assert (failure.text, failure.may_have_happened, failure.code) == (text, happened, code)
        # The next call must succeed even if the server closed that stream.
        assert await one.call("Status.Ping") == b"\x80"
        assert len(one.dialled) == 1


@pytest.mark.parametrize(
    ("text", "refused"),
    [
        ("rpc error: rpc error: No cluster leader", True),
        ("rpc error: EOF", False),
        ("rpc error: failed to get conn: dial tcp 1.2.3.4:1: connect: refused", True),
        ("RPC Error:: 500,rpc error: EOF", False),
        ("RPC Error:: 403,Permission denied", True),
        ("failed to reset heartbeat since server is not leader", False),
    ],
)
def test_errors_are_classified_as_definite_or_indeterminate(text: str, refused: bool) -> None:
    assert was_refused(text) is refused


async def test_refused_connection_fails_the_call() -> None:
    pool = Pool()
    async with trio.open_nursery() as nursery:
        await nursery.start(pool.run)
        with pytest.raises(RpcFailed) as caught:
            await pool.call(Address("127.0.0.9", 1), "global", "Status.Ping", b"\x80")
        text = "rpc error: failed to get conn: dial tcp 127.0.0.9:1: connect: connection refused"
        assert caught.value.text == text
        assert not caught.value.may_have_happened
        nursery.cancel_scope.cancel()


async def test_dial_timeout_fails_the_call(autojump_clock: MockClock) -> None:
    async with world() as one:
        one.gate = trio.Event()
        begin = trio.current_time()
        failure = await one.failure("Status.Ping")
        assert trio.current_time() - begin == pytest.approx(10)
        assert failure.text == "rpc error: failed to get conn: dial tcp 127.0.0.2:4647: i/o timeout"
        assert not failure.may_have_happened


async def test_callers_share_one_dial_and_its_failure(autojump_clock: MockClock) -> None:
    async with world() as one:
        one.gate = trio.Event()
        texts: list[str] = []

        async def call() -> None:
            texts.append((await one.failure("Status.Ping")).text)

        async with trio.open_nursery() as nursery:
            for _ in range(3):
                nursery.start_soon(call)
        lead = "rpc error: failed to get conn: dial tcp 127.0.0.2:4647: i/o timeout"
        rest = "rpc error: failed to get conn: rpc error: lead thread didn't get connection"
        assert sorted(texts) == sorted([lead, rest, rest])
        assert len(one.dialled) == 1


async def test_cancelled_caller_does_not_abort_shared_dial(
    autojump_clock: MockClock,
) -> None:
    async with world() as one:
        one.gate = trio.Event()
        async with trio.open_nursery() as nursery:
            failure = await one.failure("Status.Ping", 1)
            assert "i/o deadline reached" in failure.text
            assert not failure.may_have_happened
            nursery.start_soon(one.call, "Status.Ping")
            await wait_all_tasks_blocked()
            one.gate.set()
        assert len(one.dialled) == 1


async def test_timed_out_call_closes_stream_and_is_cancelled_on_server(
    autojump_clock: MockClock,
) -> None:
    async with world() as one:
        failure = await one.failure("Status.Wait", 3)
        assert failure.text == ("rpc error: i/o deadline reached: no answer from 127.0.0.2:4647")
        assert failure.may_have_happened
        await one.service.until_waiting(0)
        assert one.service.cancelled == ["Status.Wait"]
        assert await one.call("Status.Ping") == b"\x80"
        assert len(one.dialled) == 1


async def test_unsent_request_is_a_definite_failure(autojump_clock: MockClock) -> None:
    async with world() as one:
        server = one.by_hand()
        with pytest.raises(RpcFailed) as caught:
            await one.pool.call(
                TO, "", "Status.Echo", b"\xdb\x00\x04\x00\x00" + bytes(262_144), timeout=3
            )
        assert not caught.value.may_have_happened, "more than a window: it did not get out whole"
        await server.aclose()


async def test_cancellation_propagates_to_server(autojump_clock: MockClock) -> None:
    async with world() as one:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(one.call, "Status.Wait")
            await one.service.until_waiting(1)
            nursery.cancel_scope.cancel()
        await one.service.until_waiting(0)
        assert one.service.cancelled == ["Status.Wait"]


async def test_lost_connection_fails_calls_and_next_call_redials() -> None:
    async with world() as one:
        texts: list[tuple[str, bool]] = []

        async def call() -> None:
            failure = await one.failure("Status.Wait")
            texts.append((failure.text, failure.may_have_happened))

        async with trio.open_nursery() as nursery:
            for _ in range(3):
                nursery.start_soon(call)
            await one.service.until_waiting(3)
            await one.connections[0].aclose()
        assert texts == [("rpc error: EOF", True)] * 3
        assert await one.call("Status.Ping") == b"\x80"
        assert len(one.dialled) == 2


async def test_pool_redials_when_session_accepts_no_new_streams() -> None:
    async with world() as one:
        server = one.by_hand()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(one.call, "Status.Ping")
            await wait_all_tasks_blocked()
            go_away = pack_header(0, GO_AWAY, 0, 0, 0)
            await server.send_all(ack() + data(response_bytes("Status.Ping", 1)) + go_away)
        one.answers = None
        assert await one.call("Status.Ping") == b"\x80"
        assert len(one.dialled) == 2
        await server.aclose()


async def test_call_is_never_sent_twice() -> None:
    async with world() as one:
        server = one.by_hand()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(one.failure, "Status.Ping")
            await wait_all_tasks_blocked()
            await server.aclose()
        assert len(one.dialled) == 1


@pytest.mark.parametrize(
    ("answer", "text"),
    [
        (
            data(response_bytes("Status.Ping", 9)),
            "invalid response: unexpected response with sequence 9",
        ),
        (data(b"\xc1"), "invalid response"),
        (data(b"\x80\x80"), "invalid response"),
        (data(response_bytes("Status.Ping", 1)[:-1]) + fin(), "rpc error: EOF"),
        (fin(), "rpc error: EOF"),
        (rst(), "rpc error: stream reset"),
    ],
)
async def test_malformed_reply_fails_only_that_call(answer: bytes, text: str) -> None:
    async with world() as one:
        server = one.by_hand()
        failures: list[RpcFailed] = []

        async def call() -> None:
            failures.append(await one.failure("Status.Ping"))

        async with trio.open_nursery() as nursery:
            nursery.start_soon(call)
            await wait_all_tasks_blocked()
            nursery.start_soon(one.call, "Status.Ping")
            await wait_all_tasks_blocked()
            await server.send_all(ack(1) + answer)
            await wait_all_tasks_blocked()
            assert len(failures) == 1
            await server.send_all(ack(3) + data(response_bytes("Status.Ping", 2), 3))
        assert text in failures[0].text
        assert failures[0].may_have_happened
        assert len(one.dialled) == 1
        await server.aclose()


async def test_stream_closed_by_server_is_not_reused() -> None:
    async with world() as one:
        server = one.by_hand()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(one.call, "Status.Ping")
            await wait_all_tasks_blocked()
            await server.send_all(ack() + data(response_bytes("Status.Ping", 1)))
        await server.send_all(fin())
        await wait_all_tasks_blocked()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(one.call, "Status.Ping")
            await wait_all_tasks_blocked()
            await server.send_all(ack(3) + data(response_bytes("Status.Ping", 2), 3))
        await server.aclose()


async def test_idle_connection_is_closed_after_two_minutes(autojump_clock: MockClock) -> None:
    async with world() as one:
        await one.call("Status.Ping")
        await trio.sleep(119)
        await one.call("Status.Ping")
        await trio.sleep(119)
        assert one.pool.session_count == 1
        await trio.sleep(2)
        assert one.pool.session_count == 0
        assert await one.call("Status.Ping") == b"\x80"


async def test_long_call_keeps_connection_open(autojump_clock: MockClock) -> None:
    async with world() as one, trio.open_nursery() as nursery:
        nursery.start_soon(one.call, "Status.Wait")
        await trio.sleep(600)
        assert one.pool.session_count == 1
        one.service.gate.set()


async def test_idle_streams_are_limited() -> None:
    async with world(RpcLimits(idle_streams=2)) as one:
        async with trio.open_nursery() as nursery:
            for _ in range(10):
                nursery.start_soon(one.call, "Status.Wait")
            await one.service.until_waiting(10)
            one.service.gate.set()
        await wait_all_tasks_blocked()
        (pooled,) = one.pool._sessions.values()
        assert pooled.caller.idle_count == 2
        assert pooled.session.stream_count == 2


async def test_streaming_call_yields_data() -> None:
    async with world() as one:
        async with one.pool.stream(TO, "global", "Agent.Monitor", b"\x81\xa1x\x01") as stream:
            assert [payload async for payload in stream] == [b"{}", None, b"\x81\xa1x\x01"]
        assert len(one.dialled) == 1


async def test_streaming_call_raises_server_errors() -> None:
    async with world() as one:
        with pytest.raises(RpcFailed) as caught:
            async with one.pool.stream(TO, "global", "Nope.Nope", b"\x80"):
                pass
        assert caught.value.text == 'Unknown rpc method: "Nope.Nope"'
        assert not caught.value.may_have_happened
        async with one.pool.stream(TO, "global", "Agent.Refuse", b"\x80") as stream:
            with pytest.raises(RpcFailed) as caught:
                await anext(stream)
        assert (caught.value.text, caught.value.code) == ("Unknown log level", 400)
        assert len(one.dialled) == 1


async def test_closing_stream_ends_it_on_server() -> None:
    async with world() as one:
        async with one.pool.stream(TO, "global", "Agent.Flood", b"\x80") as stream:
            assert await anext(stream) == b"x" * 50_000
        await one.service.until_waiting(0)
        assert one.service.cancelled == ["flood"]
        assert await one.call("Status.Ping") == b"\x80"


async def test_stream_fails_when_connection_is_lost() -> None:
    async with world() as one, one.pool.stream(TO, "global", "Agent.Wait", b"\x80") as stream:
        await one.service.until_waiting(1)
        await one.connections[0].aclose()
        with pytest.raises(RpcFailed, match="rpc error: EOF"):
            await anext(stream)


async def test_streaming_handshake_times_out(autojump_clock: MockClock) -> None:
    async with world() as one:
        one.by_hand()
        with pytest.raises(RpcFailed, match="i/o deadline reached") as caught:
            async with one.pool.stream(TO, "global", "Agent.Wait", b"\x80", timeout=2):
                pass
        assert not caught.value.may_have_happened


async def test_exception_in_stream_consumer_propagates() -> None:
    async with world() as one:
        with pytest.raises(KeyError):
            async with one.pool.stream(TO, "global", "Agent.Wait", b"\x80"):
                raise KeyError("mine")
        await one.service.until_waiting(0)


async def test_server_can_make_reverse_calls_over_pooled_session() -> None:
    back = FakeService()
    async with world(back=back) as one:
        server = one.by_hand()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(one.call, "Status.Ping")
            await wait_all_tasks_blocked()
            await server.send_all(ack() + data(response_bytes("Status.Ping", 1)))
        await server.receive_some()
        await server.send_all(data(b"\x01" + request_bytes("Status.Ping", 7), 2, SYN))
        received = b""
        wanted = ack(2) + data(response_bytes("Status.Ping", 7), 2)
        while len(received) < len(wanted):
            received += await server.receive_some()
        assert received == wanted
        await server.aclose()
    assert back.calls[0][2].address == TO


async def test_reverse_calls_are_reset_without_a_service() -> None:
    async with world() as one:
        server = one.by_hand()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(one.call, "Status.Ping")
            await wait_all_tasks_blocked()
            await server.send_all(ack() + data(response_bytes("Status.Ping", 1)))
        await server.receive_some()
        await server.send_all(data(b"\x01", 2, SYN))
        assert (await server.receive_some()).endswith(rst(2))
        await server.aclose()


async def test_closed_pool_rejects_calls() -> None:
    pool = Pool()
    with pytest.raises(RpcFailed, match="pool is closed") as caught:
        await pool.call(TO, "global", "Status.Ping", b"\x80")
    assert not caught.value.may_have_happened


async def test_closing_pool_does_not_dial() -> None:
    async def dial(to):
        if to != TO:
            raise OSError("dialled")
        try:
            await trio.sleep_forever()
        finally:
            with trio.CancelScope(shield=True):
                await wait_all_tasks_blocked()
                with pytest.raises(RpcFailed, match="pool is closed"):
                    await pool.call(Address("127.0.0.3", 4647), "global", "Status.Ping", b"\x80")
            refused.set()

    pool, refused = Pool(dial=dial), trio.Event()
    async with trio.open_nursery() as holder:
        await holder.start(pool.run)
        holder.start_soon(pool.call, TO, "global", "Status.Ping", b"\x80")
        await wait_all_tasks_blocked()
        holder.cancel_scope.cancel()
    assert refused.is_set()


async def test_closing_pool_fails_pending_calls() -> None:
    async with world() as one:
        pool = Pool(dial=one.dial)
        async with trio.open_nursery() as nursery, trio.open_nursery() as holder:
            await holder.start(pool.run)

            async def call() -> None:
                with pytest.raises(RpcFailed, match="rpc error: EOF"):
                    await pool.call(TO, "global", "Status.Wait", b"\x80")

            nursery.start_soon(call)
            await one.service.until_waiting(1)
            holder.cancel_scope.cancel()


@pytest.mark.parametrize(
    ("source", "host", "expected"),
    [
        ("127.0.0.7", "127.0.0.1", True),
        ("127.0.0.7", "192.0.2.1", False),
        ("192.0.2.7", "127.0.0.1", True),
        ("::1", "127.0.0.1", False),
    ],
)
def test_source_address_is_used_only_where_applicable(
    source: str, host: str, expected: bool
) -> None:
    assert reaches(source, host) is expected


@pytest.mark.live
async def test_loopback_call_uses_source_address() -> None:
    service = FakeService()
    async with listening(service) as address, trio.open_nursery() as nursery:
        pool = Pool(dial=partial(dial_tcp, source_host="127.0.0.77"))
        await nursery.start(pool.run)
        text = b"\xdb\x00\x0f\x42\x40" + bytes(1_000_000)
        assert await pool.call(address, "global", "Status.Echo", text, timeout=10) == text
        assert service.calls[0][2].address.host == "127.0.0.77"
        nursery.cancel_scope.cancel()


async def test_calls_block_on_unacknowledged_streams(autojump_clock: MockClock) -> None:
    async with world() as one:
        server = one.by_hand()
        async with trio.open_nursery() as nursery:
            for _ in range(256):
                nursery.start_soon(one.failure, "Status.Ping", 50.0)
            await wait_all_tasks_blocked()
            failure = await one.failure("Status.Ping", 1)
            assert not failure.may_have_happened
            await server.receive_some()
            await server.send_all(pack_header(0, 1, ACK, 1, 0))
            await server.aclose()


async def test_caller_waiting_for_stream_moves_to_new_connection() -> None:
    async with world() as one:
        server = one.by_hand()
        async with trio.open_nursery() as nursery:
            for _ in range(256):
                nursery.start_soon(one.failure, "Status.Wait")
            await wait_all_tasks_blocked()
            calls = [one.call("Status.Ping"), one.call("Status.Ping")]
            async with trio.open_nursery() as late:
                for call in calls:
                    late.start_soon(_await, call)
                await wait_all_tasks_blocked()
                one.answers = None
                await server.send_all(pack_header(0, GO_AWAY, 0, 0, 0))
            assert len(one.dialled) == 2
            assert [call[0] for call in one.service.calls] == ["Status.Ping"] * 2
            await server.aclose()


async def _await(call: Coroutine[object, object, bytes]) -> None:
    assert await call == b"\x80"


@pytest.mark.parametrize(
    ("answer", "text", "happened"),
    [
        (data(b"\xc1"), "invalid response", False),
        (fin(), "rpc error: EOF", False),
        (rst(), "rpc error: stream reset", False),
        (data(b"\x81\xa5Error\xa0") + rst(), "rpc error: stream reset", True),
        (data(b"\x81\xa5Error\xa0\xc1"), "invalid response", True),
    ],
)
async def test_streaming_call_fails_on_malformed_reply(
    answer: bytes, text: str, happened: bool
) -> None:
    async with world() as one:
        server = one.by_hand()
        failures: list[RpcFailed] = []

        async def use() -> None:
            with pytest.raises(RpcFailed) as caught:
                async with one.pool.stream(TO, "global", "Agent.Monitor", b"\x80") as stream:
                    await anext(stream)
            failures.append(caught.value)

        async with trio.open_nursery() as nursery:
            nursery.start_soon(use)
            await wait_all_tasks_blocked()
            await server.send_all(ack() + answer)
        assert text in failures[0].text
        # A reset right after the reply can arrive before the request is sent.
        assert failures[0].may_have_happened <= happened
        await server.aclose()
