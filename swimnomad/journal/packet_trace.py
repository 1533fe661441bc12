"""Turns the lines of a journal into a trace of its gossip messages.

A packet has arrived if its receiver's journal lines have the same bytes. The trace therefore lags
behind the journal, until every packet has had time to arrive. The journal of a real agent has
only one node, so the fate of the packets that it sends is unknown.

A running simulation makes its trace from the same lines, so `run --packets` and `replay --packets`
agree.
"""

import math
import random
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from itertools import count
from typing import Any, Protocol

from msgspec import convert
from msgspec.structs import replace

from swimnomad.base.faults import Transport
from swimnomad.base.names import Address, Stream, address_at
from swimnomad.base.values import Value
from swimnomad.errors import SwimnomadError
from swimnomad.journal.flights import Flight, Flights
from swimnomad.journal.lines import errors_at, parse_line, read_fields, time_of
from swimnomad.journal.losses import PROCESS_STATES, LinkRule, Machine, loss_reason
from swimnomad.journal.recipe import read_recipe
from swimnomad.journal.types import read
from swimnomad.journal.versions import writer_of
from swimnomad.protocol.swim.effects import CloseStream, OpenStream
from swimnomad.protocol.swim.inputs import StreamFailed
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.swim.tap import TAPPED, Tap
from swimnomad.protocol.swim.trace_lines import TraceLine
from swimnomad.protocol.wire.keyring import Keyring

_KINDS = {**{kind.__name__: kind for kind in TAPPED}, "send-aside": OpenStream}
"""The type that each word of an input, an effect or a fault is read as."""
_WHOLE_PACKET = ("datagram", "stream")
"""The kinds of `InputDropped` that concern a packet, and not just one of its messages."""


class TraceFilter(Value, frozen=True):
    """Selects the messages that one of `nodes` sends or is sent, from `start` to `end` seconds.

    `nodes` has names or globs, and selects all nodes if it is empty.
    """

    nodes: tuple[str, ...] = ()
    start: float = 0.0
    end: float = math.inf

    def has_node(self, name: str) -> bool:
        """Return whether a node is selected."""
        return not self.nodes or any(name == one or fnmatchcase(name, one) for one in self.nodes)

    def has_packet(self, time: float, ends: Iterable[str]) -> bool:
        """Return whether a packet between these nodes is selected."""
        # In a capture of several interfaces, a frame can be older than the first one.
        return self.start <= max(time, 0.0) <= self.end and any(map(self.has_node, ends))


class PacketExport(Protocol):
    """Takes the bytes of a trace's packets as well as their lines."""

    def add_node(self, host: str, node: str, member: str) -> None:
        """Note that a node has started at an IP address, with this name as a member."""

    def add_packet(self, flight: Flight, lines: Sequence[TraceLine]) -> None:
        """Take a selected packet."""


@dataclass(slots=True)
class _Process:
    machine: Machine
    tap: Tap
    requests: dict[Stream, Flight] = field(default_factory=dict)
    """The request on each open connection, whichever end has sent it."""


class JournalTrace:
    """Passes each selected message of a journal to `write`, in the order of time.

    Attributes:
        nodes: The names of the nodes that have started or been heard of so far.
    """

    def __init__(
        self,
        write: Callable[[TraceLine], None],
        selected: TraceFilter,
        export: PacketExport | None = None,
    ) -> None:
        self._write, self._selected, self._export = write, selected, export
        self._lines, self._packets = count(1), count(1)
        self._origin: float | None = None
        self._keys = Keyring()
        """Every key that any node has had, because packets are decoded late."""
        self._processes: dict[str, _Process] = {}
        self._node_names: dict[str, str] = {}
        self._peer_names: dict[Address, str] = {}
        self._flights = Flights()
        self._just_read: Flight | None = None
        self.nodes: set[str] = set()

    def feed(self, lines: Iterable[str]) -> None:
        """Read further lines of the journal.

        Raises:
            UsageError: If a line is malformed. The message names it.
        """
        for text in lines:
            where = f"line {(number := next(self._lines))}"
            if number == 1:
                writer_of(parse_line(text, where))
            elif text.startswith('{"time"') and '"effect":"SetTimer"' not in text:
                line = parse_line(text, where)
                with errors_at(where):
                    self._take(line)

    def finish(self) -> None:
        """Write the remaining messages, at the end of the journal."""
        self._flush(math.inf)

    def _take(self, line: dict[str, Any]) -> None:
        if self._origin is None:
            self._origin = time_of(line["time"])
        now = time_of(line["time"]) - self._origin
        self._flush(now)
        word = line.get("effect") or line.get("input") or line.get("fault")
        if word == "boot":
            self._boot(now, line)
        if (process := self._processes.get(line["node"])) is None:
            return
        if "input" in line:
            self._just_read = None
        if word in _KINDS:
            self._tap(now, process, read_fields(_KINDS[word], line))
        elif word == "Emit":
            self._note_event(line["event"])
        elif word == "ChangeKeys":
            with suppress(SwimnomadError):  # The node has refused such a key, too.
                self._keys.add(read(line["key"], bytes))
        elif "fault" in line:
            self._note_fault(now, process.machine, line)

    def _boot(self, now: float, line: dict[str, Any]) -> None:
        name, address = read(line["node"], str), read(line["address"], Address)
        if line.get("recipe") is None:
            return
        (recipe, _), before = read_recipe(line["recipe"]), self._processes.get(name)
        machine = before.machine if before else None
        if machine is None or machine.address != address:
            moved, machine = machine, Machine(name, address)
            if moved is not None:
                moved.note_state(now, "lost: {} has another address")
                machine.faults = moved.faults
        self._flights.place(machine, address)
        machine.booted_at = now
        machine.packets = convert(line.get("packets", "udp"), Transport)
        for key in recipe.keys:
            self._keys.add(key)
        # This node only decodes, and must accept whatever the real one sends.
        config = replace(recipe.swim, verify_incoming=False, skip_inbound_label_check=False)
        swim = SwimNode(config, random.Random(0), keyring=self._keys if recipe.keys else None)
        self._processes[name] = _Process(machine, Tap(swim, self._shorten, machine.packets))
        self._node_names[config.name] = name
        self.nodes.add(name)
        if self._export is not None:
            self._export.add_node(address.host, name, config.name)

    def _shorten(self, member: str) -> str:
        return self._node_names.get(member, member)

    def _note_event(self, event: dict[str, Any]) -> None:
        if event["type"] == "InputDropped" and event.get("kind") in _WHOLE_PACKET:
            if self._just_read is not None:
                self._just_read.rejection = f"discarded: {event['reason']}"
        elif event["type"] == "MemberJoined":
            member = event["member"]
            address = address_at(read(member["ip"], bytes), member["port"])
            self._peer_names[address] = name = self._shorten(read(member["name"], str))
            self.nodes.add(name)

    def _note_fault(self, now: float, machine: Machine, line: dict[str, Any]) -> None:
        fault = line["fault"]
        if fault in PROCESS_STATES:
            machine.note_state(now, PROCESS_STATES[fault])
        elif fault == "set-fault":
            machine.faults[line["name"]] = convert(line["rule"], LinkRule)
        elif fault == "clear-faults" and line["name"] is None:
            machine.faults.clear()
        elif fault == "clear-faults":
            machine.faults.pop(line["name"], None)
        elif fault == "datagram-lost":
            self._note_loss(machine, line)

    def _note_loss(self, machine: Machine, line: dict[str, Any]) -> None:
        if peer := self._flights.machine_at(read(line["remote"], Address)):
            sender, receiver = (peer, machine) if line["where"] == "in" else (machine, peer)
            reason = loss_reason(line["where"], machine, peer)
            self._flights.note_loss(sender, receiver, line.get("crc"), reason)

    def _tap(self, now: float, process: _Process, step: object) -> None:
        if isinstance(step, StreamFailed | CloseStream):
            request = process.requests.pop(step.stream, None)
            if request is not None and not step.stream.inbound:
                request.is_closed = True
                request.failure = f"lost: {step.reason}" if isinstance(step, StreamFailed) else ""
        if (packet := process.tap.packet_in(step)) is None:
            return
        node, stream = process.machine, packet.stream
        peer = self._flights.peer_of(node, packet)
        flight: Flight | None
        if peer is not None and not packet.is_sent:
            flight = self._flights.note_read(now, peer, node, packet)
        else:
            flight = Flight(now, node, peer, packet, process.tap)
            flight.request = None if stream is None else process.requests.get(stream)
            if not packet.is_sent:
                flight.messages, flight.read_at = process.tap.messages_in(packet), now
            self._flights.add(flight)
        if not packet.is_sent:
            self._just_read = flight
        if flight is not None and stream is not None:
            process.requests.setdefault(stream, flight)

    def _flush(self, now: float) -> None:
        """Write the selected ones of the packets that have had time to arrive."""
        for flight in self._flights.take_before(now):
            packet, flight.number = flight.packet, next(self._packets)
            ends = flight.node.name, self._name_of_peer(flight)
            if not self._selected.has_packet(flight.time, ends):
                continue
            sender, receiver = ends if packet.is_sent else reversed(ends)
            route = round(flight.time, 6), flight.number, sender, receiver, packet.transport
            fate = flight.read_at, flight.problem(is_at_end=now == math.inf)
            messages = (
                flight.tap.messages_in(packet) if flight.messages is None else flight.messages
            )
            lines = [TraceLine(*route, message, *fate) for message in messages]
            for line in lines:
                self._write(line)
            if self._export is not None and lines:
                self._export.add_packet(flight, lines)

    def _name_of_peer(self, flight: Flight) -> str:
        address = flight.packet.peer
        return flight.peer.name if flight.peer else self._peer_names.get(address, str(address))
