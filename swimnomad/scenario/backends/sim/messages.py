"""The packets of a simulation that explain what its nodes believed of each other.

Looking at a packet costs as much as a node that receives it, so few are looked at: those from a
little before a member is suspected until the news has spread, and around its refutation. Shown are
the packets of the accused and of its accuser; of the first suspicion in a small cluster, all.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from swimnomad.base.names import Address, Value
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.scenario.backends.shared.message_texts import describe_message, describe_raw
from swimnomad.scenario.runtime.observer import PacketsCaptured, RunObserver, ShownPacket
from swimnomad.sim.packet_log import Way, new_packet_log
from swimnomad.sim.world import World

SMALL = 12
"""Nodes of a cluster whose every packet can be shown."""
WHOLE_MAX = 1
"""Moments of a small cluster that are shown whole."""
PACKETS_MAX = 2_000
"""Packets reported at one look."""
PING_BYTES_MAX = 200
"""Of what is written to a connection to probe a node. More is the state of many members."""
STATE_BYTES_MAX = 2_000
"""Of a state that is read: a longer one takes more time to unpack than all else here together."""
WINDOWS_MAX = 20
"""Windows that are open at one time: of a crowd that is suspected at once, some are enough."""
TEXTS_MAX = 1_000
"""Datagrams whose texts are remembered: gossip repeats them."""
KEPT = 3.0
"""Probe intervals that packets are kept for."""


class _Window(Value, frozen=True):
    """Seconds whose packets explain what is believed of a member.

    By the time `settled` it is known what became of them. `accuser` is None if everybody's packets
    are shown.
    """

    start: float
    end: float
    settled: float
    accused: str
    accuser: str | None


class SimMessages:
    """Chooses packets of one simulated cluster and tells of them.

    Args:
        world: Where it runs.
        observer: Receives the packets.
        names: Names of members, as the protocol has them, to short ones; it may grow.
        nodes: The gossip layer of each node, which can read what that node sent; it may grow.

    Attributes:
        interval: Seconds between two probes of a healthy node.
    """

    def __init__(
        self,
        world: World,
        observer: RunObserver,
        names: Mapping[str, str],
        nodes: Mapping[str, SwimNode],
    ) -> None:
        self.interval = 1.0
        self._world = world
        self._observer = observer
        self._names = names
        self._nodes = nodes
        self._log = world.network.log = new_packet_log()
        self._windows: list[_Window] = []
        self._whole = 0
        """Windows so far that show everybody's packets."""
        self._addresses: dict[Address, str] = {}
        self._texts: dict[bytes, tuple[str, ...]] = {}
        """Datagram to what it says."""
        self._parts: dict[bytes, str] = {}
        """The same of each message in one."""

    def explain_suspicion(self, now: float, accused: str, accuser: str, health: int) -> None:
        """Show what led to a suspicion of an accuser with this health score, and what followed."""
        # A probe lasts as long as an interval, and longer for a node that doubts itself.
        self._open_window(now, min(1.2 + health, KEPT), accused, accuser)

    def explain_refutation(self, now: float, accused: str, accuser: str) -> None:
        """Show how a node heard that it is accused, and how it answered."""
        self._open_window(now, 0.3, accused, accuser)

    def _open_window(self, now: float, before: float, accused: str, accuser: str) -> None:
        if len(self._windows) >= WINDOWS_MAX and self._windows[-WINDOWS_MAX].settled > now:
            return
        is_whole = self._whole < WHOLE_MAX and len(self._world.hosts) <= SMALL
        self._whole += is_whole
        start, end = now - before * self.interval, now + 0.5 * self.interval
        settled = end + 0.5 * self.interval
        self._windows.append(_Window(start, end, settled, accused, None if is_whole else accuser))

    def tell(self, now: float) -> None:
        """Tell of the packets of windows that are over, and forget those that nobody will need."""
        over = [window for window in self._windows if window.settled <= now]
        if over:
            self._windows = [window for window in self._windows if window.settled > now]
            self._tell_windows(over)
        oldest = self._world.now - KEPT * self.interval
        self._log.forget(min([oldest, *(window.start for window in self._windows)]))

    def packets(
        self, start: float, after: int
    ) -> Iterator[tuple[int, float, float | None, str, str, tuple[str, ...]]]:
        """Everything that has left since `start`, for who wants to see all of it.

        Yields the packet's number if that is above `after`, when it left, when it arrives (None if
        it is lost), the names of both machines, and what it says.
        """
        names = self._know_addresses()
        for number, sent, source, to, data, at, way in self._log.between(start, self._world.now):
            if number > after and to in names and (node := names.get(source)):
                words = self._texts.get(data) or self._read(node, data, way)
                yield number, sent, at, node, names[to], words

    def _know_addresses(self) -> Mapping[Address, str]:
        """The name of the node that has, or had, each address."""
        self._addresses.update({host.address: name for name, host in self._world.hosts.items()})
        return self._addresses

    def _tell_windows(self, windows: Sequence[_Window]) -> None:
        names, texts = self._know_addresses(), self._texts
        found: list[ShownPacket] = []
        for window in windows:
            is_whole, pair = window.accuser is None, (window.accused, window.accuser)
            near = {address for address, name in names.items() if is_whole or name in pair}
            packets = self._log.take(window.start, window.end, near)
            for _, sent, source, to, data, arrived, way in packets[: PACKETS_MAX - len(found)]:
                node, target = names.get(source), names.get(to)
                if node is None or target is None:  # outside the cluster
                    continue
                if way == "datagram":
                    words = texts.get(data) or self._read_datagram(node, data)
                    found.append((sent, node, target, "udp", arrived, words))
                else:
                    has_time = is_whole and window.accused in (node, target)
                    words = self._read(node, data, way, is_state_read=has_time)
                    found.append((sent, node, target, "tcp", arrived, words))
        self._observer(PacketsCaptured(found))

    # --- reading ----------------------------------------------------------------------------------

    def _read(
        self, node: str, data: bytes, way: Way, *, is_state_read: bool = False
    ) -> tuple[str, ...]:
        if way == "datagram":
            return self._read_datagram(node, data)
        if len(data) > (STATE_BYTES_MAX if is_state_read else PING_BYTES_MAX):
            return (f"push-pull of {len(data)} bytes",)
        swim = self._nodes.get(node)
        found = None if swim is None else swim.read_stream(data, is_answer=way == "answer")
        return _unreadable(data) if found is None else (describe_message(found, self._short),)

    def _read_datagram(self, node: str, data: bytes) -> tuple[str, ...]:
        swim, known = self._nodes.get(node), self._parts
        if len(self._texts) >= TEXTS_MAX:
            self._texts.clear()
            known.clear()
        words: list[str] = []
        for message in () if swim is None else swim.open_datagram(data):
            if message not in known:
                known[message] = describe_raw(message, self._short)
            words.append(known[message])
        texts = self._texts[data] = tuple(words) or _unreadable(data)
        return texts

    def _short(self, name: str) -> str:
        return self._names.get(name, name)


def _unreadable(data: bytes) -> tuple[str]:
    return (f"{len(data)} bytes that cannot be read",)
