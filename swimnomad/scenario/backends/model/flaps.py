"""Flaps on the model, by the definition in `scenario/facts/flaps.py`, with observers as masks."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from msgspec.structs import replace

from swimnomad.scenario.backends.model.nodes import NodeNumbers
from swimnomad.scenario.facts.faults import Accusation
from swimnomad.scenario.facts.flaps import FlapModelled, new_flap
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.sim.model.arrays import Ints, Mask, Times
from swimnomad.sim.model.cluster import ModelCluster


class _Open(NamedTuple):
    number: int
    marked: Mask
    listing: Mask


class ModelFlaps:
    """Groups the model's failure events into episodes, and emits them."""

    def __init__(self, cluster: ModelCluster, nodes: NodeNumbers, stream: EventStream) -> None:
        self._cluster, self._nodes, self._stream = cluster, nodes, stream
        self._episodes = stream.facts.flaps.episodes
        self._open: dict[tuple[int, bool], _Open] = {}

    def mark(
        self, key: tuple[int, bool], accusation: Accusation, times: Times, observers: Ints
    ) -> None:
        """Note that observers on one side of any partition have marked a live member failed."""
        now, running = float(times[0]), self._cluster.members.is_running
        if key in self._open and self._open[key].marked[observers].any():
            self._close(now, key)
        if key not in self._open:
            node, first = (self._nodes.names[one] for one in (key[0], observers[0]))
            peers = int(np.count_nonzero(running)) - int(running[key[0]])
            blame = self._stream.facts.faults.blame(accusation, now, first, node)
            number = len(self._episodes)
            self._open[key] = _Open(number, *np.zeros((2, len(running)), np.bool_))
            self._stream.emit(FlapModelled(now, number, new_flap(now, node, first, peers, blame)))
        number, marked, listing = self._open[key]
        marked[observers] = listing[observers] = True
        self._update(now, number, observers=self._episodes[number].observers + len(observers))

    def unmark(self, subject: int, times: Times, observers: Ints) -> None:
        """Note that observers no longer list a live member as failed."""
        for key in ((subject, False), (subject, True)):
            if (tracked := self._open.get(key)) is not None:
                tracked.listing[observers] = False
                if not (tracked.listing & self._cluster.members.is_running).any():
                    self._close(float(times[-1]), key)

    def stopped(self, nodes: Mask, *, is_killed: bool, is_brief: bool = False) -> None:
        """Close the episodes that end because these nodes are paused or killed."""
        running = self._cluster.members.is_running
        for (subject, is_across), tracked in list(self._open.items()):
            is_unlisted = not (is_brief or (tracked.listing & running).any())
            if is_unlisted or (nodes[subject] and (is_killed or not is_across)):
                self._close(self._cluster.now, (subject, is_across))

    def _close(self, now: float, key: tuple[int, bool]) -> None:
        self._update(now, self._open.pop(key).number, end_s=round(now, 6))

    def _update(self, now: float, number: int, **changes: object) -> None:
        self._stream.emit(FlapModelled(now, number, replace(self._episodes[number], **changes)))
