"""The basic experiment: crash one member and run until all others have marked it failed."""

from typing import NamedTuple

import numpy as np

from swimnomad.sim.model.arrays import Records, Times
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.loops.layout import LISTED_FAILED, STATUS_CHANGED

STEP = 0.5
"""Seconds between two checks whether all members know."""


class CrashTimes(NamedTuple):
    """First, median and last detection time among the survivors, in seconds after the crash."""

    first: float
    median: float
    last: float


def crash_one(cluster: ModelCluster, within: float = 3600.0) -> CrashTimes:
    """Kill member 0 and return the detection times; those beyond `within` are infinite."""
    start, detections = cluster.now, np.full(cluster.state.count, np.inf)

    def listen(rows: Records) -> None:
        is_failed = (rows["kind"] == STATUS_CHANGED) & (rows["after"] == LISTED_FAILED)
        detected = rows[is_failed & (rows["subject"] == 0)]
        np.minimum.at(detections, detected["observer"], detected["time"] - start)

    cluster.listeners.append(listen)
    cluster.kill([0])
    times: Times = detections[1:]
    while times.max() == np.inf and cluster.now < start + within:
        cluster.run_until(cluster.now + STEP)
    cluster.listeners.remove(listen)
    return CrashTimes(float(times.min()), float(np.median(times)), float(times.max()))
