"""Follow a swimnomad agent through its HTTP API."""

from __future__ import annotations

import time  # noqa: TID251 - to compare clocks
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import TypeVar

import httpx
import msgspec

from swimnomad.base.names import Address
from swimnomad.clusters.observing.observer import AgentEvent
from swimnomad.nomad.api.answers import Gossip, Self
from swimnomad.nomad.api.reading import read_answer
from swimnomad.nomad.api.status import MemberRecord, Members
from swimnomad.tools.report.following import ListedMember, Look, NotThere

LINE_BYTES_MAX = 1 << 20
"""Maximum line length in an event stream, far above the size of any user event."""
ERROR_CHARACTERS_MAX = 200
NUMBER_DIGITS_MAX = 19
T = TypeVar("T")


def leader_of(own: Self) -> str | None:
    """Return the address of the leader that an agent reports, if any."""
    return own.stats.get("nomad", {}).get("leader_addr") or None


def figure(stats: Mapping[str, Mapping[str, str]], section: str, name: str) -> int:
    """Return one of an agent's statistics, or 0 if it is missing."""
    text = stats.get(section, {}).get(name, "")
    return int(text) if text.isdecimal() and len(text) < NUMBER_DIGITS_MAX else 0


class AgentSource:
    """A `Source` for a swimnomad agent.

    Args:
        http: The client shared by all agents, configured with the token and TLS settings.
        address: `http://host:port` or `https://host:port`.
    """

    reports_everything = True

    def __init__(self, http: httpx.AsyncClient, address: str) -> None:
        self.address = address
        self._http = http

    @asynccontextmanager
    async def events(self) -> AsyncIterator[AsyncIterator[AgentEvent | None]]:
        """Open the agent's event stream."""
        async with self._stream("/v1/swimnomad/events") as answer:
            yield self._events_in(answer)

    @asynccontextmanager
    async def _stream(self, path: str) -> AsyncIterator[httpx.Response]:
        """Open a streaming HTTP response."""
        timeout = httpx.Timeout(self._http.timeout.connect, read=None)
        try:
            async with self._http.stream("GET", self.address + path, timeout=timeout) as answer:
                if answer.status_code != httpx.codes.OK:
                    await answer.aread()
                    raise _refusal(answer)
                yield answer
        except httpx.HTTPError as error:
            raise _not_there(error) from None

    async def _events_in(self, answer: httpx.Response) -> AsyncIterator[AgentEvent | None]:
        rest = b""
        async for chunk in answer.aiter_bytes():
            *lines, rest = (rest + chunk).split(b"\n")
            if len(rest) > LINE_BYTES_MAX:
                raise NotThere("event stream line is too long; is this an agent?")
            for line in lines:
                yield self._read(line, AgentEvent) if line.strip() else None

    async def look(self) -> Look:
        """Fetch the agent's member list and leader."""
        before = time.time()
        gossip = await self._get("/v1/swimnomad/gossip", Gossip)
        after = time.time()
        members = await self._members()
        own = await self._get("/v1/agent/self", Self)
        ahead = gossip.time - (before + after) / 2 if gossip.time else 0.0
        return Look(
            name=gossip.name,
            members=members,
            suspects={one.name: one.incarnation for one in gossip.nodes if one.state == "suspect"},
            health=gossip.health_score,
            counters=gossip.counters,
            leader=leader_of(own),
            term=figure(own.stats, "raft", "term"),
            process=gossip.time - gossip.clock if gossip.time else None,
            # Clock skew smaller than the request's round-trip time cannot be measured.
            clock_ahead=ahead if abs(ahead) > (after - before) / 2 else 0.0,
        )

    async def counters(self) -> Mapping[str, int]:
        """Fetch the agent's traffic counters."""
        return (await self._get("/v1/swimnomad/gossip", Gossip)).counters

    def at(self, host: str) -> AgentSource:
        """Return a source for the agent on the same port of another host."""
        return type(self)(self._http, str(httpx.URL(self.address).copy_with(host=host)))

    async def _members(self) -> tuple[ListedMember, ...]:
        return tuple(map(_known, (await self._get("/v1/agent/members", Members)).members))

    async def _get(self, path: str, kind: type[T]) -> T:
        try:
            answer = await self._http.get(self.address + path)
        except httpx.HTTPError as error:
            raise _not_there(error) from None
        if answer.status_code != httpx.codes.OK:
            raise _refusal(answer)
        return self._read(answer.content, kind)

    def _read(self, data: bytes, kind: type[T]) -> T:
        try:
            return read_answer(data, kind)
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            raise no_agent(error) from None


def _known(member: MemberRecord) -> ListedMember:
    tags, host = member.tags or {}, str(member.addr or "")
    hosts = dict.fromkeys((host, tags.get("rpc_addr", host)))
    port = tags.get("port", "")
    servers = tuple(str(Address(one, int(port))) for one in hosts if port.isdecimal())
    return ListedMember(member.name, member.status, host, tags.get("region", ""), servers)


def no_agent(error: Exception) -> NotThere:
    """Return the error for a response that is not from an agent."""
    return NotThere(f"unexpected response ({error}); is this an agent?")


def _not_there(error: httpx.HTTPError) -> NotThere:
    text = " ".join(str(error).split()) or type(error).__name__
    is_gone = isinstance(error, httpx.ConnectError)
    return NotThere(f"cannot connect ({text})" if is_gone else text, is_gone=is_gone)


def _refusal(answer: httpx.Response) -> NotThere:
    text = " ".join(answer.text.split())[:ERROR_CHARACTERS_MAX]
    return NotThere(f"{answer.status_code} {text}", is_unknown=answer.status_code == 404)
