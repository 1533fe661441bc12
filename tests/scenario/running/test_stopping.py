"""A simulated run that the user stops gives its result so far, and never passes."""

import json
import signal
import subprocess
import sys

import pytest

from swimnomad.cli.common.progress import RunProgress
from swimnomad.cli.simulate.single_progress import STOP_TIMEOUT, SingleProgress
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario

SCENARIO = """
cluster: {nodes: 5, start: converged}
steps:
  - {at: 1s, kill: node-2, id: crash}
  - {at: 100h, restart: node-2, id: return}
expect:
  - {detected: true, within: 30s, of: crash}
  - {false-positives: 0, always: true}
  - {agree: true, always: true}
  - {converged: true, within: 30s, of: return}
"""


def stopped_at(seconds, text, on):
    clocks = []
    options = RunOptions(on=on, on_clock=clocks.append, is_stopped=lambda: clocks[0]() >= seconds)
    return run_scenario(load_text(text, on), 1, options)


@pytest.mark.parametrize("on", ["sim", "model"])
def test_stopped_run_keeps_only_the_outcomes_that_are_final(on):
    result = stopped_at(40, SCENARIO, on)
    assert [(check.name, check.outcome) for check in result.checks] == [
        ("detected", "passed"),
        ("false-positives", "unknown"),
        ("agree", "failed"),
        ("converged", "unknown"),
        ("run", "unknown"),
    ]
    assert result.checks[-1].measured == "the run was stopped after 40 s, before its end"
    assert result.detection.count == 4


@pytest.mark.parametrize("on", ["sim", "model"])
def test_stopped_run_without_checks_has_not_passed(on):
    assert stopped_at(5, "cluster: {nodes: 3}\nduration: 1h", on).outcome == "unknown"


def test_run_that_does_not_stop_in_time_is_interrupted(monkeypatch):
    progress, raised = SingleProgress(RunProgress(), 60.0), []
    monkeypatch.setattr(signal, "raise_signal", raised.append)
    monkeypatch.setattr("swimnomad.cli.simulate.single_progress.monotonic", lambda: 0.0)
    assert not progress.request_stop()  # There is no result before the run has started.
    progress.set_clock(lambda: 1.0)
    assert progress.request_stop()
    assert not progress.request_stop()
    progress.sample(STOP_TIMEOUT / 2)
    assert not raised
    progress.sample(STOP_TIMEOUT)
    assert raised == [signal.SIGINT]
    assert progress.is_stopped()
    progress.sample(2 * STOP_TIMEOUT)
    assert len(raised) == 1


@pytest.mark.skipif(sys.platform == "win32", reason="needs SIGTERM")
def test_sigterm_writes_the_result_so_far(tmp_path):
    (tmp_path / "long.yaml").write_text(SCENARIO)
    program = (
        "import sys, swimnomad.cli.simulate.single_progress as progress;"
        "progress.FIRST_ESTIMATE, progress.STOP_TIMEOUT = 0, 60;"
        "from swimnomad.cli import main; sys.exit(main())"
    )
    command = [sys.executable, "-c", program, "run", str(tmp_path / "long.yaml"), "--json", "-"]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with subprocess.Popen(command, **pipes) as process:
        try:
            assert any(line.startswith("progress: ") for line in process.stderr)
            process.terminate()
            output, _ = process.communicate(timeout=60)
        finally:
            process.kill()
    assert process.returncode == 1
    assert json.loads(output)["checks"][-1]["measured"].startswith("the run was stopped after")
