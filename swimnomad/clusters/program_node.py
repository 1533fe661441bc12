"""The one interface through which a node's program is observed, wherever it runs.

Products and the user's commands only configure it.
"""

import secrets
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any
from urllib.parse import quote

import httpx
import trio

from swimnomad.base.fault_json import fault_to_json
from swimnomad.base.faults import LinkFault
from swimnomad.base.names import OPERATION_TIMEOUT
from swimnomad.base.redaction import redact
from swimnomad.base.texts import printable
from swimnomad.clusters.api import Query, read_all, request_json
from swimnomad.clusters.observing.log_events import old_event_in, user_event_in
from swimnomad.errors import MalformedMessage, OperationError
from swimnomad.live.cluster.agent_addresses import AgentAddresses
from swimnomad.nomad.config.blocks import Ports
from swimnomad.products import listings
from swimnomad.products.launch import MemberSource, NodeRequest, Placeholders, depths_in, expand
from swimnomad.products.logs.lines import parse_line, without_colours
from swimnomad.products.logs.messages import LogMessage
from swimnomad.products.product import version_in
from swimnomad.products.program import OWN_AGENT, Program
from swimnomad.protocol.cluster_events import QueueName
from swimnomad.protocol.cluster_views import MemberEntry, RaftInfo
from swimnomad.protocol.wire import dskit
from swimnomad.protocol.wire.compression import UNKNOWN_ALGORITHM
from swimnomad.protocol.wire.encryption import NONCE_BYTES
from swimnomad.protocol.wire.frames import StreamCodec, StreamSettings
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.messages import ErrorReply, PushPull

ANSWER_TIME = 5.0
"""Seconds that a node may take to return its member list or its leader."""
PARSE_GRACE = 3.0
"""Seconds for which replies may be unparsable, as those of a starting program can be."""
MEMBERS_MAX = 10_000
TAIL_LINES, TAIL_WIDTH = 10, 300
_POLL = 0.05


class ProgramFailed(OperationError):
    """A node's program misbehaved. The message includes the last lines of its log."""


class NoAnswer(Exception):
    """A node did not return a usable response."""


class Unparsable(NoAnswer):
    """A node has sent an unexpected reply."""


class UnsupportedGossip(NoAnswer):
    """A node has replied with valid gossip that swimnomad cannot decode."""


class ProgramNode(ABC):
    """A node's program, with its member list, its leader and its log.

    Attributes:
        member: Its name in member lists, as far as that is known.
        aliases: Other names that it may have there.
        agent_name: The name with which a Nomad client registers; empty if unknown.
        is_client: Whether it is a Nomad client or a tool beside servers, and so does not gossip.
        is_on_host_network: Whether it is a container that uses the host's addresses.
        public_url: Where other programs on this machine reach its API; empty if they cannot.
        ports: The ports that differ from the program's defaults, by their default.
        keyring: The gossip keys, and `label` the cluster label, for a push/pull.
        has_member_list: False if the program has turned out to have none.
        logged: The member list according to the log of the current process.
        on_log: Called with each recognized log message, or None for a match of a user's pattern.
        on_event: Called with the name of each user event in the log.
        on_old_event: Called with the name and Lamport time of each one that it discarded as old.
        failure: Set if the program exits although no step stopped it.
    """

    client: httpx.AsyncClient

    def __init__(self, name: str, host: str, program: Program) -> None:
        self.name = name
        self.host = host
        self.program = program
        self.member = name
        self.aliases: Sequence[str] = ()
        self.agent_name = self.public_url = ""
        self.is_client = self.is_on_host_network = False
        self.ports: dict[int, int] = {}
        self.keyring, self.label = Keyring(), ""
        self.has_member_list = True
        self.logged: dict[str, MemberEntry] = {}
        self.on_log: Callable[[LogMessage | None], None] = lambda _: None
        self.on_event: Callable[[str], None] = lambda _: None
        self.on_old_event: Callable[[str, int], None] = lambda *_: None
        self.failure: ProgramFailed | None = None
        self._values: Placeholders = {}
        self._unparsable_since: dict[str, float] = {}

    @property
    def is_own(self) -> bool:
        """Whether the program is swimnomad's agent, which also has an event stream."""
        return self.program.definition is OWN_AGENT.definition

    @property
    def port(self) -> int:
        """The gossip port."""
        default = (self.program.launcher or self.program).port
        return self.ports.get(default, default)

    @property
    def hosts(self) -> list[str]:
        """All its IP addresses."""
        return [self.host]

    @property
    def addresses(self) -> AgentAddresses:
        """Its host and ports. The HTTP and RPC ports apply only to Nomad and swimnomad."""
        defaults = Ports()
        http, rpc = (self.ports.get(port, port) for port in (defaults.http, defaults.rpc))
        return AgentAddresses(self.host, Ports(http, rpc, self.port))

    @property
    def http_url(self) -> str:
        """The root of Nomad's HTTP API on this node."""
        return f"http://{self.addresses.http}"

    @property
    def source(self) -> MemberSource:
        """Where the member list is read."""
        return (self.program.launcher or self.program).members

    @property
    def logs_members(self) -> bool:
        """Whether the log reports every change of the member list, so that no polling is needed."""
        source = self.program.members
        return bool(source.log or (self.logged and not source.url and not source.command))

    @abstractmethod
    async def check_running(self) -> None:
        """Raise `ProgramFailed` if the program has exited by itself."""

    @abstractmethod
    async def _output_of(self, command: list[str]) -> bytes:
        """Run a command next to the program, and return its output or raise `NoAnswer`."""

    @abstractmethod
    def _last_lines(self) -> list[str]:
        """Return the end of the program's log."""

    def _has_socket(self) -> bool:
        """Return whether the program may have opened a port."""
        return True

    def note_line(self, line: str) -> None:
        """Process a line of the program's log."""
        patterns = self.program.members.log
        if self.is_own:
            return
        line = without_colours(line)
        # Check this first: an event's name is free text, and may look like any other line.
        if event := user_event_in(line):
            self.on_event(event)
            return
        if old := old_event_in(line):
            self.on_old_event(*old)
            return
        message = _gossip_message(line)
        if patterns:
            member = listings.member_in_line(line, patterns)
        else:
            member = listings.member_in_message(message) if message else None
        if member and (member.name in self.logged or len(self.logged) < MEMBERS_MAX):
            self.logged[member.name] = member
        if member or message:
            self.on_log(message)

    async def wait_ready(self, timeout: float) -> None:
        """Wait until the program's member list can be read.

        Raises:
            ProgramFailed: If it exits first, its member list is invalid, or the timeout expires.
        """
        why = "no reply"
        with trio.move_on_after(timeout):
            while True:
                began = trio.current_time()
                try:
                    await self.members()
                    return
                except NoAnswer as error:
                    why = str(error)
                await trio.sleep(max(_POLL, 4 * (trio.current_time() - began)))
        raise self.error(f"was not ready after {timeout:g} s: {why}")

    async def members(self) -> list[MemberEntry]:
        """Return the current member list.

        Raises:
            NoAnswer: If the program does not respond, or not yet.
            ProgramFailed: If it has exited, or keeps returning an invalid list.
        """
        await self.check_running()
        source = self.source
        if not self.has_member_list:
            return list(self.logged.values())
        if source.url or source.command:
            return await self._parsed("member list", lambda: self._listed_by(source))
        if not self.logs_members:
            return await self._parsed("member list", self._listed_by_memberlist)
        if not self.logged and not self._has_socket():
            raise NoAnswer("it has not opened any port")
        return list(self.logged.values())

    async def leader(self) -> RaftInfo:
        """Return the node's leader and peers as the program names them. Raises as `members`."""
        source = (self.program.launcher or self.program).leader
        assert source is not None, "the loader must reject Raft for this program"

        async def read() -> RaftInfo:
            return listings.parse_leader(await self._fetch(source, "GET", {}), source)

        return await self._parsed("leader", read)

    async def version(self) -> str:
        """Return the version that the product's API reports; empty if it is unknown."""
        launcher = self.program.launcher
        if launcher and launcher.leader and launcher.version_path:
            with trio.move_on_after(ANSWER_TIME), suppress(NoAnswer, MalformedMessage):
                reply = await self._fetch(launcher.leader, "GET", {})
                return version_in(str(listings.value_at(reply, launcher.version_path)))
        return ""

    async def queue_depths(self) -> dict[QueueName, int]:
        """Return the depths of those gossip queues that the product's API reports now."""
        depths: dict[QueueName, int] = {}
        for source in self.program.launcher.queues if self.program.launcher else ():
            with (
                trio.move_on_after(ANSWER_TIME),
                suppress(NoAnswer, OperationError, MalformedMessage),
            ):
                reply = await self._fetch(source, "GET", {})
                paths = source.paths.items()
                depths |= depths_in({name: listings.value_at(reply, path) for name, path in paths})
        return depths

    async def _parsed[Parsed](self, what: str, read: Callable[[], Awaitable[Parsed]]) -> Parsed:
        try:
            with trio.fail_after(ANSWER_TIME):
                parsed = await read()
        except trio.TooSlowError:
            raise NoAnswer(f"no {what} within {ANSWER_TIME:g} s") from None
        except MalformedMessage as error:
            since = self._unparsable_since.setdefault(what, trio.current_time())
            if trio.current_time() - since < PARSE_GRACE:
                raise Unparsable(f"its {what} cannot be parsed: {error}") from None
            raise self.error(f"returned a {what} that cannot be parsed: {error}") from None
        self._unparsable_since.pop(what, None)
        return parsed

    async def _listed_by(self, source: MemberSource) -> list[MemberEntry]:
        reply, launcher = await self._fetch(source, "GET", {}), self.program.launcher
        if launcher and launcher.parse_members:
            return listings.product_members(reply, launcher.parse_members)
        return listings.parse_members(reply, source)

    async def _listed_by_memberlist(self) -> list[MemberEntry]:
        """Read the member list with a push/pull that offers no state, and so changes nothing."""
        settings = StreamSettings(compression=False, label=self.label)
        codec = StreamCodec(settings, self.keyring, partial(secrets.token_bytes, NONCE_BYTES))
        product = self.program.definition
        request = dskit.STREAM if product and product.dskit else b""
        request += codec.pack(PushPull(is_join=False, nodes=()), dialer=True)
        reader, why = codec.reader(dialer=True), "connection closed"
        try:
            async with await trio.open_tcp_stream(self.host, self.port) as stream:
                await stream.send_all(request)
                async for chunk in stream:
                    if isinstance(reply := reader.feed(bytes(chunk)), PushPull):
                        return listings.members_in_state(reply)
                    if isinstance(reply, ErrorReply):
                        why = reply.text[:TAIL_WIDTH]
        except OSError, trio.BrokenResourceError:
            why = "cannot connect"
        except MalformedMessage as error:
            why = str(error)
            if why.startswith(UNKNOWN_ALGORITHM):
                raise UnsupportedGossip(
                    "only LZW compression is supported, not Snappy; "
                    "set `memberlist.compression_algorithm` to `lzw`"
                ) from None
        hint = "" if product else "; set `port`, or say in `members` how to read the member list"
        raise NoAnswer(f"no reply from memberlist on TCP port {self.port} ({why}){hint}")

    async def request(self, step: str, **values: str | Sequence[str]) -> bytes:
        """Send the product's request for a step, and return the reply.

        Raises:
            OperationError: If it fails.
        """
        assert self.program.launcher is not None, "the loader must reject this step"
        try:
            with trio.fail_after(OPERATION_TIMEOUT):
                return await self._fetch(self.program.launcher.requests[step], "PUT", values)
        except (NoAnswer, MalformedMessage, trio.TooSlowError) as error:
            text = f"{self.name}: {step} failed: {str(error) or 'timed out'}"
            raise OperationError(printable(text), may_have_happened=True) from None

    async def send_event(self, name: str, payload: bytes) -> None:
        """Broadcast a user event from this node, or raise `OperationError`."""
        if self.is_own:
            await self.call_api("PUT", "/v1/swimnomad/event", {"name": [name]}, payload)
        else:
            await self.request("event", event=name, payload=payload.decode())

    async def call_api(
        self, method: str, path: str, query: Query | None = None, content: bytes | None = None
    ) -> Any:  # noqa: ANN401 - JSON
        """Call Nomad's HTTP API as `request_json` does. An error starts with the node's name."""
        try:
            return await request_json(self.client, method, self.http_url + path, query, content)
        except OperationError as error:
            text = f"{self.name}: {error}"
            raise OperationError(text, may_have_happened=error.may_have_happened) from None

    async def set_shim_fault(self, name: str, fault: LinkFault) -> None:
        """Have swimnomad's agent inject a fault itself, or raise `OperationError`."""
        url = f"{self._shim_url}/{quote(name, safe='')}"
        await request_json(self.client, "PUT", url, content=fault_to_json(fault))

    async def clear_shim_fault(self, name: str) -> None:
        """Undo `set_shim_fault`, or raise `OperationError`."""
        await request_json(self.client, "DELETE", f"{self._shim_url}/{quote(name, safe='')}")

    @property
    def _shim_url(self) -> str:
        return f"{self.http_url}/v1/swimnomad/faults"

    def url_of(self, template: str, values: Placeholders) -> str:
        """Return a URL of the program's definition, with the port that this node uses."""
        for default, port in self.ports.items():
            if f"{{address}}:{default}/" in template:
                template = template.replace(f":{default}/", f":{port}/", 1)
                break
        return ",".join(expand([template], {**values, "address": self.host}))

    async def _fetch(self, request: NodeRequest, method: str, extra: Placeholders) -> bytes:
        values = {**self._values, **extra}
        if request.command:
            return await self._output_of(expand(request.command, values))
        texts = {name: quote(text, ":") for name, text in values.items() if isinstance(text, str)}
        url = self.url_of(request.url, {**values, **texts})
        try:
            async with self.client.stream(method, url, timeout=None) as response:
                body = await read_all(response.aiter_bytes())
        except (httpx.HTTPError, httpx.InvalidURL) as error:
            why = "cannot connect" if isinstance(error, httpx.ConnectError) else str(error)
            raise NoAnswer(f"{url}: {why or type(error).__name__}") from None
        if not response.is_success:
            raise NoAnswer(f"{url}: status {response.status_code} {last_line(body)}".rstrip())
        return body

    def error(self, problem: str) -> ProgramFailed:
        """Return an error about the program, with the end of its log."""
        lines = [redact(line.strip())[:TAIL_WIDTH] for line in self._last_lines() if line.strip()]
        tail = "".join(f"\n    {line}" for line in lines)
        text = printable(f"{self.name}: {self.program.title} {problem}")
        ending = f"The end of its log:{tail}" if lines else "Its log is empty."
        return ProgramFailed(f"{text}\n{ending}", may_have_happened=False)


def _gossip_message(line: str) -> LogMessage | None:
    parsed = parse_line(line)
    return None if parsed.is_wan else parsed.message()  # Consul's servers log a second pool.


def last_line(output: bytes | bytearray) -> str:
    return redact(output.decode(errors="replace").strip().rpartition("\n")[2])[:TAIL_WIDTH]
