"""Malformed requests, sent as raw bytes to a live agent.

Each must get a bounded response, and the agent must keep serving. For invalid HTTP,
Hypercorn returns the same status as Go's server, which Nomad uses. For other requests,
the whole response matches Go's. If Go is installed, the expected responses are checked
against it.
"""

import itertools
import re
import subprocess
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

import pytest
import trio

from swimnomad.base.names import Address
from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.live.http import bodies, serve
from swimnomad.live.http.routes import ENDPOINTS
from tests.live.http.http_support import alone, dev
from tests.live.live_support import fresh_host, until
from tests.live.rpc_clusters import server_config

pytestmark = pytest.mark.live

LIMIT = 60.0
MEGABYTE = 1 << 20
TEXT, BINARY, JSON = "text/plain; charset=utf-8", "application/octet-stream", "application/json"


class Answer(NamedTuple):
    """Response fields to compare; the reason phrase is redundant with the body."""

    status: int
    content_type: str
    body: bytes


def plain(status: int, text: str) -> Answer:
    return Answer(status, TEXT, text.encode())


def bad_level(level: bytes) -> Answer:
    return Answer(400, TEXT, b"Unknown log level: " + level)


BAD, ENCODED, TOO_LARGE = Answer(400, "", b""), Answer(501, "", b""), Answer(431, "", b"")
"""Hypercorn's responses to invalid HTTP: the same status as Go, but an empty body."""
REGIONS = Answer(200, JSON, b'["global"]')
NO_ADDRESS = plain(400, "missing address to join")
NOT_FOUND = Answer(404, "", b"")


def get(target: bytes, *headers: bytes) -> bytes:
    """Build a GET request that closes the connection."""
    lines = b"GET " + target + b" HTTP/1.1", b"Host: x", b"Connection: close", *headers
    return b"\r\n".join(lines) + b"\r\n\r\n"


def put(body: bytes, *headers: bytes) -> bytes:
    """Build a PUT request with a body that the endpoint ignores."""
    lines = b"PUT /v1/agent/join HTTP/1.1", b"Host: x", *headers
    return b"\r\n".join(lines) + b"\r\n\r\n" + body


CHUNKED = b"Transfer-Encoding: chunked"

HEADS: Mapping[str, tuple[bytes, list[Answer]]] = {
    "one header too large": (get(b"/v1/regions", b"X: " + b"x" * 2 * MEGABYTE), [TOO_LARGE]),
    "very many headers": (get(b"/v1/regions", *[b"X: x"] * 400_000), [TOO_LARGE]),
    "a line too long": (get(b"/v1/regions?x=" + b"x" * 2 * MEGABYTE), [TOO_LARGE]),
    "no HTTP": (b"GET there, how are you\r\n\r\n", [BAD]),
    "NUL bytes": (b"\0" * 100 + b"\r\n\r\n", [BAD]),
    "a NUL byte in the path": (get(b"/v1/\0"), [BAD]),
    "an escaped one": (get(b"/v1/%00"), [NOT_FOUND]),
    "a path that is not UTF-8": (get(b"/v1/%ff%fe"), [NOT_FOUND]),
    "a header without a colon": (get(b"/v1/regions", b"nonsense"), [BAD]),
    "no host": (
        b"GET /v1/regions HTTP/1.1\r\n\r\n",
        [BAD],
    ),
}
"""Malformed request lines and headers."""

BODIES: Mapping[str, tuple[bytes, list[Answer]]] = {
    "an unknown encoding": (put(b"abc", b"Transfer-Encoding: gzip"), [ENCODED]),
    "one beside chunks": (put(b"0\r\n\r\n", b"Transfer-Encoding: gzip, chunked"), [ENCODED]),
    "two lengths": (put(b"abc", b"Content-Length: 3", b"Content-Length: 2"), [BAD]),
    "a length below 0": (put(b"", b"Content-Length: -1"), [BAD]),
    "a length that is none": (put(b"", b"Content-Length: many"), [BAD]),
    "a body longer than its length": (
        put(b"abGET nowhere\r\n\r\n", b"Content-Length: 2"),
        [NO_ADDRESS, BAD],
    ),
}
"""Invalid body lengths, and trailing data after the body."""

PARAMETERS: Mapping[str, tuple[bytes, list[Answer]]] = {
    "not UTF-8": (get(b"/v1/agent/monitor?log_level=%ffx"), [bad_level(b"\xffx")]),
    "an escaped NUL byte": (
        get(b"/v1/agent/monitor?log_level=%00"),
        [bad_level(b"\0")._replace(content_type=BINARY)],
    ),
    "a broken escape": (get(b"/v1/agent/monitor?log_level=%zz&log_level=b"), [bad_level(b"b")]),
    "twice": (get(b"/v1/agent/monitor?log_level=a&log_level=b"), [bad_level(b"a")]),
    "blanks": (get(b"/v1/agent/monitor?log_level=a+b%20c"), [bad_level(b"a b c")]),
    "a thousand empty ones": (get(b"/v1/regions?" + b"&" * 1000), [REGIONS]),
}
"""Malformed query parameters."""

REQUESTS = {**HEADS, **BODIES, **PARAMETERS}

OTHERWISE: Mapping[str, tuple[bytes, list[Answer]]] = {
    "a broken escape in the path": (get(b"/v1/%zz"), [NOT_FOUND]),
    "a chunk without a size": (put(b"zz\r\nab\r\n0\r\n\r\n", CHUNKED), [BAD]),
    "bytes that ought to be escaped": (get(b"/v1/regions?x=\xff"), [BAD]),
}
"""Bad requests that Go handles differently."""


async def bytes_for(address: Address, request: bytes) -> bytes:
    """Send data while reading, and return all bytes received until the connection closes."""
    received = bytearray()
    async with await trio.open_tcp_stream(*address) as stream, trio.open_nursery() as nursery:

        async def write() -> None:
            with suppress(trio.BrokenResourceError):
                await stream.send_all(request)

        nursery.start_soon(write)
        with suppress(trio.BrokenResourceError):
            async for part in stream:
                received += part
        nursery.cancel_scope.cancel()
    return bytes(received)


def answers_in(received: bytes) -> list[Answer]:
    """Parse a connection's responses; a body without a length is read until EOF."""
    answers = []
    while received:
        head, _, received = received.partition(b"\r\n\r\n")
        first, *lines = head.decode("latin-1").split("\r\n")
        headers = {
            name.lower(): value for name, _, value in (line.partition(": ") for line in lines)
        }
        length = int(headers.get("content-length", len(received)))
        body, received = received[:length], received[length:]
        answers.append(Answer(int(first.split()[1]), headers.get("content-type", ""), body))
    return answers


@asynccontextmanager
async def an_agent() -> AsyncIterator[LiveAgent]:
    """Run a server, and check that it is still healthy at the end of the test."""
    with trio.fail_after(LIMIT):
        async with open_agent(server_config("s1")) as agent:
            yield agent
            await check_health(agent)


async def check_health(agent: LiveAgent) -> None:
    """Check that the next client is served."""
    answers = answers_in(await bytes_for(agent.http, get(b"/v1/regions")))
    assert answers == [REGIONS]


async def test_bad_request_gets_response_and_next_client_is_served() -> None:
    async with an_agent() as agent:
        for what, (request, answers) in {**REQUESTS, **OTHERWISE}.items():
            assert answers_in(await bytes_for(agent.http, request)) == answers, what
            await check_health(agent)


@contextmanager
def go_server(folder: Path) -> Iterator[Address]:
    """Go's HTTP server with a few of Nomad's paths."""
    program, source = folder / "goserver", Path(__file__).parent / "goserver"
    subprocess.run(["go", "build", "-o", str(program), "."], cwd=source, check=True)
    command = [str(program), f"{fresh_host()}:0"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        host, _, port = process.stdout.readline().decode().strip().rpartition(":")
        try:
            yield Address(host, int(port))
        finally:
            process.kill()


@pytest.mark.real_clock
@pytest.mark.needs("go")
async def test_expected_responses_match_go_server(tmp_path: Path) -> None:
    with go_server(tmp_path) as address, trio.fail_after(LIMIT):
        found = {
            what: answers_in(await bytes_for(address, request))
            for what, (request, _) in REQUESTS.items()
        }
    for what, (_, ours) in REQUESTS.items():
        of_go = [
            go if own.body else Answer(go.status, "", b"")
            for go, own in zip(found[what], ours, strict=True)
        ]
        assert of_go == ours, what


UNFINISHED = {
    "nothing": b"",
    "half a line": b"GET /v1/reg",
    "half a head": b"GET /v1/regions HTTP/1.1\r\nHost: x\r\n",
    "half a body": put(b"ab", b"Content-Length: 99"),
    "half a chunk": put(b"9\r\nab", CHUNKED),
}


async def test_disconnect_during_request_leaks_nothing() -> None:
    async with an_agent() as agent:
        tasks = agent.services.task_count()
        for request in [*UNFINISHED.values()] * 5:
            async with await trio.open_tcp_stream(*agent.http) as stream:
                await stream.send_all(request)
        await check_health(agent)  # The agent has now accepted all earlier connections.
        await until(lambda: agent.services.task_count() <= tasks)


def cut_off_after(seconds: float, request: bytes, patch: pytest.MonkeyPatch) -> None:
    """Shorten only the timeout for the unfinished part, so that the other cannot expire first."""
    if request.startswith(b"PUT"):
        patch.setattr(bodies, "BODY_SECONDS_MAX", seconds)
    else:
        patch.setattr(serve, "IDLE_MAX", seconds)


@pytest.mark.parametrize("what", UNFINISHED)
async def test_stalled_request_times_out(what: str, monkeypatch: pytest.MonkeyPatch) -> None:
    cut_off_after(0.2, UNFINISHED[what], monkeypatch)
    late = [plain(408, "the body took longer than 0.2 s")] if UNFINISHED[what][:3] == b"PUT" else []
    async with an_agent() as agent:
        assert answers_in(await bytes_for(agent.http, UNFINISHED[what])) == late


@pytest.mark.parametrize("what", ["half a line", "half a head", "half a body"])
async def test_slow_sender_cannot_extend_request_timeout(
    what: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    cut_off_after(0.5, UNFINISHED[what], monkeypatch)
    async with an_agent() as agent:
        begin = trio.current_time()  # The idle timeout starts with the connection.
        async with await trio.open_tcp_stream(*agent.http) as stream:
            await stream.send_all(UNFINISHED[what])
            with suppress(trio.BrokenResourceError):
                for _ in range(90):  # never finish the body
                    await stream.send_all(b"x")
                    await trio.sleep(0.05)
        assert 0.5 <= trio.current_time() - begin < 4.0


async def test_idle_connections_are_evicted_but_busy_ones_are_not(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(serve, "CONNECTIONS_MAX", 3)
    async with an_agent() as agent, AsyncExitStack() as stack:
        tasks = agent.services.task_count()

        async def connect() -> trio.SocketStream:
            return await stack.enter_async_context(await trio.open_tcp_stream(*agent.http))

        idle = [await connect() for _ in range(10)]
        await check_health(agent)
        assert await idle[0].receive_some() == b""
        readers = [await connect() for _ in range(3)]
        for reader in readers:
            await reader.send_all(get(b"/v1/agent/monitor"))
            assert (await reader.receive_some()).startswith(b"HTTP/1.1 200")
        assert await bytes_for(agent.http, get(b"/v1/regions")) == b""
        await stack.aclose()
        await until(lambda: agent.services.task_count() <= tasks)


VALUES = ("%00", "%ff", "%F0%9F%92%A5", "..", "-1", "NaN", "9" * 400, "x" * 5000, "%0d%0aX:y")
"""Invalid parameter values."""
NAMES = (
    *("address", "cas", "debug", "gc", "id", "index", "log_level", "ltime", "name", "namespace"),
    *("node", "node_id", "prefix", "prune", "region", "relay", "resources", "server_id", "tag"),
    *("timeout", "type", "wait"),
)
"""Parameters of all endpoints."""
ENDLESS = "/events", "/stream", "/leave", "/monitor"
"""Path suffixes of endpoints that stream indefinitely or stop the agent."""


@pytest.mark.slow
async def test_no_parameter_value_crashes_an_endpoint(caplog: pytest.LogCaptureFixture) -> None:
    """Runs in virtual time, because some of these requests block until they time out."""
    one = alone(dev())
    asked = [endpoint for endpoint in ENDPOINTS if not endpoint.path.endswith(ENDLESS)]
    for number, (endpoint, name) in enumerate(itertools.product(asked, NAMES)):
        value = VALUES[number % len(VALUES)]  # coprime lengths cover all pairs
        path = re.sub(r"\{.*\}", value, endpoint.path)
        for method in {"GET", "PUT"}.intersection(endpoint.methods):
            response = await one.send(method, f"{path}?{name}={value}&{name}=1")
            broken = [record.message for record in caplog.records if "raised" in record.message]
            assert not broken, (method, path, name, value, response.text)
    assert (await one.get("/v1/agent/members")).status == 200
