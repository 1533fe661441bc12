"""Flaps in a sweep, its conclusion and its trade-off chart."""

import csv
import json
import sqlite3
from contextlib import closing
from pathlib import Path

import msgspec
import pytest

from swimnomad.tools.sweep.conclusion import conclusion
from swimnomad.tools.sweep.grid import Grid, parse_setting
from swimnomad.tools.sweep.outcomes import Outcomes
from swimnomad.tools.sweep.page import sweep_page
from tests.cli.cli_support import CommandLine
from tests.tools.report.page_reader import PageReader
from tests.tools.report.results import result

GC_PAUSE = """\
description: A GC pause of 8 s on one node every minute.
cluster: {nodes: 10, profile: lan}
steps:
  - repeat:
      times: 5
      every: 1m
      steps:
        - pause: node-3
        - {after: 8s, resume: node-3}
expect:
  - {false-positives: 0, always: true}
"""
SLOW_DISK = """\
cluster: {nodes: 3, product: consul, raft: true}
steps:
  - {after: leader, write: {rate: 5, for: 14s}}
  - {after: 2s, disk: {target: leader, slow: 2s}, id: slow}
  - {after: 10s, heal: slow}
"""
KEY = "cluster.overrides.suspicion_mult"
HEADINGS = {KEY: "mult"}


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("gc.yaml").write_text(GC_PAUSE)


@pytest.fixture
def swimnomad(capsys, monkeypatch):
    return CommandLine(capsys, monkeypatch)


def table_of(*rows, seeds=20):
    """Return a table with one combination per (flaps, detection time), from mult=1 up."""
    values = ",".join(str(number + 1) for number in range(len(rows)))
    outcomes = Outcomes(Grid(Path("gc.yaml"), [parse_setting(f"{KEY}={values}")]), range(seeds))
    for place, (flaps, last) in enumerate(rows):
        for seed in range(seeds):
            outcomes.add(place, msgspec.structs.replace(result(seed, last=last), flaps=flaps))
    return outcomes.table()


@pytest.mark.needs("time")
def test_gc_pause_sweep_shows_5_5_and_0_flaps_everywhere(swimnomad):
    words = f"sweep gc.yaml --set {KEY}=2,4,10 --seeds 1..1 --jobs 1 --keep cache"
    outcome = swimnomad(*words.split(), "--json", "out.json", "--csv", "out.csv")
    lines = outcome.out.splitlines()
    assert lines[0] == "Only suspicion_mult=10 has no flaps; the others have 5 per run."
    assert max(map(len, lines + outcome.err.splitlines())) <= 80
    rows = [line.split()[:2] for line in lines if line.startswith(("suspicion", "2", "4", "10"))]
    assert rows == [["suspicion_mult", "flaps"], ["2", "5"], ["4", "5"], ["10", "0"]]
    combinations = json.loads(Path("out.json").read_text())["combinations"]
    assert [one["measures"]["flaps"]["value"] for one in combinations] == [5, 5, 0]
    table = csv.DictReader(Path("out.csv").read_text().splitlines())
    assert [float(row["flaps"]) for row in table] == [5, 5, 0]
    each = swimnomad(*words.split(), "--each-run", "--csv", "-").out
    assert [row["flaps"] for row in csv.DictReader(each.splitlines())] == ["5", "5", "0"]


def test_slow_disk_sweep_shows_the_write_outage(swimnomad):
    Path("disk.yaml").write_text(SLOW_DISK)
    words = "sweep disk.yaml --set steps[1].disk.slow=100ms,8s --seeds 1..1 --jobs 1 --keep cache"
    outcome = swimnomad(*words.split(), "--csv", "out.csv")
    assert "longest write outage ranges from 0.1" in outcome.out
    fast, slow = csv.DictReader(Path("out.csv").read_text().splitlines())
    assert (float(fast["leader_changes"]), float(fast["leaderless_s"])) == (0, 0)
    assert float(slow["leader_changes"]) == 0
    assert float(fast["write_outage_s"]) < 1 < float(slow["write_outage_s"])


def test_sweep_with_skip_idle_reports_the_skipped_time(swimnomad):
    Path("idle.yaml").write_text("cluster: {nodes: 3, start: converged}\nduration: 10m")
    words = f"sweep idle.yaml --set {KEY}=4 --seeds 1..1 --jobs 1 --keep cache --skip-idle --json -"
    table = swimnomad(*words.split()).json()
    assert table["combinations"][0]["measures"]["skipped_s"]["value"] > 500
    assert "computed" in table["skipping"]


def test_old_cached_results_are_not_read_as_zero_flaps(swimnomad, monkeypatch):
    Path("gc.yaml").write_text(GC_PAUSE.replace("times: 5", "times: 1").replace("s: 10", "s: 3"))
    words = f"sweep gc.yaml --set {KEY}=2 --seeds 1..1 --jobs 1 --keep cache --json -".split()
    with monkeypatch.context() as older:
        older.setattr("swimnomad.tools.sweep.store.simulation_version", lambda: b"older")
        swimnomad(*words)
    with closing(sqlite3.connect("cache/runs.sqlite")) as cache, cache:
        assert cache.execute("update runs set result = json_remove(result, '$.flaps')").rowcount
    assert swimnomad(*words).json()["combinations"][0]["measures"]["flaps"]["value"] == 1


@pytest.mark.parametrize(
    ("rows", "text"),
    [
        (
            [(0, 3.0), (0, 9.0)],
            "No live node flapped in any of the 40 runs. "
            "Detecting a crash (p99) takes from 3.00 s with mult=1 to 9.00 s with mult=2.",
        ),
        (
            [(4, 3.0), (1, 4.0), (0, 6.0), (0, 9.0)],
            "mult=3 is the smallest value with no flaps; mult=1 has 4 per run. "
            "Of those without flaps, mult=3 detects a crash fastest, in 6.00 s (p99), "
            "compared with 3.00 s with mult=1.",
        ),
        (
            [(4, 5.0), (1, 4.0)],
            "Every combination has flaps. Flaps per run range from 1 with mult=2 to 4 with mult=1. "
            "mult=2 detects a crash in 4.00 s (p99); no other combination is faster.",
        ),
        (
            [(4, 5.0), (0, None)],
            "Only mult=2 has no flaps; mult=1 has 4 per run. "
            "With mult=2, most runs do not detect the crash.",
        ),
        (
            [(50, 5.0), (20, 8.0), (1, 12.0), (1, 20.0), (0, 37.0)],
            "mult=3 is the smallest value that removes most flaps (98%): 1 per run, down from 50 "
            "with mult=1. Only mult=5 has none. Detecting a crash (p99) takes 5.00 s with mult=1, "
            "12.0 s with mult=3 and 37.0 s with mult=5.",
        ),
        (
            [(0, None), (0, None), (9, None)],
            "mult=2 is the largest value with no flaps; mult=3 has 9 per run. "
            "No run detected a crash, so the effect on detection time is unknown.",
        ),
        ([(1, None), (1, None)], "Every combination has 1 flap per run."),
    ],
)
def test_conclusion(rows, text):
    assert " ".join(conclusion(table_of(*rows), HEADINGS)) == f"{text} No check failed."


def raft_outcomes(*rows):
    """Return one combination per (leader changes, leaderless time), from mult=1 up."""
    values = ",".join(str(number + 1) for number in range(len(rows)))
    outcomes = Outcomes(Grid(Path("gc.yaml"), [parse_setting(f"{KEY}={values}")]), range(20))
    for place, (changes, gap) in enumerate(rows):
        figures = {"leader_changes": changes, "leaderless_s": gap, "write_outage_s": gap}
        for seed in range(20):
            outcomes.add(place, msgspec.structs.replace(result(seed), **figures))
    return outcomes


def test_leader_changes_are_the_headline_if_flaps_do_not_differ():
    assert conclusion(raft_outcomes((6, 1.5), (1, 12.0)).table(), HEADINGS)[:3] == [
        "Every combination has leader changes. "
        "Leader changes per run range from 1 with mult=2 to 6 with mult=1.",
        "The longest time without a leader ranges from 1.50 s with mult=1 to 12.0 s with mult=2.",
        "The longest write outage ranges from 1.50 s with mult=1 to 12.0 s with mult=2.",
    ]


def test_combination_without_raft_has_no_leader_metrics():
    outcomes = raft_outcomes((None, None), (2, 1.5))
    rows = [(row["leader_changes"], row["leaderless_s"]) for row in outcomes.rows()]
    assert (rows[0], rows[-1]) == ((None, None), (2, 1.5))
    table = outcomes.table()
    assert "Every combination with Raft has 2 leader changes per run." in conclusion(
        table, HEADINGS
    )
    assert "never" not in sweep_page(table, HEADINGS, {}, "again").partition("</style>")[2]


def test_conclusion_warns_of_too_few_seeds():
    assert "may be due to chance" in conclusion(table_of((1, 3.0), (0, 4.0), seeds=1), HEADINGS)[1]


def test_page_starts_with_conclusion_and_tradeoff_and_omits_zero_charts():
    table = table_of((4, 3.0), (1, 4.0), (2, 5.0), (0, 6.0), (0, 9.0), (0, None))
    html = sweep_page(table, HEADINGS, {}, "again")
    marks = ("smallest value with no flaps", 'class="tradeoff"', "Repeat:", 'id="flaps"')
    assert sorted(marks, key=html.index) == list(marks)
    page = PageReader(html)
    kinds = [one["class"] for one in page.named("circle") if "class" in one]
    assert (kinds.count("optimal"), kinds.count("dominated")) == (3, 2)
    assert "Not shown, because the crash was not detected: 1." in page.text
    charted = [one["id"] for one in page.named("section")]
    assert charted == ["flaps", "detection_p50_s", "detection_p99_s"]
    assert "(always 0): false positives, close calls" in page.text


def test_curves_are_scaled_to_their_values_without_intervals():
    page = PageReader(sweep_page(table_of((0, 3.0), (0, 9.0), seeds=2), HEADINGS, {}, "again"))
    low, high = (point.split(",")[1] for point in page.named("polyline")[0]["points"].split())
    assert float(low) > float(high)
