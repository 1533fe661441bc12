"""A script's calls are validated against its earlier steps, without validating those again."""

import pytest

from swimnomad import Simulation, checks
from swimnomad.errors import ConfigError, UsageError
from swimnomad.scenario.steps.nodes import PauseStep
from swimnomad.scripting.session import ExpectationFailed


def test_a_call_does_not_validate_earlier_steps_again(monkeypatch) -> None:
    keys = []
    monkeypatch.setattr(PauseStep, "problems", lambda self, survey, key: keys.append(key) or ())
    sim = Simulation(3, start="converged")
    for _ in range(20):
        sim.pause("s2", duration="10ms")
        sim.expect(checks.converged(), within="1m")
    assert len(set(keys)) == 20
    assert len(keys) == 2 * 20  # Each step is validated when it is called, and when it has run.


def test_a_step_that_never_ran_defines_neither_its_node_nor_its_id() -> None:
    sim = Simulation(3, start="converged")
    with pytest.raises(ExpectationFailed):
        sim.start("extra", id="grow", after=checks.status("node-2", "failed"), timeout="1s")
    with pytest.raises(ConfigError, match="unknown target 'extra'"):
        sim.kill("extra")
    with pytest.raises(ConfigError, match="unknown step ID 'grow'"):
        sim.expect(checks.converged(), within="1m", of="grow")
    assert sim.start("extra", id="grow").nodes == ("extra",)
    assert sim.kill("of grow").nodes == ("extra",)


def test_a_duplicate_id_does_not_replace_the_earlier_step() -> None:
    sim = Simulation(3, start="converged")
    sim.partition("node-3", id="cut")
    with pytest.raises(ConfigError, match="duplicate step ID 'cut'"):
        sim.kill("node-2", id="cut")
    with pytest.raises(UsageError, match="node-2 is running"):
        sim.resume("node-2")
    sim.heal("cut")
    assert sim.expect(checks.converged(), within="1m").passed
