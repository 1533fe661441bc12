"""`true` as the value of a step or check that needs no arguments."""

import pytest
import yaml

from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.schema import scenario_schema
from tests.scenario.files.test_scenario_schema import Validator

SCHEMA = Validator(scenario_schema())
TEMPLATES = [
    "steps: [kill: node-1]\nexpect: [{converged: VALUE, within: 60s}]",
    "steps: [kill: node-1]\nexpect: [{detected: VALUE, within: 60s}]",
    "cluster: {raft: true}\nexpect: [{leader: VALUE, within: 60s}]",
    "steps: [partition: node-1, {after: 5s, heal: VALUE}]",
    "steps: [{after: {converged: VALUE}, kill: node-1}]",
]


@pytest.mark.parametrize("template", TEMPLATES)
def test_true_means_no_arguments(template):
    text = template.replace("VALUE", "true")
    assert load_text(text) == load_text(template.replace("VALUE", ""))
    assert SCHEMA.is_valid(yaml.safe_load(text))


@pytest.mark.parametrize("template", TEMPLATES)
def test_false_is_refused(template):
    text = template.replace("VALUE", "false")
    with pytest.raises(ConfigError, match=r"expected true, got false; .* so remove it instead"):
        load_text(text)
    assert not SCHEMA.is_valid(yaml.safe_load(text))


def test_check_of_a_count_needs_a_number():
    text = "duration: 5s\nexpect: [flaps: true]"
    with pytest.raises(ConfigError, match="flaps"):
        load_text(text)
    assert not SCHEMA.is_valid(yaml.safe_load(text))


def test_quoted_true_is_a_name():
    scenario = load_text("steps: [{partition: node-1, id: 'true'}, {after: 5s, heal: 'true'}]")
    assert scenario.steps[1].args.step == ("true",)


@pytest.mark.parametrize("name", ["true", "false"])
def test_true_is_a_name_if_the_file_defines_it(name):
    scenario = load_text(
        f"cluster: {{nodes: [a, {name}]}}\nsteps: [kill: {name}]\n"
        f"expect: [{{detected: {name}, within: 60s}}]"
    )
    assert scenario.expect[0].args.of == (name,)
    scenario = load_text(f"steps: [{{partition: node-1, id: {name}}}, {{after: 5s, heal: {name}}}]")
    assert scenario.steps[1].args.step == (name,)
