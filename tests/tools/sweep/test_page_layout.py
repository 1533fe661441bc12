"""A sweep's report in Chromium: its text must agree with what it draws."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import trio

from swimnomad.scenario.results.result import Spread
from swimnomad.tools.sweep.outcomes import SweepTable
from swimnomad.tools.sweep.page import sweep_page
from tests.interop.browser import LAPTOP, PHONE, SMALLEST_LABEL, Tab, open_tab
from tests.tools.sweep.test_conclusion import HEADINGS, run, table_of

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium")]

LIMIT = 60.0
VISIBLE = """[...document.querySelectorAll("%s")]
  .filter((one) => one.ownerSVGElement.checkVisibility())"""


@pytest.fixture(autouse=True)
def scenario_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Write the file that the grid of `table_of` reads."""
    monkeypatch.chdir(tmp_path)
    Path("gc.yaml").write_text("cluster: {nodes: 3}\nsteps: [kill: node-1]\n")


@asynccontextmanager
async def open_sweep(table: SweepTable, directory: Path) -> AsyncIterator[Tab]:
    page = directory / "index.html"
    page.write_text(sweep_page(table, HEADINGS, {}, "again"), encoding="utf-8")
    with trio.fail_after(LIMIT):
        async with open_tab(page.as_uri(), directory / "browser") as tab:
            yield tab


@pytest.mark.parametrize(
    ("seeds", "fields", "may_be_chance"),
    [(5, {"passed": False}, False), (2, {"passed": False}, True), (1, {"flaps": 1}, True)],
)
async def test_difference_is_chance_only_without_separate_intervals(
    tmp_path: Path, seeds: int, fields: dict[str, object], may_be_chance: bool
) -> None:
    """With five seeds, the pass rates are 0% to 43% and 57% to 100%. The sign test needs six."""
    async with open_sweep(table_of(run(**fields), run(), seeds=seeds), tmp_path) as tab:
        text = await tab.evaluate("document.body.innerText")
    assert ("may be due to chance" in text) == may_be_chance


@pytest.mark.parametrize(("slow_flaps", "has_line"), [(1, True), (9, False)])
async def test_caption_mentions_the_line_only_if_it_is_drawn(
    tmp_path: Path, slow_flaps: int, has_line: bool
) -> None:
    table = table_of(run(last=3.0, flaps=2), run(last=9.0, flaps=slow_flaps))
    async with open_sweep(table, tmp_path) as tab:
        caption = await tab.evaluate("document.querySelector('.tradeoff figcaption').textContent")
        lengths = await tab.evaluate(f"{VISIBLE % '.front'}.map((one) => one.getTotalLength())")
    assert ("line" in caption, any(lengths)) == (has_line, has_line)


async def test_labels_are_readable_at_every_width(tmp_path: Path) -> None:
    spread = Spread(4, 0.2, 0.4, (0.2,) * 10 + (0.4,) * 10)
    runs = [run(last=3.0 * n, flaps=5 - n, failure_spread=spread) for n in range(1, 5)]
    async with open_sweep(table_of(*runs), tmp_path) as tab:
        assert await tab.evaluate("document.querySelectorAll('.epidemic, .tradeoff').length") == 2
        for screen in (PHONE, PHONE | {"width": 600}, PHONE | {"width": 740}, LAPTOP):
            await tab.call("Emulation.setDeviceMetricsOverride", **screen)
            assert await tab.evaluate(SMALLEST_LABEL) >= 10, screen
            assert await tab.evaluate(f"{VISIBLE % '.tradeoff circle'}.length") == 4
            assert await tab.evaluate("document.documentElement.scrollWidth") <= screen["width"]
            assert await tab.overlapping(".tradeoff text", ".tradeoff text") == []
