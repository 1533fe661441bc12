"""The basic experiment: crash one member and run until all others have marked it failed."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from swimnomad.sim.model.arrays import Times, select
from swimnomad.sim.model.claims import ViewChanges
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.views import DEAD


class CrashTimes(NamedTuple):
    """First, median and last detection time among the survivors, in seconds after the crash."""

    first: float
    median: float
    last: float


def crash_one(cluster: ModelCluster, within: float = 3600.0) -> CrashTimes:
    """Kill member 0 and return the detection times; those beyond `within` are infinite."""
    start, detections = cluster.now, np.full(cluster.members.count, np.inf)
    missing = len(detections) - 1

    def listen(changes: ViewChanges) -> None:
        nonlocal missing
        is_detected = (changes.subjects == 0) & (changes.after == DEAD)
        times, observers = select(is_detected, changes.times, changes.observers)
        missing -= int(np.isinf(detections[observers]).sum())
        detections[observers] = times - start

    cluster.claims.listeners.append(listen)
    cluster.kill([0])
    while missing and cluster.now < start + within:
        cluster.run_until(cluster.now + cluster.tick)
    cluster.claims.listeners.remove(listen)
    times: Times = detections[1:]
    return CrashTimes(float(times.min()), float(np.median(times)), float(times.max()))
