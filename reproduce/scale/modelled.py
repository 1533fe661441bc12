"""A trial on the model."""

import random

import numpy as np

from reproduce.scale.trials import (
    CRASHED,
    CUT_OFF,
    FAULTY,
    NEAR,
    PAUSED,
    Figures,
    Trial,
    figures_of,
)
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.sim.model.arrays import Records, where
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.loops.layout import (
    LISTED_FAILED,
    NO_SLOT,
    STATE,
    STATE_BITS,
    STATUS_CHANGED,
    SUSPECT,
)
from swimnomad.sim.model.loops.views import rank_of
from swimnomad.sim.model.network import ModelFault, ModelLink, Topology

LOOKS_PER_INTERVAL = 2
"""How often in each probe interval the suspicions are read. They have their exact start times."""


def run_modelled(trial: Trial, seed: int) -> Figures:
    """Run it."""
    cluster = _cluster_of(trial, seed)
    heard, verdicts = np.full((2, trial.members), trial.limit)
    false_verdicts = np.zeros(trial.members, np.intp)
    healthy, step = slice(len(FAULTY), None), trial.settings["probe_interval"] / LOOKS_PER_INTERVAL

    def listen(rows: Records) -> None:
        rows = rows[(rows["kind"] == STATUS_CHANGED) & (rows["after"] == LISTED_FAILED)]
        is_crashed = rows["subject"] == CRASHED
        for first in (heard, verdicts):
            np.minimum.at(first, rows["observer"][is_crashed], rows["time"][is_crashed])
        counts = (rows["observer"] >= len(FAULTY)) & (rows["time"] <= trial.end)
        np.add.at(false_verdicts, rows["subject"][~is_crashed & counts], 1)

    def run_until(time: float) -> None:
        while cluster.now < time:
            cluster.run_until(min(cluster.now + step, time))
            if (slot := cluster.peers["slot"][CRASHED]) != NO_SLOT:
                cells, views = cluster.tables.cells[:, slot], cluster.tables.views[:, slot]
                suspicious = where(views["rank"] & STATE == SUSPECT)
                heard[suspicious] = np.minimum(heard[suspicious], cells["since"][suspicious])

    cluster.listeners.append(listen)
    cluster.run_until(trial.faults_at)
    cluster.kill([CRASHED])
    cluster.pause([PAUSED])
    is_cut_off = np.arange(trial.members) == CUT_OFF
    cluster.network.add(
        ModelFault(is_cut_off, ~is_cut_off, until=trial.reconnect_at, is_blocked=True)
    )
    run_until(trial.resume_at)
    cluster.resume([PAUSED])
    run_until(trial.end)
    ranks = (rank_of(cluster.tables.pool, one, one) for one in range(1, trial.members))
    counts = sum((rank >> STATE_BITS) - 1 for rank in ranks), cluster.state.datagrams
    while cluster.now < trial.limit == verdicts[healthy].max():
        run_until(cluster.now + step)
    times = heard[healthy].tolist(), verdicts[healthy].tolist()
    return figures_of(trial, *times, false_verdicts.tolist(), *counts)


def _cluster_of(trial: Trial, seed: int) -> ModelCluster:
    links = [ModelLink(latency, trial.loss) for latency in (NEAR, trial.far)]
    table = 1 - np.eye(trial.regions, dtype=np.intp)
    regions = Topology(links, np.arange(trial.members) % trial.regions, table, table)
    # Rows that share their seeds would also share their luck.
    own_seed = random.Random(f"{trial.faults_at}/{seed}").getrandbits(64)
    config = SerfConfig(swim=SwimConfig(name="any", **trial.settings), reconnect_interval=0.0)
    paths = regions if trial.regions > 1 else links[0]
    return ModelCluster(trial.members, config, own_seed, has_serf=False, paths=paths)
