"""The report of `probe` in Chromium."""

import pytest
import trio

from swimnomad.tools.probe.presentation import probe_page
from tests.interop.browser import LAPTOP, open_tab

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium")]


@pytest.mark.parametrize("members", [5, 20])
def test_matrix_and_first_finding_are_on_the_first_screen(cluster, tmp_path, members):
    cluster.grow(members).cut(["n2"], ["n4"])
    cluster.tcp["n3"] = "timeout"
    page = tmp_path / "report.html"
    page.write_text(probe_page(cluster.probe(), cluster.observed), encoding="utf-8")

    async def check():
        with trio.fail_after(60):
            async with open_tab(page.as_uri(), tmp_path / "browser") as tab:
                await tab.call("Emulation.setDeviceMetricsOverride", **LAPTOP)
                for selector in (".matrix", ".finding h3"):
                    box = await tab.box(selector)
                    assert box["bottom"] <= LAPTOP["height"]
                    assert box["right"] <= LAPTOP["width"]
                assert await tab.overlapping(".finding", "aside") == []

    trio.run(check)
