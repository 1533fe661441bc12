"""The times in which requests had no quorum in the ring, as seen from some nodes."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from swimnomad.features.ring.settings import REQUESTS, Request
from swimnomad.scenario.facts.node_set import NodeSet


@dataclass(eq=False)
class Episode:
    """A time in which something was wrong with the ring."""

    start: float
    end: float | None = None
    peers: int = 0
    """The most nodes on which it was wrong at once."""

    def length(self, now: float) -> float:
        """Return its length so far, in seconds."""
        return (now if self.end is None else self.end) - self.start


class Shortage(NamedTuple):
    """Some nodes on which requests fail."""

    observers: NodeSet
    failing: NodeSet
    """The entries that they cannot use."""
    fraction: float | None
    """The fraction of their requests that fail; None if only some are known to."""


class RingState(NamedTuple):
    """The nodes that get requests from some time on, and those of them on which requests fail."""

    time: float
    serving: NodeSet
    shortages: Mapping[Request, Sequence[Shortage]]


@dataclass(eq=False, kw_only=True)
class QuorumLoss(Episode):
    """A time in which some requests failed."""

    observers: NodeSet
    """The largest group of nodes with the same `failing` entries when it started."""
    failing: NodeSet
    fraction: float | None = None
    """The largest fraction that failed, if requests are spread evenly over the nodes."""


class Outages:
    """The losses of the quorum on some nodes. It follows a list of states that only grows."""

    def __init__(self, states: Sequence[RingState]) -> None:
        self._states, self._read = states, 0
        self._losses: dict[Request, list[QuorumLoss]] = {request: [] for request in REQUESTS}

    def on(self, nodes: NodeSet) -> Mapping[Request, Sequence[QuorumLoss]]:
        """Return the losses so far. `nodes` may differ between calls only by new nodes."""
        for state in self._states[self._read :]:
            for request, losses in self._losses.items():
                chosen = (
                    one._replace(observers=one.observers & nodes)
                    for one in state.shortages[request]
                )
                shortages = [one for one in chosen if one.observers]
                _note(losses, shortages, state.time, len(state.serving & nodes))
        self._read = len(self._states)
        return self._losses


def _note(losses: list[QuorumLoss], shortages: list[Shortage], now: float, serving: int) -> None:
    """Start, extend or end a loss."""
    # A state between simultaneous actions neither starts nor ends one.
    if losses and losses[-1].start == now:
        losses.pop()
    if losses and losses[-1].end == now:
        losses[-1].end = None
    is_open = bool(losses) and losses[-1].end is None
    if not shortages:
        if is_open:
            losses[-1].end = now
        return
    if not is_open:
        largest = max(shortages, key=lambda one: len(one.observers))
        losses.append(QuorumLoss(now, observers=largest.observers, failing=largest.failing))
    loss = losses[-1]
    loss.peers = max(loss.peers, sum(len(one.observers) for one in shortages))
    if all(one.fraction is not None for one in shortages):
        failing = sum(len(one.observers) * (one.fraction or 0.0) for one in shortages)
        loss.fraction = max(loss.fraction or 0.0, failing / serving)
