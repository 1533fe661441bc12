"""A small virtual-time network of Serf nodes, with latency, loss, kills and partitions.

All links are identical, streams are reliable unless partitioned, and runs are deterministic for a
seed.
"""

import heapq
import itertools
import random
from collections.abc import Callable, Iterable, Sequence

import msgspec

from swimnomad.base.names import Address, Stream
from swimnomad.base.timers import CancelTimer, SetTimer, TimerFired
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.events import (
    AnswerFinished,
    KeysFinished,
    Outcome,
    QueryFinished,
    QueryReceived,
    Status,
)
from swimnomad.protocol.serf.filter import MemberFilter
from swimnomad.protocol.serf.inputs import (
    AnswerQuery,
    ChangeKeys,
    ForceLeave,
    KeyAction,
    SendQuery,
    SendUserEvent,
    SerfInput,
    SetTags,
)
from swimnomad.protocol.serf.keys import KeepKeys
from swimnomad.protocol.serf.membership import ReapTimeout
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.config import SwimConfig, profile_settings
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
    Leave,
    Shutdown,
    Start,
    StreamEnded,
    StreamFailed,
    StreamOpened,
    StreamReceived,
    Timer,
)
from swimnomad.protocol.wire.keyring import Keyring

LATENCY = 0.002


def serf_config(
    name: str,
    profile: str = "local",
    *,
    gossip: dict[str, object] | None = None,
    **settings: object,
) -> SerfConfig:
    """Return a node's configuration, with short Serf intervals by default.

    `gossip` overrides settings of the gossip layer.
    """
    fields = {**profile_settings(profile), "name": name, **(gossip or {})}
    swim = msgspec.convert(fields, SwimConfig)
    defaults: dict[str, object] = {"reap_interval": 1.0, "reconnect_interval": 1.0}
    return SerfConfig(swim, **{**defaults, **settings})  # type: ignore[arg-type]  # settings vary


class Host:
    """One node on the network, with its timers, streams and emitted events."""

    def __init__(self, net: Net, node: SerfNode, address: Address) -> None:
        self.net = net
        self.node = node
        self.address = address
        self.is_up = True
        self.events: list[tuple[float, Event]] = []
        self.timers: dict[Timer, int] = {}
        self.streams: dict[Stream, Connection] = {}
        self._inbound_numbers = itertools.count(1)
        self._operations = itertools.count(1)

    @property
    def name(self) -> str:
        return self.node.name

    def feed(self, incoming: SerfInput) -> None:
        """Deliver an input to the node and execute its effects."""
        if self.is_up:
            for effect in self.node.handle(incoming, self.net.now):
                self._carry_out(effect)

    def _carry_out(self, effect: Effect) -> None:
        net = self.net
        match effect:
            case SendDatagram(to, data):
                net.send_datagram(self, to, data)
            case SetTimer(timer, at):
                token = self.timers[timer] = next(net.tokens)
                net.at(at, lambda: self._fire(timer, token))
            case CancelTimer(timer):
                self.timers.pop(timer, None)
            case Emit(event):
                self.events.append((net.now, event))
            case OpenStream(stream, to, data):
                net.connect(self, stream, to, data)
            case WriteStream(stream, data):
                if stream in self.streams:
                    self.streams[stream].write(self, data)
            case CloseStream(stream):
                if stream in self.streams:
                    self.streams.pop(stream).close(self)

    def _fire(self, timer: Timer, token: int) -> None:
        if self.timers.get(timer) == token:
            del self.timers[timer]
            self.feed(TimerFired(timer))

    def accept(self, connection: Connection) -> Stream:
        """Return a new inbound stream for a connection."""
        stream = Stream(True, next(self._inbound_numbers))
        self.streams[stream] = connection
        return stream

    # -- commands

    def start(self) -> Host:
        self.feed(Start(self.address))
        return self

    def join(self, *others: Host, ignore_old: bool = False) -> int:
        targets = tuple(JoinTarget(other.address, other.name) for other in others)
        return self._command(lambda op: Join(op, targets, ignore_old))

    def leave(self) -> int:
        return self._command(Leave)

    def force_leave(self, node: str, *, prune: bool = False) -> int:
        return self._command(lambda op: ForceLeave(op, node, prune))

    def set_tags(self, **tags: str) -> int:
        return self._command(lambda op: SetTags(op, tuple(tags.items())))

    def user_event(self, name: str, payload: bytes = b"", *, coalesce: bool = False) -> int:
        return self._command(lambda op: SendUserEvent(op, name, payload, coalesce))

    def query(self, name: str, payload: bytes = b"", **settings: object) -> QueryFinished:
        """Send a query and run until it finishes."""
        operation = self._command(
            lambda op: SendQuery(op, name, payload, **settings)  # type: ignore[arg-type]
        )
        return self._outcome(QueryFinished, operation)

    def change_keys(self, action: KeyAction, key: bytes = b"") -> KeysFinished:
        """Run a key operation on all nodes and return its outcome."""
        operation = self._command(lambda op: ChangeKeys(op, action, key))
        return self._outcome(KeysFinished, operation)

    def answer(self, query: QueryReceived, payload: bytes) -> str:
        """Respond to a query as the application; return the error, if any."""
        operation = self._command(lambda op: AnswerQuery(op, query.ltime, query.id, payload))
        return self._outcome(AnswerFinished, operation).error

    def _outcome[OutcomeType: Outcome](
        self, kind: type[OutcomeType], operation: int
    ) -> OutcomeType:
        def found() -> list[OutcomeType]:
            return [event for event in self.announced(kind) if event.operation == operation]

        self.net.until(lambda: bool(found()))
        return found()[0]

    def _command(self, make: Callable[[int], SerfInput]) -> int:
        operation = next(self._operations)
        self.feed(make(operation))
        return operation

    def kill(self) -> None:
        """Stop the node abruptly, like kill -9."""
        self.is_up = False
        self.timers.clear()
        for connection in self.streams.values():
            connection.close(self)
        self.streams.clear()

    def shutdown(self) -> None:
        self.feed(Shutdown())
        self.kill()

    # -- inspection

    def status(self, name: str) -> str:
        member = self.node.members.get(name)
        return "unknown" if member is None else member.status.text

    def statuses(self) -> dict[str, str]:
        return {name: member.status.text for name, member in sorted(self.node.members.items())}

    def announced[EventType: Event](self, event_type: type[EventType]) -> list[EventType]:
        return [event for _, event in self.events if isinstance(event, event_type)]

    def kinds(self, name: str) -> list[str]:
        """Class names of the member events about `name`, in order."""
        return [
            type(event).__name__
            for _, event in self.events
            if (member := getattr(event, "member", None)) is not None and member.name == name
        ]


class Connection:
    """A TCP connection that delivers bytes in order and is silently cut by partitions."""

    def __init__(self, net: Net, ends: tuple[tuple[Host, Stream], tuple[Host, Stream]]) -> None:
        self._net = net
        self._ends = ends

    def write(self, writer: Host, data: bytes) -> None:
        self._pass_on(writer, lambda stream: StreamReceived(stream, data))

    def close(self, closer: Host) -> None:
        self._pass_on(closer, StreamEnded)

    def _pass_on(self, sender: Host, make: Callable[[Stream], SerfInput]) -> None:
        # A node may connect to itself, in which case both ends are on the same host.
        (dialer, out), (listener, inbound) = self._ends
        receiver, stream = (listener, inbound) if sender is dialer else (dialer, out)
        self._net.later(lambda: self._deliver(sender, receiver, stream, make(stream)))

    def _deliver(self, sender: Host, receiver: Host, stream: Stream, incoming: SerfInput) -> None:
        if self._net.connected(sender, receiver) and stream in receiver.streams:
            receiver.feed(incoming)


class Net:
    """The network and its clock."""

    def __init__(self, seed: int = 0, *, loss: float = 0.0, latency: float = LATENCY) -> None:
        self.now = 0.0
        self.loss = loss
        self.latency = latency
        self.seed = seed
        self.tokens = itertools.count()
        self.hosts: dict[Address, Host] = {}
        self._rng = random.Random(f"{seed}/network")
        self._heap: list[tuple[float, int, Callable[[], None]]] = []
        self._sequence = itertools.count()
        self._sides: dict[Address, int] = {}
        self._addresses = itertools.count(1)
        self._starts = itertools.count()

    # -- setup

    def add(
        self,
        config: SerfConfig,
        *,
        address: Address | None = None,
        member_filter: MemberFilter | None = None,
        reap_timeout: ReapTimeout | None = None,
        keyring: Keyring | None = None,
        keep_keys: KeepKeys | None = None,
    ) -> Host:
        """Add a started node, replacing a killed one at the same address."""
        if address is None:
            number = next(self._addresses)
            address = Address(f"10.0.{number // 250}.{number % 250 + 1}", 7946)
        rng = random.Random(f"{self.seed}/{config.swim.name}/{next(self._starts)}")
        node = SerfNode(
            config,
            rng,
            member_filter=member_filter,
            reap_timeout=reap_timeout,
            keyring=keyring,
            keep_keys=keep_keys,
        )
        host = self.hosts[address] = Host(self, node, address)
        return host.start()

    def pool(
        self,
        count: int,
        profile: str = "local",
        *,
        gossip: dict[str, object] | None = None,
        key: bytes | None = None,
        **settings: object,
    ) -> list[Host]:
        """Return a converged cluster of nodes a, b, c, …, encrypted if a key is given."""
        hosts = [
            self.add(
                serf_config(chr(ord("a") + i), profile, gossip=gossip, **settings),
                keyring=None if key is None else Keyring(primary=key),
            )
            for i in range(count)
        ]
        for host in hosts[1:]:
            host.join(hosts[0])
        self.until(lambda: all(len(host.node.members) == count for host in hosts))
        return hosts

    # -- faults

    def partition(self, *sides: Iterable[Host]) -> None:
        """Partition the network. Unlisted hosts form an additional group."""
        self._sides = {host.address: i for i, side in enumerate(sides, 1) for host in side}

    def heal(self) -> None:
        self._sides = {}

    def connected(self, one: Host, other: Host) -> bool:
        return self._sides.get(one.address, 0) == self._sides.get(other.address, 0)

    # -- traffic

    def send_datagram(self, sender: Host, to: Address, data: bytes) -> None:
        if self.loss and self._rng.random() < self.loss:
            return

        def deliver() -> None:
            receiver = self.hosts.get(to)
            if receiver is not None and self.connected(sender, receiver):
                receiver.feed(DatagramReceived(data, sender.address))

        self.later(deliver)

    def connect(self, dialer: Host, out: Stream, to: Address, data: bytes) -> None:
        def arrive() -> None:
            listener = self.hosts.get(to)
            if listener is not None and not self.connected(dialer, listener):
                return  # The packets are lost, so the dialer times out.
            if listener is None or not listener.is_up:
                self.later(lambda: dialer.feed(StreamFailed(out, "connection refused")))
                return
            inbound = listener.accept(connection := Connection.__new__(Connection))
            Connection.__init__(connection, self, ((dialer, out), (listener, inbound)))
            dialer.streams[out] = connection
            listener.feed(StreamOpened(inbound, dialer.address))
            listener.feed(StreamReceived(inbound, data))

        self.later(arrive)

    # -- time

    def at(self, when: float, action: Callable[[], None]) -> None:
        heapq.heappush(self._heap, (max(when, self.now), next(self._sequence), action))

    def later(self, action: Callable[[], None]) -> None:
        self.at(self.now + self.latency, action)

    def run(self, seconds: float) -> None:
        """Advance virtual time."""
        self._run_to(self.now + seconds, lambda: False)

    def until(self, condition: Callable[[], bool], within: float = 60.0) -> float:
        """Run until the condition holds; return the time it took.

        Raises:
            AssertionError: If it does not within `within` seconds of virtual time.
        """
        begin = self.now
        assert self._run_to(begin + within, condition), f"not within {within} s: " + str(
            {h.name: h.statuses() for h in self.hosts.values()}
        )
        return self.now - begin

    def _run_to(self, end: float, condition: Callable[[], bool]) -> bool:
        while not condition():
            if not self._heap or self._heap[0][0] > end:
                self.now = end
                return condition()
            self.now, _, action = heapq.heappop(self._heap)
            action()
        return True


def all_see(hosts: Sequence[Host], name: str, status: Status) -> bool:
    """Return whether all these hosts see `name` with the given status."""
    return all(host.status(name) == status.text for host in hosts)
