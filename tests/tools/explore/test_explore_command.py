"""The `swimnomad explore` command."""

import shlex
from pathlib import Path
from xml.etree import ElementTree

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


@pytest.mark.slow
def test_earlier_finding_is_kept(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("swimnomad.tools.explore.shrink.RUNS_MAX", 1)
    monkeypatch.chdir(tmp_path)
    Path("explore-base-found.yaml").write_text("# edited")
    assert main(["explore", str(BASE), *FEW, "--compat", "upstream"]) == 1
    assert Path("explore-base-found.yaml").read_text() == "# edited"
    assert "run explore-base-found-2.yaml" in Path("explore-base-found-2.yaml").read_text()
    assert Path("explore-base-found-3.yaml").exists()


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
    monkeypatch.setattr("swimnomad.cli.simulate.explore.search", interrupted)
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


def explore_outcomes(tmp_path, capsys, text, *options):
    """Return the exit status, the last line, and the claims that are errors in JUnit."""
    (tmp_path / "base.yaml").write_text(text)
    junit, out = tmp_path / "junit.xml", tmp_path / "found.yaml"
    arguments = [str(tmp_path / "base.yaml"), "--junit", str(junit), "--out", str(out)]
    status = main(["explore", *arguments, "--jobs", "1", *options])
    cases = ElementTree.parse(junit).iter("testcase")
    errors = {case.get("name") for case in cases if case.find("error") is not None}
    return status, capsys.readouterr().out.splitlines()[-1], errors


def test_search_on_a_lossy_network_cannot_prove_agreement(tmp_path, capsys):
    text = "{cluster: {nodes: 3, start: converged}, network: {loss: 30%}}"
    status, verdict, errors = explore_outcomes(tmp_path, capsys, text, "--runs", "2")
    assert (status, errors) == (1, {"false-death", "agreement"})
    assert verdict == "outcome unknown: in 2 of 2 runs, convergence was never due"


@pytest.mark.slow
def test_negligible_loss_hides_no_violation(tmp_path, capsys, monkeypatch):
    monkeypatch.setattr("swimnomad.tools.explore.shrink.RUNS_MAX", 1)
    text = """
        cluster: {nodes: 5, product: serf, start: converged}
        network: {loss: 0.001%}
        steps: [{at: 1s, prune: {target: node-4, by: node-1}}]
    """
    assert explore_outcomes(tmp_path, capsys, text, "--runs", "4")[0] == 1
    assert "# Violates the invariant `agreement`" in (tmp_path / "found.yaml").read_text()


def test_run_that_lost_data_after_too_many_faults_makes_the_outcome_unknown(
    tmp_path, capsys, monkeypatch
):
    report = SearchReport(40, stayed_down=3, excessive_failures=1)
    monkeypatch.setattr("swimnomad.cli.simulate.explore.search", lambda *_, **__: report)
    text = "{cluster: {nodes: 3, raft: true}, steps: [recover: ]}"
    status, verdict, errors = explore_outcomes(tmp_path, capsys, text)
    assert (status, verdict) == (1, "outcome unknown: 1 of 40 runs lost data")
    assert "recovery" in errors
    assert "lamport" not in errors
    report.excessive_failures = 0
    verdict = "no violations found; 3 of 40 runs lost a quorum and stayed down, as designed"
    assert explore_outcomes(tmp_path, capsys, text)[:2] == (0, verdict)
