"""Streaming responses: an agent's events, its log, and changes to the replicated state.

Events are sent immediately as newline-delimited JSON, with empty lines as heartbeats. The log
arrives already framed from `nomad/requests/monitor.py`.

Source: nomad v1.0.4, command/agent/event_endpoint.go; agent_endpoint.go, AgentMonitor.
"""

from collections.abc import AsyncGenerator
from contextlib import AbstractAsyncContextManager, AbstractContextManager, aclosing

from swimnomad.live.http.calls import (
    JSON,
    AnswerStream,
    Call,
    QueryParameters,
    SendPiece,
    parse_bool,
    read_index,
)
from swimnomad.live.http.declared import make_request
from swimnomad.live.http.dialect import encode_json
from swimnomad.live.http.state_endpoints import request_to_one
from swimnomad.live.runtime.loop import current_loop
from swimnomad.nomad.api.agents import AgentMonitor
from swimnomad.nomad.api.events import EventStream
from swimnomad.nomad.interfaces.failures import RequestFailed, UnsupportedFeature
from swimnomad.nomad.requests.monitor import known_level
lazy from swimnomad.nomad.agent import Agent
lazy from swimnomad.nomad.interfaces.remote import Pieces

HEARTBEAT = 1.0
"""Seconds without an event after which an empty line is sent as a heartbeat."""

Json = dict[str, object]
Events = AsyncGenerator[Json]


def event_stream(source: Events, place: AbstractContextManager[None]) -> AnswerStream:
    """Stream events to one client. A slow client loses events but delays no other client.

    Args:
        source: The events.
        place: Held while streaming; raises `RemoteStreamFailed` if there are too many streams.
    """

    async def run(send: SendPiece) -> None:
        loop = current_loop()
        # The first line notifies the client that it will miss nothing from here on.
        lines: list[bytes | None] = [b"\n"]
        changed = loop.signal()

        async def read() -> None:
            # A separate task, so that a heartbeat timeout does not cancel the source.
            async with aclosing(source) as events:
                async for event in events:
                    await pass_on(encode_json(event, keep_order=True) + b"\n")
            await pass_on(None)

        async def pass_on(line: bytes | None) -> None:
            lines.append(line)
            changed.notify()
            while lines:
                await changed.wait()

        async def write() -> None:
            while (line := lines.pop(0) if lines else b"\n") is not None:
                await send(line)
                if not lines:
                    changed.notify()
                    await changed.wait(loop.now() + HEARTBEAT)

        with place:
            await loop.first_of(read, write)

    return AnswerStream("application/x-ndjson", run)


def log_stream(log: AbstractAsyncContextManager[Pieces], *, plain: bool) -> AnswerStream:
    """Stream an agent's log from `Agent.monitor`.

    The heartbeats of plain logs are empty and are not sent, so the response headers wait for the
    first log line, as in Nomad.
    """

    async def run(send: SendPiece) -> None:
        async with log as pieces:
            async for piece in pieces:
                if piece:
                    await send(piece)

    return AnswerStream("text/plain" if plain else "application/json", run)


async def events(agent: Agent, call: Call) -> object:
    """Stream changes to nodes, ACLs and fake jobs, filtered by topic and key."""
    text = call.query.first("index") or "0"
    if (index := read_index(text)) is None or index >= 2**63:
        why = f'strconv.Atoi: parsing "{text}": invalid syntax'
        raise RequestFailed(f"Unable to parse index: {why}", status=400)
    topics: dict[str, tuple[str, ...]] = {}
    for given in call.query.all("topic") or ("*",):
        topic, colon, key = given.partition(":")
        if ":" in key:
            why = f"error parsing topics: Invalid key value pair for topic, topic: {given}"
            raise RequestFailed(f"Invalid topic query: {why}", status=400)
        topics[topic] = (*topics.get(topic, ()), key if colon else "*")
    request = make_request(EventStream, agent, call, topics=topics, index=index)

    async def run(send: SendPiece) -> None:
        async with agent.monitor(request) as pieces:
            async for piece in pieces:
                if piece:
                    await send(piece + b"\n")

    return AnswerStream(JSON, run)


async def monitor(agent: Agent, call: Call) -> object:
    """Stream the log of this agent, or of the agent selected by `server_id` or `node_id`."""
    query = call.query
    level = query.first("log_level")
    if known_level(level) is None:
        raise RequestFailed(f"Unknown log level: {level}", status=400)
    as_json = _flag(query, "log_json", "log json")
    plain = _flag(query, "plain", "plain")
    if _flag(query, "log_include_location", "log include location"):
        raise UnsupportedFeature('source locations in logs (parameter "log_include_location")')
    request = request_to_one(AgentMonitor, agent, call, level=level, json=as_json, plain=plain)
    query.check_blocking()
    return log_stream(agent.monitor(request), plain=plain)


def _flag(query: QueryParameters, name: str, title: str) -> bool:
    """Parse a boolean parameter like Go's `ParseBool`; an absent one is false."""
    text = query.first(name)
    value = parse_bool(text) if text else False
    if value is None:
        why = f'strconv.ParseBool: parsing "{text}": invalid syntax'
        raise RequestFailed(f"Unknown option for {title}: {why}", status=400)
    return value
