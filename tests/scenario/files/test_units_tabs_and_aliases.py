"""Hand-written scenario files: units, tabs, aliases and multiple errors."""

import pickle

import pytest

from swimnomad.cli.common.options import option_seconds
from swimnomad.errors import ConfigError, UsageError
from swimnomad.scenario.files.errors import ERRORS_MAX
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.spec.units import parse_bytes, parse_duration
from swimnomad.tools.sweep.grid import Grid
from swimnomad.tools.sweep.settings import parse_setting


def errors_of(text):
    with pytest.raises(ConfigError) as caught:
        load_text(text, source="s.yaml")
    assert str(pickle.loads(pickle.dumps(caught.value))) == str(caught.value)
    return str(caught.value).split("\n")


def places_of(text):
    return [": ".join(line.split(": ")[:2]) for line in errors_of(text)]


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("5min", 300),
        ("1m30s", 90),
        ("1h 30 min", 5400),
        ("50us", 0.00005),
        ("50µs", 0.00005),
        ("2 minutes", 120),
        ("1s500ms", 1.5),
        ("2d", 172_800),
    ],
)
def test_durations_are_parsed_in_files_and_options(text, seconds):
    assert load_text(f"duration: {text}").duration == seconds
    assert option_seconds(text) == seconds


@pytest.mark.parametrize("text", ["1m30", "30s1m", "5s5s", "5M", "8d", "1.2.3s"])
def test_ambiguous_durations_are_rejected(text):
    with pytest.raises(UsageError, match="a duration such as"):
        parse_duration(text)


def test_sizes_are_parsed():
    network = load_text("network: {bandwidth: 10KB, latency: 50us}\nduration: 5s").network
    assert (network.bandwidth.rate, network.latency.a) == (10_000, 0.00005)
    assert [parse_bytes(one) for one in ("2KiB", "8Mbps", "1 MB/s")] == [2048, 1e6, 1e6]
    with pytest.raises(UsageError):
        parse_bytes("10Mb")


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        ("steps:\n  - {after: 1,5s, kill: node-1}\nexpect: agree", "`1.5s`"),
        ("steps:\n  - after: 1,5s\n    kill: node-1", "`1.5s`"),
        ("network: {loss: 0,5%}", "`0.5%`"),
        ("network:\n  bandwidth: 1,500B", "`1.500B` or `1500B`"),
    ],
)
def test_decimal_comma_error_suggests_a_fix(text, advice):
    (error,) = errors_of(text)
    assert error.endswith(f"; write {advice}")


@pytest.mark.parametrize(
    "text",
    [
        "duration: 5s\t# a tab stands before this comment\nexpect: agree\n",
        "duration:\t5s\t\r\n\t\r\n\t# comment\r\nexpect:\r\n-\tagree\r\n\t",
        "{duration: 5s,\n\texpect: [\tagree\t]}",
    ],
)
def test_tabs_separate_tokens(text):
    assert load_text(text) == load_text("duration: 5s\nexpect: agree")


def test_tabs_in_values_are_preserved():
    scenario = load_text('name: "a\tb"\ndescription: |\n  c\td\n  \te\n')
    assert (scenario.name, scenario.description) == ("a\tb", "c\td\n\te\n")


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("cluster:\n\tnodes: 3", "indent with spaces, not tabs"),
        ("```yaml\nduration: 5s\n```", "remove the Markdown code fence"),
        ("name:\u00a0x\nduration: 5s", "line 1 has a no-break space"),
    ],
)
def test_pasted_text_syntax_errors_report_the_cause(text, cause):
    assert cause in errors_of(text)[0]


def test_saved_scenario_may_have_share_for_rate():
    text = "steps:\n  - loss: {%s, target: node-1}"
    scenario = load_text(text % "rate: 20%")
    assert scenario.steps[0].args.rate == 0.2
    assert scenario == load_text(text % "share: 20%")
    assert "rate: 20%" in to_yaml(scenario)
    assert load_text(to_yaml(scenario)) == scenario


@pytest.mark.parametrize("in_file", ["10%", "{rate: 10%}", "{share: 10%}"])
@pytest.mark.parametrize("key", ["rate", "share"])
def test_sweep_accepts_both_share_and_rate(tmp_path, in_file, key):
    path = tmp_path / "s.yaml"
    path.write_text(f"steps:\n  - loss: {in_file}\n")
    grid = Grid(path, [parse_setting(f"steps[0].loss.{key}=30%")])
    assert grid.scenario(["30%"]).steps[0].args.rate == 0.3


def test_file_without_expect_runs_until_the_fault_is_detected():
    result = run_scenario(load_text("cluster: {nodes: 3}\nsteps: {after: converged, kill: node-1}"))
    assert result.passed
    assert not result.checks
    assert result.detection.count == 2


def test_all_errors_are_reported_in_file_order():
    text = """\
network: {loss: lots, latncy: 5ms}
steps:
  - {after: 5, kil: node-1, id: crash}
  - {after: 1s, pause: node-9}
  - loss: 0%
expect:
  - {detected: , within: 30s, of: crash}
  - {converged: , within: soon}
"""
    assert places_of(text) == [
        "s.yaml:1: network.loss",
        "s.yaml:1: network.latncy",
        "s.yaml:3: steps[0].kil",
        "s.yaml:3: steps[0].after",
        "s.yaml:4: steps[1].pause.target",
        "s.yaml:5: steps[2].loss.rate",
        "s.yaml:8: expect[1].within",
    ]


@pytest.mark.parametrize(
    ("text", "place"),
    [
        ("cluster: {nodes: 9, profile: lna}\nsteps: {kill: node-9}", "1: cluster.profile"),
        ("steps:\n- {after: 5, start: extra}\n- kill: extra", "2: steps[0].after"),
        ("duration: 5\nexpect: {false-positives: 0}", "1: duration"),
    ],
)
def test_single_mistake_does_not_cause_cascading_errors(text, place):
    assert places_of(text) == [f"s.yaml:{place}"]


def test_number_of_errors_is_limited():
    assert len(errors_of("steps:\n" + "- kil: node-1\n" * 200)) == ERRORS_MAX
