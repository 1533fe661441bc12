"""Lab page layout at different viewport sizes."""

from __future__ import annotations

from pathlib import Path

import pytest
import trio

from tests.tools.lab.page_support import SCREEN, open_lab

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium")]

LIMIT = 90.0
SECONDS = 4
FRAMES = f"""new Promise((done) => {{
  let frames = 0;
  const begun = performance.now();
  const count = (now) => {{
    frames++;
    if (now - begun < {SECONDS * 1000}) requestAnimationFrame(count);
    else done(frames / ((now - begun) / 1000));
  }};
  requestAnimationFrame(count);
}})"""
FRAME_RATE_MIN = 10
"""Minimum frame rate while other tests load both cores; 60 fps on an idle machine."""
WINDOW_CONTENT = (1400, 760)
"""Viewport size of a 1400x900 browser window."""
PANELS = (
    *("#summary", "#actions", "#details", "#history", "#log"),
    *("#stage svg", "#matrix .frame svg", "#timeline .frame svg"),
)


@pytest.mark.parametrize("nodes", [5, 20, 100])
async def test_the_lab_fits_one_screen(tmp_path: Path, nodes: int) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(nodes, tmp_path) as lab:
            await lab.post("/api/do", {"step": {"kill": "node-2"}})
            await lab.post("/api/do", {"step": {"partition": {"side": ["node-3", "node-4"]}}})
            await lab.advance(20)
            await lab.click_node("node-1")
            await lab.reads("#details", "node-5")
            for size in (SCREEN, WINDOW_CONTENT):
                await lab.resize(*size)
                assert await lab.overflowing() == []
                assert [panel for panel in PANELS if not await lab.is_visible(panel)] == []


async def test_animation_stays_smooth_with_100_nodes(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(100, tmp_path) as lab:
            frames = await lab.tab.evaluate(FRAMES)
            print(f"{frames:.1f} frames per second")
            assert frames >= FRAME_RATE_MIN


async def test_no_horizontal_scrolling_on_mobile(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(20, tmp_path) as lab:
            await lab.resize(390, 800)
            await lab.click_node("node-7")
            await lab.reads("#details", "node-20")
            await lab.click_button("Settings")
            assert await lab.tab.evaluate("document.documentElement.scrollWidth") <= 390
