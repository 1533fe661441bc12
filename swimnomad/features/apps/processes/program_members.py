"""Reads the member list of a simulated program, from the same sources as on `hosts`."""

import http.client
import io
from collections.abc import Callable, Iterable
from functools import partial
from types import SimpleNamespace
from typing import Any
from urllib.parse import urlsplit

from swimnomad.base.names import Address
from swimnomad.errors import MalformedMessage, UsageError
from swimnomad.features.apps.processes.turns import TurnScheduler
from swimnomad.products import listings
from swimnomad.products.launch import Placeholders, expand
from swimnomad.products.logs.lines import parse_line, without_colours
from swimnomad.products.program import Program
from swimnomad.protocol.cluster_views import MemberEntry
from swimnomad.protocol.swim.inputs import StreamReceived
from swimnomad.protocol.wire.encryption import NONCE_BYTES
from swimnomad.protocol.wire.frames import StreamCodec, StreamSettings
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.messages import PushPull
from swimnomad.sim.schedule import Schedule
from swimnomad.sim.streams import StreamInput

POLL_INTERVAL = 0.2
ANSWER_TIME = 5.0
"""Seconds after which a request is given up."""
SILENCE_MAX = 30.0
"""Seconds for which a running node may return no valid list from its `url`."""


class MemberReader:
    """Follows the member list of one process.

    Args:
        schedule: The simulation's schedule.
        node: The process.
        program: What it runs.
        values: The values of the placeholders in its `url`.
        on_list: Called with each list that was read.
        on_error: Called if the `url` keeps failing.
    """

    def __init__(
        self,
        schedule: Schedule,
        node: TurnScheduler,
        program: Program,
        values: Placeholders,
        on_list: Callable[[Iterable[MemberEntry]], None],
        on_error: Callable[[UsageError], None],
    ) -> None:
        self._schedule, self._node, self._source = schedule, node, program.members
        self._on_list, self._on_error = on_list, on_error
        self._url = urlsplit(",".join(expand([self._source.url], values)))
        self._port = (self._url.port or 80) if self._source.url else program.port
        self._logged: dict[str, MemberEntry] = {}
        self._replied_at, self._problem = schedule.now, "cannot connect"
        self._reply = bytearray()
        self._hang_up: Callable[[], None] | None = None
        """Closes the connection of the request that is in progress."""
        self._asked_at = 0.0
        if self._source.log is None:
            schedule.at(schedule.now + POLL_INTERVAL, self._poll)

    def read_output(self, text: str) -> None:
        """Process lines that the program has printed."""
        if self._source.url:
            return
        for line in without_colours(text).splitlines():
            if self._source.log:
                member = listings.member_in_line(line, self._source.log)
            else:
                message = parse_line(line).message() if "serf:" in line else None
                member = listings.member_in_message(message) if message else None
            if member:
                self._logged[member.name] = member
                self._on_list(self._logged.values())

    def _poll(self) -> None:
        node, now = self._node, self._schedule.now
        if node.is_dead or self._logged:
            return
        self._schedule.at(now + POLL_INTERVAL, self._poll)
        if node.is_paused or node.host.is_starved:
            self._replied_at = now
        elif self._source.url and now - self._replied_at > SILENCE_MAX:
            text = f"{self._url.geturl()} returned no member list for {SILENCE_MAX:g} s"
            self._on_error(UsageError(f"{text}: {self._problem}"))
        elif self._hang_up is None:
            self._ask()
        elif now - self._asked_at > ANSWER_TIME:
            self._end_request("no reply")

    def _ask(self) -> None:
        interface = self._node.interface
        if interface.binding_at("tcp", Address(interface.host.address.host, self._port)):
            self._asked_at, self._reply = self._schedule.now, bytearray()
            self._hang_up = interface.ask(self._port, self._request(), self._on_input)

    def _request(self) -> bytes:
        if not self._source.url:
            return _codec().pack(PushPull(is_join=False, nodes=()), dialer=True)
        target = self._url._replace(scheme="", netloc="", path=self._url.path or "/").geturl()
        headers = f"Host: {self._url.netloc}\r\nConnection: close\r\n"
        return f"GET {target} HTTP/1.1\r\n{headers}\r\n".encode()

    def _on_input(self, incoming: StreamInput) -> None:
        if isinstance(incoming, StreamReceived):
            self._reply += incoming.data
            return
        try:
            entries = self._parse(bytes(self._reply))
        except (MalformedMessage, http.client.HTTPException) as error:
            self._end_request(str(error))
            return
        self._end_request("no reply")
        self._replied_at = self._schedule.now
        if not self._node.is_dead:
            self._on_list(entries)

    def _end_request(self, problem: str) -> None:
        if self._hang_up is not None:
            self._hang_up()
        self._hang_up, self._problem = None, problem

    def _parse(self, reply: bytes) -> list[MemberEntry]:
        if not self._source.url:
            if isinstance(state := _codec().reader(dialer=True).feed(reply), PushPull):
                return listings.members_in_state(state)
            raise MalformedMessage("no reply from memberlist")
        received: Any = SimpleNamespace(makefile=lambda _: io.BytesIO(reply))
        with http.client.HTTPResponse(received) as response:
            response.begin()
            if not 200 <= response.status < 300:
                raise MalformedMessage(f"status {response.status}")
            return listings.parse_members(response.read(), self._source)


def _codec() -> StreamCodec:
    return StreamCodec(StreamSettings(compression=False), Keyring(), partial(bytes, NONCE_BYTES))
