"""`swimnomad run`: outputs, exit status, seeds and usage errors."""

import json
import os
import re
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from swimnomad.errors import OperationError
from swimnomad.scenario.backends.sim.backend import SimBackend
from tests.cli.cli_support import CommandLine

FIELDS = [
    "scenario",
    "backend",
    "seed",
    "passed",
    "checks",
    "wall_seconds",
    "cluster_seconds",
    "nodes",
    "journal_sha256",
    "detection",
    "false_positives",
    "messages",
    "bytes",
    "load",
    "busy_seconds",
    "close_calls",
    "closest_call",
    "convergence_s",
    "excused_reports",
    "reserve_s",
    "flaps",
    "flap_episodes",
    "warnings",
    "summary",
    "leader_changes",
    "leaderless_s",
    "write_outage_s",
    "write_outages",
    "failed_members",
    "mtu",
    "skipped",
    "settings",
    "clients_down",
    "running_clients_down",
    "client_down_periods",
    "app_errors",
    "headline",
    "facts",
    "notes",
    "fault_costs",
    "app_messages",
    "app_bytes",
    "logged_errors",
    "first_logged_error",
    "lost_data",
    "recovered",
    "lost_quorum",
    "write_outage_count",
    "write_outage_total_s",
    "write_outage_is_lower_bound",
    "leaderless_is_lower_bound",
    "has_membership",
    "event_spread",
    "failure_spread",
    "outside",
    "late_steps",
    "unobserved",
    "product",
    "profile",
    "notable_write_outages",
    "leaderless_periods",
    "user_events",
    "events_lost",
    "events_replayed",
    "tag_spread_s",
    "queues",
    "queue_peak",
    "dropped_messages",
    "unknown",
    "leave_failure_events",
    "leaves_taken_for_crashes",
    *("updates_sent", "update_half_s", "update_p99_s", "update_all_s", "updates_missed"),
    *("update_spread", "queue_growth", "unhealthy_entries", "unhealthy_periods"),
    *("ring_write_outage_s", "ring_read_outage_s", "ring_outages", "ring_outage_is_lower_bound"),
    *("all_down_s", "ineffective_steps", "unsimulated", "backing", "ends_in_fault"),
    *("ring_failed_writes", "ring_failed_reads", "figures", "figure_definitions"),
]
HOLDS = """\
cluster: {nodes: 3, profile: lan}
duration: 2s
expect:
  - false-positives: {max: 0}
"""
FAILS = """\
cluster: {nodes: 3, profile: lan}
duration: 2s
expect:
  - status: {of: node-1, as: failed}
    at: 1s
"""
DEPENDS = """\
cluster: {nodes: 3, profile: lan}
duration: 40s
steps:
  - at: 1s
    kill: random
expect:
  - status: {of: node-2, as: alive}
    at: 40s
"""
"""A scenario that passes unless the seed picks node-2."""

DETECTS = """\
cluster: {nodes: 3, profile: lan, start: converged}
steps:
  - at: 1s
    kill: node-3
expect:
  - detected:
    within: 60s
"""


@pytest.fixture
def swimnomad(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> CommandLine:
    return CommandLine(capsys, monkeypatch)


def scenario(tmp_path: Path, text: str, name: str = "case.yaml") -> str:
    path = tmp_path / name
    path.write_text(text)
    return str(path)


def test_passing_scenario_prints_its_result_and_exits_with_0(
    swimnomad: CommandLine, tmp_path: Path
) -> None:
    outcome = swimnomad("run", scenario(tmp_path, HOLDS))
    assert (outcome.status, outcome.err) == (0, "")
    assert "case on sim, seed 1" in outcome.out
    assert "\nPASS  " in outcome.out
    assert "sha256" not in outcome.out
    assert "journal: sha256" in swimnomad("run", scenario(tmp_path, HOLDS), "--verbose").out


def test_journal_is_rendered_only_when_hash_is_needed(
    swimnomad: CommandLine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    hashes = []
    original = SimBackend.journal_sha256

    def noted(backend: SimBackend) -> str | None:
        hashes.append(original(backend))
        return hashes[-1]

    monkeypatch.setattr(SimBackend, "journal_sha256", noted)
    unhashed = ("--json", "-", "--verbose", "--no-hash")
    for options in ((), ("--seeds", "1..2", "--jobs", "1"), unhashed, ("--json", "-")):
        assert swimnomad("run", scenario(tmp_path, HOLDS), *options).status == 0
    assert [one is not None for one in hashes] == [False, False, False, False, True]


def test_markup_in_a_name_is_printed_literally(swimnomad: CommandLine, tmp_path: Path) -> None:
    outcome = swimnomad("run", scenario(tmp_path, f"name: 'a [red] [/b]'\n{HOLDS}"))
    assert (outcome.status, outcome.err) == (0, "")
    assert "a [red] [/b] on sim, seed 1" in outcome.out


def test_failed_check_is_reported_and_exits_with_1(swimnomad: CommandLine, tmp_path: Path) -> None:
    outcome = swimnomad("run", scenario(tmp_path, FAILS))
    assert outcome.status == 1
    assert "FAILED" in outcome.out
    assert "status" in outcome.out


def test_json_on_stdout_is_a_single_object(swimnomad: CommandLine, tmp_path: Path) -> None:
    for text, status in ((HOLDS, 0), (FAILS, 1)):
        outcome = swimnomad("run", scenario(tmp_path, text), "--seed", "7", "--json", "-")
        assert (outcome.status, outcome.err) == (status, "")
        assert outcome.out.count("\n") == 1
        result = outcome.json()
        assert list(result) == FIELDS
        assert (result["seed"], result["backend"], result["nodes"]) == (7, "sim", 3)
        assert result["passed"] is (status == 0)
        assert set(result["checks"][0]) == {
            "name",
            "passed",
            "expected",
            "measured",
            "after_s",
            "limit_s",
            "step",
            "late_s",
            "limit_from",
            "unknown",
        }


def test_json_to_file_still_prints_report_to_stdout(swimnomad: CommandLine, tmp_path: Path) -> None:
    target = tmp_path / "out.json"
    outcome = swimnomad("run", scenario(tmp_path, HOLDS), "--json", str(target))
    assert "case on sim" in outcome.out
    assert list(json.loads(target.read_text())) == FIELDS


def test_journal_depends_only_on_the_seed(swimnomad: CommandLine, tmp_path: Path) -> None:
    path = scenario(tmp_path, HOLDS)
    journals = []
    for number, seed in enumerate(("7", "7", "8")):
        file = tmp_path / f"journal-{number}"
        assert swimnomad("run", path, "--seed", seed, "--journal", str(file)).status == 0
        journals.append(file.read_bytes())
    assert journals[0] == journals[1] != journals[2]
    assert len(journals[0]) > 1000


def test_report_directory_contains_all_output_files(swimnomad: CommandLine, tmp_path: Path) -> None:
    folder = tmp_path / "deep" / "report"
    outcome = swimnomad("run", scenario(tmp_path, HOLDS), "--report", str(folder))
    assert outcome.status == 0
    assert sorted(path.name for path in folder.iterdir()) == [
        "journal",
        "record.jsonl",
        "report.html",
        "report.txt",
        "result.json",
    ]
    result = json.loads((folder / "result.json").read_text())
    assert result["passed"] is True
    last = (folder / "record.jsonl").read_text().splitlines()[-1]
    assert json.loads(last)["result"] == result
    assert "\nPASS  " in (folder / "report.txt").read_text()


def test_aborted_run_still_writes_its_report(
    swimnomad: CommandLine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def refuse(*_: object) -> None:
        raise OperationError("no", may_have_happened=False)

    monkeypatch.setattr(SimBackend, "total_usage", refuse)
    folder = tmp_path / "report"
    outcome = swimnomad("run", scenario(tmp_path, HOLDS), "--report", str(folder))
    assert outcome.status == 1
    assert "</html>" in (folder / "report.html").read_text()
    assert '"end"' not in (folder / "record.jsonl").read_text()


@pytest.mark.slow
def test_seeds_are_summarized_in_order(swimnomad: CommandLine, tmp_path: Path) -> None:
    folder = tmp_path / "report"
    outcome = swimnomad(
        "run", scenario(tmp_path, HOLDS), "--seeds", "3..5", "--report", str(folder)
    )
    assert outcome.status == 0
    assert outcome.out.splitlines() == [
        "No harm was observed in 3 runs.",
        "The timings are based on the lan profile.",
        "passed: 3 of 3 seeds (43.9% to 100%)",
        "convergence: 0.076 s in the median run, and 0.114 s in the worst (seed 5)",
        "Ranges in parentheses are 95% confidence intervals.",
        "",
        "seeds 3..5: passed",
    ]
    assert f"overview: {folder / 'index.html'}" in outcome.err
    index, *runs = sorted(folder.iterdir())
    assert [path.name for path in runs] == ["seed-3", "seed-4", "seed-5"]
    assert "3 of 3" in index.read_text()
    for one in runs:
        assert sorted(path.name for path in one.iterdir()) == [
            "journal",
            "record.jsonl",
            "report.html",
            "report.txt",
            "result.json",
        ]


def test_multi_run_lists_all_seeds_and_keeps_pages_of_failed_and_slowest_runs(
    swimnomad: CommandLine, tmp_path: Path
) -> None:
    folder = tmp_path / "report"
    path = scenario(tmp_path, DEPENDS)
    words = ("--seeds", "1..8", "--jobs", "1", "--report", str(folder), "--json", "-")
    outcome = swimnomad("run", path, *words)
    assert (outcome.status, outcome.out.count("\n")) == (1, 1)
    runs = outcome.json()
    assert [run["seed"] for run in runs] == list(range(1, 9))
    assert all(list(run) == FIELDS for run in runs)
    assert {run["passed"] for run in runs} == {True, False}
    failed = {run["seed"] for run in runs if not run["passed"]}
    slowest = sorted(runs, key=lambda run: -run["detection"]["max_s"])[:3]
    kept = {int(page.parent.name[5:]) for page in folder.glob("seed-*/report.html")}
    assert kept == {int(one.parent.name[5:]) for one in folder.glob("seed-*/record.jsonl")}
    assert kept >= failed | {run["seed"] for run in slowest}
    assert len(kept) < len(runs)


def test_repro_command_is_printed_for_lowest_failing_seed(
    swimnomad: CommandLine, tmp_path: Path
) -> None:
    path = scenario(tmp_path, FAILS, "with a blank.yaml")
    outcome = swimnomad("run", path, "--seeds", "4..6", "--jobs", "1")
    assert outcome.status == 1
    *_, lowest, repeat = lines = outcome.out.splitlines()
    assert "passed: 0 of 3 seeds (0% to 56.1%)" in lines
    assert outcome.out.split("\n\n")[1].startswith("seeds 4..6: FAILED; in seed 4, ")
    assert lowest == "lowest failing seed: 4"
    words = shlex.split(repeat.removeprefix("  repeat: "))
    assert words == ["swimnomad", "run", path, "--on", "sim", "--seed", "4"]
    assert swimnomad(*words[1:]).status == 1


@pytest.mark.slow
def test_results_are_independent_of_process_count(swimnomad: CommandLine, tmp_path: Path) -> None:
    path = scenario(tmp_path, DEPENDS)

    def hashes(*words: str) -> list[tuple[int, str]]:
        runs = swimnomad("run", path, "--seeds", "1..5", "--json", "-", *words).json()
        return [(run["seed"], run["journal_sha256"]) for run in runs]

    assert hashes("--jobs", "1") == hashes("--jobs", "3")


@pytest.mark.slow
def test_multi_file_results_are_labelled(swimnomad: CommandLine, tmp_path: Path) -> None:
    good, bad = scenario(tmp_path, HOLDS, "good.yaml"), scenario(tmp_path, FAILS, "bad.yaml")
    folder = tmp_path / "report"
    target = tmp_path / "out.json"
    outcome = swimnomad(
        *("run", good, bad, "--seeds", "1..2", "--report", str(folder), "--json", str(target))
    )
    assert outcome.status == 1
    lines = outcome.out.splitlines()
    assert lines[lines.index(f"{good}:") + 3] == "  passed: 2 of 2 seeds (34.2% to 100%)"
    assert lines[lines.index(f"{bad}:") + 3] == "  passed: 0 of 2 seeds (0% to 65.8%)"
    assert f"  repeat: swimnomad run {bad} --on sim --seed 1" in lines
    assert lines[-1] == "2 files: 1 passed, 1 failed"
    assert sorted(path.name for path in folder.iterdir()) == ["bad", "good", "index.html"]
    assert 'href="bad/index.html"' in (folder / "index.html").read_text()
    assert 'href="seed-1/report.' in (folder / "bad" / "index.html").read_text()
    runs = json.loads(target.read_text())
    assert [(run["scenario"], run["seed"]) for run in runs] == [
        ("good", 1),
        ("good", 2),
        ("bad", 1),
        ("bad", 2),
    ]


def test_multi_file_output_ends_with_failures_and_total(
    swimnomad: CommandLine, tmp_path: Path
) -> None:
    texts = {"a b.yaml": FAILS, "b.yaml": HOLDS, "c.yaml": FAILS, "d.yaml": HOLDS}
    first, second, third, fourth = (scenario(tmp_path, text, name) for name, text in texts.items())
    outcome = swimnomad("run", first, second, third, fourth, "--jobs", "1", "--seed", "3")
    assert outcome.status == 1
    lines = re.sub(r"\n  (?!repeat)", " ", outcome.out).splitlines()  # Join wrapped lines.
    assert [line.partition("FAILED: status: ")[0] for line in lines] == [
        f"{first}: FAILED, 0 flaps",
        f"{second}: passed, 0 flaps",
        f"{third}: FAILED, 0 flaps",
        f"{fourth}: passed, 0 flaps",
        "",
        f"{first}, seed 3: ",
        f"  repeat: swimnomad run '{first}' --on sim --seed 3",
        "",
        f"{third}, seed 3: ",
        f"  repeat: swimnomad run {third} --on sim --seed 3",
        "",
        "4 files: 2 passed, 2 failed",
    ]


def test_multi_file_json_is_a_list_even_with_one_seed(
    swimnomad: CommandLine, tmp_path: Path
) -> None:
    paths = [scenario(tmp_path, HOLDS, name) for name in ("a.yaml", "b.yaml")]
    outcome = swimnomad("run", *paths, "--seed", "9", "--jobs", "1", "--json", "-")
    assert outcome.status == 0
    assert [(run["scenario"], run["seed"]) for run in outcome.json()] == [("a", 9), ("b", 9)]


def test_multi_run_detection_times_have_confidence_intervals(
    swimnomad: CommandLine, tmp_path: Path
) -> None:
    path = scenario(tmp_path, DETECTS)
    lines = swimnomad("run", path, "--seeds", "1..8", "--jobs", "1").out.splitlines()
    median, _, p99 = lines[lines.index("detection by the median peer, over runs:") + 1 :][:3]
    # Eight samples give a 99% confidence interval for the median, but no upper bound for the p99.
    found = re.search(r"p50 ([\d.]+) s \(([\d.]+) s to ([\d.]+) s\)", median)
    assert found
    value, low, high = map(float, found.groups())
    assert low < value < high
    assert re.fullmatch(r"  p99 [\d.]+ s \(too few runs for a confidence interval\)", p99)
    assert "detection by the slowest peer, over runs:" in lines
    assert max(map(len, lines)) <= 80


def test_seed_summary_lists_flaps_first(swimnomad: CommandLine, tmp_path: Path) -> None:
    text = """\
cluster: {nodes: 5, profile: lan, start: converged}
duration: 30s
steps: [pause: node-3, {after: 15s, resume: node-3}]
"""
    outcome = swimnomad("run", scenario(tmp_path, text), "--seeds", "1..2", "--jobs", "1")
    summary, seeds = outcome.out.split("\n\n")
    assert seeds == "seeds 1..2: finished\n"
    assert summary.startswith("A live but faulty node was marked failed once per run, and no heal")
    assert "\nIn 2 runs, node-3 was marked failed twice while paused, by all 4" in summary
    assert max(map(len, summary.splitlines())) <= 80


ENDLESS = """\
cluster: {nodes: 40, profile: local}
duration: 20h
expect:
  - false-positives: {max: 0}
"""


@pytest.mark.slow
def test_ctrl_c_prints_partial_results_and_leaks_no_processes(tmp_path: Path) -> None:
    short, long = scenario(tmp_path, HOLDS, "short.yaml"), scenario(tmp_path, ENDLESS, "long.yaml")
    target = tmp_path / "out.json"
    words = [short, long, "--seeds", "1..2", "--jobs", "2", "--json", str(target)]
    with subprocess.Popen(
        [sys.executable, "-m", "swimnomad", "run", *words],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        env={**os.environ, "PYTHONUNBUFFERED": "1"},
    ) as process:
        assert process.stdout is not None
        first = process.stdout.readline()
        workers = psutil.Process(process.pid).children()
        process.send_signal(signal.SIGINT)
        out, err = process.communicate(timeout=20)
    assert first == f"{short}:\n"
    assert process.returncode == 1, err
    assert "interrupted after 2 of 4 runs" in err
    assert "Traceback" not in err
    assert out.endswith("\n2 files: 1 passed, 0 failed, 1 not finished\n")
    assert len(json.loads(target.read_text())) == 2
    assert workers
    _, alive = psutil.wait_procs(workers, timeout=5)
    assert not alive


@pytest.mark.parametrize(
    ("words", "named"),
    [
        (["--on", "moon"], ["moon", "sim, live, hosts, compose"]),
        (["--seed", "-1"], ["--seed", "-1"]),
        (["--seeds", "5"], ["--seeds", "'5'", "A..B"]),
        (["--seeds", "5..4"], ["--seeds", "'5..4'", "A <= B"]),
        (["--seeds", "0..9999999999"], ["--seeds", "at most 1000000"]),
        (["--seed", "1", "--seeds", "1..2"], ["--seed and --seeds"]),
        (["--journal", "j", "--seeds", "1..2"], ["--journal", "--report"]),
        (["--journal", "j", "--on", "live"], ["--journal", "sim"]),
        (["--json", "/no/such/place/x.json"], ["--json", "/no/such/place"]),
        (["--json", "/"], ["--json", "directory"]),
        (["--jobs", "0"], ["--jobs", "0"]),
        (["extra"], ["extra"]),
    ],
)
def test_usage_error_is_one_line(
    swimnomad: CommandLine, tmp_path: Path, words: list[str], named: list[str]
) -> None:
    swimnomad("run", scenario(tmp_path, HOLDS), *words).assert_usage_error(*named)


@pytest.mark.parametrize(
    ("options", "complaint"),
    [
        (["--json", "/dev/full"], "swimnomad: /dev/full cannot be written: no space left"),
        (
            ["--seeds", "1..2", "--json", "/dev/full"],
            "swimnomad: /dev/full cannot be written",
        ),
        (["--junit", "/dev/full"], "swimnomad: /dev/full cannot be written"),
        (["--packet-json", "/dev/full"], "swimnomad: /dev/full cannot be written"),
        (
            ["--packet-json", "/dev/full", "--packet-period", "..20ms"],  # It fits in the buffer.
            "swimnomad: /dev/full cannot be written",
        ),
        (["--journal", "/dev/full"], "swimnomad: the journal /dev/full cannot be written: no sp"),
    ],
)
def test_full_disk_prints_one_error_and_the_result(
    swimnomad: CommandLine, tmp_path: Path, options: list[str], complaint: str
) -> None:
    path = tmp_path / "holds.yaml"
    path.write_text(HOLDS)
    found = swimnomad("run", str(path), *options)
    assert found.status == 1
    assert found.err.startswith(complaint)
    assert found.err.count("\n") == 1
    assert "pass" in found.out.lower()


def test_missing_scenario_is_reported(swimnomad: CommandLine) -> None:
    swimnomad("run").assert_usage_error("SCENARIO is missing")
    swimnomad("run", "/no/such.yaml").assert_usage_error("/no/such.yaml", "No such file")


def test_invalid_file_reports_line_number_and_creates_no_directory(
    swimnomad: CommandLine, tmp_path: Path
) -> None:
    path = scenario(tmp_path, "cluster: {nodes: 3}\nsteps:\n  - at: 1s\n    explode: node-1\n")
    folder = tmp_path / "report"
    outcome = swimnomad("run", path, "--report", str(folder))
    outcome.assert_usage_error(f"{path}:4", "explode", "kill")
    assert not folder.exists()
