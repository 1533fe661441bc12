"""`swimnomad compare`: backend selection, output and exit status."""

import json
from pathlib import Path

import msgspec
import pytest

from swimnomad.base.output_kinds import COMPARISON_JSON
from swimnomad.base.seals import is_output
from swimnomad.cli.common.output import echo_table
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.steps.base.scenario import Scenario
from tests.cli.cli_support import CommandLine

STARTING = "Starting a new cluster on live; --attach uses one that is already running.\n"
KILLS = """\
cluster: {nodes: 3, profile: local, scale: 0.2}
steps:
  - after: converged
    kill: node-3
expect:
  - detected:
    within: 10s
  - false-positives: 0
    always: true
"""
ONLY_SIM = """\
cluster: {nodes: 3}
duration: 1s
steps:
  - skew: {target: node-1, rate: 2}
expect:
  - agree:
"""


@pytest.fixture
def swimnomad(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> CommandLine:
    return CommandLine(capsys, monkeypatch)


def scenario(tmp_path: Path, text: str) -> str:
    path = tmp_path / "case.yaml"
    path.write_text(text)
    return str(path)


@pytest.mark.slow
def test_matching_runs_exit_with_0(
    swimnomad: CommandLine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def run_as_live(scenario: Scenario, seed: int, options) -> Result:
        return msgspec.structs.replace(run_scenario(scenario, seed), backend=options.on)

    monkeypatch.setattr("swimnomad.cli.simulate.compare.run_scenario", run_as_live)
    outcome = swimnomad("compare", scenario(tmp_path, KILLS), "--sim-runs", "30")
    assert (outcome.status, outcome.err) == (0, STARTING), outcome.out
    lines = outcome.out.splitlines()
    assert lines[0] == "All measurements on live are within the simulated range."
    assert lines[1].startswith("The timings are based on the ")
    assert ["flaps", "0", "0"] in [line.split() for line in lines]
    assert max(map(len, lines)) <= 80


@pytest.mark.live
@pytest.mark.real_clock
def test_real_cluster_is_compared_with_the_simulator(
    swimnomad: CommandLine, tmp_path: Path
) -> None:
    target = tmp_path / "table.json"
    path = scenario(tmp_path, KILLS)
    outcome = swimnomad("compare", path, "--sim-runs", "30", "--json", str(target))
    answer, _, shown = outcome.out.partition("\n\n")
    rows, heading = answer.replace("\n  ", " ").splitlines(), shown.splitlines()[0]
    assert heading.split("  ")[0] == "case"
    assert "sim, 30 runs" in heading
    assert "live, 1 run" in heading
    assert is_output(target, COMPARISON_JSON)
    table = json.loads(target.read_text())
    assert (table["scenario"], table["runs"]) == ("case", {"sim": 30, "live": 1})
    measured = {row["name"]: row["cells"]["live"] for row in table["rows"]}
    for name in ("detection, p50", "flaps", "false positives", "messages sent by a node"):
        assert measured[name]["middle"] is not None
    # On a busy machine, late timers skew the results. The output must report that.
    differing = [row["name"] for row in table["rows"] if row["cells"]["live"]["differs"]]
    said = [row.split(": ")[1] for row in rows if row.startswith("live differs: ")]
    assert said == differing
    assert rows[0].startswith("All measurements") == (not differing)
    assert (outcome.status, outcome.err) == (int(bool(differing)), STARTING)


def test_markup_in_a_heading_is_printed_literally(
    capsys: pytest.CaptureFixture[str],
) -> None:
    echo_table(["a [red] [/b]"], [["cell"]])
    assert capsys.readouterr().out.splitlines()[0].rstrip() == "a [red] [/b]"


def test_unsupported_backend_is_reported_before_any_run(
    swimnomad: CommandLine, tmp_path: Path
) -> None:
    path = scenario(tmp_path, ONLY_SIM)
    outcome = swimnomad("compare", path)
    outcome.assert_usage_error("case.yaml:4", "not supported on live", "--where-possible")
    outcome = swimnomad("compare", path, "--where-possible")
    assert outcome.status == 2
    assert "skipped" in outcome.err
    assert "nothing to compare" in outcome.err


@pytest.mark.parametrize(
    ("words", "complaint"),
    [
        (("--on", "live"), "expected sim and at least one other"),
        (("--on", "sim"), "expected sim and at least one other"),
        (("--on", "sim,moon"), "unknown backend 'moon'"),
        (("--runs", "0"), "--runs"),
    ],
)
def test_invalid_usage_exits_with_2(
    swimnomad: CommandLine, tmp_path: Path, words: tuple[str, ...], complaint: str
) -> None:
    path = scenario(tmp_path, KILLS)
    swimnomad("compare", path, *words).assert_usage_error(complaint)


def test_invalid_scenario_is_fatal_on_every_backend(swimnomad: CommandLine, tmp_path: Path) -> None:
    path = scenario(tmp_path, KILLS.replace("kill:", "kil:"))
    outcome = swimnomad("compare", path, "--where-possible")
    outcome.assert_usage_error("case.yaml:4", "unknown step")
