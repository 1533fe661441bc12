import pytest
from hypothesis import given
from hypothesis import strategies as st

from swimnomad.base.latency import Latency
from swimnomad.errors import ConfigError
from swimnomad.scenario.expect.failures import FalsePositivesCheck
from swimnomad.scenario.expect.views import ConvergedCheck, StatusCheck
from swimnomad.scenario.files.loader import check_scenario, load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.units import (
    DURATION_MAX,
    parse_duration,
    parse_share,
    write_duration,
    write_share,
)
from swimnomad.scenario.steps.base.check import Condition, Expectation
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import TimedStep
from swimnomad.scenario.steps.links import HealStep, LatencyStep
from swimnomad.scenario.steps.loops import RepeatStep
from swimnomad.scenario.steps.nodes import KillStep, PauseStep, ResumeStep


def scenario(*steps: TimedStep, **fields: object) -> Scenario:
    whole: dict[str, object] = {
        "name": "made",
        "description": "",
        "cluster": ScenarioCluster(),
        "network": NetworkSpec(),
        "steps": steps,
        "expect": (Expectation(FalsePositivesCheck(), always=True),),
        "duration": 10.0,
        **fields,
    }
    return Scenario(**whole)  # type: ignore[arg-type]  # fields of a scenario


def test_every_value_form_round_trips() -> None:
    made = scenario(
        TimedStep(KillStep(("node-1", "node-[23]")), at=0.1),
        TimedStep(HealStep()),
        TimedStep(LatencyStep(delay=Latency("lognormal", 0.003, 0.7)), after=1 / 3),
        TimedStep(LatencyStep(delay=Latency("constant", 0.25)), id="yes"),
        TimedStep(HealStep(("yes",)), after=Condition(ConvergedCheck()), timeout=7.5),
        TimedStep(
            RepeatStep(
                times=2,
                every=2.0000001,
                steps=(
                    TimedStep(PauseStep(("random 2",)), after=2.0),
                    TimedStep(
                        ResumeStep(("*",)),
                        after=Condition(StatusCheck(("node-1",), ("left", "failed"))),
                    ),
                ),
            ),
        ),
        name="5: #1",
        description="two\nlines, ü and 'quotes'",
        network=NetworkSpec(latency=Latency("uniform", 0.001, 0.02), loss=0.07),
    )
    assert load_text(to_yaml(made)) == made


def test_strings_that_look_like_other_types_stay_strings() -> None:
    for name in ("true", "~", "5s", "null", "", " x", "- a", "{", "2026-01-01", "*a", "on"):
        made = scenario(name=name, description=name)
        assert load_text(to_yaml(made)) == made


@given(st.floats(0, DURATION_MAX))
def test_any_duration_round_trips(seconds: float) -> None:
    assert parse_duration(write_duration(seconds)) == seconds


@given(st.floats(0, 1))
def test_any_rate_round_trips(share: float) -> None:
    assert parse_share(write_share(share)) == share


def test_common_quantities_are_written_in_readable_units() -> None:
    assert [write_duration(s) for s in (0.0, 0.2, 5.0, 75.0, 1.5)] == [
        "0s",
        "200ms",
        "5s",
        "75s",
        "1.5s",
    ]
    assert [write_share(s) for s in (0.05, 1.0, 0.125)] == ["5%", "100%", "12.5%"]


def test_scenario_built_in_python_is_validated_like_a_file() -> None:
    check_scenario(scenario(TimedStep(KillStep(("node-1",)), at=1.0)))
    with pytest.raises(
        ConfigError, match=r"made: steps\[0\]\.kill\.target: unknown target 'node-9'"
    ):
        check_scenario(scenario(TimedStep(KillStep(("node-9",)))))
