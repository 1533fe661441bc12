"""The overview page for multiple runs."""

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from swimnomad.scenario.facts.flaps import Flap
from swimnomad.scenario.results.result import Result
from swimnomad.tools.report.axes import nice_step
from swimnomad.tools.report.distributions import distributions_of
from swimnomad.tools.report.overview import SQUARES_MAX, RunSet, overview_page, scenarios_page
from swimnomad.tools.report.worst_runs import WorstRuns
from tests.figures import with_fields
from tests.tools.report.page_reader import PageReader
from tests.tools.report.results import result

EVIL = "</title><script>alert(1)</script><img src=x onerror=alert(1)>\x1b[2J"


def run_set(results: Sequence[Result], total: int | None = None, name: str = "lab") -> RunSet:
    worst = WorstRuns(len(results))
    for one in results:
        worst.add(one)
    reasons = worst.reasons()
    return RunSet(
        name=name,
        description="A lab.",
        backend="sim",
        total=total or len(results),
        results=results,
        reasons=reasons,
        pages=set(reasons),
        address_of=lambda seed: f"seed-{seed}/report.{'html' if seed in reasons else 'txt'}",
        repeat=lambda seed: f"swimnomad run lab --seed {seed}",
    )


def test_overview_shows_pass_count_and_links_to_runs() -> None:
    results = [result(seed, last=4.0 + seed / 10) for seed in range(1, 21)]
    results[6] = result(7, passed=False, measured="none from node-1")
    results[7] = result(8, last=4.8, left=0.25)
    page = PageReader(overview_page(run_set(results)))
    assert "19 of 20 (95.0%; 76.4% to 99.1%)" in page.text
    assert "1 in 1 run, smallest margin 250 ms" in page.text
    assert "none from node-1" in page.text
    assert "swimnomad run lab --seed 7" in page.text
    squares = [one for one in page.named("a") if "title" in one]
    assert len(squares) == 20
    assert squares[6]["href"] == "seed-7/report.html"
    assert squares[6]["class"] == "failed paged"
    assert squares[0] == {
        "class": "passed",
        "href": "seed-1/report.txt",
        "title": "seed 1: passed",
        "tabindex": "-1",
    }


def test_flaps_are_counted_by_node_and_their_runs_are_marked() -> None:
    short, long = (Flap("node-3", 5.0, end, 4, 4, "node-1", "pause") for end in (6.0, 8.5))
    expected = Flap("node-2", 1.0, 25.0, 2, 4, "node-1", "partition", across_partition=True)
    results = [
        result(1, flaps=[short]),
        result(2, flaps=[expected]),
        result(3, flaps=[short, long]),
    ]
    runs = run_set([*results, result(4)])
    page = PageReader(overview_page(runs))
    assert "In 4 runs, node-3 was marked failed 3 times while paused" in page.text
    assert "Flaps3 in 2 runs" in page.text
    assert "".join(("node-3", "3", "3.5 s", "while paused")) in page.text
    assert "node-2" not in page.text
    squares = [one["class"] for one in page.named("a") if "title" in one]
    assert squares == ["false paged", "passed", "false paged", "passed"]
    assert runs.reasons == {3: ["flaps"], 1: ["flaps"]}
    (longest,) = distributions_of(runs.results)
    assert (longest.title, longest.values) == ("Longest flap", {1: 1.0, 3: 3.5})
    assert "3 in 2 runs" in PageReader(scenarios_page([runs], ["index.html"])).text


def test_overview_headlines_availability_and_highlights_its_worst_run() -> None:
    results = [
        with_fields(result(seed), leader_changes=1, leaderless_s=float(seed), failed_members=1)
        for seed in range(1, 6)
    ]
    runs = run_set(results)
    text = PageReader(overview_page(runs)).text
    assert "5 of 5 runs had a new election, with 5 leader changes in all." in text
    assert "without a leader was 3 s in the median run, and 5 s in the worst (seed 5)" in text
    assert "5 of 5 runs ended with 1 member listed as failed." in text
    assert "write outage" not in text
    assert "no leader" in runs.reasons[5]


def test_untrusted_text_is_escaped() -> None:
    results = [result(1, passed=False, measured=EVIL), result(2, last=3.0)]
    for text in (
        overview_page(run_set(results, name=EVIL)),
        scenarios_page([run_set(results, name=EVIL)], ["x/index.html"]),
    ):
        page = PageReader(text)
        assert not page.named("script") + page.named("img")
        assert "\x1b" not in text
        assert r"<script>alert(1)</script><img src=x onerror=alert(1)>\x1b[2J" in page.text


def test_interrupted_runs_are_reported() -> None:
    assert (
        "after 2 of 50 runs" in PageReader(overview_page(run_set([result(1), result(2)], 50))).text
    )


def test_many_runs_are_grouped_into_squares() -> None:
    count = 2 * SQUARES_MAX + 1
    results = [result(seed, passed=seed != 5) for seed in range(count)]
    page = PageReader(overview_page(run_set(results)))
    titles = [one["title"] or "" for one in page.named("a") if "title" in one]
    assert len(titles) == -(-count // 3)
    assert titles[1].startswith("1 of seeds 3 to 5 failed; seed 5: FAILED")


def test_each_metric_is_shown_once_with_its_missing_runs() -> None:
    results = [result(seed, last=4.0 + seed) for seed in range(5)]
    detection, *rest = distributions_of(results)
    assert detection.title == "Detection time of the slowest peer"
    assert rest == []  # the other metrics are redundant or empty
    results[2] = result(2, passed=False)
    *_, check = distributions_of(results)
    assert check.title == "detected: all report it, within 9.000 s"
    assert check.without == {2}


@pytest.mark.parametrize("values", [[0.0, 0.0, 1e-6], [3.0], [0.001, 5000.0], [7.0] * 40])
def test_chart_handles_any_value_range(values: list[float]) -> None:
    results = [result(seed, last=value) for seed, value in enumerate(values)]
    page = PageReader(overview_page(run_set(results)))
    assert len(page.named("rect")) <= 60


@pytest.mark.parametrize(
    ("span", "parts", "step"), [(10.0, 5, 2.0), (1.0, 28, 0.05), (99.0, 10, 10.0), (0.3, 3, 0.1)]
)
def test_axis_steps_are_round_numbers(span: float, parts: int, step: float) -> None:
    assert nice_step(span, parts) == pytest.approx(step)


def test_scenario_list_shows_failures() -> None:
    good = run_set([result(1, last=4.0)], name="good")
    bad = run_set([result(1), result(2, passed=False, measured="too late")], name="bad")
    page = PageReader(scenarios_page([good, bad], ["good/seed-1/report.html", "bad/index.html"]))
    assert "2 scenarios, 1 with failed runs" in page.text
    assert "1 of 2 passed" in page.text
    assert "measured too late" in page.text
    assert [one["href"] for one in page.named("a")] == ["good/seed-1/report.html", "bad/index.html"]


def test_intended_effects_of_a_kill_are_not_red() -> None:
    killed = with_fields(result(1), failed_members=1, leader_changes=1)
    page = overview_page(run_set([killed, replace(killed, seed=2)]))
    assert page.count("<dd>2 in 2 runs</dd>") == 2
    flapped = overview_page(run_set([replace(killed, flaps=3)]))
    assert '<span class="failed">3</span>' in flapped
