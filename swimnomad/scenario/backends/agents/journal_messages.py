"""Extracts the packets that explain suspicions and refutations from the agents' journals.

Each agent journals what it sent and received, using its own clock. A sent packet is matched to its
arrival in the receiver's journal, and counts as lost if there is none. Only short windows are
examined: around the first suspicion of a member, and around its refutation.
"""

from __future__ import annotations

import math
from bisect import bisect_right
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from swimnomad.base.faults import Transport
from swimnomad.base.names import Address, Value
from swimnomad.errors import SwimnomadError
from swimnomad.journal.recipe import Recipe, make_core
from swimnomad.journal.types import read_struct
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.protocol.cluster_events import ErrorOccurred, RunObserver
from swimnomad.protocol.swim.node import SwimNode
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
LATE_MAX = 60.0
"""Grace period in seconds for a window's packets to arrive, since a paused agent reads late."""
CLOCK_ERROR = 0.002
"""Tolerated difference between two agents' clocks, in seconds."""
_SUSPECTED, _REFUTED = b'"NodeSuspected"', b'"SelfRefuted"'
_MOVES = tuple(
    f'"{word}"'.encode()
    for word in (
        "SendDatagram",
        "DatagramReceived",
        "OpenStream",
        "WriteStream",
        "StreamOpened",
        "StreamReceived",
    )
)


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

    def _rows(self) -> Iterator[bytes]:
        with self._path.open("rb") as file:
            for row in file:
                if row.startswith(b'{"time":') and row.endswith(b"}\n"):  # Skip a torn last line.
                    yield row


class _Sent(Value, frozen=True):
    """A packet as recorded in the sender's journal."""

    time: float
    source: str
    target: str
    data: str
    is_stream: bool = False
    is_answer: bool = False


class _Streams:
    """The peers of an agent's connections."""

    def __init__(self, hosts: Mapping[str, str]) -> None:
        self._hosts = hosts
        self._peers: dict[str, str] = {}

    def peer(self, line: Mapping[str, Any]) -> str:
        """Return the peer node of a journal line's connection, or "" if it is not a node."""
        address = line.get("to") or line.get("peer")
        if address is not None:
            self._peers[line["stream"]] = self._hosts.get(address.rpartition(":")[0], "")
        return self._peers.get(line["stream"], "")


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
    sent, received = _read_packets(journals, windows, kept)
    swims = {journal.node: journal.swim for journal in journals}
    left = dict.fromkeys(range(len(windows)), MESSAGES_MAX)
    describe = PacketDescriber(swims, kept.members)
    for packet in sorted(sent, key=lambda one: one.time):
        arrived = received.find(packet)
        number = next((n for n, one in enumerate(windows) if _shows(one, packet)), None)
        # Without the target's journal (a real Serf agent has none), delivery is unknown.
        if number is None or not left[number] or packet.target not in swims:
            continue
        left[number] -= 1
        way: Transport = "tcp" if packet.is_stream else "udp"
        data = bytes.fromhex(packet.data)
        if packet.is_stream:
            texts = describe.tcp(packet.source, data, is_answer=packet.is_answer)
        else:
            texts = describe.udp(packet.source, data)
        shown = packet.time, packet.source, packet.target, way, arrived, texts
        observer(PacketsCaptured([shown]))


class _Received:
    """An index of received data, used to find out whether a packet arrived."""

    def __init__(self) -> None:
        self._datagrams: dict[tuple[str, str, str], deque[float]] = {}
        self._streams: dict[tuple[str, str], list[tuple[float, str]]] = {}

    def add(self, time: float, source: str, target: str, data: str, *, is_stream: bool) -> None:
        if is_stream:
            self._streams.setdefault((source, target), []).append((time, data))
        else:
            self._datagrams.setdefault((source, target, data), deque()).append(time)

    def find(self, packet: _Sent) -> float | None:
        """Return a packet's arrival time, or None if it was lost. Each arrival matches once."""
        if not packet.is_stream:
            times = self._datagrams.get((packet.source, packet.target, packet.data))
            return max(times.popleft(), packet.time) if times else None
        pieces = self._streams.get((packet.source, packet.target), [])
        for number, (time, piece) in enumerate(pieces):
            # TCP may deliver a single write in several pieces.
            if time >= packet.time - CLOCK_ERROR and packet.data.startswith(piece):
                del pieces[number]
                return max(time, packet.time)
        return None


def _read_packets(
    journals: Sequence[_Journal], windows: Sequence[_Window], kept: KeptJournals
) -> tuple[list[_Sent], _Received]:
    """Return the packets sent during the windows, and the data received then or later."""
    starts = sorted(window.start for window in windows)
    length = max(window.end - window.start for window in windows)
    hosts = {address.host: name for address, name in kept.nodes.items()}
    nodes = {str(address): name for address, name in kept.nodes.items()}
    sent: list[_Sent] = []
    received = _Received()
    for journal in journals:
        node, streams = journal.node, _Streams(hosts)
        for time, row in journal.lines(_MOVES):
            is_sent = b'"effect"' in row
            nearest = bisect_right(starts, time + CLOCK_ERROR)
            since = time - starts[nearest - 1] if nearest else math.inf
            is_near = since <= (length if is_sent else length + LATE_MAX)
            if not is_near and b"Stream" not in row:
                continue
            line = msgspec.json.decode(row)
            word = line.get("effect") or line.get("input")
            is_stream = word not in ("SendDatagram", "DatagramReceived")
            if not is_stream:
                other = nodes.get(line.get("to") or line.get("source"), "")
            elif "stream" in line:
                other = streams.peer(line)
            else:
                continue
            if not (other and is_near and line.get("data")):
                continue
            if is_sent:
                is_answer = is_stream and line["stream"].startswith("in-")
                sent.append(_Sent(time, node, other, line["data"], is_stream, is_answer))
            else:
                received.add(time, other, node, line["data"], is_stream=is_stream)
    return sent, received


def _shows(window: _Window, packet: _Sent) -> bool:
    is_near = packet.source in window.nodes or packet.target in window.nodes
    return is_near and window.start <= packet.time <= window.end


def _gossip_of(boot: Mapping[str, Any]) -> SwimNode | None:
    """Rebuild an agent's SWIM layer from its boot line, in order to decode its packets."""
    core = make_core(read_struct(Recipe, boot["recipe"]))
    return core.serf.swim if isinstance(core, NomadCore) else None
