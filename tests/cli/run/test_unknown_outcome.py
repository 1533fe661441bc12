"""How the commands show and count runs whose outcome is unknown."""

import csv
import io
import json
from pathlib import Path

import pytest
from junitparser import Error, Failure, JUnitXml
from msgspec.structs import replace
from rich.console import Console

from swimnomad.base.junit import junit_xml
from swimnomad.cli.simulate.narrator import Narrator
from swimnomad.scenario.facts.events import CheckDecided, CheckResult
from swimnomad.scenario.results.junit import suite_of
from swimnomad.scenario.results.result import NOT_REACHED
from swimnomad.scenario.results.terminal import report_lines
from swimnomad.scenario.run import run_scenario
from tests.cli.cli_support import CommandLine
from tests.tools.report.page_reader import PageReader
from tests.tools.report.results import UNDECIDED, result

FAILED = CheckResult("flaps", False, "no flaps", "node-1 flapped")
ADDED_BY_SEED = {2: [UNDECIDED], 3: [UNDECIDED], 4: [UNDECIDED, FAILED]}


@pytest.fixture
def swimnomad(capsys, monkeypatch, tmp_path):
    """Return a command line on which seeds 2 and 3 are unknown, and seed 4 fails."""

    def run(scenario, seed, options):
        return run_scenario(scenario, seed, options).with_checks(*ADDED_BY_SEED.get(seed, ()))

    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr("swimnomad.tools.batch.many.run_scenario", run)
    Path("s.yaml").write_text("{cluster: {start: converged}, duration: 2s, expect: [flaps: 0]}")
    command_line = CommandLine(capsys, monkeypatch)
    return lambda command: command_line(*command.split(), "--jobs", "1")


def words(text):
    return " ".join(text.split())


def test_terminal_says_what_would_decide_an_unknown_check():
    lines = report_lines(result(1).with_checks(UNDECIDED))
    assert "UNKNOWN  converged: add `duration: 2m`" in lines
    assert lines[-1].startswith("UNKNOWN: lab on sim, seed 1")


def test_failure_decides_the_status_of_a_run_with_an_unknown_check():
    assert report_lines(result(1).with_checks(UNDECIDED, FAILED))[-1].startswith("FAILED: ")


def test_narrator_does_not_call_an_unknown_check_failed():
    screen = io.StringIO()
    Narrator(Console(file=screen))(CheckDecided(1.0, UNDECIDED))
    assert "UNKNOWN  converged" in screen.getvalue()


def test_unknown_check_is_an_error_in_junit():
    prevented = replace(UNDECIDED, measured=NOT_REACHED)
    run = result(1).with_checks(FAILED, UNDECIDED, prevented)
    (suite,) = JUnitXml.fromstring(junit_xml([suite_of(run, "s.yaml", None, "again")]))
    kinds = [type(problem) for case in suite for problem in case.result]
    assert (kinds, suite.errors, suite.failures) == ([Failure, Error, Error], 2, 1)


def test_seeds_count_unknown_runs_apart_from_failed_ones(swimnomad):
    outcome = swimnomad("run s.yaml --seeds 1..5")
    text = words(outcome.out)
    assert outcome.status == 1
    assert "`flaps` failed in 1 of 5 runs. The outcome is unknown in 2 of 5 runs." in text
    assert "failed: 1, unknown: 2" in text
    assert (
        "seed 4: FAILED, 0 flaps; flaps: node-1 flapped"
        " seeds 2..3: UNKNOWN; in seed 2, converged: add `duration: 2m`"
        " seeds 1 and 5: passed lowest failing seed: 4"
    ) in text


def test_unknown_seed_exits_with_1_and_can_be_repeated(swimnomad):
    outcome = swimnomad("run s.yaml --seeds 1..2")
    assert outcome.status == 1
    assert "lowest unknown seed: 2\n  repeat: " in outcome.out
    assert "FAILED" not in outcome.out


def test_files_with_unknown_runs_are_counted_and_listed(swimnomad):
    Path("t.yaml").write_text(Path("s.yaml").read_text())
    outcome = swimnomad("run s.yaml t.yaml --seeds 1..2 --report out")
    assert outcome.status == 1
    assert "2 files: 0 passed, 0 failed, 2 unknown" in outcome.out
    page = PageReader(Path("out/index.html").read_text())
    assert "2 scenarios, 2 with unknown runs" in page.text
    assert "1 of 2 passed, 1 unknown" in page.text


def test_overview_gives_unknown_runs_their_own_colour(swimnomad):
    swimnomad("run s.yaml --seeds 1..4 --report out")
    page = PageReader(Path("out/index.html").read_text())
    squares = [link["class"].split()[0] for link in page.named("a") if "title" in link]
    assert squares == ["passed", "unknown", "unknown", "failed"]
    assert "0 of 3, 3 unknown" in page.text


def test_sweep_counts_unknown_runs_in_every_output_and_in_its_cache(swimnomad):
    command = "sweep s.yaml --set cluster.nodes=3 --seeds 1..4"
    first = swimnomad(f"{command} --csv out.csv --report out")
    text = words(first.out)
    assert "`flaps` failed in 1 of 4 runs." in text
    assert "the outcome is unknown in 2 of 4 runs." in text
    assert "With nodes=3 and seed 2, `converged` is unknown: add `duration: 2m`." in text
    (row,) = csv.DictReader(Path("out.csv").read_text().splitlines())
    assert (row["passed"], row["unknown"]) == ("0.25", "0.5")
    assert 'data-name="unknown"><div>50%' in Path("out/index.html").read_text()

    cached = swimnomad(f"{command} --each-run --csv -")
    assert "4 of them cached" in cached.err
    assert [row["unknown"] for row in csv.DictReader(cached.out.splitlines())] == list("0110")
    assert (first.status, cached.status) == (1, 1)


@pytest.mark.parametrize(
    ("seeds", "status", "passed"), [("1..1", 0, 1.0), ("4..4", 1, 0.0), ("4..5", 1, 0.5)]
)
def test_sweep_exits_with_0_only_if_every_run_has_passed(swimnomad, seeds, status, passed):
    for _ in ("simulated", "cached"):
        outcome = swimnomad(f"sweep s.yaml --set cluster.nodes=3 --seeds {seeds} --json -")
        (combination,) = json.loads(outcome.out)["combinations"]
        assert (outcome.status, combination["passed"]["value"]) == (status, passed)
