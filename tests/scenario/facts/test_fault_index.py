"""The faults that involve a node are found without looking at those of the other nodes."""

import random

import pytest

from swimnomad.scenario.facts.faults import Fault
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.running.playing import Player

STORM = """
cluster: {nodes: 8, start: converged}
steps:
  - churn: {every: 1s, down: 2s, for: 20s, how: HOW}
  - {after: 3s, partition: {side: node-1, for: 2s}}
  - {after: 9s, loss: {rate: 10%, for: 1s}}
duration: 30s
"""


def faults_after(how):
    run = simulated_run(load_text(STORM.replace("HOW", how)), 1, NO_JOURNAL)
    run.backend.complete(Player(run).play())
    return run.facts.faults


@pytest.mark.parametrize("how", ["kill", "pause", "leave"])
def test_index_gives_what_a_search_of_all_faults_gives(how):
    faults, rng = faults_after(how), random.Random(1)
    for _ in range(200):
        node, time = f"node-{rng.randint(1, 8)}", rng.uniform(0, 40)
        searched = [one for one in faults.all if one.lasts_until(time)]
        expected = [one for one in searched if not one.kind.silences or one.is_on(node)]
        assert faults.involving([node, None], time) == expected


def test_faults_of_other_nodes_are_not_looked_at(monkeypatch):
    faults, seen = faults_after("kill"), []
    monkeypatch.setattr(Fault, "lasts_until", lambda fault, _: seen.append(fault))
    faults.involving(["node-2"], 0.0)
    assert {one.nodes for one in seen if one.kind.silences} == {("node-2",)}
