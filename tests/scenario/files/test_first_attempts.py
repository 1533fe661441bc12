"""Forms that users write before they have read the manual."""

import re

import pytest

from swimnomad.base.latency import Latency
from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario


@pytest.mark.parametrize(
    ("text", "names"),
    [
        ("steps: [start: 3]", ("node-6", "node-7", "node-8")),
        ("steps: [start: node-7, start: 2]", ("node-6", "node-8")),
        ("cluster: {nodes: [s1, s2]}\nsteps: [start: 1]", ("s3",)),
        ("cluster: {nodes: 1}\nsteps: [start: 2]", ("node-2", "node-3")),
        ("steps: [start: {target: 2, join: false}]", ("node-6", "node-7")),
        ("cluster: {product: nomad, clients: [node-6]}\nsteps: [start: 1]", ("node-7",)),
        ("steps: [start: '3']", ("3",)),
        ("steps: [start: {target: '3'}]", ("3",)),
        ("cluster: {nodes: [1, 2]}\nsteps: [start: 1]", ("3",)),
    ],
)
def test_start_takes_a_number_of_nodes(text, names):
    scenario = load_text(text)
    assert scenario.steps[-1].args.target == names
    assert load_text(to_yaml(scenario)) == scenario


@pytest.mark.parametrize("rest", [", kill: 3]", "]\nexpect: [status: {of: 3, as: alive}]"])
def test_started_number_is_a_count_even_if_the_file_refers_to_it(rest):
    with pytest.raises(ConfigError, match="3"):
        load_text(f"steps: [start: 3{rest}")


@pytest.mark.parametrize("name", ["0", "007"])
def test_started_number_with_a_leading_zero_is_a_name(name):
    assert load_text(f"steps: [start: {name}]").steps[0].args.target == (name,)


def test_two_lists_are_the_sides_of_a_partition():
    assert load_text("steps: [partition: [[s1, s2], [s3, s4]]]") == load_text(
        "steps: [partition: {side: [s1, s2], against: [s3, s4]}]"
    )


def test_three_groups_are_all_separated_and_heal_together():
    scenario = load_text("""
steps:
  - {after: converged, partition: [[s1], [s2, s3], [s4, s5]], id: cut}
  - {after: 60s, heal: cut}
expect:
  - {detected: , within: 60s, of: cut}
  - {status: {of: [s1, s2, s3], as: failed, seen-by: s4}, at: 59s}
  - {status: {of: s5, as: alive, seen-by: s4}, at: 59s}
  - {converged: , within: bound}
""")
    assert run_scenario(scenario, 1, NO_JOURNAL).passed
    assert load_text(to_yaml(scenario)) == scenario


def test_jitter_varies_the_delay_in_both_directions():
    (step,) = load_text("steps: [latency: {delay: 200ms, jitter: 50ms}]").steps
    assert step.args.fault().latency == Latency("uniform", 0.15, 0.25)


@pytest.mark.parametrize(
    ("steps", "advice"),
    [
        ("add: 3", "write `start: 3`"),
        ("join: 3", "write `start: 3`"),
        ("kill: {random: 2}", "write `kill: random 2`"),
        ("kill: s3, start: s3", "use restart for a dead node"),
        ("expect: {status: {s1: failed}}", "within: 20s, of: cut}`"),
        ("http: {get: /v1/agent/members}", "use a Python script"),
        ("latency: {delay: 1ms, jitter: 2ms}", "at least as long"),
        ("partition: [[s1], [s2], [s2]]", "'node-2' is on two sides"),
        ("partition: [[s1], [s2], [x]]", "unknown target 'x'"),
    ],
)
def test_error_leads_to_the_working_form(steps, advice):
    with pytest.raises(ConfigError, match=re.escape(advice)):
        load_text(f"steps: [{steps}]")
