"""An argument holds targets because of its type, whatever its name is."""

import pytest

from swimnomad.base.user_code.modules import define, give, objects_given
from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.spec.quantities import Target
from swimnomad.scenario.steps.base.step import NodeStep

DONE = []


class NudgeStep(NodeStep, frozen=True, tag="nudge"):
    """Notes its arguments."""

    TEXT = "nudge {who} by {step.by}"
    DISTURBS = False
    by: int = 1
    witness: Target = ""

    async def act(self, run, name, place):
        DONE.append((name, self.by, self.witness))


@pytest.fixture(autouse=True)
def with_nudge():
    DONE.clear()
    with objects_given():
        give(define(NudgeStep, "step", "nudge", NudgeStep))
        yield


def test_new_step_may_have_an_integer_named_by_and_a_target_with_any_name():
    nudge = "nudge: {target: s2, by: 3, witness: each}"
    scenario = load_text(f"steps: [rolling: {{target: [s1, s3], steps: [{nudge}]}}]")
    assert load_text(to_yaml(scenario)) == scenario
    assert run_scenario(scenario).passed
    assert DONE == [("node-2", 3, "node-1"), ("node-2", 3, "node-3")]


def test_target_with_any_name_is_validated():
    with pytest.raises(ConfigError, match=r"nudge\.witness: .*node-9"):
        load_text("steps: [nudge: {target: node-1, witness: node-9}]")


def test_group_of_a_partition_may_name_the_nodes_of_a_step():
    steps = "{nudge: node-3, id: third}, partition: [[node-1], [node-2], [of third]]"
    check = "{status: {of: node-3, as: failed, seen-by: [node-1, node-2]}, within: 1m}"
    text = f"cluster: {{nodes: 3, start: converged}}\nsteps: [{steps}]\nexpect: [{check}]"
    assert run_scenario(load_text(text)).passed
