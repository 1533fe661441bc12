"""A simulation's notebook output, in a real browser."""

import pytest
import trio

from swimnomad import Simulation
from tests.interop.browser import WAIT, open_tab

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium")]
SAME_PROCESS = "--disable-features=IsolateSandboxedIframes"
"""Keeps the iframe in the page's process, where the DevTools connection can reach it."""


async def test_the_timeline_is_drawn_inside_the_frame(tmp_path):
    sim = Simulation(4, start="converged")
    sim.kill("node-3", after=1)
    sim.run(15)
    page = tmp_path / "notebook.html"
    page.write_text(sim._repr_html_(), encoding="utf-8")
    with trio.fail_after(60):
        async with open_tab(page.as_uri(), tmp_path / "profile", SAME_PROCESS) as tab:
            (child,) = (await tab.call("Page.getFrameTree"))["frameTree"]["childFrames"]
            world = await tab.call("Page.createIsolatedWorld", frameId=child["frame"]["id"])
            drawn = WAIT % "return document.body?.dataset.state"
            found = await tab.call(
                "Runtime.evaluate",
                expression=f"{drawn}.then(() => document.querySelector('#timeline').textContent)",
                contextId=world["executionContextId"],
                awaitPromise=True,
            )
    assert "3 failed" in found["result"]["value"]
    assert not tab.complaints
