"""Hears of a server of HashiCorp's Nomad over its HTTP API, by its log; see `log_events`."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager

import httpx
import msgspec

from swimnomad.nomad.api.answers import Self
from swimnomad.nomad.api.reading import LogFrames
from swimnomad.scenario.backends.agents.events import AgentEvent
from swimnomad.tools.report.agent_source import (
    LINE_BYTES_MAX,
    AgentSource,
    figure,
    leader_of,
    no_agent,
)
from swimnomad.tools.report.following import Look, NotThere
from swimnomad.tools.report.log_events import read_line, stamped


class NomadSource(AgentSource):
    """One server of a real Nomad cluster."""

    tells_all = False

    def __init__(self, http: httpx.AsyncClient, address: str) -> None:
        super().__init__(http, address)
        self._name = ""

    @asynccontextmanager
    async def events(self) -> AsyncIterator[AsyncIterator[AgentEvent | None]]:
        """What its log tells from now on."""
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
                raise NotThere("its log has no lines: is it an agent?")

    async def look(self) -> Look:
        """Ask for its members and its leader."""
        members = await self._members()
        own = await self._get("/v1/agent/self", Self)
        self._name = own.member.get("Name", "")
        if not members or self._name not in [member.name for member in members]:
            raise NotThere("it is no server, and does not gossip")
        return Look(
            self._name,
            members,
            health=figure(own, "serf", "health_score"),
            leader=leader_of(own),
            term=figure(own, "raft", "term"),
        )

    async def counters(self) -> Mapping[str, int]:
        """Nomad does not tell by kind."""
        return {}
