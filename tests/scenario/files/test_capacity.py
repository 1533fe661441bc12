"""A cluster too large for this machine gives a clear error instead of a MemoryError."""

import resource
import subprocess
import sys

import pytest

from swimnomad.errors import OperationError
from swimnomad.scenario.backends.sim import limits
from swimnomad.scenario.files import capacity
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.run import run_scenario


def written(tmp_path, nodes, start):
    path = tmp_path / "large.yaml"
    cluster = f"cluster: {{nodes: {nodes}, start: {start}}}"
    path.write_text(f"{cluster}\nduration: 60s\nexpect: [converged]\n")
    return path


def test_oversized_scenario_is_rejected_with_a_resource_estimate(tmp_path):
    done = subprocess.run(
        [sys.executable, "-m", "swimnomad", "run", written(tmp_path, 5000, "empty")],
        preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_AS, (4 * 10**9, 4 * 10**9)),
        capture_output=True,
        text=True,
        timeout=60,
    )
    assert done.returncode == 2
    for part in ("5,000 nodes", "GB of memory", "min of CPU time", "start: converged"):
        assert part in " ".join(done.stderr.split())


def test_ten_thousand_converged_nodes_fit_into_two_gigabytes(tmp_path, monkeypatch):
    monkeypatch.setattr(capacity, "free_bytes", lambda: 2e9)
    scenario = load_scenario(written(tmp_path, 10_000, "converged"), "sim")
    assert limits.estimate(scenario).memory_bytes == pytest.approx(
        1.38e9, rel=0.1
    )  # Measured value.


def test_run_stops_when_out_of_memory(tmp_path, monkeypatch):
    scenario = load_scenario(written(tmp_path, 250, "converged"), "sim")
    monkeypatch.setattr(limits, "free_bytes", iter([1e9, 1e8]).__next__)
    monkeypatch.setattr(limits, "GUARD_NODE_SECONDS", 25)
    with pytest.raises(OperationError, match=r"stopped at 0\.1 s of simulated time"):
        run_scenario(scenario)
