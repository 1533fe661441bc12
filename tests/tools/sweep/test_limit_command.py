"""`swimnomad sweep --limit` on small simulated clusters."""

import csv
import io
from pathlib import Path

import pytest

from swimnomad.scenario.expect import CHECKS
from swimnomad.tools.batch.check_measures import measures_of_check
from swimnomad.tools.batch.measures import MEASURES
from swimnomad.tools.sweep import sweep as sweep_module
from swimnomad.tools.sweep.grid import Grid
from swimnomad.tools.sweep.limit.runs import LimitSweep
from swimnomad.tools.sweep.limit.text import limit_table
from swimnomad.tools.sweep.limit.values import parse_range
from swimnomad.tools.sweep.sweep import Sweep
from tests.cli.cli_support import CommandLine
from tests.tools.sweep.sweep_support import QueueingEngine

BURST = """\
cluster: {nodes: 3, product: serf, start: converged}
settle: 1s
steps: [broadcast: {count: 4, target: node-1}]
expect: [queues: {events: 20}]
"""
"""A burst from one node, whose queue is exactly as deep as the burst is large."""
COUNT = "steps[0].broadcast.count"
PAUSE = """\
cluster: {nodes: 3, start: converged}
steps: [pause: {target: node-2, for: 2s}]
expect: [flaps: 0]
"""


@pytest.fixture
def limit(capsys, monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.chdir(tmp_path)
    swimnomad = CommandLine(capsys, monkeypatch)

    def run(span, *words, text=BURST, seeds="1..20"):
        """Search with few seeds, which is quick but proves only 79%. None selects the default."""
        Path("lab.yaml").write_text(text)
        words = ("--seeds", seeds, *words) if seeds else words
        return swimnomad("sweep", "lab.yaml", "--limit", span, "--jobs", "1", *words)

    return run


def sentences(done):
    return " ".join(done.out.split())


@pytest.mark.slow
def test_limit_is_given_with_its_proof_margin_and_check(limit):
    done = limit(f"{COUNT}=1..40", seeds=None)
    assert done.status == 0
    text = sentences(done)
    assert text.startswith(
        "At least 95% of the runs pass up to count=20, which is 5 times the file's 4. This has 95%"
        " confidence: 93 of 93 new seeds passed at 20. At 22, 0 of 2 runs passed."
    )
    assert "The first check to fail is `queues`. At 22 with seed" in text


def test_headline_states_the_lower_rate_that_few_seeds_prove(limit):
    done = limit(f"{COUNT}=1..40")
    assert sentences(done).startswith("At least 79% of the runs pass up to count=20,")
    assert "The seeds ran out before a pass rate of 95% was proved." in sentences(done)
    (found,) = limit(f"{COUNT}=1..40", "--json", "-").json()["limits"]
    assert (found["pass_rate"], found["stopped_by"]) == (0.79, "seeds")
    assert found["proof"] == {"seeds": 17, "passed": 17}


def test_search_that_reaches_its_time_limit_continues_when_repeated(limit):
    def repeat(*words):
        return limit(f"{COUNT}=20..21", "--time", "1us", *words, seeds=None)

    first = repeat()
    assert first.status == 1
    assert sentences(first).startswith(
        "The limit of count is unconfirmed. The time limit was reached after 1 run at 1 value."
    )
    found = [repeat("--json", "-").json()["limits"][0] for _ in range(12)]
    assert {one["stopped_by"] for one in found} == {"time"}
    assert (found[0]["status"], found[-1]["status"]) == ("unconfirmed", "limit")
    assert found[-2]["pass_rate"] < found[-1]["pass_rate"] < 0.95


@pytest.mark.slow
def test_range_that_passes_with_only_some_seeds_is_unconfirmed(limit):
    text = """\
cluster: {product: memberlist, nodes: 3, start: converged}
network: {bandwidth: 1Mbit}
steps: [broadcast: {size: 1kB, count: 5}]
expect: [{delivered: 100%, within: 1s}]
"""
    done = limit("network.bandwidth=10kbit..10Mbit", "--json", "-", text=text, seeds=None)
    (found,) = done.json()["limits"]
    assert (done.status, found["status"], found["passing"]) == (1, "unconfirmed", None)
    assert 0 < found["tried"][-1]["passed"] < found["tried"][-1]["runs"]


def test_lower_limit_that_the_file_violates(limit):
    done = limit("expect[0].queues.events=1..40", text=BURST.replace("20", "2"))
    assert done.status == 0
    assert (
        "pass down to events=4, which is 2 times the file's 2, so the file has no margin"
        in sentences(done)
    )


def test_each_setting_gets_a_limit_with_its_cost(limit):
    words = (f"{COUNT}=1..40", "--set", "expect[0].queues.events=6,12")
    text = BURST.replace("settle: 1s", "settle: 1s\nduration: 10s")
    low, high = limit(*words, "--json", "-", text=text).json()["limits"]
    assert (low["passing"], low["failing"], low["margin"]) == ("6", "7", 1.5)
    assert (high["passing"], high["settings"]) == ("12", {"expect[0].queues.events": "12"})
    assert 0 < low["bytes_per_node_second"] < high["bytes_per_node_second"]
    assert "events limit proved margin check bytes CPU 6 ≤ 6 79% 1.5× queues" in sentences(
        limit(*words, text=text)
    )


@pytest.mark.parametrize(("product", "has_estimate"), [("serf", True), ("consul", False)])
def test_cpu_is_given_only_where_there_is_an_estimate(limit, product, has_estimate):
    done = limit(f"{COUNT}=20..21", "--json", "-", text=BURST.replace("serf", product))
    assert (done.json()["limits"][0]["cpu"] is not None) == has_estimate


@pytest.mark.parametrize(
    ("ends", "words", "status", "start"),
    [
        ("1..5", (), 0, "At least 79% of the runs pass over the whole range of count, from 1 to 5"),
        ("30..35", (), 1, "The checks fail over the whole range of count, from 30 to 35: none"),
        ("1..40", ("--seeds", "1..2"), 1, "The limit of count is unconfirmed. The seeds ran out"),
        ("30..35", ("--seeds", "1..3"), 1, "The limit of count is unconfirmed. The seeds ran out"),
    ],
)
def test_range_without_a_limit(limit, ends, words, status, start):
    done = limit(f"{COUNT}={ends}", *words)
    assert done.status == status
    assert sentences(done).startswith(start)


def test_unknown_checks_give_no_limit(limit):
    done = limit("steps[0].pause.for=3s..4s", "--json", "-", text=PAUSE + "duration: 1s\n")
    (found,) = done.json()["limits"]
    assert (done.status, found["status"], found["check"]["unknown"]) == (1, "unknown", True)
    assert done.json()["conclusion"][0].startswith("The checks are unknown over the whole range")


@pytest.mark.slow
def test_unknown_values_before_the_first_failure_are_named(limit):
    text = """\
cluster: {nodes: 3, product: memberlist, start: converged}
steps: [broadcast: {rate: 2, size: 1000B, for: 20s}]
expect: [stable-queues: ]
"""
    done = limit("steps[0].broadcast.rate=0.5..12", text=text)
    assert done.status == 0
    assert "The first check to fail is `stable-queues`" in sentences(done)
    assert "the outcome of a run was unknown" in sentences(done)


def test_window_is_reported_as_not_monotonic(limit):
    text = """\
cluster: {nodes: 3, start: converged}
steps: [kill: node-1]
expect: [{detected: , within: 12s}, {load: {messages-per-second: 8}, at: 2s}]
"""
    done = limit("cluster.overrides.probe_interval=100ms..10s", text=text)
    assert done.status == 1
    assert sentences(done).startswith("The checks are not monotonic in probe_interval")


@pytest.mark.slow
def test_margin_of_an_omitted_gossip_setting_is_over_its_default(limit):
    span = "cluster.overrides.probe_interval=100ms..5s"
    done = limit(span, "--json", "-", text=PAUSE, seeds="1..60")
    (found,) = done.json()["limits"]
    assert (found["own"], found["passes_at"]) == ("1s", "high")


@pytest.mark.slow
def test_model_finds_the_same_sharp_limit(limit):
    done = limit(f"{COUNT}=10..30", "--on", "model")
    assert sentences(done).startswith("At least 79% of the runs pass up to count=20,")
    assert sentences(done).endswith("were not run.")


@pytest.mark.parametrize("finished", [0, 10])
def test_interrupted_search_continues_from_its_cache(limit, monkeypatch, finished):
    words = (f"{COUNT}=1..40", "--json", "-")
    run_job, jobs, interrupt_at = sweep_module.run_job, [], None

    def counted(job):
        if len(jobs) == interrupt_at:
            raise KeyboardInterrupt
        jobs.append(job)
        return run_job(job)

    monkeypatch.setattr(sweep_module, "run_job", counted)
    whole, total = limit(*words, "--cache-dir", "other").out, len(jobs)
    jobs.clear()
    interrupt_at = finished
    cut = limit(*words, "--report", "report")
    assert (cut.status, cut.json()["limits"][0]["status"]) == (1, "unfinished")
    assert f"interrupted after {finished} runs" in cut.err
    interrupt_at = None
    again = limit(*words)
    assert again.out == whole
    assert len(jobs) == total
    assert not finished or f"{total} runs, {finished} of them cached" in again.err


@pytest.mark.slow
def test_number_of_workers_does_not_affect_the_answer(tmp_path):
    (path := tmp_path / "pause.yaml").write_text(PAUSE)
    span, tables, runs = parse_range("steps[0].pause.for=1s..30s"), [], []
    for workers in (1, 8):
        search = LimitSweep(Sweep(Grid(path, [span.ends]), range(1)), span, range(1, 21))
        runs.append(len(list(search.run(QueueingEngine(workers)))))
        tables.append(limit_table(search))
    assert tables[0] == tables[1]
    assert runs[0] < runs[1]


def test_report_charts_the_deciding_figure_and_files_can_be_replaced(limit):
    words = (f"{COUNT}=1..40", "--report", "report", "--json", "limit.json", "--csv", "runs.csv")
    assert limit(*words).status == limit(*words).status == 0
    page = Path("report/index.html").read_text()
    assert 'aria-label="deepest queue, curves"' in page
    assert "count 22: 22" in page
    assert f"--limit '{COUNT}=1..40'" in page
    rows = {row[COUNT]: row for row in csv.DictReader(io.StringIO(Path("runs.csv").read_text()))}
    assert (rows["20"]["passed"], rows["22"]["passed"]) == ("1.0", "0.0")


@pytest.mark.parametrize(
    ("span", "words", "text", "error"),
    [
        ("nodes=2..9", (), BURST, "--limit nodes: unknown key; did you mean 'cluster.nodes'?"),
        ("steps[0].pause.for=1..9", (), PAUSE, "--limit steps[0].pause.for: expected a duration"),
        (f"{COUNT}=1..9", ("--set", "nodes=2"), BURST, "--set nodes: unknown key"),
        (f"{COUNT}=1..9", ("--set", f"{COUNT}=2"), BURST, "both --set and --limit"),
        ("cluster.nodes=2..9", (), "cluster: {nodes: 2}\nduration: 1s", "--limit needs checks"),
    ],
)
def test_invalid_usage_is_rejected(limit, span, words, text, error):
    done = limit(span, *words, text=text)
    assert done.status == 2
    assert error in done.err


def test_time_requires_limit(capsys, monkeypatch):
    words = ("sweep", "kill-one", "--set", "cluster.nodes=3,4", "--time", "1m")
    done = CommandLine(capsys, monkeypatch)(*words)
    assert done.status == 2
    assert "--time requires --limit" in done.err


def test_measures_of_every_check_exist():
    assert {name for word in CHECKS for name in measures_of_check(word)} <= MEASURES.keys()
    assert measures_of_check("false-positives") == ("false_positives",)
