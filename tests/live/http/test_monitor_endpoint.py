"""Errors and stream format of the monitor and host endpoints, in virtual time."""

import random
import zlib
from collections.abc import AsyncIterator, Callable, MutableMapping
from contextlib import asynccontextmanager
from typing import Any

import pytest
import trio

from swimnomad.live.http.app import create_app
from swimnomad.live.http.sending import send_stream
from swimnomad.live.http.streams import log_stream
from swimnomad.nomad.agent import Agent
from swimnomad.nomad.api.acl import TokenFound
from swimnomad.nomad.client.node import ClientNode
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import AclConfig, ClientConfig
from swimnomad.nomad.interfaces.remote import RemoteStreamFailed
from swimnomad.nomad.state.commands import RegisterNode
from tests.agent_world import AgentWorld
from tests.live.http.asgi_client import call, stream
from tests.live.http.http_support import Served, alone, dev
from tests.live.http.role_table import served
from tests.nomad.consensus_fakes import apply
from tests.nomad.request_support import region
from tests.nomad.state.state_support import node, uuid

PATH = "/v1/agent/monitor"
SYNTAX = 'strconv.ParseBool: parsing "no": invalid syntax'


@pytest.fixture
def one() -> Served:
    return alone(dev())


@pytest.mark.parametrize(
    ("query", "text"),
    [
        ("log_level=unknown", "Unknown log level: unknown"),
        ("log_level=warning&log_json=no", "Unknown log level: warning"),
        ("log_json=no&plain=no", f"Unknown option for log json: {SYNTAX}"),
        ("plain=no&node_id=a&server_id=b", f"Unknown option for plain: {SYNTAX}"),
        ("node_id=a&server_id=b&wait=x", "Cannot target node and server simultaneously"),
        ("wait=x", "Invalid wait time"),
        ("index=-1", "Invalid index"),
    ],
)
async def test_parameters_are_validated_in_order(one: Served, query: str, text: str) -> None:
    """monitor-1, monitor-2, monitor-3, monitor-4"""
    response = await one.get(f"{PATH}?{query}")
    assert (response.status, response.text) == (400, text)
    assert response.headers["content-type"] == "text/plain; charset=utf-8"


@pytest.mark.parametrize("method", ["GET", "POST", "PUT", "DELETE", "PATCH", "OPTIONS"])
async def test_all_http_methods_are_accepted(one: Served, method: str) -> None:
    """http-12, monitor-22"""
    response = await one.send(method, f"{PATH}?server_id=nope")
    assert (response.status, response.text) == (400, "unknown Nomad server nope")
    assert response.headers["content-type"] == "text/plain; charset=utf-8"


async def test_log_is_streamed_in_frames_with_heartbeats(one: Served) -> None:
    """monitor-7, monitor-11, monitor-12, monitor-14"""
    async with stream(one.app, f"{PATH}?log_level=%20DEBUG%20&log_json=t") as log:
        assert log.headers["content-type"] == "application/json"
        assert await log.pieces.receive() == b"{}"
        kept = one.agent.services.log
        assert kept is not None
        assert (kept.level, kept.as_json) == ("debug", True)
        kept.lines.append(b"<script>\n")
        while (piece := await log.pieces.receive()) == b"{}":
            pass
        assert piece == b'{"Data":"PHNjcmlwdD4K","FileEvent":"log"}'


async def test_log_is_compressed_per_chunk(one: Served) -> None:
    """http-18"""
    async with stream(one.app, PATH, headers={"Accept-Encoding": "gzip"}) as log:
        assert log.headers["content-encoding"] == "gzip"
        unpack = zlib.decompressobj(wbits=31)
        for _ in range(3):
            assert unpack.decompress(await log.pieces.receive()) == b"{}"


Sent = list[MutableMapping[str, Any]]


async def sent_for(
    pieces: Callable[[Sent], AsyncIterator[bytes | None]], *, plain: bool = False
) -> tuple[Sent, RemoteStreamFailed | None]:
    """Return the data sent for these log chunks, and the error if any."""
    sent: Sent = []

    async def send(message: MutableMapping[str, Any]) -> None:
        sent.append(message)

    async def receive() -> MutableMapping[str, Any]:
        await trio.sleep_forever()

    @asynccontextmanager
    async def log() -> AsyncIterator[AsyncIterator[bytes | None]]:
        yield pieces(sent)

    scope = {"method": "GET", "headers": []}
    failure = await send_stream(scope, receive, send, log_stream(log(), plain=plain), {})
    return sent, failure


async def test_plain_log_sends_no_headers_before_first_line() -> None:
    """monitor-8, monitor-13"""

    async def pieces(sent: Sent) -> AsyncIterator[bytes | None]:
        for _ in range(3):
            yield None
            assert not sent
        yield b"<script>\n"

    sent, failure = await sent_for(pieces, plain=True)
    assert failure is None
    head, *parts = sent
    assert (b"content-type", b"text/plain") in head["headers"]
    assert [part["body"] for part in parts] == [b"<script>\n", b""]


async def test_error_after_first_chunk_is_appended() -> None:
    async def pieces(sent: Sent) -> AsyncIterator[bytes | None]:
        yield b"{}"
        raise RemoteStreamFailed("session shutdown", code=500)

    sent, failure = await sent_for(pieces)
    assert failure is not None
    assert [part.get("status", part.get("body")) for part in sent] == [
        200,
        b"{}",
        b"session shutdown",
        b"",
    ]


async def test_error_without_status_code_only_ends_stream() -> None:
    async def pieces(sent: Sent) -> AsyncIterator[bytes | None]:
        if sent:
            yield b""
        raise RemoteStreamFailed("ACL token not found", code=None)

    sent, _ = await sent_for(pieces)
    assert (sent[0]["status"], sent[1]["body"]) == (200, b"")
    assert (b"content-type", b"application/json") in sent[0]["headers"]


@pytest.mark.parametrize(
    ("query", "status", "text"),
    [
        ("node_id=a&server_id=b", 400, "Can only forward to either client node or server"),
        ("node_id=x", 500, "node lookup failed: index error: UUID must be 36 characters"),
        ("server_id=nope", 500, "unknown Nomad server nope"),
        # This endpoint ignores these parameters.
        (f"server_id=nope&wait=soon&index={'9' * 5000}", 500, "unknown Nomad server nope"),
    ],
)
async def test_host_endpoint_rejects_invalid_targets(
    one: Served, query: str, status: int, text: str
) -> None:
    """host-6, host-8, host-9"""
    response = await one.get(f"/v1/agent/host?{query}")
    assert (response.status, response.text) == (status, text)


async def test_host_endpoint_reports_unavailable_nodes() -> None:
    """host-7, host-15, host-16"""
    found = await region(debug=True)
    app = create_app(found.agents[0].agent)
    versions = {"": (400, "Unable to determine Nomad version")}
    versions["0.7.1"] = (400, "Node does not support RPC; requires 0.8 or later")
    versions["1.0.4"] = (404, "No path to node")
    target = f"/v1/agent/host?node_id={uuid(3)}"
    response = await call(app, "GET", target)
    assert (response.status, response.text) == (404, f'Unknown node "{uuid(3)}"')
    for index, (version, answer) in enumerate(versions.items(), 7):
        shown = node(3, attributes={"nomad.version": version})
        apply(found.state, RegisterNode(shown), index)
        response = await call(app, "GET", target)
        assert (response.status, response.text) == answer


async def test_server_does_not_stream_logs_with_unknown_token() -> None:
    """monitor-27"""
    response = await call(served(acl=True), "GET", PATH, headers={"X-Nomad-Token": uuid(90)})
    assert (response.status, response.raw) == (200, b"")
    config = AgentConfig(client=ClientConfig(enabled=True), acl=AclConfig(enabled=True))
    world = AgentWorld()
    node_core = ClientNode(node(), "global", random.Random(0))
    refusing = Agent(config, None, world.start(config).services, node=node_core)

    async def nobody(secret_id: str) -> TokenFound:
        return TokenFound()

    refusing.access._tokens.token = nobody  # type: ignore[union-attr, method-assign]
    response = await call(create_app(refusing), "GET", PATH, headers={"X-Nomad-Token": uuid(90)})
    assert (response.status, response.text) == (403, "ACL token not found")
