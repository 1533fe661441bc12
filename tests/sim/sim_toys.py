"""Toy cores for simulator tests: a scripted one and a minimal gossiper."""

import random
from collections.abc import Callable
from typing import Any

from swimnomad.base.names import Address, Stream
from swimnomad.base.timers import SetTimer, TimerFired
from swimnomad.base.values import Value
from swimnomad.protocol.swim.effects import Effect, Emit, Event, SendDatagram
from swimnomad.protocol.swim.inputs import DatagramReceived, Start, Timer
from swimnomad.sim.host import Host
from swimnomad.sim.world import World

Reaction = Callable[[Any, float], list[Effect]]


class Alarm(Timer, frozen=True):
    """A numbered timer."""

    number: int = 0


class Tick(Timer, frozen=True):
    """The timer for a gossip round."""


class Noted(Event, frozen=True):
    """An event that a toy emits."""

    text: str


class Command(Value, frozen=True):
    """An input that makes a stub core return the given effects."""

    effects: tuple[Any, ...]


class Toy:
    """A core that records each input with its time and responds with scripted reactions."""

    def __init__(self, reactions: dict[type, Reaction] | None = None) -> None:
        self.seen: list[tuple[float, Value]] = []
        self._reactions = reactions or {}

    def handle(self, incoming: Value, now: float) -> list[Effect]:
        self.seen.append((now, incoming))
        if isinstance(incoming, Command):
            return list(incoming.effects)
        reaction = self._reactions.get(type(incoming))
        return reaction(incoming, now) if reaction else []

    def inputs(self, *kinds: type) -> list[Value]:
        """Return the inputs so far, optionally filtered by class."""
        return [one for _, one in self.seen if not kinds or isinstance(one, kinds)]

    def times(self, *kinds: type) -> list[float]:
        """Return the arrival times of the inputs."""
        return [now for now, one in self.seen if isinstance(one, kinds)]


class Gossiper:
    """A core that sends random bytes to random peers at random times, visible in the journal."""

    def __init__(self, rng: random.Random, peers: list[Address]) -> None:
        self._rng, self._peers = rng, peers

    def handle(self, incoming: Value, now: float) -> list[Effect]:
        match incoming:
            case Start() | TimerFired():
                to = self._peers[self._rng.randrange(len(self._peers))]
                return [
                    SendDatagram(to, self._rng.randbytes(8)),
                    SetTimer(Tick(), now + self._rng.uniform(0.1, 0.2)),
                ]
            case DatagramReceived(data, source):
                return [Emit(Noted(f"{data.hex()} from {source}"))]
            case _:
                return []


def two_hosts(
    world: World, first: Toy | None = None, second: Toy | None = None
) -> tuple[Host, Toy, Host, Toy]:
    """Two booted hosts, `a` and `b`, with their toy cores."""
    one, other = first or Toy(), second or Toy()
    a, b = world.add_host("a"), world.add_host("b")
    a.boot(one)
    b.boot(other)
    return a, one, b, other


def outbound(number: int) -> Stream:
    """Return the ID of a toy's outbound stream."""
    return Stream(False, number)
