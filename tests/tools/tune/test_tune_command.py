"""`swimnomad tune`: what it prints, writes and refuses."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.tune.saving import MEMBERS_MAX, demonstration
from swimnomad.tools.tune.targets import read_targets
from swimnomad.tools.tune.timings import timings_of
from swimnomad.tools.tune.trials import Evidence, Trials
from tests.cli.cli_support import CommandLine
from tests.tools.tune.formula_engine import FormulaEngine

ASKED = ("--members", "50", "--stalls", "5s/10m", "--false-verdicts", "1/month")


@pytest.fixture
def tune(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> CommandLine:
    @contextmanager
    def opened(*_: object) -> Iterator[FormulaEngine]:
        yield FormulaEngine()

    monkeypatch.setattr("swimnomad.cli.simulate.tune.opened_engine", opened)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    return CommandLine(capsys, monkeypatch)


def test_the_answer_is_ready_to_paste_and_to_run(tune: CommandLine, tmp_path: Path) -> None:
    folder = tmp_path / "kept"
    outcome = tune(
        "tune", *ASKED, "--detect-within", "25s", "--format", "all", "--save", f"{folder}"
    )
    assert outcome.status == 0, outcome
    assert "\nrecommended " in outcome.out
    assert "gossip_lan {" in outcome.out
    assert "config.MemberlistConfig.ProbeInterval = " in outcome.out
    files = sorted(folder.iterdir())
    assert [file.name for file in files] == ["profile-lan.yaml", "recommended.yaml"]
    for file in files:
        for backend in ("sim", "live", "hosts"):
            assert load_scenario(file, backend).cluster.nodes == MEMBERS_MAX


def test_json_is_printed_alone(tune: CommandLine) -> None:
    outcome = tune("tune", *ASKED, "--json", "-")
    answer = outcome.json()
    assert answer["options"][0]["name"] == "recommended"
    assert answer["options"][0]["unmet"] == []
    assert answer["wishes"]["members"] == 50


def test_usage_errors_come_before_any_run(tune: CommandLine) -> None:
    tune("tune", "--members", "50").assert_usage_error("no target given")
    tune("tune", *ASKED, "--network", "data-centre").assert_usage_error("cannot be combined")
    tune("tune", *ASKED, "--fromat", "all").assert_usage_error("did you mean '--format'?")


def test_simulated_runs_give_all_figures() -> None:
    """The scenarios themselves, on the real simulator."""
    targets = read_targets(
        None, {"members": "6", "stalls": "2s/10m", "loss": "1%", "detect-within": "15s"}
    )
    plan, evidence = Trials(targets, timings_of("lan"), is_rough=True), Evidence()
    assert len(plan.causes) == 2
    for purpose in ("crashes", "quiet", *plan.causes):
        evidence.add(purpose, run_scenario(plan.scenario(purpose, 1), 1, has_journal=False))
    assert 4 < evidence.detection < 30
    assert 100 < evidence.bandwidth < 1000
    assert [len(found) for found in evidence.episodes.values()] == [1, 1]


def test_demonstrations_run_on_every_backend() -> None:
    targets = read_targets(None, {"members": "6", "network": "three-regions", "bandwidth": "1kB"})
    scenario = demonstration("shown", targets, timings_of("wan"))
    assert scenario.cluster.nodes == 6
    assert "suspicion_min_fixed" not in scenario.cluster.overrides
