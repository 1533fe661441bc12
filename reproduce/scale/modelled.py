"""A trial on the model."""

from __future__ import annotations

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
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.scenario.backends.model.network import model_link
from swimnomad.sim.model.arrays import select
from swimnomad.sim.model.claims import ViewChanges
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.network import ModelFault, Topology
from swimnomad.sim.model.views import DEAD


def run_modelled(trial: Trial, seed: int) -> Figures:
    """Run it."""
    cluster = _cluster_of(trial, seed)
    heard, verdicts = np.full((2, trial.members), trial.limit)
    false_verdicts = np.zeros(trial.members, np.intp)
    healthy = slice(len(FAULTY), None)

    def listen(changes: ViewChanges) -> None:
        is_crashed, is_dead = changes.subjects == CRASHED, changes.after == DEAD
        for first, is_selected in ((heard, is_crashed), (verdicts, is_crashed & is_dead)):
            observers, times = select(is_selected, changes.observers, changes.times)
            np.minimum.at(first, observers, times)
        counts = (changes.observers >= len(FAULTY)) & (changes.times <= trial.end)
        np.add.at(false_verdicts, changes.subjects[is_dead & ~is_crashed & counts], 1)

    cluster.claims.listeners.append(listen)
    cluster.run_until(trial.faults_at)
    cluster.kill([CRASHED])
    cluster.pause([PAUSED])
    is_cut_off = np.arange(trial.members) == CUT_OFF
    cut = ModelFault(is_cut_off, ~is_cut_off, until=trial.reconnect_at, is_blocked=True)
    cluster.network.faults.append(cut)
    cluster.run_until(trial.resume_at)
    cluster.resume([PAUSED])
    cluster.run_until(trial.end)
    members = cluster.members
    counts = int((members.incarnation - 1).sum()), members.datagrams
    while cluster.now < trial.limit == verdicts[healthy].max():
        cluster.run_until(cluster.now + cluster.tick)
    times = heard[healthy].tolist(), verdicts[healthy].tolist()
    return figures_of(trial, *times, false_verdicts.tolist(), *counts)


def _cluster_of(trial: Trial, seed: int) -> ModelCluster:
    links = [model_link(latency, trial.loss) for latency in (NEAR, trial.far)]
    table = 1 - np.eye(trial.regions, dtype=np.intp)
    regions = Topology(links, np.arange(trial.members) % trial.regions, table, table)
    # Rows that share their seeds would also share their luck.
    own_seed = random.Random(f"{trial.faults_at}/{seed}").getrandbits(64)
    config = SwimConfig(name="any", **trial.settings)
    paths = regions if trial.regions > 1 else links[0]
    return ModelCluster(trial.members, config, own_seed, paths=paths)
