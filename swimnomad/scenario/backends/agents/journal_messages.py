"""The packets that explain what agents believed of each other, read from their journals.

Each agent has written down what it sent and what it received, by a clock of its own. A packet that
one sent and the other received is one message; one that never arrived was lost. Looked at are the
moments before a member is suspected for the first time, and around its refutation.
"""

from __future__ import annotations

import math
from bisect import bisect_right
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from swimnomad.base.faults import Transport
from swimnomad.base.names import Address, Value
from swimnomad.errors import SwimnomadError
from swimnomad.journal.recipe import Recipe, make_core
from swimnomad.journal.types import read_struct
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.scenario.backends.shared.message_texts import describe_message, describe_raw
from swimnomad.scenario.runtime.observer import ErrorOccurred, PacketsCaptured, RunObserver

BYTES_MAX = 512 * 1024 * 1024
"""Of all journals together; reading more would take longer than most runs."""
MESSAGES_MAX = 2_000
"""Reported for one window."""
WINDOWS_MAX = 25
SMALL = 12
"""Nodes of a cluster whose every packet can be shown."""
LATE_MAX = 60.0
"""Seconds after a window in which its packets may still arrive: a frozen agent reads late."""
CLOCK_ERROR = 0.002
"""Seconds by which two agents' clocks may seem to differ."""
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
    """What is needed to read the journals of a run.

    Attributes:
        files: Those of each node, one for each of its lives.
        clocks: Node to what makes times of the run out of those in its journals, for each life.
        nodes: Where each node gossips.
        members: Names in the pool to those in the scenario.
    """

    files: Mapping[str, Sequence[Path]]
    clocks: Mapping[str, Sequence[float]]
    nodes: Mapping[Address, str]
    members: Mapping[str, str]


class _Window(Value, frozen=True):
    """Seconds whose packets explain something, and who matters in them."""

    start: float
    end: float
    nodes: frozenset[str]


class _Journal:
    """The journal of one life of an agent."""

    def __init__(self, node: str, path: Path, clocks: Sequence[float]) -> None:
        self.node = node
        self._path = path
        boot = next(iter(self._rows()), None)
        found = msgspec.json.decode(boot) if boot else {}
        # Clocks of different processes are days apart: only the right one fits.
        begin = found.get("time", 0.0)
        self._ahead = min(clocks, key=lambda clock: abs(begin + clock), default=0.0)
        self.swim = _gossip_of(found) if found.get("recipe") else None
        self.interval = 1.0 if self.swim is None else self.swim.config.probe_interval

    def lines(self, words: Iterable[bytes]) -> Iterator[tuple[float, bytes]]:
        """Lines with one of these words in them, and their times in the run."""
        for row in self._rows():
            if any(word in row for word in words):
                # Each line of a node begins so; see `journal.writer`.
                time = float(row[len(b'{"time":') : row.index(b",")])
                yield time + self._ahead, row

    def _rows(self) -> Iterator[bytes]:
        with self._path.open("rb") as file:
            for row in file:
                if row.startswith(b'{"time":') and row.endswith(b"}\n"):  # the last may be torn
                    yield row


class _Sent(Value, frozen=True):
    """A packet as its sender knows it."""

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
        """Name of the peer of the line's connection; empty if it is no node."""
        address = line.get("to") or line.get("peer")
        if address is not None:
            self._peers[line["stream"]] = self._hosts.get(address.rpartition(":")[0], "")
        return self._peers.get(line["stream"], "")


def tell_messages(kept: KeptJournals, observer: RunObserver, end: float) -> None:
    """Tell of the packets around each first suspicion and each refutation, in the order of time.

    Args:
        kept: The journals.
        observer: Receives the packets.
        end: When the run ended: what agents believed while they were taken down says nothing.
    """
    try:
        files = [(node, path) for node, paths in kept.files.items() for path in paths]
        if sum(path.stat().st_size for _, path in files) > BYTES_MAX:
            text = "the agents' journals are too long to look for messages in them"
            observer(ErrorOccurred(0.0, None, text))
            return
        journals = [_Journal(node, path, kept.clocks.get(node, ())) for node, path in files]
        windows = _find_windows(journals, kept, end)
        if windows:
            _tell_packets(journals, windows, kept, observer)
    except (OSError, ValueError, KeyError, SwimnomadError) as error:
        observer(
            ErrorOccurred(
                0.0, None, f"no messages could be read from the agents' journals: {error}"
            )
        )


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
        before = 0.3 if is_refuted else 1.2
        everybody = frozenset(kept.nodes.values())
        nodes = everybody if len(everybody) <= SMALL else frozenset((name, accuser))
        windows.append(_Window(time - before * interval, time + 0.5 * interval, nodes))
        if is_refuted:
            suspected.discard(name)
        else:
            suspected.add(name)
    return windows[:WINDOWS_MAX]


def _tell_packets(
    journals: Sequence[_Journal],
    windows: Sequence[_Window],
    kept: KeptJournals,
    observer: RunObserver,
) -> None:
    sent, received = _read_packets(journals, windows, kept)
    swims = {journal.node: journal.swim for journal in journals}
    left = dict.fromkeys(range(len(windows)), MESSAGES_MAX)

    def shorten(name: str) -> str:
        return kept.members.get(name, name)

    for packet in sorted(sent, key=lambda one: one.time):
        arrived = received.find(packet)
        number = next((n for n, one in enumerate(windows) if _shows(one, packet)), None)
        # Of a node without a journal, as a real Serf agent, nobody knows what it has received.
        if number is None or not left[number] or packet.target not in swims:
            continue
        left[number] -= 1
        way: Transport = "tcp" if packet.is_stream else "udp"
        texts = _read(swims[packet.source], packet, shorten)
        observer(
            PacketsCaptured(
                [(packet.time, packet.source, packet.target, way, arrived, tuple(texts))]
            )
        )


class _Received:
    """What arrived, to find what became of a packet."""

    def __init__(self) -> None:
        self._datagrams: dict[tuple[str, str, str], deque[float]] = {}
        self._streams: dict[tuple[str, str], list[tuple[float, str]]] = {}

    def add(self, time: float, source: str, target: str, data: str, *, is_stream: bool) -> None:
        if is_stream:
            self._streams.setdefault((source, target), []).append((time, data))
        else:
            self._datagrams.setdefault((source, target, data), deque()).append(time)

    def find(self, packet: _Sent) -> float | None:
        """When a packet arrived; each arrival is found once."""
        if not packet.is_stream:
            times = self._datagrams.get((packet.source, packet.target, packet.data))
            return max(times.popleft(), packet.time) if times else None
        pieces = self._streams.get((packet.source, packet.target), [])
        for number, (time, piece) in enumerate(pieces):
            # What was written at one time may come in pieces.
            if time >= packet.time - CLOCK_ERROR and packet.data.startswith(piece):
                del pieces[number]
                return max(time, packet.time)
        return None


def _read_packets(
    journals: Sequence[_Journal], windows: Sequence[_Window], kept: KeptJournals
) -> tuple[list[_Sent], _Received]:
    """What was sent in the windows, and what was received then or later."""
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


def _read(swim: SwimNode | None, packet: _Sent, shorten: Callable[[str], str]) -> list[str]:
    """What a packet says."""
    data = bytes.fromhex(packet.data)
    texts: list[str] = []
    if swim is not None and packet.is_stream:
        message = swim.read_stream(data, is_answer=packet.is_answer)
        texts = [] if message is None else [describe_message(message, shorten)]
    elif swim is not None:
        texts = [describe_raw(one, shorten) for one in swim.open_datagram(data)]
    return texts or [f"{len(data)} bytes that cannot be read"]


def _gossip_of(boot: Mapping[str, Any]) -> SwimNode | None:
    """A gossip layer like that of an agent, which reads what that one sent."""
    core = make_core(read_struct(Recipe, boot["recipe"]))
    return core.serf.swim if isinstance(core, NomadCore) else None
