"""The basic experiment: one member crashes, and the run ends when the last one knows."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from swimnomad.sim.model.arrays import Times, select
from swimnomad.sim.model.claims import ViewChanges
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.views import DEAD


class CrashTimes(NamedTuple):
    """Seconds from a crash to each survivor's verdict: the first, the median and the last."""

    first: float
    median: float
    last: float


def crash_one(cluster: ModelCluster, within: float = 3600.0) -> CrashTimes:
    """Kill member 0 of a healthy cluster; verdicts that take longer than `within` are infinite."""
    start, verdicts = cluster.now, np.full(cluster.members.count, np.inf)
    missing = len(verdicts) - 1

    def listen(changes: ViewChanges) -> None:
        nonlocal missing
        is_verdict = (changes.subjects == 0) & (changes.after == DEAD)
        times, observers = select(is_verdict, changes.times, changes.observers)
        missing -= int(np.isinf(verdicts[observers]).sum())
        verdicts[observers] = times - start

    cluster.claims.listeners.append(listen)
    cluster.kill([0])
    while missing and cluster.now < start + within:
        cluster.run_until(cluster.now + cluster.tick)
    cluster.claims.listeners.remove(listen)
    times: Times = verdicts[1:]
    return CrashTimes(float(times.min()), float(np.median(times)), float(times.max()))
