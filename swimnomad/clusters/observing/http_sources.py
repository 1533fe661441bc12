"""Sources for agents with an HTTP API: the events of swimnomad, or the log of Nomad or Consul."""

import time
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from typing import Final, Self

import httpx
import msgspec
import trio

from swimnomad.base.durations import parse_duration
from swimnomad.clusters.observing.log_events import event_in_line, stamped
from swimnomad.clusters.observing.source import (
    HEARTBEAT_INTERVAL,
    AgentEvent,
    ListedMember,
    Snapshot,
    Unavailable,
)
from swimnomad.errors import UsageError
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.nomad.api import answers
from swimnomad.nomad.api.reading import LogFrames, read_answer
from swimnomad.products.logs.lines import parse_line
from swimnomad.products.state import consul, nomad
from swimnomad.products.state.hashicorp import MEMBERS
from swimnomad.products.state.views import Member
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.suspicion import suspicion_timeouts

LINE_BYTES_MAX: Final = 1 << 20
"""Maximum line length in a stream, far above the size of any user event."""
ERROR_CHARACTERS_MAX: Final = 200
NUMBER_DIGITS_MAX: Final = 19
_EVENTS_BUFFERED: Final = 1000

_Events = AsyncIterator[AgentEvent | None]
_EventSender = trio.MemorySendChannel[AgentEvent | None]


class HttpSource(ABC):
    """The requests that all sources with an HTTP API share; see `Source`.

    Args:
        http: The client shared by all agents, with the TLS settings. See `send_secrets`.
        address: `http://host:port` or `https://host:port`.
    """

    reads_log = True

    def __init__(self, http: httpx.AsyncClient, address: str) -> None:
        self.address = address
        self._http = http
        self._name = ""
        """The agent's member name, which its log messages omit."""

    @abstractmethod
    def events(self) -> AbstractAsyncContextManager[_Events]: ...

    @abstractmethod
    async def snapshot(self) -> Snapshot: ...

    async def counters(self) -> Mapping[str, int]:
        return {}

    def at(self, host: str) -> Self:
        return type(self)(self._http, str(httpx.URL(self.address).copy_with(host=host)))

    async def get[T](
        self, path: str, kind: type[T], decode: Callable[[bytes, type[T]], T] = read_answer
    ) -> T:
        """Return the decoded response to a GET request."""
        return await self.get_parsed(path, lambda data: decode(data, kind))

    async def get_parsed[T](self, path: str, parse: Callable[[bytes], T]) -> T:
        """Return the response to a GET request, parsed by a function that decodes with msgspec."""
        try:
            response = await self._http.get(self.address + path)
        except httpx.HTTPError as error:
            raise connection_error(error) from None
        if response.status_code != httpx.codes.OK:
            raise refusal(response)
        return _parsed(response.content, parse)

    @asynccontextmanager
    async def _stream(self, path: str) -> AsyncIterator[httpx.Response]:
        timeout = httpx.Timeout(self._http.timeout.connect, read=None)
        try:
            async with self._http.stream("GET", self.address + path, timeout=timeout) as response:
                if response.status_code != httpx.codes.OK:
                    await response.aread()
                    raise refusal(response)
                yield response
        except httpx.HTTPError as error:
            raise connection_error(error) from None


class AgentSource(HttpSource):
    """A `Source` for a swimnomad agent."""

    reads_log = False

    @asynccontextmanager
    async def events(self) -> AsyncIterator[_Events]:
        async with self._stream("/v1/swimnomad/events") as response:
            yield self._events_in(response)

    async def _events_in(self, response: httpx.Response) -> _Events:
        lines = _LineBuffer("event")
        async for chunk in response.aiter_bytes():
            for line in lines.feed(chunk):
                yield _parsed(line, _read_event) if line.strip() else None

    async def snapshot(self) -> Snapshot:
        before = time.time()
        gossip = await self.get("/v1/swimnomad/gossip", answers.Gossip)
        after = time.time()
        members = await nomad_members(self)
        stats = (await self.get("/v1/agent/self", answers.Self)).stats
        ahead = gossip.time - (before + after) / 2 if gossip.time else 0.0
        suspects = [node for node in gossip.nodes if node.state == "suspect"]
        return Snapshot(
            name=gossip.name,
            members=members,
            suspects={node.name: node.incarnation for node in suspects},
            health=gossip.health_score,
            counters=gossip.counters,
            leader=stats.get("nomad", {}).get("leader_addr") or None,
            term=_figure(stats, "raft", "term"),
            started_at=gossip.time - gossip.clock if gossip.time else None,
            # Clock skew smaller than the request's round-trip time cannot be measured.
            clock_ahead=ahead if abs(ahead) > (after - before) / 2 else 0.0,
        )

    async def counters(self) -> Mapping[str, int]:
        return (await self.get("/v1/swimnomad/gossip", answers.Gossip)).counters


class NomadSource(HttpSource):
    """A `Source` for a server of HashiCorp's Nomad. Every frame of its log is a heartbeat."""

    @asynccontextmanager
    async def events(self) -> AsyncIterator[_Events]:
        async with self._stream("/v1/agent/monitor?log_level=debug") as response:
            yield self._events_in(response)

    async def _events_in(self, response: httpx.Response) -> _Events:
        frames, lines = LogFrames(), _LineBuffer("log")
        async for chunk in response.aiter_bytes():
            yield None
            try:
                data = b"".join(frames.feed(chunk))
            except msgspec.DecodeError as error:
                raise not_an_agent(error) from None
            for line in lines.feed(data, undecoded=len(frames.rest)):
                if event := event_in_line(line.decode(errors="replace"), self._name):
                    yield stamped(event)

    async def snapshot(self) -> Snapshot:
        members = await nomad_members(self)
        agent = await self.get("/v1/agent/self", answers.Self)
        self._name = agent.member.get("Name", "")
        if self._name not in [member.name for member in members]:
            raise Unavailable("the agent is not a server, so it does not take part in gossip")
        return Snapshot(
            self._name,
            members,
            health=_figure(agent.stats, "serf", "health_score"),
            leader=agent.stats.get("nomad", {}).get("leader_addr") or None,
            term=_figure(agent.stats, "raft", "term"),
        )


async def nomad_members(source: HttpSource) -> tuple[ListedMember, ...]:
    """Fetch the member list of a Nomad server, or of a swimnomad agent."""
    return tuple(map(_listed, await source.get_parsed(MEMBERS, nomad.parse_members)))


def _listed(member: Member) -> ListedMember:
    servers = tuple(filter(None, (member.raft_address, member.rpc_address)))
    name = member.full_name or member.name
    return ListedMember(name, member.status, member.host, member.pool, servers)


class _ConsulGossip(msgspec.Struct):
    probe_interval: str = msgspec.field(default="1s", name="GossipLANProbeInterval")
    suspicion_mult: int = msgspec.field(default=4, name="GossipLANSuspicionMult")

    def suspicion_max(self, members: int) -> float:
        try:
            interval = parse_duration(self.probe_interval)
        except UsageError as error:
            raise not_an_agent(error) from None
        config = SwimConfig(name="", probe_interval=interval, suspicion_mult=self.suspicion_mult)
        _, longest = suspicion_timeouts(config, members)
        return longest


class _ConsulSelf(msgspec.Struct, rename="pascal"):
    member: consul.ConsulMember
    stats: dict[str, dict[str, str]] = {}
    debug_config: _ConsulGossip = msgspec.field(default_factory=_ConsulGossip)


class ConsulSource(HttpSource):
    """A `Source` for the LAN pool of a Consul agent. Its log has no heartbeats, so it is polled."""

    @asynccontextmanager
    async def events(self) -> AsyncIterator[_Events]:
        await self._get_self()  # Suspicions and refutations need the agent's name.
        send, receive = trio.open_memory_channel[AgentEvent | None](_EVENTS_BUFFERED)
        async with (
            self._stream("/v1/agent/monitor?loglevel=info") as response,
            plain_nursery() as nursery,
        ):
            nursery.start_soon(self._read_log, response, send)
            nursery.start_soon(self._poll, send)
            yield receive
            nursery.cancel_scope.cancel()

    async def _read_log(self, response: httpx.Response, events: _EventSender) -> None:
        """Send the log's events until it ends, then close the channel."""
        lines = _LineBuffer("log")
        # An agent that exits breaks the stream; its last events must still be delivered.
        with suppress(httpx.HTTPError, trio.ClosedResourceError):
            async for chunk in response.aiter_bytes():
                for data in lines.feed(chunk):
                    line = data.decode(errors="replace")
                    event = event_in_line(line, self._name)
                    if event and not parse_line(line).is_wan:
                        await events.send(stamped(event))
        events.close()

    async def _poll(self, events: _EventSender) -> None:
        """Send a heartbeat for each response, and changes of the health score."""
        health = 0
        with suppress(trio.ClosedResourceError):
            while True:
                try:
                    score = _figure((await self._get_self()).stats, "serf_lan", "health_score")
                except Unavailable as error:
                    # After a timeout, keep the log open: a paused agent will continue it.
                    if error.is_gone:
                        events.close()
                        return
                else:
                    await events.send(None)
                    if score != health:
                        health = score
                        await events.send(stamped(AgentEvent("health-changed", score=score)))
                await trio.sleep(HEARTBEAT_INTERVAL)

    async def snapshot(self) -> Snapshot:
        agent = await self._get_self()
        members = await self.get_parsed(MEMBERS, consul.parse_members)
        if consul.is_filtered(members, self._name):
            raise Unavailable("the member list is filtered; the token needs node:read on all nodes")
        return Snapshot(
            self._name,
            tuple(map(_listed, members)),
            health=_figure(agent.stats, "serf_lan", "health_score"),
            leader=agent.stats.get("consul", {}).get("leader_addr") or None,
            term=_figure(agent.stats, "raft", "term"),
            suspicion_max=agent.debug_config.suspicion_max(len(members)),
        )

    async def _get_self(self) -> _ConsulSelf:
        agent = await self.get("/v1/agent/self", _ConsulSelf, _decode_json)
        self._name = agent.member.name
        return agent


class _LineBuffer:
    """Splits a stream of events or of a log into lines of limited length."""

    def __init__(self, contents: str) -> None:
        self._contents = contents
        self._rest = b""

    def feed(self, chunk: bytes, *, undecoded: int = 0) -> list[bytes]:
        """Return the completed lines. `undecoded` counts bytes that are buffered elsewhere."""
        *lines, self._rest = (self._rest + chunk).split(b"\n")
        if len(self._rest) + undecoded > LINE_BYTES_MAX:
            raise Unavailable(f"{self._contents} stream line is too long; is this an agent?")
        return lines


def _figure(stats: Mapping[str, Mapping[str, str]], section: str, name: str) -> int:
    """Return one of an agent's statistics, or 0 if it is missing."""
    text = stats.get(section, {}).get(name, "")
    return int(text) if text.isdecimal() and len(text) < NUMBER_DIGITS_MAX else 0


def _decode_json[T](data: bytes, kind: type[T]) -> T:
    return msgspec.json.decode(data, type=kind)


def _read_event(line: bytes) -> AgentEvent:
    return read_answer(line, AgentEvent)


def _parsed[T](data: bytes, parse: Callable[[bytes], T]) -> T:
    try:
        return parse(data)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise not_an_agent(error) from None


def not_an_agent(error: Exception) -> Unavailable:
    """Return the error for a response that is not from an agent."""
    return Unavailable(f"unexpected response ({error}); is this an agent?")


def connection_error(error: httpx.HTTPError) -> Unavailable:
    """Return the error for a request that got no response."""
    text = " ".join(str(error).split()) or type(error).__name__
    is_gone = isinstance(error, httpx.ConnectError)
    return Unavailable(f"cannot connect ({text})" if is_gone else text, is_gone=is_gone)


def refusal(response: httpx.Response) -> Unavailable:
    """Return the error for an unwanted response, with its status and the start of its text."""
    text = " ".join(response.text.split())[:ERROR_CHARACTERS_MAX]
    return Unavailable(f"{response.status_code} {text}", status=response.status_code)
