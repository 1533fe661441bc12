"""Test harness for a single SWIM node: builders, and effects decoded into messages."""

import random
from collections.abc import Callable, Sequence
from typing import Any

from swimnomad.base.names import Address, Stream, ip_of_host
from swimnomad.base.timers import CancelTimer, SetTimer, TimerFired
from swimnomad.protocol.swim.config import VERSIONS_PLAIN, SwimConfig
from swimnomad.protocol.swim.delegate import Delegate, NoDelegate
from swimnomad.protocol.swim.effects import (
    CloseStream,
    Effect,
    Emit,
    Event,
    OpenStream,
    SendDatagram,
    WriteStream,
)
from swimnomad.protocol.swim.events import NodeView
from swimnomad.protocol.swim.inputs import (
    DatagramReceived,
    Start,
    StreamOpened,
    StreamReceived,
    SwimInput,
    Timer,
)
from swimnomad.protocol.swim.members import NodeEntry
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.wire.codec import decode_untrusted, encode
from swimnomad.protocol.wire.compound import make_compound
from swimnomad.protocol.wire.frames import StreamCodec, StreamSettings
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.messages import (
    Alive,
    NodeRecord,
    NodeState,
    PacketMessage,
    PushPull,
    StreamMessage,
)
from swimnomad.protocol.wire.packets import PacketCodec, PacketSettings

OWN = Address("10.0.0.1", 7946)
PEER = Address("10.0.0.2", 7946)
OTHER = Address("10.0.0.3", 7946)
META = b"meta"


def host(number: int) -> str:
    """Return the address of the n-th node as a string."""
    return f"10.0.0.{number}"


def alive(
    node: str = "b",
    incarnation: int = 1,
    host: str = PEER.host,
    port: int = PEER.port,
    meta: bytes | None = None,
    versions: bytes | None = VERSIONS_PLAIN,
) -> Alive:
    return Alive(node, incarnation, ip_of_host(host), port, meta, versions)


def record(
    name: str = "b",
    incarnation: int = 1,
    state: int = NodeState.ALIVE,
    host: str = PEER.host,
    port: int = PEER.port,
    meta: bytes | None = None,
    versions: bytes | None = VERSIONS_PLAIN,
) -> NodeRecord:
    return NodeRecord(name, incarnation, ip_of_host(host), port, meta, versions, state)


class Rig:
    """A started node with its clock, the effects of the last input, and its history."""

    def __init__(
        self,
        *,
        name: str = "a",
        delegate: Delegate | None = None,
        keyring: Keyring | None = None,
        seed: str = "rig",
        incarnation: int = 1,
        **settings: Any,
    ) -> None:
        settings.setdefault("compression", False)
        self.config = SwimConfig(name=name, **settings)
        self.node = SwimNode(self.config, random.Random(seed), delegate=delegate, keyring=keyring)
        self.now = 1000.0
        self.effects: list[Effect] = []
        self.timers: dict[Timer, float] = {}
        self._packets = PacketCodec(PacketSettings(), Keyring(), lambda: bytes(12))
        self._frames = StreamCodec(
            StreamSettings(compression=self.config.compression), Keyring(), lambda: bytes(12)
        )
        self.feed(Start(OWN, incarnation))

    # --- inputs -----------------------------------------------------------------------------------

    def feed(self, incoming: SwimInput) -> list[Effect]:
        """Deliver one input, recording its effects and timers."""
        self.effects = self.node.handle(incoming, self.now)
        for effect in self.effects:
            if isinstance(effect, SetTimer):
                self.timers[effect.timer] = effect.at
            elif isinstance(effect, CancelTimer):
                self.timers.pop(effect.timer, None)
        return self.effects

    def hear(self, *messages: PacketMessage, source: Address = PEER) -> list[Effect]:
        """Deliver one packet with these messages."""
        parts = [encode(message) for message in messages]
        data = parts[0] if len(parts) == 1 else make_compound(parts)
        return self.feed(DatagramReceived(data, source))

    def fire(self, kind: type[Timer]) -> list[Effect]:
        """Wait for the next timer of a kind and fire it."""
        timer = min((t for t in self.timers if isinstance(t, kind)), key=self.timers.__getitem__)
        self.now = max(self.now, self.timers.pop(timer))
        return self.feed(TimerFired(timer))

    def at_of(self, kind: type[Timer]) -> float:
        """Return the seconds until the only timer of this kind is due."""
        (at,) = [at for timer, at in self.timers.items() if isinstance(timer, kind)]
        return at - self.now

    def has_timer(self, kind: type[Timer]) -> bool:
        return any(isinstance(timer, kind) for timer in self.timers)

    def accept(self, number: int = 1, peer: Address = PEER) -> Stream:
        """Accept an inbound stream."""
        stream = Stream(inbound=True, number=number)
        self.feed(StreamOpened(stream, peer))
        return stream

    def request(self, message: StreamMessage, number: int = 1) -> list[Effect]:
        """Accept an inbound stream and deliver a request on it."""
        stream = self.accept(number)
        return self.feed(StreamReceived(stream, self._frames.pack(message, True)))

    def reply(self, stream: Stream, message: StreamMessage) -> list[Effect]:
        """Deliver a reply from the dialed peer."""
        return self.feed(StreamReceived(stream, self._frames.pack(message, False)))

    def merge(self, *records: NodeRecord, is_join: bool = False, number: int = 1) -> list[Effect]:
        """Deliver a push/pull with these records."""
        return self.request(PushPull(is_join, tuple(records)), number)

    # --- effects ----------------------------------------------------------------------------------

    def of[F](self, kind: type[F]) -> list[F]:
        """Return the effects of this type from the last input."""
        return [effect for effect in self.effects if isinstance(effect, kind)]

    def events[E: Event](self, kind: type[E]) -> list[E]:
        """Return the events of this type from the last input."""
        return [e.event for e in self.of(Emit) if isinstance(e.event, kind)]

    def messages_in(self, data: bytes) -> list[PacketMessage]:
        return [decode_untrusted(raw) for raw in self._packets.unpack_untrusted(data).messages]

    def sent(self) -> list[tuple[Address, list[PacketMessage]]]:
        """Return the last packets sent, as (destination, messages)."""
        return [(e.to, self.messages_in(e.data)) for e in self.of(SendDatagram)]

    def sent_first(self) -> list[tuple[Address, PacketMessage]]:
        """Return the last packets sent, without piggybacked messages."""
        return [(to, messages[0]) for to, messages in self.sent()]

    def written(self) -> list[StreamMessage]:
        """Return the messages last written to inbound streams."""
        return [self._read(effect.data, True) for effect in self.of(WriteStream)]

    def dialed(self) -> list[tuple[Address, StreamMessage]]:
        """Return the last dialed addresses with their requests."""
        return [(e.to, self._read(e.data, False)) for e in self.of(OpenStream)]

    def opened(self) -> Stream:
        """Return the only stream opened by the last input."""
        (effect,) = self.of(OpenStream)
        return effect.stream

    def closed(self) -> list[Stream]:
        return [effect.stream for effect in self.of(CloseStream)]

    def _read(self, data: bytes, dialer: bool) -> StreamMessage:
        message = self._frames.reader(dialer).feed(data)
        assert message is not None
        return message

    def queued(self) -> list[PacketMessage]:
        """Return the queued broadcasts. This counts as one transmission of each."""
        return [decode_untrusted(raw) for raw in self.node._context.queue.fetch(0, 1 << 30, 1000)]

    def drain(self) -> None:
        """Discard the queued broadcasts."""
        self.node._context.queue.prune(0)

    def entry(self, name: str) -> NodeEntry:
        entry = self.node.table.get(name)
        assert entry is not None
        return entry

    @property
    def own(self) -> NodeEntry:
        return self.node.own


def rig_with(*others: str, **settings: Any) -> Rig:
    """Return a node with peers b at .2, c at .3, …, and an empty broadcast queue."""
    rig = Rig(**settings)
    for number, name in enumerate(others, 2):
        rig.hear(alive(name, host=host(number)))
    rig.drain()
    return rig


class Hooks(NoDelegate):
    """A delegate whose return values are set through attributes."""

    def __init__(self) -> None:
        self.payloads: list[bytes] = []
        self.pending = self
        self.limits: list[tuple[int, int]] = []
        self.state = b""
        self.ack = b""
        self.alive_refusal: Callable[[NodeView], str] = lambda _node: ""
        self.merge_refusal = ""
        self.merges: list[tuple[Sequence[NodeView], Sequence[int]]] = []

    def __len__(self) -> int:
        return len(self.payloads)

    def broadcasts(self, overhead: int, limit: int, now: float) -> list[bytes]:
        self.limits.append((overhead, limit))
        taken: list[bytes] = []
        while self.payloads and overhead + len(self.payloads[0]) <= limit:
            limit -= overhead + len(self.payloads[0])
            taken.append(self.payloads.pop(0))
        return taken

    def local_state(self, is_join: bool) -> bytes:
        return self.state

    def ack_payload(self) -> bytes:
        return self.ack

    def refuse_alive(self, node: NodeView) -> str:
        return self.alive_refusal(node)

    def refuse_merge(self, nodes: Sequence[NodeView], states: Sequence[int]) -> str:
        self.merges.append((nodes, states))
        return self.merge_refusal
