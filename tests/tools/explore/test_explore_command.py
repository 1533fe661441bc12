"""The `swimnomad explore` command."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest

from swimnomad.cli import main
from swimnomad.tools.explore.search import SearchReport

BASE = Path(__file__).resolve().parents[3] / "scenarios" / "explore-base.yaml"
FEW = ["--runs", "12", "--seed", "11", "--jobs", "1"]
"""Options that trigger two invariant violations with `--compat upstream`."""


@pytest.mark.slow
def test_each_violation_produces_a_file_and_a_repro_command(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("swimnomad.tools.explore.shrink.RUNS_MAX", 1)
    out = tmp_path / "found.yaml"
    assert main(["explore", str(BASE), *FEW, "--compat", "upstream", "--out", str(out)]) == 1
    lines = capsys.readouterr().out.splitlines()
    assert lines[0].startswith("12 runs, ")
    assert lines[1].startswith("revival: violated in ")
    (repeat,) = (line for line in lines if line.startswith("  repeat: ") and f"{out} " in line)
    text = out.read_text()
    assert text.startswith("# Violates the invariant `revival`. Found by\n")
    assert "# revival at node-" in text
    assert [one.name for one in sorted(tmp_path.iterdir())] == ["found-2.yaml", "found.yaml"]
    assert "# Violates the invariant `agreement`" in (tmp_path / "found-2.yaml").read_text()
    command = shlex.split(repeat.removeprefix("  repeat: swimnomad "))
    assert main(command) == 1
    assert "revival at node-" in capsys.readouterr().out


def test_search_without_violations_prints_progress_and_writes_no_files(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("swimnomad.cli.simulate.batch_progress.LINE_GAP", 0.0)
    assert main(["explore", str(BASE), "--runs", "1", "--jobs", "2"]) == 0
    captured = capsys.readouterr()
    assert captured.out.splitlines()[-1] == "no violations found"
    assert "The timings are based on " in captured.out
    assert "searching [1 of 1 runs]" in captured.err.splitlines()
    assert list(tmp_path.iterdir()) == []


def test_ctrl_c_reports_the_number_of_completed_runs(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupted(*_: object, **options: object) -> SearchReport:
        return SearchReport(7, 0, 400.0, (), was_interrupted=True)

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("swimnomad.tools.explore.search.search", interrupted)
    assert main(["explore", str(BASE), "--runs", "20"]) == 1
    captured = capsys.readouterr()
    assert captured.err == "swimnomad explore: interrupted after 7 of 20 runs\n"
    assert captured.out.startswith("7 runs, 400 s of simulated time")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--runs", "0"], "--runs"),
        (["--jobs", "0"], "--jobs"),
        (["--compat", "real"], "safe"),
        (["--out", "/nowhere/at/all.yaml"], "--out"),
    ],
)
def test_invalid_options_exit_with_2(
    arguments: list[str], message: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["explore", str(BASE), *arguments]) == 2
    assert message in capsys.readouterr().err


def test_missing_scenario_file_exits_with_2(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["explore", str(tmp_path / "missing.yaml")]) == 2
    assert "missing.yaml" in capsys.readouterr().err
