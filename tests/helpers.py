"""A pool of gossip nodes on a fake network, in virtual time.

This is a minimal driver without protocol rules: a heap of (time, sequence, action). Packets and
stream data arrive after `latency`, unless the link drops them.
"""

import heapq
import itertools
import random
from collections.abc import Callable, Iterator
from typing import Any

from swimnomad.base.names import Address, Stream
from swimnomad.base.timers import CancelTimer, SetTimer, TimerFired
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.load import load_config
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.delegate import Delegate
from swimnomad.protocol.swim.effects import (
    CloseStream,
    Effect,
    Emit,
    Event,
    OpenStream,
    SendDatagram,
    WriteStream,
)
from swimnomad.protocol.swim.inputs import (
    DatagramReceived,
    Join,
    JoinTarget,
    Start,
    StreamEnded,
    StreamFailed,
    StreamOpened,
    StreamReceived,
    SwimInput,
    Timer,
)
from swimnomad.protocol.swim.members import NodeEntry
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.messages import NodeState

PORT = 7946


def address_of(number: int, port: int = PORT) -> Address:
    """Return the address of the n-th host."""
    return Address(f"10.0.{number // 256}.{number % 256}", port)


class Host:
    """One node on the network, with its core, timers and events."""

    def __init__(self, net: Net, node: SwimNode, address: Address) -> None:
        self.net = net
        self.node = node
        self.address = address
        self.is_up = True
        self.events: list[tuple[float, Event]] = []
        self.effects: list[tuple[float, Effect]] = []
        self._timers: dict[Timer, int] = {}
        self._streams: dict[Stream, tuple[Host, Stream]] = {}
        self._inbound = itertools.count(1)

    def feed(self, incoming: SwimInput) -> list[Effect]:
        """Pass an input to the core, and execute its effects."""
        if not self.is_up:
            return []
        effects = self.node.handle(incoming, self.net.now)
        for effect in effects:
            self._carry_out(effect)
        return effects

    def announced[E: Event](self, kind: type[E]) -> list[E]:
        """Return the events of one kind recorded so far."""
        return [event for _, event in self.events if isinstance(event, kind)]

    def states(self) -> dict[str, NodeState]:
        """Return this node's status for each member."""
        return {entry.name: entry.state for entry in self.node.table}

    def entry(self, name: str) -> NodeEntry:
        """Return this node's entry for another member."""
        entry = self.node.table.get(name)
        assert entry is not None, f"{name} is unknown"
        return entry

    def crash(self) -> None:
        """Kill the node: it stops sending and receiving, and its port is closed."""
        self.is_up = False

    def _carry_out(self, effect: Effect) -> None:
        net = self.net
        match effect:
            case SendDatagram(to, data):
                net.datagrams_sent += 1
                net.send(self, to, data)
            case SetTimer(timer, at):
                self._timers[timer] = token = next(net.tokens)
                net.at(max(at, net.now), lambda: self._fire(timer, token))
            case CancelTimer(timer):
                self._timers.pop(timer, None)
            case Emit(event):
                self.events.append((net.now, event))
            case OpenStream(stream, to, data):
                net.dial(self, stream, to, data)
            case WriteStream(stream, data):
                if stream in self._streams:
                    other, far = self._streams[stream]
                    net.carry(self, other, StreamReceived(far, data))
            case CloseStream(stream):
                if stream in self._streams:
                    other, far = self._streams.pop(stream)
                    net.carry(self, other, StreamEnded(far))

    def _fire(self, timer: Timer, token: int) -> None:
        if self._timers.get(timer) == token:
            del self._timers[timer]
            self.feed(TimerFired(timer))

    def connect(self, stream: Stream, other: Host) -> Stream:
        """Open a stream to a running host, and return the stream's ID on that host."""
        far = Stream(inbound=True, number=next(other._inbound))
        self._streams[stream] = (other, far)
        other._streams[far] = (self, stream)
        return far


class Net:
    """Hosts, links and the clock.

    Attributes:
        now: Virtual time in seconds.
        blocks: Returns whether a link (from, to, transport) drops all traffic.
        loss: Probability that a UDP packet is lost.
    """

    def __init__(self, seed: int = 0, latency: float = 0.001) -> None:
        self.now = 100.0
        self.latency = latency
        self.loss = 0.0
        self.blocks: Callable[[Host, Host, str], bool] = lambda _from, _to, _transport: False
        self.hosts: dict[str, Host] = {}
        self.by_address: dict[Address, Host] = {}
        self.tokens = itertools.count()
        self.datagrams_sent = 0
        self.seed = seed
        self._rng = random.Random(f"{seed}/net")
        self._heap: list[tuple[float, int, Callable[[], Any]]] = []
        self._numbers = itertools.count(1)

    def __getitem__(self, name: str) -> Host:
        """Return the host with this name."""
        return self.hosts[name]

    def __iter__(self) -> Iterator[Host]:
        """The running hosts."""
        return (host for host in self.hosts.values() if host.is_up)

    def add(
        self,
        name: str,
        *,
        address: Address | None = None,
        delegate: Delegate | None = None,
        keyring: Keyring | None = None,
        **settings: Any,
    ) -> Host:
        """Start a node at a fresh address, or at the one given."""
        address = address or address_of(next(self._numbers))
        node = SwimNode(
            SwimConfig(name=name, **settings),
            random.Random(f"{self.seed}/{name}"),
            delegate=delegate,
            keyring=keyring,
        )
        host = Host(self, node, address)
        self.hosts[name] = self.by_address[address] = host
        host.feed(Start(address))
        return host

    def pool(self, count: int, **settings: Any) -> list[Host]:
        """Start n1, n2 and so on, join them to n1, and wait until membership converges."""
        hosts = [self.add(f"n{number}", **settings) for number in range(1, count + 1)]
        for number, host in enumerate(hosts[1:]):
            self.join(host.node.own.name, "n1", operation=number)
        self.run_until(lambda: all(h.node.live_count == count for h in hosts), 60.0)
        return hosts

    def join(self, name: str, *targets: str, operation: int = 0) -> None:
        """Join a node to others."""
        addresses = tuple(JoinTarget(self.hosts[target].address) for target in targets)
        self.hosts[name].feed(Join(operation, addresses))

    def partition(self, *names: str) -> None:
        """Partition these hosts from all others, in both directions."""
        inside = {self.hosts[name].address for name in names}
        self.blocks = lambda a, b, _transport: (a.address in inside) != (b.address in inside)

    def heal(self) -> None:
        """Remove all link blocks and packet loss."""
        self.blocks = lambda _from, _to, _transport: False
        self.loss = 0.0

    # --- time -------------------------------------------------------------------------------------

    def at(self, when: float, action: Callable[[], Any]) -> None:
        """Schedule an action."""
        heapq.heappush(self._heap, (when, next(self.tokens), action))

    def run(self, seconds: float) -> None:
        """Advance virtual time."""
        end = self.now + seconds
        while self._heap and self._heap[0][0] <= end:
            self.now, _, action = heapq.heappop(self._heap)
            action()
        self.now = end

    def run_until(self, condition: Callable[[], bool], seconds: float) -> None:
        """Advance time until a condition is true, which must happen within `seconds`."""
        end = self.now + seconds
        while not condition():
            assert self._heap, "nothing is going to happen any more"
            assert self._heap[0][0] <= end, f"not within {seconds} s"
            self.now, _, action = heapq.heappop(self._heap)
            action()

    # --- links ------------------------------------------------------------------------------------

    def send(self, source: Host, to: Address, data: bytes) -> None:
        """Deliver a UDP packet."""
        target = self.by_address.get(to)
        if target is None or (self.loss and self._rng.random() < self.loss):
            return
        if not self.blocks(source, target, "udp"):
            received = DatagramReceived(data, source.address)
            self.at(self.now + self.latency, lambda: target.feed(received))

    def dial(self, source: Host, stream: Stream, to: Address, data: bytes) -> None:
        """Accept or refuse a connection, or do nothing if the link is blocked."""
        target = self.by_address.get(to)
        if target is not None and self.blocks(source, target, "tcp"):
            return
        if target is None or not target.is_up:
            refused = StreamFailed(stream, "connection refused")
            self.at(self.now + self.latency, lambda: source.feed(refused))
            return
        far = source.connect(stream, target)
        # Accepted streams have an arbitrary source port.
        peer = Address(source.address.host, 40_000 + far.number)
        self.carry(source, target, StreamOpened(far, peer))
        self.carry(source, target, StreamReceived(far, data))

    def carry(self, source: Host, target: Host, incoming: SwimInput) -> None:
        """Deliver a stream event."""
        if not self.blocks(source, target, "tcp"):
            self.at(self.now + self.latency, lambda: target.feed(incoming))


def dev_config() -> AgentConfig:
    """The configuration of an agent that was started with `--dev`."""
    return load_config(dev=True).config
