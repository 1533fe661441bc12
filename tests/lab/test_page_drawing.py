"""How the lab's page looks: at each width, and while a hundred nodes gossip."""

from __future__ import annotations

from pathlib import Path

import pytest
import trio

from tests.lab.page_support import open_lab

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
ENOUGH = 10
"""Frames a second that must be reached even where other tests use both cores; alone it is 60."""


async def test_a_hundred_nodes_stay_smooth(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(100, tmp_path, "--window-size=1400,900") as lab:
            await trio.sleep(2)  # the page's first pictures
            frames = await lab.tab.evaluate(FRAMES)
            print(f"{frames:.1f} frames a second")
            assert frames >= ENOUGH


@pytest.mark.parametrize("width", [1400, 390])
async def test_nothing_scrolls_sideways(tmp_path: Path, width: int) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(20, tmp_path) as lab:
            metrics = {"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": width < 700}
            await lab.tab.call("Emulation.setDeviceMetricsOverride", **metrics)
            await lab.click_node("node-7")
            await lab.tab.until("document.getElementById('chosen').innerText.includes('node-20')")
            assert await lab.tab.evaluate("document.documentElement.scrollWidth") <= width


async def test_everything_can_be_done_with_keys(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            await lab.tab.evaluate("document.querySelector('[data-node][tabindex=\"0\"]').focus()")
            for key in ("ArrowRight", "Enter", "f"):
                for kind in ("keyDown", "keyUp"):
                    await lab.tab.call("Input.dispatchKeyEvent", type=kind, key=key)
            paused = "document.activeElement.ariaLabel.startsWith('node-2: paused')"
            await lab.tab.until(paused)
