"""Hears of an agent of ours over its HTTP API."""

from __future__ import annotations

import time  # noqa: TID251 - to compare clocks
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import TypeVar

import httpx
import msgspec

from swimnomad.base.names import Address
from swimnomad.nomad.api.answers import Gossip, Self
from swimnomad.nomad.api.reading import read_answer
from swimnomad.nomad.api.status import MemberRecord, Members
from swimnomad.scenario.backends.agents.events import AgentEvent
from swimnomad.tools.report.following import ListedMember, Look, NotThere

LINE_BYTES_MAX = 1 << 20
"""Longest line of an event stream: payloads of user events are shorter by far."""
ERROR_CHARACTERS_MAX = 200
NUMBER_DIGITS_MAX = 19
T = TypeVar("T")


def leader_of(own: Self) -> str | None:
    """Address of the server that an agent follows."""
    return own.stats.get("nomad", {}).get("leader_addr") or None


def figure(own: Self, section: str, name: str) -> int:
    """One of an agent's figures, 0 if it is not there."""
    text = own.stats.get(section, {}).get(name, "")
    return int(text) if text.isdecimal() and len(text) < NUMBER_DIGITS_MAX else 0


class AgentSource:
    """One agent of ours.

    Args:
        http: Asks all agents, with the token and the trust that they need.
        address: `http://host:port` or `https://host:port`.
    """

    tells_all = True

    def __init__(self, http: httpx.AsyncClient, address: str) -> None:
        self.address = address
        self._http = http

    @asynccontextmanager
    async def events(self) -> AsyncIterator[AsyncIterator[AgentEvent | None]]:
        """Its event stream."""
        async with self._stream("/v1/swimnomad/events") as answer:
            yield self._events_in(answer)

    @asynccontextmanager
    async def _stream(self, path: str) -> AsyncIterator[httpx.Response]:
        """An answer without end."""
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
                raise NotThere("its events are no lines: is it an agent?")
            for line in lines:
                yield self._read(line, AgentEvent) if line.strip() else None

    async def look(self) -> Look:
        """Ask for its view of the pool and its leader."""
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
            term=figure(own, "raft", "term"),
            process=gossip.time - gossip.clock if gossip.time else None,
            # Within the time that the answer took, nobody can tell whether clocks differ.
            clock_ahead=ahead if abs(ahead) > (after - before) / 2 else 0.0,
        )

    async def counters(self) -> Mapping[str, int]:
        """What it has sent."""
        return (await self._get("/v1/swimnomad/gossip", Gossip)).counters

    def at(self, host: str) -> AgentSource:
        """The agent with the same port on another host."""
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
    """What answers so is no agent."""
    return NotThere(f"it answers what no agent does ({error}): is it one?")


def _not_there(error: httpx.HTTPError) -> NotThere:
    text = " ".join(str(error).split()) or type(error).__name__
    is_gone = isinstance(error, httpx.ConnectError)
    return NotThere(f"no connection ({text})" if is_gone else text, is_gone=is_gone)


def _refusal(answer: httpx.Response) -> NotThere:
    text = " ".join(answer.text.split())[:ERROR_CHARACTERS_MAX]
    return NotThere(f"{answer.status_code} {text}", is_unknown=answer.status_code == 404)
