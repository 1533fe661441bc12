"""The `swimnomad sweep` command: tables, output files and caching."""

import csv
import io
import json
import sqlite3
import sys
from pathlib import Path

import pytest

from swimnomad.cli.common import output
from swimnomad.scenario.results.result import Result
from swimnomad.tools.sweep import sweep as sweep_module
from tests.cli.cli_support import CommandLine

TEXT = """\
cluster: {nodes: 3, start: converged}
steps: [kill: node-1]
expect: {detected: , within: 60s}
"""
PROBES = "cluster.overrides.probe_interval=1s,2s"


@pytest.fixture
def swimnomad(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> CommandLine:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.chdir(tmp_path)
    (tmp_path / "lab.yaml").write_text(TEXT)
    return CommandLine(capsys, monkeypatch)


@pytest.mark.slow
def test_table_is_independent_of_process_count(swimnomad: CommandLine) -> None:
    words = ("sweep", "lab.yaml", "--set", PROBES, "--seeds", "1..7", "--json", "-")
    one = swimnomad(*words, "--jobs", "1", "--cache-dir", "one")
    two = swimnomad(*words, "--jobs", "2", "--cache-dir", "two")
    assert one.status == two.status == 0
    assert one.out == two.out
    first, second = one.json()["combinations"]
    assert first["settings"] == {"cluster.overrides.probe_interval": "1s"}
    assert first["runs"] == 7
    assert first["passed"]["value"] == 1
    assert second["changes"] == {
        "detection_p50_s": 1,
        "detection_p99_s": 1,
        "messages_per_node_second": -1,
        "convergence_s": 1,
        "broadcasts_drained_s": 1,
    }
    assert (
        first["measures"]["detection_p50_s"]["low"] < first["measures"]["detection_p50_s"]["high"]
    )


def test_extended_sweep_reuses_cached_runs(swimnomad: CommandLine) -> None:
    first = swimnomad("sweep", "lab.yaml", "--set", PROBES, "--seeds", "1..2", "--jobs", "1")
    assert "2 combinations × 2 seeds = 4 runs\ncache: " in first.err
    wider = ("sweep", "lab.yaml", "--set", f"{PROBES},3s", "--seeds", "2..3", "--jobs", "1")
    assert "3 combinations × 2 seeds = 6 runs, 2 of them cached" in swimnomad(*wider).err
    assert "= 6 runs, 6 of them cached" in swimnomad(*wider).err


def test_interrupted_sweep_prints_partial_results_and_resumes(
    swimnomad: CommandLine, monkeypatch: pytest.MonkeyPatch
) -> None:
    words = ("sweep", "lab.yaml", "--set", PROBES, "--seeds", "1..3", "--jobs", "1")
    whole = swimnomad(*words, "--json", "-", "--cache-dir", "other").out
    run_all, done = sweep_module.run_all, 0

    def interrupted(*args: object) -> object:
        nonlocal done
        for found in run_all(*args):  # type: ignore[arg-type]
            done += 1
            if done == 4:
                raise KeyboardInterrupt
            yield found

    with monkeypatch.context() as patch:
        patch.setattr(sweep_module, "run_all", interrupted)
        cut = swimnomad(*words)
    assert cut.status == 1
    assert "interrupted with 3 runs left" in cut.err
    assert "2 of 2" in cut.out
    assert "1 of 1" in cut.out
    again = swimnomad(*words, "--json", "-")
    assert "4 of them cached" in again.err  # the fourth run was cached before the interrupt
    assert again.out == whole


def test_csv_and_parquet_output(swimnomad: CommandLine, tmp_path: Path) -> None:
    words = ("sweep", "lab.yaml", "--set", PROBES, "--seeds", "5..6", "--jobs", "1", "--csv", "-")
    table = list(csv.DictReader(io.StringIO(swimnomad(*words).out)))
    assert [row["cluster.overrides.probe_interval"] for row in table] == ["1s", "2s"]
    assert table[0]["runs"] == "2"
    assert table[0]["detection_p50_s_high"] == ""  # too few runs for an interval
    found = swimnomad(*words, "--each-run", "--parquet", "runs.parquet")
    runs = list(csv.DictReader(io.StringIO(found.out)))
    assert [(row["seed"], row["false_positives"]) for row in runs] == [("5", "0"), ("6", "0")] * 2
    parquet = pytest.importorskip("pyarrow.parquet")
    rows = parquet.read_table(tmp_path / "runs.parquet").to_pylist()
    assert [str(row["detection_p50_s"]) for row in rows] == [row["detection_p50_s"] for row in runs]


def test_one_table_has_the_columns_that_differ_and_fit(
    swimnomad: CommandLine, monkeypatch: pytest.MonkeyPatch
) -> None:
    words = ("sweep", "lab.yaml", "--set", PROBES, "--seeds", "1..1", "--jobs", "1")
    monkeypatch.setattr(output, "TEXT_WIDTH", 200)
    wide = swimnomad(*words).out
    monkeypatch.setattr(output, "TEXT_WIDTH", 60)
    narrow = swimnomad(*words).out
    assert wide.count("\nprobe_interval ") == 1
    assert narrow.count("\nprobe_interval ") == 1
    assert max(map(len, narrow.splitlines())) <= 60
    heading = next(line for line in wide.splitlines() if line.startswith("probe_interval "))
    assert "bytes" in heading
    assert "flaps" not in heading
    assert "In every row: passed 1 of 1, failed members 1" in wide
    assert "Too wide" not in wide
    assert "Too wide for the terminal: messages, convergence" in narrow


def test_narrow_terminal_keeps_the_columns_of_the_checks(
    swimnomad: CommandLine, monkeypatch: pytest.MonkeyPatch
) -> None:
    Path("burst.yaml").write_text(
        "cluster: {nodes: 3, product: serf, start: converged}\n"
        "steps: [broadcast: {count: 4, target: node-1}]\n"
        "expect: [queues: {events: 30}]\n"
    )
    monkeypatch.setattr(output, "TEXT_WIDTH", 50)
    words = ("--set", "steps[0].broadcast.count=20,40", "--seeds", "1..1", "--jobs", "1")
    text = swimnomad("sweep", "burst.yaml", *words).out
    heading = next(line for line in text.splitlines() if line.startswith("count "))
    assert "passed" in heading
    assert "deepest queue" in heading
    assert "Too wide for the terminal" in text


def test_sweep_metrics_match_the_run_command(swimnomad: CommandLine) -> None:
    """Compare with `run` on a file with the swept value hard-coded."""
    Path("slow.yaml").write_text(TEXT.replace("3,", "3, overrides: {probe_interval: 2s},"))
    swimnomad("run", "slow.yaml", "--seed", "3", "--json", "run.json")
    run = json.loads(Path("run.json").read_text())
    found = swimnomad(
        "sweep", "lab.yaml", "--set", PROBES, "--seeds", "3..3", "--jobs", "1", "--json", "-"
    ).json()["combinations"][1]
    assert found["slowest_seed"] == 3
    assert found["measures"]["detection_p99_s"]["value"] == run["detection"]["p99_s"]
    seconds = run["nodes"] * run["cluster_seconds"]
    assert found["measures"]["bytes_per_node_second"]["value"] == run["bytes"] / seconds


def test_usage_errors_are_reported_before_any_run(
    swimnomad: CommandLine, monkeypatch: pytest.MonkeyPatch
) -> None:
    def run(*_: object) -> Result:
        raise AssertionError

    monkeypatch.setattr(sweep_module, "run_all", run)
    lab = ("sweep", "lab.yaml")
    swimnomad(*lab).assert_usage_error("--set")
    swimnomad(*lab, "--set", "cluster.nodes=3,x").assert_usage_error(
        "cluster.nodes: expected a number"
    )
    swimnomad(*lab, "--set", "cluster.nodes").assert_usage_error("KEY=VALUE")
    swimnomad(*lab, "--set", PROBES, "--seeds", "1..900000").assert_usage_error(
        "2 combinations with 900,000 seeds need 1,800,000 runs; the limit is 1,000,000"
    )
    swimnomad(*lab, "--set", PROBES, "--csv", "-", "--json", "-").assert_usage_error("--csv")
    swimnomad(*lab, "--set", PROBES, "--parquet", "-").assert_usage_error("--parquet")
    swimnomad(*lab, "--set", PROBES, "--cache-dir", "lab.yaml/x").assert_usage_error("as a cache")


def test_sweep_continues_if_the_cache_is_not_writable(
    swimnomad: CommandLine, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "lab.yaml"))
    found = swimnomad("sweep", "lab.yaml", "--set", PROBES, "--seeds", "1..1", "--jobs", "1")
    assert found.status == 0
    assert "use --cache-dir to choose another directory" in found.err


@pytest.mark.parametrize(
    ("pages", "seeds"), [(1, 1), (2, 4)], ids=["full at the start", "fills up"]
)
def test_a_full_cache_disk_causes_one_warning(swimnomad, monkeypatch, pages, seeds):
    connect = sqlite3.connect

    def connect_with_quota(*args, **options):
        database = connect(*args, **options)
        database.execute(f"pragma max_page_count = {pages}")
        return database

    monkeypatch.setattr(sqlite3, "connect", connect_with_quota)
    words = ("--set", PROBES, "--seeds", f"1..{seeds}", "--jobs", "1", "--cache-dir", "full")
    found = swimnomad("sweep", "lab.yaml", *words, "--each-run", "--csv", "-")
    assert found.status == 0
    assert len(list(csv.DictReader(io.StringIO(found.out)))) == 2 * seeds
    (warning,) = [line for line in found.err.splitlines() if "warning" in line]
    assert "disk is full; continuing without" in warning


def test_killed_member_is_counted_without_an_interval(swimnomad: CommandLine) -> None:
    words = ("sweep", "lab.yaml", "--set", "network.loss=0,0.01", "--seeds", "1..6", "--jobs", "1")
    for one in swimnomad(*words, "--json", "-").json()["combinations"]:
        assert one["measures"]["failed_members"] == {"value": 1, "low": 1, "high": 1}


def test_missing_pyarrow_advises_installing_from_a_clone(swimnomad: CommandLine) -> None:
    swimnomad.environment.setitem(sys.modules, "pyarrow.parquet", None)
    outcome = swimnomad("sweep", "lab.yaml", "--set", PROBES, "--parquet", "out.parquet")
    outcome.assert_usage_error("pip install '.[parquet]' in a clone")
