"""What commands with many runs say before and while they work, and when they are stopped."""

import shlex
import signal
import subprocess
import sys
import threading

import pytest

from swimnomad.cli.simulate import batch_progress as module
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.forecast import Forecast, speed_hints
from swimnomad.tools.sweep.grid import Grid
from swimnomad.tools.sweep.settings import parse_setting
from swimnomad.tools.sweep.sweep import Sweep
from tests.cli.cli_support import CommandLine

KILL = "cluster: {nodes: %d}\nsteps: [{after: converged, kill: node-2}]\n"


def test_first_seed_of_every_combination_runs_first_and_the_cheapest_leads(tmp_path):
    (tmp_path / "kill.yaml").write_text(KILL % 3)
    grid = Grid(tmp_path / "kill.yaml", [parse_setting("cluster.nodes=100,5,20")])
    assert list(Sweep(grid, range(1, 3)).missing()) == [
        (place, seed) for seed in (1, 2) for place in (1, 2, 0)
    ]


def test_estimate_follows_the_measured_times():
    forecast = Forecast([1.0, 10.0], [3, 2], workers=2)
    assert forecast.seconds_left == (3 * 1 + 2 * 10) / 2
    forecast.add(0, 2.0)
    assert (forecast.runs_left, forecast.seconds_left) == (4, (2 * 2 + 2 * 20) / 2)


def test_hints_are_given_only_if_they_apply_and_save_most_of_the_time():
    def options(text):
        return [hint.split(" would")[0] for hint in speed_hints([load_text(text)], 5)]

    model, converged = "hint: --on model", "hint: --set cluster.start=converged"
    assert options(KILL % 1000) == [model, converged]
    assert options(KILL % 10) == []
    assert options("cluster: {nodes: 1000}\nsteps: [conflict: node-2]") == [converged]


def test_each_hint_can_be_followed(tmp_path, capsys, monkeypatch):
    (tmp_path / "kill.yaml").write_text(KILL % 1000)
    command = "sweep", str(tmp_path / "kill.yaml"), "--set=cluster.nodes=3,4", "--seeds=1..1"
    for hint in speed_hints([load_text(KILL % 1000)], 5):
        option = shlex.split(hint.removeprefix("hint: ").partition(" would")[0])
        more = "--jobs=1", f"--cache-dir={tmp_path}"
        assert CommandLine(capsys, monkeypatch)(*command, *option, *more).status == 0


def test_status_is_printed_while_a_long_run_is_in_progress(monkeypatch, capsys):
    monkeypatch.setattr(module, "SILENCE_MAX", 0.01)
    calls = threading.Semaphore(0)

    def status():
        calls.release()
        return "1 run left"

    with module.batch_progress(1, status):
        assert calls.acquire(timeout=60)
        assert calls.acquire(timeout=60)  # So the first line has been printed.
    assert capsys.readouterr().err.startswith("1 run left\n")


def test_batch_that_was_expected_to_be_quick_prints_no_intermediate_results(monkeypatch, capsys):
    monkeypatch.setattr(module, "LINE_GAP", 0.0)
    with module.batch_progress(2, lambda: "1 run left") as progress:
        progress.report(lambda: "first")
        progress.is_long = True
        progress.report(lambda: "second")
    assert capsys.readouterr().err == "second [1 run left]\n"


@pytest.mark.live
@pytest.mark.skipif(sys.platform == "win32", reason="sends SIGTERM")
def test_piped_sweep_shows_an_estimate_and_a_first_result_and_reports_after_sigterm(tmp_path):
    words = "sweep kill-one --set cluster.nodes=1000,10 --seeds 1..5 --jobs 1 --cache-dir cache"
    command = [sys.executable, "-m", "swimnomad", *words.split(), "--set", "cluster.start=empty"]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with subprocess.Popen(command, cwd=tmp_path, **pipes) as process:
        try:
            lines = []
            while not lines or not lines[-1].startswith("nodes="):
                lines.append(process.stderr.readline())
                assert lines[-1], lines
            process.send_signal(signal.SIGTERM)
            out, err = process.communicate(timeout=120)
        finally:
            process.kill()
    assert lines[0].startswith("For 1,000 nodes, the run multiplied")
    assert lines[1].startswith("hint: --on model would save")
    assert lines[-2].startswith("estimate: 10 runs left, about ")
    assert lines[-1].startswith("nodes=10, 1 run: a crash was detected after ")
    assert (process.returncode, "interrupted with 9 runs left" in err) == (1, True)
    assert out.startswith("With nodes=10, a crash was detected after ")
