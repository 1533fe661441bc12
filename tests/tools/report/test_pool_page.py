"""The report of a run on the model."""

from pathlib import Path

import pytest
import trio

from swimnomad.tools.report.page import make_page
from swimnomad.tools.report.record import VERSION, Header, PoolLine, RunRecord, decode_line
from tests.interop.browser import PHONE, SMALLEST_LABEL, open_tab
from tests.tools.report.page_reader import PageReader

HEADER = Header(VERSION, scenario="scale-in", backend="model", nodes=2000)
ROWS = """[...document.querySelectorAll("#failures tbody tr")]
  .map((row) => [...row.cells].map((cell) => cell.textContent))"""
HEIGHTS = """[...document.querySelectorAll("#failures figure")].map((figure) =>
  Math.max(...[...figure.querySelectorAll("path")].map((path) => path.getBBox().height)))"""


def sample(time: float, members: int, fewest: int, most: int) -> PoolLine:
    statuses = {"alive": 1800, "left": 200, "failed": round(members * most / 3600, 1)}
    return PoolLine(time, statuses, 0.0, {}, 5.0, 900, 1800, members, fewest, most)


@pytest.mark.live
@pytest.mark.needs("chromium")
async def test_page_shows_members_that_only_a_few_peers_list_as_failed(tmp_path: Path) -> None:
    samples = [(0, 0, 0, 0), (3, 12, 1, 1), (5, 150, 1, 9), (9, 197, 1, 7), (60, 187, 1, 6)]
    page = tmp_path / "report.html"
    record = RunRecord(HEADER, tuple(sample(*values) for values in samples))
    page.write_text(make_page(record), encoding="utf-8")
    with trio.fail_after(60):
        async with open_tab(page.as_uri(), tmp_path / "browser") as tab:
            assert await tab.evaluate(ROWS) == [
                ["First seen", "3 s", "12", "1 of 1,800 running nodes"],
                ["Most peers", "5 s", "150", "1 to 9 of 1,800 running nodes"],
                ["Most members", "9 s", "197", "1 to 7 of 1,800 running nodes"],
                ["End of the run", "60 s", "187", "1 to 6 of 1,800 running nodes"],
            ]
            assert [height > 50 for height in await tab.evaluate(HEIGHTS)] == [True, True]
            await tab.call("Emulation.setDeviceMetricsOverride", **PHONE)
            assert await tab.evaluate(SMALLEST_LABEL) >= 10
            assert await tab.evaluate("document.documentElement.scrollWidth") == PHONE["width"]


def test_earlier_record_has_its_charts_and_no_claim_about_failures() -> None:
    line = decode_line(b'[1.0,"pool",{"alive":3.0,"failed":1.0},0.0,{},2.0,190]')
    assert isinstance(line, PoolLine)
    assert line.failed_members is None
    page = PageReader(make_page(RunRecord(HEADER, (line,))))
    assert "Members by status" in page.text
    assert "listed as failed" not in page.text
