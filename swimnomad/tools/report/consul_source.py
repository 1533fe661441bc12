"""Follow the LAN pool of a Consul agent by streaming its log over HTTP; see `log_events`.

The log stream has no heartbeats, so the agent is also polled once a second. Requires Consul 1.7 or
later, whose log lines name their pool.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Final, TypeVar

import httpx
import msgspec
import trio  # noqa: TID251 - real agents run in real time

from swimnomad.base.durations import parse_duration
from swimnomad.base.names import Address
from swimnomad.clusters.observing.log_events import read_line, stamped
from swimnomad.clusters.observing.observer import AgentEvent
from swimnomad.errors import UsageError
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.products.logs.lines import parse_line
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.suspicion import suspicion_timeout_min
from swimnomad.tools.report.agent_source import LINE_BYTES_MAX, AgentSource, figure, no_agent
from swimnomad.tools.report.following import ListedMember, Look, NotThere

TOKEN_HEADER: Final = "X-Consul-Token"
HEARTBEAT: Final = 1.0
"""Seconds between heartbeat requests."""
_EVENTS_BUFFERED: Final = 1000
_STATUSES: Final = {1: "alive", 2: "leaving", 3: "left", 4: "failed"}
_MAX_TIMEOUT_MULT: Final = SwimConfig(name="").suspicion_max_timeout_mult

T = TypeVar("T")
_Events = trio.MemorySendChannel[AgentEvent | None]


class _Member(msgspec.Struct, rename="pascal"):
    name: str
    addr: str = ""
    status: int = 0
    tags: dict[str, str] | None = None


class _Gossip(msgspec.Struct):
    probe_interval: str = msgspec.field(default="1s", name="GossipLANProbeInterval")
    suspicion_mult: int = msgspec.field(default=4, name="GossipLANSuspicionMult")


class _Self(msgspec.Struct, rename="pascal"):
    member: _Member
    stats: dict[str, dict[str, str]] = {}
    debug_config: _Gossip = msgspec.field(default_factory=_Gossip)


async def is_consul(http: httpx.AsyncClient, address: str) -> bool:
    """Return whether the agent is Consul, which lists members in an array instead of an object."""
    try:
        answer = await http.get(f"{address}/v1/agent/members")
    except httpx.HTTPError:
        return False
    return answer.content.lstrip().startswith(b"[")


class ConsulSource(AgentSource):
    """A `Source` for a Consul server or client."""

    reports_everything = False

    def __init__(self, http: httpx.AsyncClient, address: str) -> None:
        super().__init__(http, address)
        self._name = ""

    @asynccontextmanager
    async def events(self) -> AsyncIterator[AsyncIterator[AgentEvent | None]]:
        """Open a stream of the events in the agent's log, starting now."""
        await self._own()  # Suspicions and refutations need the agent's name.
        send, receive = trio.open_memory_channel[AgentEvent | None](_EVENTS_BUFFERED)
        async with (
            self._stream("/v1/agent/monitor?loglevel=info") as answer,
            plain_nursery() as nursery,
        ):
            nursery.start_soon(self._read_log, answer, send)
            nursery.start_soon(self._poll, send)
            yield receive
            nursery.cancel_scope.cancel()

    async def _read_log(self, answer: httpx.Response, events: _Events) -> None:
        """Send the log's events until it ends, then close the channel."""
        rest = b""
        # An agent that exits breaks the stream; its last events must still be delivered.
        with suppress(httpx.HTTPError, trio.ClosedResourceError):
            async for chunk in answer.aiter_bytes():
                *lines, rest = (rest + chunk).split(b"\n")
                for line in (one.decode(errors="replace") for one in lines):
                    event = read_line(line, self._name)
                    if event and not parse_line(line).is_wan:
                        await events.send(stamped(event))
                if len(rest) > LINE_BYTES_MAX:
                    raise NotThere("log stream line is too long; is this an agent?")
        events.close()

    async def _poll(self, events: _Events) -> None:
        """Send a heartbeat for each response, and changes of the health score."""
        health = 0
        with suppress(trio.ClosedResourceError):
            while True:
                try:
                    score = figure((await self._own()).stats, "serf_lan", "health_score")
                except NotThere as error:
                    # After a timeout, keep the log open: a paused agent will continue it.
                    if error.is_gone:
                        events.close()
                        return
                else:
                    await events.send(None)
                    if score != health:
                        health = score
                        event = AgentEvent("health-changed", node=self._name, score=score)
                        await events.send(stamped(event))
                await trio.sleep(HEARTBEAT)

    async def look(self) -> Look:
        """Fetch the agent's member list and leader."""
        own = await self._own()
        members = tuple(map(_listed, await self._get("/v1/agent/members", list[_Member])))
        if self._name not in [member.name for member in members]:
            raise NotThere("the member list is filtered; the token needs node:read on all nodes")
        return Look(
            self._name,
            members,
            health=figure(own.stats, "serf_lan", "health_score"),
            leader=own.stats.get("consul", {}).get("leader_addr") or None,
            term=figure(own.stats, "raft", "term"),
            suspicion_max=_longest_suspicion(own.debug_config, len(members)),
        )

    async def counters(self) -> Mapping[str, int]:
        """Return empty counters, because Consul does not report traffic by message type."""
        return {}

    async def _own(self) -> _Self:
        own = await self._get("/v1/agent/self", _Self)
        self._name = own.member.name
        return own

    def _read(self, data: bytes, kind: type[T]) -> T:
        try:
            return msgspec.json.decode(data, type=kind)
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            raise no_agent(error) from None


def _listed(member: _Member) -> ListedMember:
    tags = member.tags or {}
    port = tags.get("port", "")  # Only servers have one.
    is_server = port.isdecimal() and len(port) <= len("65535")
    servers = (str(Address(member.addr, int(port))),) if is_server else ()
    status = _STATUSES.get(member.status, "none")
    return ListedMember(member.name, status, member.addr, tags.get("dc", ""), servers)


def _longest_suspicion(gossip: _Gossip, members: int) -> float:
    try:
        interval = parse_duration(gossip.probe_interval)
    except UsageError as error:
        raise no_agent(error) from None
    return suspicion_timeout_min(members, interval, gossip.suspicion_mult) * _MAX_TIMEOUT_MULT
