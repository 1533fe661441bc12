"""In a real browser, a report shows everything that its checks have judged."""

import json
import re
import sys
from contextlib import asynccontextmanager

import pytest
import trio

from swimnomad import read_record
from swimnomad.scenario.results.result import result_of
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.report.record import PoolLine
from tests.interop.browser import open_tab

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium")]

LIMIT = 60.0
TWO_INGESTERS = """
cluster: {product: loki, nodes: 6, start: converged}
steps:
  - {at: 10s, kill: node-2}
  - {at: 40s, kill: node-5}
  - {at: 130s, restart: node-2}
duration: 3m
"""
SATURATED = """
cluster: {product: memberlist, nodes: 12, start: converged}
steps:
  - broadcast: {rate: 30, for: 12s, size: 500B}
"""
MASS_LEAVE = """
cluster: {product: consul, nodes: 400, start: converged}
steps:
  - {at: 1s, leave: random 25%}
duration: 40s
"""
BURST = """
cluster: {nodes: 3, product: serf, start: converged}
settle: 1s
steps: [broadcast: {count: 4, target: node-1}]
expect: [queues: {events: 20}]
"""
PAUSE = """
cluster: {nodes: 3, start: converged}
steps: [pause: {target: node-2, for: 2s}]
expect: [flaps: 0]
"""
SEARCH = "--seeds", "1..20", "--jobs", "1", "--cache-dir", "cache"
FIGURE = '''
from swimnomad import History, figure

@figure(unit="count")
def changes(run: History) -> int:
    """The changes of a status."""
    return len(run.changes)
'''
TEXTS = "[...document.querySelectorAll('%s')].map((one) => one.textContent)"
ROWS = """[...document.querySelectorAll("%s tbody tr")].map((row) =>
  [...row.cells].map((cell) => cell.textContent))"""


@pytest.fixture
def swimnomad(tmp_path):
    """Return a function that runs a command on a scenario, with its report in `out`."""
    (tmp_path / "mine.py").write_text(FIGURE)

    async def run(command, text, *options):
        await trio.Path(tmp_path / "file.yaml").write_text(text)
        words = [sys.executable, "-m", "swimnomad", command, "file.yaml", "--report", "out"]
        done = await trio.run_process(
            [*words, *options], cwd=tmp_path, check=False, capture_stdout=True
        )
        return done.stdout

    return run


async def report(swimnomad, text, *options):
    """Write the report of a run, and return its result."""
    return result_of(json.loads(await swimnomad("run", text, "--json", "-", *options)))


@asynccontextmanager
async def opened(directory, page="report.html"):
    with trio.fail_after(LIMIT):
        async with open_tab((directory / "out" / page).as_uri(), directory / "browser") as tab:
            await tab.until("!document.scripts.length || document.body.dataset.state")
            yield tab
            assert not tab.complaints


@pytest.mark.parametrize(("on", "section"), [("sim", "#periods"), ("model", "#outages")])
async def test_every_unhealthy_entry_and_lost_quorum_is_drawn(swimnomad, tmp_path, on, section):
    result = await report(swimnomad, TWO_INGESTERS, "--on", on)
    async with opened(tmp_path) as tab:
        rows = await tab.evaluate(ROWS % section)
        labels = await tab.evaluate(TEXTS % "svg .name")
        bars = await tab.evaluate(TEXTS % "svg .outage, svg .degraded")
    assert {"ring writes", "ring reads", "ring entries"} <= set(labels)
    assert len(bars) >= 3
    outage, first = show_seconds(result.ring_write_outage_s), result.unhealthy_periods[0]
    assert [(length, lane, text.partition(" on ")[0]) for _, length, lane, text in rows] == [
        (outage, "ring writes", "no quorum"),
        (outage, "ring reads", "no quorum"),
        (show_seconds(first.length_s), "ring entries", "node-2 is unhealthy"),
        ("until the end", "ring entries", "node-5 is unhealthy"),
    ]


async def test_own_figure_is_among_the_figures(swimnomad, tmp_path):
    result = await report(swimnomad, f"modules: [mine.py]{TWO_INGESTERS}", "--allow-commands")
    async with opened(tmp_path) as tab:
        figures = await tab.evaluate(TEXTS % "#figures dl > div")
    assert f"changes{result.figures['changes']:.0f}" in figures


async def test_spread_chart_reaches_99_percent_when_the_headline_says(swimnomad, tmp_path):
    result = await report(swimnomad, SATURATED)
    assert result.update_spread.times_s[-2] < result.update_p99_s < result.update_all_s
    async with opened(tmp_path) as tab:
        path = await tab.evaluate("document.querySelector('#update_spread path').getAttribute('d')")
    left, floor = map(float, re.match(r"M([\d.]+),([\d.]+)", path).groups())
    *_, (x, y), (last_x, top) = (map(float, one) for one in re.findall(r"H(.+?)V([\d.]+)", path))
    assert (floor - y) / (floor - top) == pytest.approx(0.99, abs=0.002)
    time = result.update_all_s * (x - left) / (last_x - left)
    assert time == pytest.approx(result.update_p99_s, rel=0.02)


async def test_stale_entries_reach_zero_when_membership_has_converged(swimnomad, tmp_path):
    result = await report(swimnomad, MASS_LEAVE, "--on", "model")
    lines = read_record(tmp_path / "out" / "record.jsonl").lines
    samples = [line for line in lines if isinstance(line, PoolLine)]
    last = max(sample.time for sample in samples if sample.stale)
    assert last < 1 + result.convergence_s <= last + 1
    async with opened(tmp_path) as tab:
        await tab.until_shown(f"converged {show_seconds(result.convergence_s)} after the leave")


async def test_limit_page_marks_the_limit_and_links_to_the_failed_run(swimnomad, tmp_path):
    await swimnomad("sweep", BURST, "--limit", "steps[0].broadcast.count=1..100", *SEARCH)
    async with opened(tmp_path, "index.html") as tab:
        links = await tab.evaluate("[...document.links].map((one) => [one.href, one.textContent])")
        assert await tab.evaluate(TEXTS % "svg .limit + text") == ["limit 20"]
        await tab.until_shown("Bars are 95% confidence intervals")
        for (url, text), count, status in zip(links, (22, 20), ("FAIL", "PASS"), strict=True):
            assert f"count={count} " in text
            await tab.open(url)
            await tab.until(f"document.querySelector('#outcome b')?.textContent === '{status}'")


async def test_limit_page_has_no_chart_of_a_figure_that_is_always_zero(swimnomad, tmp_path):
    await swimnomad("sweep", PAUSE, "--limit", "steps[0].pause.for=1s..30s", *SEARCH)
    async with opened(tmp_path, "index.html") as tab:
        assert await tab.evaluate(TEXTS % "h3") == ["faulty flaps"]
