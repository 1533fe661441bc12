"""Extracts the packets that explain suspicions and refutations from the agents' journals.

Each agent journals what it sent and received, using its own clock. `Flights` matches a sent packet
to its arrival in the receiver's journal, and it counts as lost if there is none. Only short windows
are examined: around the first suspicion of a member, and around its refutation.
"""

import math
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from swimnomad.base.names import Address
from swimnomad.base.values import Value
from swimnomad.errors import SwimnomadError
from swimnomad.journal.flights import CLOCK_ERROR, PATIENCE, Flight, Flights
from swimnomad.journal.lines import read_fields
from swimnomad.journal.losses import Machine
from swimnomad.journal.recipe import make_core, read_recipe
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.protocol.cluster_events import ErrorOccurred, RunObserver
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.swim.tap import TAPPED, Tap, TappedPacket
from swimnomad.scenario.backends.shared.packets import (
    AFTER,
    BEFORE_REFUTATION,
    BEFORE_SUSPICION,
    SMALL,
    PacketDescriber,
)
from swimnomad.scenario.facts.events import PacketsCaptured

BYTES_MAX = 512 * 1024 * 1024
"""Maximum total size of the journals. Reading more would take longer than most runs."""
MESSAGES_MAX = 2_000
"""Maximum number of packets reported per window."""
WINDOWS_MAX = 25
_SUSPECTED, _REFUTED = b'"NodeSuspected"', b'"SelfRefuted"'
_TAPPED = {kind.__name__: kind for kind in TAPPED}
_TAPPED_WORDS = [f'"{word}"'.encode() for word in _TAPPED]


class KeptJournals(Value, frozen=True):
    """The journals of a run, with the data needed to interpret them.

    Attributes:
        files: Journal paths by node, one per agent process.
        clocks: Offsets from journal time to run time by node, one per agent process.
        nodes: Node names, by gossip address.
        members: Scenario node names, by member name.
    """

    files: Mapping[str, Sequence[Path]]
    clocks: Mapping[str, Sequence[float]]
    nodes: Mapping[Address, str]
    members: Mapping[str, str]


class _Window(Value, frozen=True):
    """A time range whose packets explain an event, and the nodes involved."""

    start: float
    end: float
    nodes: frozenset[str]

    def shows(self, time: float, source: str, target: str) -> bool:
        return self.start <= time <= self.end and (source in self.nodes or target in self.nodes)


class _Journal:
    """The journal of one agent process."""

    def __init__(self, node: str, path: Path, clocks: Sequence[float]) -> None:
        self.node = node
        self._path = path
        boot = next(iter(self._rows()), None)
        found = msgspec.json.decode(boot) if boot else {}
        # The clocks of different processes are days apart, so the closest offset is the right one.
        begin = found.get("time", 0.0)
        self._ahead = min(clocks, key=lambda clock: abs(begin + clock), default=0.0)
        self.swim = _gossip_of(found) if found.get("recipe") else None
        self.interval = 1.0 if self.swim is None else self.swim.config.probe_interval

    def lines(self, words: Iterable[bytes]) -> Iterator[tuple[float, bytes]]:
        """Yield the run time and content of each line that contains one of `words`."""
        for row in self._rows():
            if any(word in row for word in words):
                # A node's lines always start with the time; see `journal.writer`.
                time = float(row[len(b'{"time":') : row.index(b",")])
                yield time + self._ahead, row

    def packets(self, tap: Tap, windows: Sequence[_Window]) -> Iterator[tuple[float, TappedPacket]]:
        """Yield the packets that were sent during the windows, or received then or soon after."""
        starts = sorted(window.start for window in windows)
        length = max(window.end - window.start for window in windows)
        for time, row in self.lines(_TAPPED_WORDS):
            nearest = bisect_right(starts, time + CLOCK_ERROR)
            since = time - starts[nearest - 1] if nearest else math.inf
            is_near = since <= (length if b'"effect"' in row else length + PATIENCE)
            if is_near or b"Stream" in row:  # The tap must see each connection open.
                line = msgspec.json.decode(row)
                kind = _TAPPED.get(line.get("effect") or line.get("input"))
                packet = tap.packet_in(read_fields(kind, line)) if kind else None
                if packet and is_near:
                    yield time, packet

    def _rows(self) -> Iterator[bytes]:
        with self._path.open("rb") as file:
            for row in file:
                if row.startswith(b'{"time":') and row.endswith(b"}\n"):  # Skip a torn last line.
                    yield row


def publish_packets(kept: KeptJournals, observer: RunObserver, end: float) -> None:
    """Publish the packets around each first suspicion and each refutation, in time order.

    Args:
        kept: The journals.
        observer: Receives the packets.
        end: End time of the run. Suspicions during the shutdown are ignored.
    """
    try:
        files = [(node, path) for node, paths in kept.files.items() for path in paths]
        if sum(path.stat().st_size for _, path in files) > BYTES_MAX:
            text = "packets are not shown: the agents' journals are too large"
            observer(ErrorOccurred(0.0, None, text))
            return
        journals = [_Journal(node, path, kept.clocks.get(node, ())) for node, path in files]
        windows = _find_windows(journals, kept, end)
        if windows:
            _publish_windows(journals, windows, kept, observer)
    except (OSError, ValueError, KeyError, SwimnomadError) as error:
        text = f"cannot read packets from the agents' journals: {error}"
        observer(ErrorOccurred(0.0, None, text))


def _find_windows(journals: Sequence[_Journal], kept: KeptJournals, end: float) -> list[_Window]:
    moments: list[tuple[float, bool, str, str, float]] = []
    for journal in journals:
        for time, row in journal.lines((_SUSPECTED, _REFUTED)):
            event = msgspec.json.decode(row).get("event") or {}
            is_refuted = event.get("type") == "SelfRefuted"
            if is_refuted or event.get("type") == "NodeSuspected":
                name = journal.node if is_refuted else kept.members.get(event["name"], "")
                accuser = kept.members.get(event["accuser"], "")
                moments.append((time, is_refuted, name, accuser, journal.interval))
    windows: list[_Window] = []
    suspected: set[str] = set()
    for time, is_refuted, name, accuser, interval in sorted(moments):
        if not 0 <= time <= end or (not is_refuted and name in suspected):
            continue
        before = BEFORE_REFUTATION if is_refuted else BEFORE_SUSPICION
        all_nodes = frozenset(kept.nodes.values())
        nodes = all_nodes if len(all_nodes) <= SMALL else frozenset((name, accuser))
        windows.append(_Window(time - before * interval, time + AFTER * interval, nodes))
        if is_refuted:
            suspected.discard(name)
        else:
            suspected.add(name)
    return windows[:WINDOWS_MAX]


def _publish_windows(
    journals: Sequence[_Journal],
    windows: Sequence[_Window],
    kept: KeptJournals,
    observer: RunObserver,
) -> None:
    swims = {journal.node: journal.swim for journal in journals if journal.swim}
    left = dict.fromkeys(range(len(windows)), MESSAGES_MAX)
    describe = PacketDescriber(swims, kept.members)
    for flight in _matched_packets(journals, windows, kept).take_before(math.inf):
        assert flight.peer is not None
        packet, source, target = flight.packet, flight.node.name, flight.peer.name
        showing = (n for n, one in enumerate(windows) if one.shows(flight.time, source, target))
        number = next(showing, None)
        # Without the target's journal (a real Serf agent has none), delivery is unknown.
        if number is None or not left[number] or target not in swims:
            continue
        left[number] -= 1
        if packet.stream is None:
            texts = describe.udp(source, packet.data)
        else:
            texts = describe.tcp(source, packet.data, is_answer=packet.stream.inbound)
        shown = flight.time, source, target, packet.transport, flight.read_at, texts
        observer(PacketsCaptured([shown]))


def _matched_packets(
    journals: Sequence[_Journal], windows: Sequence[_Window], kept: KeptJournals
) -> Flights:
    """Return the packets that the nodes sent to each other during the windows."""
    flights = Flights()
    machines = {name: Machine(name, address) for address, name in kept.nodes.items()}
    for address, name in kept.nodes.items():
        flights.place(machines[name], address)
    seen = []
    for journal in journals:
        if journal.swim is not None and (node := machines.get(journal.node)):
            tap = Tap(journal.swim)
            for time, packet in journal.packets(tap, windows):
                seen.append(Flight(time, node, flights.peer_of(node, packet), packet, tap))
    # All sends come first, because the clocks differ, and an arrival can seem to precede its send.
    for flight in sorted(seen, key=lambda flight: (not flight.packet.is_sent, flight.time)):
        if flight.peer is None:
            continue
        if flight.packet.is_sent:
            flights.add(flight)
        else:
            flights.note_read(flight.time, flight.peer, flight.node, flight.packet)
    return flights


def _gossip_of(boot: Mapping[str, Any]) -> SwimNode | None:
    """Rebuild an agent's SWIM layer from its boot line, in order to decode its packets."""
    recipe, _ = read_recipe(boot["recipe"])
    core = make_core(recipe)
    return core.serf.swim if isinstance(core, NomadCore) else None
