"""Shrinking a failing schedule to a minimal one that violates the same invariant."""

import pytest
from msgspec.structs import replace

from swimnomad.base.latency import Latency
from swimnomad.scenario.files.loader import check_scenario, load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.steps.base.step import TimedStep
from swimnomad.scenario.steps.boots import RestartStep
from swimnomad.scenario.steps.links import HealStep, LossStep
from swimnomad.scenario.steps.machines import SkewStep, StarveStep
from swimnomad.scenario.steps.nodes import GracefulLeaveStep
from swimnomad.tools.explore.shrink import RUNS_MAX, Shrinker, Shrunk, _plainer_delays
from swimnomad.tools.explore.trial import run_trial

LONG = """
name: long
cluster: {nodes: 5, profile: lan, scale: 0.7, compat: upstream}
network: {latency: 2ms}
duration: 45s
steps:
  - {after: 2.3s, loss: 3%}
  - {after: 1.7s, event: {name: deploy, target: node-1}}
  - {after: 0.4s, pause: node-5}
  - {after: 1.1s, leave: node-4}
  - {after: 0.9s, latency: {delay: {uniform: [3ms, 7ms]}, target: node-2}}
  - {after: 2.1s, resume: node-5}
  - {after: 1.3s, restart: {target: node-4, data: empty, address: new}}
  - {after: 4.7s, tags: {target: node-1, set: {mood: good}}}
  - {after: 3.3s, heal: }
expect:
  - {invariants: , always: true}
"""
SHORT = """
cluster: {nodes: 3, profile: local, compat: upstream}
duration: 10s
steps:
  - {after: converged, leave: node-3}
  - restart: {target: node-3, address: new}
expect:
  - {invariants: , always: true}
"""


def shrink(text: str, seed: int = 1) -> Shrunk:
    scenario = load_text(text)
    outcome = run_trial(scenario, seed)
    assert outcome.failure is not None
    return Shrinker(scenario, seed, outcome.failure, outcome.cluster_seconds).shrink()


@pytest.mark.slow
def test_long_schedule_shrinks_to_two_steps_that_reproduce_the_failure() -> None:
    found = shrink(LONG, seed=3)
    assert found.failure.invariant == "revival"
    assert [step.word for step in found.scenario.steps] == ["leave", "restart"]
    leave, restart = (step.args for step in found.scenario.steps)
    assert isinstance(leave, GracefulLeaveStep)
    assert isinstance(restart, RestartStep)
    assert restart == RestartStep(leave.target, address="new"), "`data` is irrelevant"
    assert found.scenario.cluster.nodes == 2
    assert (found.scenario.cluster.profile, found.scenario.cluster.scale) == ("local", 1.0)
    assert found.scenario.cluster.compat == "upstream", "required for the violation"
    assert found.scenario.network.latency is None
    assert all(step.after is None for step in found.scenario.steps)
    assert found.runs <= RUNS_MAX
    check_scenario(found.scenario, "sim")
    result = run_scenario(load_text(to_yaml(found.scenario)), found.seed)
    (check,) = result.checks
    assert (check.name, check.passed) == ("invariants", False)
    assert check.measured.startswith(found.failure.text)


def test_remaining_nodes_are_renumbered_deterministically() -> None:
    text = SHORT.replace("nodes: 3", "regions: {east: 1, west: 2}").replace("node-3", "west-2")
    found = shrink(text)
    names = list(found.scenario.cluster.node_regions)
    assert len(names) == 2
    for step in found.scenario.steps:
        assert set(getattr(step.args, "target", ())) <= set(names)
    assert shrink(text) == found


def test_named_nodes_keep_their_names() -> None:
    found = shrink(SHORT.replace("nodes: 3", "nodes: [ann, ben, dot]").replace("node-3", "dot"))
    assert [getattr(step.args, "target", ()) for step in found.scenario.steps] == [("dot",)] * 2
    assert len(found.scenario.cluster.node_regions) == 2


def test_invalid_candidate_scenario_is_discarded() -> None:
    scenario = load_text(SHORT)
    outcome = run_trial(scenario, 1)
    assert outcome.failure is not None
    shrinker = Shrinker(scenario, 1, outcome.failure, outcome.cluster_seconds)
    before = shrinker.shrunk.scenario
    for step in (
        LossStep(rate=0.0),
        StarveStep(("node-1",), Latency("constant", 0.0)),
        SkewStep(("node-1",)),
        HealStep(("gone",)),
    ):
        assert not shrinker._attempt(replace(before, steps=(*before.steps, TimedStep(step)))), step
    assert shrinker.shrunk == Shrunk(before, 1, outcome.failure, 0)
    assert shrinker._attempt(before), "the scenario without those steps is accepted"


@pytest.mark.parametrize(
    ("delay", "seconds"),
    [
        (Latency("uniform", 0.25, 0.75), 0.75),
        (Latency("normal", 0.5, 0.1), 0.5),
        (Latency("trace", values=(0.25, 4.0, 2.0)), 4.0),
        (Latency("trace", values=(0.25, 4.0, 2.0), shuffled=True), 4.0),
    ],
)
def test_latency_distribution_shrinks_to_a_constant(delay: Latency, seconds: float) -> None:
    assert list(_plainer_delays(delay)) == [Latency("constant", seconds)]
