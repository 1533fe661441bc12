"""Selects the simulated packets that explain suspicions and refutations.

Decoding a packet costs as much as simulating its receipt, so only short windows are decoded: around
a member's first suspicion and around its refutation. A window shows the packets of the accused and
the accuser. For the first suspicion in a small cluster, it shows the packets of all nodes.

An application's messages are in the same log; `socket_messages.py` selects those.
"""

import math
from collections.abc import Iterator, Mapping, Sequence

from swimnomad.base.names import Address
from swimnomad.base.values import Value
from swimnomad.protocol.cluster_events import RunObserver
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.scenario.backends.shared.packets import (
    AFTER,
    BEFORE_REFUTATION,
    BEFORE_SUSPICION,
    SMALL,
    PacketDescriber,
)
from swimnomad.scenario.backends.sim.socket_messages import SocketMessages, is_from_app
from swimnomad.scenario.facts.events import (
    AppMessage,
    AppMessagesCaptured,
    PacketsCaptured,
    ShownPacket,
)
from swimnomad.sim.packet_log import PacketLog, Way
from swimnomad.sim.world import World

WHOLE_MAX = 1
"""Maximum number of windows that show the packets of all nodes."""
PACKETS_MAX = 2_000
"""Maximum number of packets per report."""
PING_BYTES_MAX = 200
"""Maximum size in bytes of a TCP probe. Anything larger is a push/pull."""
STATE_BYTES_MAX = 2_000
"""Largest push/pull to decode, in bytes. Larger ones would dominate the cost of recording."""
WINDOWS_MAX = 20
"""Maximum number of open windows. When many nodes are suspected at once, a sample is enough."""
KEPT = 3.0
"""Retention time of logged packets, in probe intervals."""


class _Window(Value, frozen=True):
    """A time range whose packets explain a suspicion or refutation.

    By `settled`, every packet in it has arrived or been lost. `accuser` is None if the window shows
    the packets of all nodes.
    """

    start: float
    end: float
    settled: float
    accused: str
    accuser: str | None


class SimMessages:
    """Selects and publishes packets from one simulated cluster.

    Args:
        world: The simulated world.
        observer: Receives the packets.
        names: Scenario node names, by member name. The caller may add entries later.
        nodes: Each node's SWIM layer, used to decode its packets. The caller may add entries later.
        sockets: Selects the application's messages; None without an application.

    Attributes:
        interval: Probe interval of a healthy node, in seconds.
    """

    def __init__(
        self,
        world: World,
        observer: RunObserver,
        names: Mapping[str, str],
        nodes: Mapping[str, SwimNode],
        sockets: SocketMessages | None,
    ) -> None:
        self.interval = 1.0
        self._world = world
        self._observer = observer
        self._describe = PacketDescriber(nodes, names)
        self.sockets = sockets
        self._log = world.network.log = sockets.log if sockets else PacketLog()
        self._hosts = sockets.names if sockets else {}
        """Node names by IP address."""
        self._windows: list[_Window] = []
        self._whole = 0
        """Number of windows opened so far that show the packets of all nodes."""
        self._addresses: dict[Address, str] = {}

    def explain_suspicion(self, now: float, accused: str, accuser: str, health: int) -> None:
        """Capture the packets around a suspicion. `health` is the accuser's health score."""
        # A probe takes one interval, or longer if the accuser's health score is raised.
        self._open_window(now, min(BEFORE_SUSPICION + health, KEPT), accused, accuser)

    def explain_refutation(self, now: float, accused: str, accuser: str) -> None:
        """Capture the packets in which a node learns of an accusation and refutes it."""
        self._open_window(now, BEFORE_REFUTATION, accused, accuser)

    def _open_window(self, now: float, before: float, accused: str, accuser: str) -> None:
        if len(self._windows) >= WINDOWS_MAX and self._windows[-WINDOWS_MAX].settled > now:
            return
        is_whole = self._whole < WHOLE_MAX and len(self._world.hosts) <= SMALL
        self._whole += is_whole
        start, end = now - before * self.interval, now + AFTER * self.interval
        settled = end + 0.5 * self.interval
        self._windows.append(_Window(start, end, settled, accused, None if is_whole else accuser))

    def publish(self, now: float) -> None:
        """Publish the packets of finished windows, and discard packets no longer needed."""
        over = [window for window in self._windows if window.settled <= now]
        if over:
            self._windows = [window for window in self._windows if window.settled > now]
            self._publish_windows(over)
        # Even with fast probes, keep an application's messages until their fate is known.
        oldest = now - KEPT * (max(self.interval, 1.0) if self.sockets else self.interval)
        oldest = min([oldest, *(window.start for window in self._windows)])
        discarded = self._log.forget(oldest)
        if self.sockets is not None:
            self._know_addresses()
            self._observer(self.sockets.retire(discarded, oldest))

    def pending(self) -> list[AppMessagesCaptured]:
        """Return the application's messages that would be published if the run ended now."""
        self._know_addresses()
        return [self.sockets.select(self._log.between(0.0, math.inf))] if self.sockets else []

    def latest(self, node: str) -> list[AppMessage]:
        """Return the last messages that the application on a node sent, or was sent."""
        self._know_addresses()
        return self.sockets.latest(node, self._log.between(0.0, math.inf)) if self.sockets else []

    def packets(
        self, start: float, after: int
    ) -> Iterator[tuple[int, float, float | None, str, str, tuple[str, ...]]]:
        """Yield every packet sent since `start` whose sequence number is above `after`.

        Each item has the number, send time, arrival time (None if lost), source, target and
        message descriptions. That of an application's message starts with `app` and its size.
        """
        self._know_addresses()
        for packet in self._log.between(start, self._world.now):
            number, sent, source, to, data, at, way = packet
            if number <= after or source.host not in self._hosts or to.host not in self._hosts:
                continue
            node, target = self._hosts[source.host], self._hosts[to.host]
            if self.sockets and is_from_app(source, to):
                message = self.sockets.describe(packet)
                yield number, sent, at, node, target, (f"app {message.size} B: {message.text}",)
            else:
                yield number, sent, at, node, target, self._read(node, data, way)

    def _know_addresses(self) -> Mapping[Address, str]:
        """Return node names by address, including addresses that nodes had earlier."""
        self._addresses.update({host.address: name for name, host in self._world.hosts.items()})
        self._hosts.update({address.host: name for address, name in self._addresses.items()})
        return self._addresses

    def _publish_windows(self, windows: Sequence[_Window]) -> None:
        names = self._know_addresses()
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
                    words = self._describe.udp(node, data)
                    transport = self._world.network.packet_transport
                    found.append((sent, node, target, transport, arrived, words))
                else:
                    has_time = is_whole and window.accused in (node, target)
                    words = self._read(node, data, way, is_state_read=has_time)
                    found.append((sent, node, target, "tcp", arrived, words))
        self._observer(PacketsCaptured(found))

    def _read(
        self, node: str, data: bytes, way: Way, *, is_state_read: bool = False
    ) -> tuple[str, ...]:
        if way == "datagram":
            return self._describe.udp(node, data)
        if len(data) > (STATE_BYTES_MAX if is_state_read else PING_BYTES_MAX):
            return (f"push-pull of {len(data)} bytes",)
        return self._describe.tcp(node, data, is_answer=way == "answer")
