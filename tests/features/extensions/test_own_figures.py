"""A user's figures in results and sweeps, and how the user's code reaches the cache and workers."""

import csv
import json
import subprocess
import sys

import pytest

from swimnomad import Cluster, Policy, figure, run_file, sweep
from swimnomad.base.user_code import code_permission
from swimnomad.errors import ConfigError, UsageError, UserCodeError
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.tools.batch.many import Job, run_jobs
from swimnomad.tools.engines import open_engine
from tests.tools.engines.dask_cluster import dask_cluster

MODULE = """
    @figure(unit="count")
    def failure_events(run):
        'All failure events.'
        return sum(change.status == "failed" for change in run.changes)

    @figure(unit="count")
    def refuted(run: History):
        return sum(period.outcome == "alive" for period in run.suspicions)

    @figure(unit="%")
    def running(members: Members, result: Result):
        return len(members.running) / result.nodes
"""
CRASH = "cluster: {nodes: 4, start: converged}\nsteps: [kill: node-3]\n"
SWEEP = ("sweep", "s.yaml", "--allow-commands", "--set", "cluster.nodes=4,8", "--seeds", "1..6")


def test_figures_agree_with_the_built_in_ones(files):
    scenario = """
        cluster: {nodes: 8, profile: lan, start: converged}
        steps: [pause: {target: node-2, for: 3s, every: 20s, times: 3}, {after: 1m, kill: node-3}]
    """
    result = run_file(files(MODULE, scenario), allow_commands=True)
    assert result.close_calls > 0
    assert result.figures == {
        "failure_events": result.detection.count + result.false_positives + result.excused_reports,
        "refuted": result.close_calls,
        "running": 7 / 8,
    }
    assert result.facts["Your figures"].endswith("running 87.5%")
    definitions = json.loads(result.to_json())["figure_definitions"]
    assert definitions["failure_events"] == {"unit": "count", "about": "all failure events"}


@pytest.mark.slow
def test_model_refuses_only_the_figures_that_read_the_history(files):
    with pytest.raises(ConfigError, match="`failure_events` reads the `History`"):
        run_file(files(MODULE, CRASH), "model", allow_commands=True)
    path = files(MODULE, f"{CRASH}figures: running")
    assert run_file(path, "model", allow_commands=True).figures == {"running": 0.75}


@pytest.mark.parametrize("value", ["-1", "float('nan')", "'3'", "1.5"])
def test_invalid_value_is_an_error(files, value):
    path = files(f"@figure(unit='count')\ndef x(run): return {value}", CRASH)
    with pytest.raises(UserCodeError, match="expected a non-negative whole number or None"):
        run_file(path, allow_commands=True)


def test_figure_cannot_hide_a_built_in_column(files):
    path = files("@figure\ndef flaps(run): return 1", CRASH)
    with pytest.raises(UsageError, match="name of a built-in column"):
        sweep(path, {"cluster.nodes": [4]}, seeds=1, allow_commands=True)


def test_sweep_has_columns_intervals_comparisons_and_charts(files, swimnomad, tmp_path):
    files(MODULE, CRASH)
    outputs = "--csv", "s.csv", "--json", "s.json", "--report", "r"
    done = swimnomad(*SWEEP, "--jobs", "1", "--cache-dir", "c", *outputs)
    assert done.status == 0, done
    text = " ".join(done.out.split())
    assert "`running` was 75% with nodes=4, and higher with nodes=8 (87.5%)." in text
    with (tmp_path / "s.csv").open() as file:
        small, large = csv.DictReader(file)
    assert (small["failure_events"], large["running_low"]) == ("3.0", "0.875")
    _, large = json.loads((tmp_path / "s.json").read_text())["combinations"]
    assert (large["changes"]["running"], large["figure_definitions"]["running"]["unit"]) == (1, "%")
    assert "running, curves" in (tmp_path / "r" / "index.html").read_text()


def test_summary_of_many_seeds_has_the_figures(files, swimnomad):
    files(MODULE, CRASH)
    done = swimnomad("run", "s.yaml", "--allow-commands", "--seeds", "1..3", "--jobs", "1")
    assert "running: 75% in the median run" in done.out


COUNTING = """
    class Slow(Policy):
        def suspicion_timeout(self, node, suspect, confirmations):
            return SECONDS

    @figure
    def timeout(run):
        with open("calls", "a") as file:
            file.write("x")
        return SECONDS
"""


def detection_with(path, **options):
    settings = {"cluster.policy": ["slow"]}
    (row,) = sweep(path, settings, seeds=2, allow_commands=True, **options).summary
    return row["detection_p99_s"]


def test_cache_is_used_until_the_source_changes(files, tmp_path):
    path = files(COUNTING.replace("SECONDS", "20"), CRASH)
    assert 20 < detection_with(path, cache_dir="c") == detection_with(path, cache_dir="c") < 25
    assert (tmp_path / "calls").read_text() == "xx"
    files(COUNTING.replace("SECONDS", "40"), CRASH)
    assert 40 < detection_with(path, cache_dir="c") < 45


def test_module_that_imports_a_local_file_is_not_cached(files, tmp_path, monkeypatch):
    monkeypatch.setitem(sys.modules, "local_limits", None)
    del sys.modules["local_limits"]  # It is removed again after the test.
    (tmp_path / "local_limits.py").write_text("SECONDS = 20")
    path = files(f"\n    from local_limits import SECONDS{COUNTING}", CRASH)
    assert detection_with(path, cache_dir="c") == detection_with(path, cache_dir="c") > 20
    assert (tmp_path / "calls").read_text() == "xxxx"


@pytest.mark.slow
@pytest.mark.live
def test_workers_run_the_same_code(files):
    path = files(COUNTING.replace("SECONDS", "30"), CRASH)
    assert detection_with(path, jobs=2) == detection_with(path) > 30


@pytest.mark.slow
@pytest.mark.live
def test_worker_needs_no_access_to_the_file(files, tmp_path):
    with code_permission(is_allowed=True):
        job = Job(load_scenario(files(MODULE, CRASH)), 1)
    (tmp_path / "own.py").unlink()
    with open_engine(2) as engine:
        ((_, result),) = run_jobs(engine, [job])
    assert result.figures["running"] == 0.75


@pytest.mark.long
@pytest.mark.live
def test_dask_worker_runs_the_same_code(files, swimnomad, tmp_path):
    pytest.importorskip("distributed")
    with dask_cluster(tmp_path, workers=1, deaths_max=1) as cluster:
        files(MODULE, CRASH)
        done = swimnomad(*SWEEP, "--cluster", cluster.address, "--cache-dir", "c")
    assert done.status == 0, done
    assert "87.5%" in done.out


SCRIPT = """
import swimnomad

class Slow(swimnomad.Policy):
    seconds: swimnomad.Seconds = 10.0

    def suspicion_timeout(self, node, suspect, confirmations):
        return self.seconds

@swimnomad.figure(unit="s")
def first_event(run):
    return next(change.time for change in run.changes if change.status == "failed")

def main():
    settings = {"cluster.policy": ["memberlist", Slow, Slow(seconds=30)]}
    found = swimnomad.sweep("plain.yaml", settings, seeds=2, jobs=2, figures=[first_event])
    print(*(int(row["first_event"] / 10) for row in found.summary))
"""


@pytest.mark.slow
@pytest.mark.live
def test_objects_of_a_script_reach_the_workers(tmp_path):
    (tmp_path / "plain.yaml").write_text(CRASH)
    (tmp_path / "script.py").write_text(f"{SCRIPT}\nif __name__ == '__main__':\n    main()\n")
    command = [sys.executable, "script.py"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=300)
    assert done.stdout == "0 1 3\n", done.stderr


def test_local_objects_work_in_this_process_and_are_refused_in_another(tmp_path):
    class Never(Policy):
        def probe_target(self, node, candidates):
            return None

    @figure
    def suspicions(run):
        return len(run.suspicions)

    (path := tmp_path / "plain.yaml").write_text(f"{CRASH}duration: 10s")
    settings = {"cluster.policy": ["memberlist", Never()]}
    usual, never = sweep(path, settings, seeds=1, figures=[suspicions]).summary
    assert (usual["suspicions"], never["suspicions"]) == (3, 0)
    with Cluster(3, policy=Never(), figures=[suspicions]) as cluster:
        assert cluster.result().figures == {"suspicions": 0}
    with pytest.raises(UsageError, match="cannot be saved or run in another process"):
        sweep(path, settings, seeds=1, figures=[suspicions], jobs=2)
