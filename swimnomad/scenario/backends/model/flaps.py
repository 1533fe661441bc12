"""Flaps on the model, by the definition in `scenario/facts/flaps.py`, with a byte per observer."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from msgspec.structs import replace

from swimnomad.scenario.backends.model.nodes import NodeNumbers
from swimnomad.scenario.facts.faults import Blame
from swimnomad.scenario.facts.flaps import FlapModelled, new_flap
from swimnomad.scenario.facts.stream import EventStream

UNMARKED, MARKED, LISTING = range(3)
"""An observer's part in an episode. `MARKED` means that it no longer lists the node as failed."""
_Key = tuple[int, bool]
"""A node, and whether its episode is across a partition."""


@dataclass(eq=False)
class _Open:
    number: int
    observers: bytearray
    marked: int = 0
    listing: int = 0
    """The number of running observers that still list the node as failed."""


class ModelFlaps:
    """Groups the model's failure events into episodes, and emits them."""

    def __init__(self, nodes: NodeNumbers, stream: EventStream) -> None:
        self._nodes, self._stream = nodes, stream
        self._episodes, self._timing = stream.facts.flaps.episodes, stream.facts.faults.timing
        self._open: dict[_Key, _Open] = {}
        self._grown: dict[_Open, None] = {}
        """The episodes whose number of observers has not been emitted yet."""
        self._paused: dict[int, tuple[float, dict[_Key, _Open]]] = {}
        """When each paused peer was paused, and the episodes in which it listed the node then."""

    def is_open(self, subject: int, blame: Blame) -> bool:
        """Return whether a failure event with this cause belongs to an episode in progress."""
        return (subject, blame.across_partition) in self._open

    def mark(self, now: float, observer: int, subject: int, blame: Blame) -> None:
        """Note that a running observer has marked a live member failed."""
        key = subject, blame.across_partition
        episode = self._open.get(key)
        if episode is None or episode.observers[observer] != UNMARKED:
            self._close(now, key)
            episode = self._open[key] = self._begin(now, observer, subject, blame)
        episode.observers[observer] = LISTING
        episode.marked += 1
        episode.listing += 1
        self._grown[episode] = None

    def unmark(self, now: float, observer: int, subject: int) -> None:
        """Note that an observer no longer lists a member as failed."""
        for key in ((subject, False), (subject, True)):
            episode = self._open.get(key)
            if episode is not None and episode.observers[observer] == LISTING:
                episode.observers[observer] = MARKED
                episode.listing -= 1
                if not episode.listing:
                    self._close(now, key)

    def publish(self, now: float) -> None:
        """Emit the episodes that have got further observers."""
        for episode in self._grown:
            self._update(now, episode, observers=episode.marked)
        self._grown.clear()

    def on_stopped(self, now: float, node: int, *, is_paused: bool) -> None:
        """Close the episodes that end because a node is paused, killed or leaving."""
        self._close(now, (node, False))
        if not is_paused:
            self._close(now, (node, True))
        listed = {key: one for key, one in self._open.items() if one.observers[node] == LISTING}
        for subject, _ in listed:
            self.unmark(now, node, subject)
        self._paused[node] = now, listed if is_paused else {}

    def on_running(self, now: float, node: int) -> None:
        """Let a peer take part in its episodes again. A brief pause has not ended them."""
        paused_at, listed = self._paused.pop(node, (now, {}))
        for key, episode in listed.items():
            is_live = self._nodes.running[key[0]] or self._nodes.paused[key[0]]
            if self._timing.is_too_short(now - paused_at) and key not in self._open and is_live:
                self._open[key] = episode
                self._update(now, episode, end_s=None)
            episode.observers[node] = LISTING
            episode.listing += 1

    def _begin(self, now: float, observer: int, subject: int, blame: Blame) -> _Open:
        names, running = self._nodes.names, self._nodes.running
        peers = int(np.count_nonzero(running)) - int(running[subject])
        episode = _Open(len(self._episodes), bytearray(len(running)))
        flap = new_flap(now, names[subject], names[observer], peers, blame)
        self._stream.emit(FlapModelled(now, episode.number, flap))
        return episode

    def _close(self, now: float, key: _Key) -> None:
        if (episode := self._open.pop(key, None)) is not None:
            self._update(now, episode, end_s=round(now, 6))

    def _update(self, now: float, episode: _Open, **changes: object) -> None:
        flap = replace(self._episodes[episode.number], **changes)
        self._stream.emit(FlapModelled(now, episode.number, flap))
