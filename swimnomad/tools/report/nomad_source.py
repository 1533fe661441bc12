"""Follow a HashiCorp Nomad server by streaming its log over HTTP; see `log_events`."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager

import httpx
import msgspec

from swimnomad.clusters.observing.log_events import read_line, stamped
from swimnomad.clusters.observing.observer import AgentEvent
from swimnomad.nomad.api.answers import Self
from swimnomad.nomad.api.reading import LogFrames
from swimnomad.tools.report.agent_source import (
    LINE_BYTES_MAX,
    AgentSource,
    figure,
    leader_of,
    no_agent,
)
from swimnomad.tools.report.following import Look, NotThere


class NomadSource(AgentSource):
    """A `Source` for a server in a real Nomad cluster."""

    reports_everything = False

    def __init__(self, http: httpx.AsyncClient, address: str) -> None:
        super().__init__(http, address)
        self._name = ""

    @asynccontextmanager
    async def events(self) -> AsyncIterator[AsyncIterator[AgentEvent | None]]:
        """Open a stream of the events in the server's log, starting now."""
        async with self._stream("/v1/agent/monitor?log_level=debug") as answer:
            yield self._events_in(answer)

    async def _events_in(self, answer: httpx.Response) -> AsyncIterator[AgentEvent | None]:
        frames, line = LogFrames(), b""
        async for chunk in answer.aiter_bytes():
            yield None
            try:
                *lines, line = (line + b"".join(frames.feed(chunk))).split(b"\n")
            except msgspec.DecodeError as error:
                raise no_agent(error) from None
            for text in lines:
                if event := read_line(text.decode("utf-8", "replace"), self._name):
                    yield stamped(event)
            if len(frames.rest) + len(line) > LINE_BYTES_MAX:
                raise NotThere("log stream line is too long; is this an agent?")

    async def look(self) -> Look:
        """Fetch the server's member list and leader."""
        members = await self._members()
        own = await self._get("/v1/agent/self", Self)
        self._name = own.member.get("Name", "")
        if not members or self._name not in [member.name for member in members]:
            raise NotThere("the agent is not a server, so it does not take part in gossip")
        return Look(
            self._name,
            members,
            health=figure(own.stats, "serf", "health_score"),
            leader=leader_of(own),
            term=figure(own.stats, "raft", "term"),
        )

    async def counters(self) -> Mapping[str, int]:
        """Return empty counters, because Nomad does not report traffic by message type."""
        return {}
