"""Flaps on the model, by the definition in `scenario/facts/flaps.py`, with observers as masks."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from swimnomad.scenario.backends.model.nodes import MaskedNames, NodeNumbers
from swimnomad.scenario.backends.model.reports import ReportBatch
from swimnomad.scenario.facts.faults import FaultLog
from swimnomad.scenario.facts.flaps import FlapEpisode, FlapLog
from swimnomad.sim.model.arrays import Ints, Mask, Times, select
from swimnomad.sim.model.cluster import ModelCluster


class _Open(NamedTuple):
    episode: FlapEpisode
    marked: Mask
    listing: Mask


class ModelFlaps:
    """Groups the model's failure events into the episodes of a `FlapLog`."""

    def __init__(
        self, cluster: ModelCluster, nodes: NodeNumbers, log: FlapLog, faults: FaultLog
    ) -> None:
        self._cluster = cluster
        self._nodes = nodes
        self._log = log
        self._faults = faults
        self._open: dict[tuple[int, bool], _Open] = {}

    def listen(self, reports: ReportBatch) -> None:
        """Process a batch of changed views."""
        members = self._cluster.members
        is_live = members.is_running[reports.subjects] | members.is_paused[reports.subjects]
        live = ReportBatch(*select(is_live, *reports))
        order = np.lexsort((live.times, live.subjects))
        for rows in np.split(order, np.flatnonzero(np.diff(live.subjects[order])) + 1):
            if len(rows):
                its = ReportBatch._make(column[rows] for column in live)
                self._take(int(its.subjects[0]), its)

    def stopped(self, nodes: Mask, *, is_killed: bool) -> None:
        """Close the episodes that end because these nodes are paused or killed."""
        for (subject, is_across), tracked in list(self._open.items()):
            if is_killed:
                tracked.listing[nodes] = False
            if (nodes[subject] and (is_killed or not is_across)) or not tracked.listing.any():
                self._close(self._cluster.now, (subject, is_across))

    def _take(self, subject: int, reports: ReportBatch) -> None:
        times, observers = select(reports.is_failed, reports.times, reports.observers)
        if len(times):
            is_across = self._are_across(float(times[0]), subject, observers)
            for across in np.unique(is_across).tolist():
                self._mark((subject, across), *select(is_across == across, times, observers))
        times, observers = select(~reports.is_failed, reports.times, reports.observers)
        for key in ((subject, False), (subject, True)) if len(times) else ():
            if (tracked := self._open.get(key)) is not None:
                tracked.listing[observers] = False
                if not tracked.listing.any():
                    self._close(float(times[-1]), key)

    def _are_across(self, now: float, subject: int, observers: Ints) -> Mask:
        """Return a mask of the observers that a partition separates from the subject."""
        names, found = self._nodes.names, np.zeros(len(observers), np.bool_)
        for fault in self._faults.recent(now):
            near, far = fault.nodes, fault.other_side
            if isinstance(near, MaskedNames) and isinstance(far, MaskedNames):
                is_apart = (near.mask[subject] & far.mask[observers]) | (
                    far.mask[subject] & near.mask[observers]
                )
                if is_apart.any():
                    # The answer is the same for the whole side, so check only one observer.
                    first = names[observers[is_apart.argmax()]]
                    found |= (
                        is_apart & self._faults.blame(now, first, names[subject]).across_partition
                    )
        return found

    def _mark(self, key: tuple[int, bool], times: Times, observers: Ints) -> None:
        now, running = float(times[0]), self._cluster.members.is_running
        if key in self._open and self._open[key].marked[observers].any():
            self._close(now, key)
        if key not in self._open:
            node, first = (self._nodes.names[one] for one in (key[0], observers[0]))
            peers = int(np.count_nonzero(running)) - int(running[key[0]])
            episode = FlapEpisode(node, now, peers, first, self._faults.blame(now, first, node))
            self._open[key] = _Open(self._log.add(episode), *np.zeros((2, len(running)), np.bool_))
        tracked = self._open[key]
        tracked.marked[observers] = tracked.listing[observers] = True
        tracked.episode.observers += len(observers)

    def _close(self, now: float, key: tuple[int, bool]) -> None:
        self._open.pop(key).episode.end = now
