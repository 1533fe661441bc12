"""The listener's workarounds for Hypercorn, tested with minimal applications."""

import logging
import socket
import struct
import tracemalloc
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from functools import partial

import pytest
import trio
import trio.testing
from hypercorn.config import Config
from hypercorn.trio.worker_context import WorkerContext

from swimnomad.base.names import Address
from swimnomad.live.http import sending
from swimnomad.live.http import serve as serve_module
from swimnomad.live.http.calls import HttpAnswer
from swimnomad.live.http.hypercorn_workarounds import HypercornConnection
from swimnomad.live.http.lingering import LINGER_MAX
from swimnomad.live.http.serve import serve
from tests.live.live_support import until

pytestmark = pytest.mark.live

PATIENCE = 10.0
GET = b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"
END = b"plain\r\n0\r\n\r\n"
MEGABYTE = 1 << 20


@pytest.fixture(autouse=True)
def no_logged_errors(caplog):
    """Fail a test that logs an error, unless the test has cleared the log."""
    yield
    records = caplog.get_records("call")
    assert [one.getMessage() for one in records if one.levelno >= logging.ERROR] == []


class App:
    """Counts its calls, and responds with a short text once released."""

    def __init__(self):
        self.scopes = []
        self.may_answer = trio.Event()
        self.may_answer.set()

    async def __call__(self, scope, receive, send):
        self.scopes.append(scope)
        await self.may_answer.wait()
        await self.answer(send, b"plain")

    async def answer(self, send, body, **more):
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": body, **more})


class Listening:
    def __init__(self, address, stop):
        self.address = address
        self.stop = stop

    async def connect(self):
        return await trio.open_tcp_stream(*self.address)

    async def exchange(self, request):
        """Get one response on a new connection, waiting for a free connection slot."""
        answer = b""
        while not answer:  # connections over the limit are closed without a response
            with suppress(trio.BrokenResourceError):
                async with await self.connect() as stream:
                    await stream.send_all(request)
                    while not answer.endswith(END) and (part := await stream.receive_some()):
                        answer += part
        return answer


@asynccontextmanager
async def listening(app, **options):
    stop = trio.Event()
    start = partial(serve, app, Address("127.0.0.1", 0), shutdown_trigger=stop.wait, **options)
    with trio.fail_after(PATIENCE):
        async with trio.open_nursery() as nursery:
            address = await nursery.start(start)
            yield Listening(address, stop)
            stop.set()


async def rest_of(stream):
    return b"".join([part async for part in stream])


async def read_until(stream, end):
    data = b""
    while not data.endswith(end):
        part = await stream.receive_some()
        assert part, data
        data += part
    return data


async def test_disconnect_frees_connection_slot_immediately():
    async with listening(App(), connections_max=1) as one:
        for _ in range(3):
            assert (await one.exchange(GET)).endswith(END)


async def test_disconnect_before_accept_leaks_nothing():
    with trio.fail_after(PATIENCE):
        (listener,) = await trio.open_tcp_listeners(0, host="127.0.0.1")
        async with listener:
            client = await trio.open_tcp_stream(*listener.socket.getsockname())
            stream = await listener.accept()
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            await client.aclose()  # SO_LINGER 0 sends a TCP reset
            with pytest.raises(trio.BrokenResourceError):
                await stream.receive_some()
            await HypercornConnection(App(), Config(), WorkerContext(None), stream).serve()
            assert stream.socket.fileno() == -1


async def test_pipelined_requests_are_dropped_on_disconnect():
    app = App()
    app.may_answer = trio.Event()
    async with listening(app, connections_max=1) as one:
        stream = await one.connect()
        await stream.send_all(GET * 100)
        await until(lambda: app.scopes)
        await stream.aclose()
        app.may_answer.set()
        assert (await one.exchange(GET)).endswith(END)
        assert len(app.scopes) < 10


async def test_pipelined_requests_do_not_delay_shutdown():
    app = App()
    app.may_answer = trio.Event()
    async with listening(app) as one:
        stream = await one.connect()
        await stream.send_all(GET * 100)
        await until(lambda: app.scopes)
        one.stop.set()
        await trio.testing.wait_all_tasks_blocked()
        app.may_answer.set()
        assert (await rest_of(stream)).count(END) == 1
        await stream.aclose()
        started = trio.current_time()
    assert trio.current_time() - started < serve_module.GRACE / 2


async def test_pipelining_client_that_never_reads_uses_bounded_memory():
    app, clients = App(), 50
    app.may_answer = trio.Event()
    async with listening(app, connections_max=0) as one, AsyncExitStack() as stack:
        streams = [await stack.enter_async_context(await one.connect()) for _ in range(clients)]
        ahead = GET * 3000
        tracemalloc.start()
        try:
            for stream in streams:
                # Send what the kernel accepts: `send_all` could wait for the server to read.
                await stream.socket.send(ahead)
            await until(lambda: len(app.scopes) == clients)
            held, _ = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
        assert held / clients < 64 * 1024
        await stack.aclose()
        app.may_answer.set()


async def test_error_response_reaches_client_that_is_still_sending():
    async with listening(App()) as one, await one.connect() as stream:
        head = b"PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n" % (4 * MEGABYTE)
        await stream.send_all(head + b"x" * 3 * MEGABYTE)
        assert (await rest_of(stream)).endswith(END)


async def test_unread_body_does_not_hold_connection_open():
    class Late(App):
        async def __call__(self, scope, receive, send):
            await trio.testing.wait_all_tasks_blocked(0.01)  # until reading stops
            await self.answer(send, b"plain")

    chunked = b"PUT / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"
    async with listening(Late(), connections_max=1) as one:
        for _ in range(2):
            assert (await one.exchange(chunked + b"1\r\nx\r\n" * 1000)).endswith(END)


@pytest.mark.parametrize("target", [b"http://agent:4646/a%20b?c", b"/a%20b?c"])
async def test_absolute_form_target_is_accepted(target):
    app = App()
    async with listening(app) as one, await one.connect() as stream:
        await stream.send_all(GET.replace(b"/ ", target + b" ", 1))
        await read_until(stream, END)
    assert (app.scopes[0]["path"], app.scopes[0]["query_string"]) == ("/a b", b"c")


WEBSOCKET = (
    b"Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
    b"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
)
HTTP_2 = (
    b"Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\n"
    b"HTTP2-Settings: AAMAAABkAARAAAAAAAIAAAAA\r\n"
)


@pytest.mark.parametrize("wish", [WEBSOCKET, HTTP_2])
async def test_upgrade_header_is_ignored(wish):
    app = App()
    async with listening(app) as one, await one.connect() as stream:
        await stream.send_all(GET.replace(b"Host", wish + b"Host"))
        answer = await read_until(stream, END)
        assert answer.startswith(b"HTTP/1.1 200")
    assert app.scopes[0]["method"] == "GET"


async def test_stream_outlives_idle_timeout(monkeypatch):
    monkeypatch.setattr(serve_module, "IDLE_MAX", 0.1)

    class Streaming(App):
        async def __call__(self, scope, receive, send):
            await self.answer(send, b"one", more_body=True)
            await trio.sleep(0.5)
            await send({"type": "http.response.body", "body": b"two"})

    async with listening(Streaming()) as one, await one.connect() as stream:
        await stream.send_all(GET)
        await read_until(stream, b"two\r\n0\r\n\r\n")
        started = trio.current_time()
        assert await stream.receive_some() == b""
        assert trio.current_time() - started < LINGER_MAX


async def test_half_closed_client_still_gets_response():
    async with listening(App()) as one, await one.connect() as stream:
        await stream.send_all(GET)
        await stream.send_eof()
        assert (await rest_of(stream)).endswith(END)


async def test_client_that_never_reads_is_disconnected(monkeypatch):
    monkeypatch.setattr(sending, "ANSWER_SECONDS_MAX", 0.1)
    given_up = trio.Event()

    async def app(scope, receive, send):
        await sending.send_answer(scope, send, HttpAnswer(200, b"x" * 32 * MEGABYTE), {})
        given_up.set()

    async with listening(app) as one, await one.connect() as stream:
        await stream.send_all(GET)
        await given_up.wait()
        assert len(await rest_of(stream)) < 32 * MEGABYTE


UPGRADE_GET = GET.replace(b"Host", WEBSOCKET + b"Host")
CHUNKED_PUT = b"PUT / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"


@pytest.mark.parametrize(
    "sent",
    [GET.replace(b"Host", b"Connection: close\r\nHost"), b"GET / HTTP/1.0\r\n\r\n", UPGRADE_GET],
    ids=["connection-close", "http-1.0", "declined-upgrade"],
)
async def test_connection_without_keep_alive_closes_after_response(sent):
    async with listening(App()) as one, await one.connect() as stream:
        await stream.send_all(sent)
        answer = await rest_of(stream)
    assert answer.startswith(b"HTTP/1.1 200")
    assert b"plain" in answer


async def test_malformed_body_gets_400_even_if_handler_responds_at_once():
    async with listening(App()) as one, await one.connect() as stream:
        await stream.send_all(CHUNKED_PUT + b"not a chunk size\r\n")
        assert (await rest_of(stream)).startswith(b"HTTP/1.1 400")


@pytest.mark.parametrize("sent", [GET, UPGRADE_GET], ids=["plain", "declined-upgrade"])
@pytest.mark.parametrize("is_reset", [False, True], ids=["close", "reset"])
async def test_quiet_stream_ends_when_client_disconnects(sent, is_reset):
    ended = trio.Event()

    class Quiet(App):
        async def __call__(self, scope, receive, send):
            await self.answer(send, b"one", more_body=True)
            await sending.unless_gone(receive, trio.sleep_forever)
            ended.set()
            await send({"type": "http.response.body", "body": b"too late"})

    async with listening(Quiet()) as one:
        async with await one.connect() as stream:
            await stream.send_all(sent)
            await read_until(stream, b"one\r\n")
            if is_reset:
                stream.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        await until(ended.is_set)


async def test_half_closed_client_gets_response_that_starts_later():
    class Late(App):
        async def __call__(self, scope, receive, send):
            await sending.unless_gone(receive, trio.sleep_forever)
            await self.answer(send, b"plain")

    async with listening(Late()) as one, await one.connect() as stream:
        await stream.send_all(GET)
        await stream.send_eof()
        assert (await rest_of(stream)).endswith(END)


async def test_incomplete_response_closes_connection():
    class Incomplete(App):
        async def __call__(self, scope, receive, send):
            await self.answer(send, b"one", more_body=True)

    async with listening(Incomplete()) as one, await one.connect() as stream:
        await stream.send_all(GET)
        assert (await rest_of(stream)).endswith(b"one\r\n")


async def test_handler_error_is_logged_and_returns_500(caplog):
    async def app(scope, receive, send):
        await trio.testing.wait_all_tasks_blocked(0.01)  # until the queue of chunks is full
        raise RuntimeError("broken handler")

    async with listening(app) as one, await one.connect() as stream:
        await stream.send_all(CHUNKED_PUT + b"1\r\nx\r\n" * 1000)
        assert (await rest_of(stream)).startswith(b"HTTP/1.1 500")
    assert "broken handler" in caplog.text
    caplog.clear()


async def test_next_request_waits_for_handler_that_has_responded():
    may_return = trio.Event()

    class Lasting(App):
        async def __call__(self, scope, receive, send):
            await super().__call__(scope, receive, send)
            await may_return.wait()

    app = Lasting()
    async with listening(app) as one, await one.connect() as stream:
        await stream.send_all(CHUNKED_PUT)
        await read_until(stream, END)
        await stream.send_all(b"0\r\n\r\n" + GET)
        await trio.testing.wait_all_tasks_blocked(0.01)
        may_return.set()
        assert (await read_until(stream, END)).startswith(b"HTTP/1.1 200")
    assert [scope["method"] for scope in app.scopes] == ["PUT", "GET"]


async def test_upload_that_ends_during_shutdown_gets_response():
    class Reading(App):
        async def __call__(self, scope, receive, send):
            self.scopes.append(scope)
            while (await receive()).get("more_body"):
                pass
            await self.answer(send, b"plain")

    app = Reading()
    async with listening(app) as one, await one.connect() as stream:
        await stream.send_all(CHUNKED_PUT)
        await until(lambda: app.scopes)
        one.stop.set()
        await trio.testing.wait_all_tasks_blocked()
        await stream.send_all(b"0\r\n\r\n")
        assert (await rest_of(stream)).endswith(END)


async def test_data_after_declined_upgrade_does_not_interrupt_response():
    may_finish = trio.Event()

    class Streaming(App):
        async def __call__(self, scope, receive, send):
            await self.answer(send, b"one", more_body=True)
            await may_finish.wait()
            await send({"type": "http.response.body", "body": b"plain"})

    async with listening(Streaming()) as one, await one.connect() as stream:
        await stream.send_all(UPGRADE_GET + GET)
        await read_until(stream, b"one\r\n")
        await stream.send_all(GET)
        await trio.testing.wait_all_tasks_blocked(0.01)
        may_finish.set()
        assert (await rest_of(stream)).endswith(END)


async def test_accepted_websocket_is_closed_with_error_as_reason():
    async def app(scope, receive, send):
        await sending.close_websocket(receive, send, HttpAnswer(404, b"unknown"))

    masked_empty_text_frame = b"\x81\x80\x00\x00\x00\x00"
    async with listening(app) as one, await one.connect() as stream:
        await stream.send_all(UPGRADE_GET)
        assert (await stream.receive_some()).startswith(b"HTTP/1.1 101")
        await stream.send_all(masked_empty_text_frame)
        assert await rest_of(stream) == b"\x88\x09" + struct.pack("!H", 1008) + b"unknown"
