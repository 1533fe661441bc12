"""With `--cluster`, the workers' memory and compiler count instead of the caller's."""

import sys
from types import SimpleNamespace

import psutil
import pytest

from swimnomad.errors import ConfigError, UsageError
from swimnomad.scenario.files import capacity
from swimnomad.scenario.files.loader import load_text
from swimnomad.tools.engines.dask_resources import Resources, check_resources, own_resources
from tests.cli.cli_support import CommandLine
from tests.tools.engines.dask_cluster import dask_cluster

STORM = "cluster: {nodes: 20000, start: converged}\nsteps: [kill: random 2000]\n"
"""It needs 2.3 GB on the model."""


def worker_with(limit):
    return SimpleNamespace(memory_manager=SimpleNamespace(memory_limit=limit))


def test_callers_memory_is_ignored_only_for_runs_elsewhere(monkeypatch) -> None:
    monkeypatch.setattr(capacity, "free_bytes", lambda: 1e9)
    with capacity.running_elsewhere():
        assert load_text(STORM, "model").cluster.nodes == 20000
    with pytest.raises(ConfigError, match=r"only 0\.8 GB are free"):
        load_text(STORM, "model")


def test_scenario_must_fit_into_the_smallest_worker() -> None:
    with capacity.running_elsewhere():
        scenario = load_text(STORM, "model")
    workers, warnings = {"large": Resources(8e9, "")}, []
    check_resources(workers, [scenario], "model", warnings.append)
    workers["small"] = Resources(1e9, "")
    with pytest.raises(UsageError, match=r"Dask worker small: .* 2\.3 GB .* only 0\.8 GB are free"):
        check_resources(workers, [scenario], "model", warnings.append)
    assert warnings == []


def test_worker_reports_its_memory_limit(monkeypatch) -> None:
    monkeypatch.setattr(capacity, "_process_limit", float("inf"))
    limit = psutil.Process().memory_info().rss + 50e6
    assert own_resources("sim", worker_with(limit)).free_bytes == pytest.approx(50e6, abs=20e6)
    assert own_resources("sim", worker_with(None)).free_bytes > 70e6


def test_caller_is_warned_of_workers_without_numba(monkeypatch) -> None:
    monkeypatch.setenv("NUMBA_DISABLE_JIT", "0")
    monkeypatch.setitem(sys.modules, "numba", None)
    workers = {on: own_resources(on, worker_with(None)) for on in ("sim", "model")}
    warnings = []
    check_resources(workers, [], "model", warnings.append)
    (warning,) = warnings
    assert warning.startswith("warning: the model runs uncompiled on 1 of 2 Dask workers (model)")


@pytest.mark.live
@pytest.mark.real_clock
def test_commands_check_the_workers_of_a_real_cluster(tmp_path, capsys, monkeypatch) -> None:
    swimnomad, file = CommandLine(capsys, monkeypatch), tmp_path / "storm.yaml"
    file.write_text(STORM)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(capacity, "free_bytes", lambda: 0.0)
    with dask_cluster(tmp_path, workers=0, deaths_max=0) as cluster:
        cluster.add_worker("--memory-limit", "1GB")
        where = ("--on", "model", "--cluster", cluster.address)
        for words in (("run",), ("run", "--seeds", "1..2"), ("sweep", "--set", "duration=1s,2s")):
            done = swimnomad(*words, str(file), *where)
            assert done.status == 2
            assert "on Dask worker tcp://" in " ".join(done.err.split())
        file.write_text("cluster: {nodes: 201, start: converged}\nduration: 1s\n")
        assert swimnomad("run", str(file), "--cluster", cluster.address).status == 0
    assert swimnomad("run", str(file)).status == 2
