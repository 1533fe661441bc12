"""GET /v1/event/stream: changes to the replicated state, as newline-delimited JSON.

Source: nomad v1.0.4, command/agent/event_endpoint.go.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from swimnomad.live.http.calls import JSON, Call, read_index
from swimnomad.live.http.declared import make_request
from swimnomad.live.http.streams import AnswerStream, SendPiece
from swimnomad.nomad.api.events import EventStream
from swimnomad.nomad.interfaces.failures import RequestFailed

if TYPE_CHECKING:
    from swimnomad.nomad.agent import Agent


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
