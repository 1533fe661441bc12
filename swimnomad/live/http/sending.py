"""Sends responses as ASGI messages, gzipped if the client accepts it, with the common headers."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING, Final

from starlette.datastructures import Headers

from swimnomad.base.incremental import Incremental, collect
from swimnomad.live.http.calls import GZIP, AnswerStream, HttpAnswer, text_answer
from swimnomad.live.http.dialect import Gzip, accepts_gzip, gzip, gzip_parts
from swimnomad.live.runtime.loop import current_loop
from swimnomad.nomad.interfaces.remote import RemoteStreamFailed

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping

    from starlette.types import Receive, Scope, Send


ANSWER_SECONDS_MAX = 300.0
"""Seconds allowed for a client to read a response. As in Nomad, streams have no limit."""
UPGRADE: Final = "swimnomad.upgrade"
"""The ASGI scope key that marks a WebSocket upgrade request."""
_REASON_BYTES_MAX: Final = 123
_FIRST_FRAME_SECONDS: Final = 1.0

CHUNK_BYTES: Final = 256 * 1024
"""Size threshold for sending a body in chunks, and the approximate chunk size."""
PART_BYTES: Final = 32 * 1024
"""Maximum number of bytes compressed in one step, which takes about a millisecond."""


class ResetConnection(Exception):
    """Raised by the application to make its server reset the request's connection."""


async def send_answer(
    scope: Scope, send: Send, answer: HttpAnswer, extra: Mapping[str, str]
) -> None:
    """Send a short response; `extra` holds additional headers."""
    body, headers = answer.body, _headers(answer, extra)
    if body and answer.content_type != GZIP and _accepts_gzip(scope):
        body = gzip(body)
        headers.append((b"content-encoding", b"gzip"))
    if answer.status != 204:  # a 204 must not have a Content-Length (RFC 9110, 8.6)
        headers.append((b"content-length", str(len(body)).encode()))
    content = b"" if scope["method"] == "HEAD" else body
    with current_loop().client_timeout(ANSWER_SECONDS_MAX):
        await send({"type": "http.response.start", "status": answer.status, "headers": headers})
        await send({"type": "http.response.body", "body": content})


async def send_long_answer(
    scope: Scope, receive: Receive, send: Send, answer: HttpAnswer, extra: Mapping[str, str]
) -> None:
    """Produce, compress and send a body one chunk at a time, until the client disconnects."""
    headers = _headers(answer, extra)
    parts = small_parts(chain((answer.body,), answer.rest or ()))
    if answer.content_type != GZIP and _accepts_gzip(scope):
        parts = gzip_parts(parts)
        headers.append((b"content-encoding", b"gzip"))
    elif answer.rest is None:
        headers.append((b"content-length", str(len(answer.body)).encode()))

    seconds_left = ANSWER_SECONDS_MAX

    async def send_in_time(chunk: bytes, *, has_more: bool) -> bool:
        # Only the time spent waiting for the client counts against it.
        nonlocal seconds_left
        with current_loop().client_timeout(max(seconds_left, 0.0)) as waiting:
            await send({"type": "http.response.body", "body": chunk, "more_body": has_more})
            seconds_left = waiting.deadline - current_loop().now()
        return not waiting.cancelled_caught

    async def send_all_but_last() -> object:
        while len(chunk := await current_loop().run_sliced(next_chunk(parts))) >= CHUNK_BYTES:
            if not await send_in_time(chunk, has_more=True):
                return GONE
        return chunk

    await send({"type": "http.response.start", "status": answer.status, "headers": headers})
    last = b"" if scope["method"] == "HEAD" else await unless_gone(receive, send_all_but_last)
    # Outside `unless_gone`: ASGI reports the end of a response as a disconnect, too.
    if isinstance(last, bytes):
        await send_in_time(last, has_more=False)


async def close_websocket(receive: Receive, send: Send, failure: HttpAnswer) -> None:
    """Accept a WebSocket, then close it with the error as the close reason.

    Source: nomad v1.0.4, command/agent/alloc_endpoint.go, execStreamImpl, toWsCode.
    """
    code = 1011 if failure.status >= 500 else 1008  # RFC 6455: internal error, policy violation
    reason = failure.body[:_REASON_BYTES_MAX].decode("utf-8", "ignore")
    await receive()  # the upgrade request
    await send({"type": "websocket.accept"})
    # Nomad's client garbles a close reason that arrives before it has started sending.
    with current_loop().client_timeout(_FIRST_FRAME_SECONDS):
        await receive()
    await send({"type": "websocket.close", "code": code, "reason": reason})


async def send_stream(
    scope: Scope, receive: Receive, send: Send, stream: AnswerStream, extra: Mapping[str, str]
) -> RemoteStreamFailed | None:
    """Send a stream until it ends or the client disconnects; return its error, if any.

    An error before the first piece becomes the response. Later errors can only be appended to the
    body, since the status has been sent. An error without a status code just ends the stream.
    """
    reply = _Reply(scope, send, stream.content_type, extra)
    outcome, failure = None, None
    try:
        outcome = await unless_gone(receive, partial(stream.run, reply.send))
    except RemoteStreamFailed as error:
        failure = error
    if outcome is not GONE:
        await reply.end(failure)
    return failure


GONE = sentinel("GONE")
"""Sentinel result for a request whose client has disconnected."""


async def unless_gone(receive: Receive, run: Callable[[], Awaitable[object]]) -> object:
    """Await `run` and return its result, or `GONE` if the client disconnects first."""

    async def watch_client() -> object:
        while (await receive())["type"] != "http.disconnect":
            pass
        return GONE

    return await current_loop().first_of(run, watch_client)


@dataclass
class _Reply:
    """A streamed response whose headers are sent with the first piece."""

    scope: Scope
    deliver: Send
    content_type: str
    extra: Mapping[str, str]
    has_begun: bool = False

    def __post_init__(self) -> None:
        self._compression = Gzip() if _accepts_gzip(self.scope) else None

    async def send(self, data: bytes) -> None:
        """Send a piece immediately."""
        if not self.has_begun:
            self.has_begun = True
            headers = _headers(HttpAnswer(content_type=self.content_type), self.extra)
            if self._compression:
                headers.append((b"content-encoding", b"gzip"))
            await self.deliver({"type": "http.response.start", "status": 200, "headers": headers})
        if self._compression:
            data = b"".join(
                await current_loop().run_sliced(
                    collect(small_parts((data,)), self._compression.piece)
                )
            )
        await self.deliver({"type": "http.response.body", "body": data, "more_body": True})

    async def end(self, failure: RemoteStreamFailed | None) -> None:
        """Finish the response, including the error if there is one."""
        text = "" if failure is None or failure.code is None else str(failure)
        if not self.has_begun:
            answer = HttpAnswer(content_type=self.content_type)
            if failure is not None and failure.code is not None:
                answer = text_answer(failure.code, text)
            await send_answer(self.scope, self.deliver, answer, self.extra)
            return
        if text:
            await self.send(text_answer(200, text).body)
        end = self._compression.end() if self._compression else b""
        await self.deliver({"type": "http.response.body", "body": end})


def _accepts_gzip(scope: Scope) -> bool:
    return accepts_gzip(",".join(Headers(scope=scope).getlist("accept-encoding")))


def _headers(answer: HttpAnswer, extra: Mapping[str, str]) -> list[tuple[bytes, bytes]]:
    headers = {"vary": "Accept-Encoding"}
    headers |= {name.lower(): value for name, value in extra.items()}
    headers |= answer.headers
    if answer.content_type:
        headers["content-type"] = answer.content_type
    return [(name.encode("latin-1"), value.encode("latin-1")) for name, value in headers.items()]


def small_parts(parts: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the same bytes in parts of at most `PART_BYTES`."""
    for part in parts:
        for start in range(0, len(part), PART_BYTES):
            yield part[start : start + PART_BYTES]


def next_chunk(parts: Iterator[bytes]) -> Incremental[bytes]:
    """Consume parts until they fill a chunk; the result is shorter only at the end of the body."""
    chunk = bytearray()
    for part in parts:
        chunk += part
        if len(chunk) >= CHUNK_BYTES:
            break
        yield
    return bytes(chunk)
