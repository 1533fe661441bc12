"""The lab page in Chromium, and helpers to drive it."""

import base64
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import httpx
import trio

from swimnomad.base.names import Address
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.lab.run import run_lab
from swimnomad.tools.lab.settings import plain_scenario
from tests.interop.browser import Tab, open_tab

BOX = """(() => {
  const { x, y, width, height } = %s.getBoundingClientRect();
  return [x, y, width, height];
})()"""
MIDDLE = """(() => {
  const { x, y, width, height } = %s.getBoundingClientRect();
  return [x + width / 2, y + height / 2];
})()"""
LINES = """(async () => {
  const { listen } = await import("/page/server.js");
  const found = [];
  for await (const event of listen("/api/events")) {
    if (event.type === "lines") found.push(...event.lines);
    if (event.type === "pace") return found;
  }
})()"""
SERVER_TIME = """(async () => {
  const { listen } = await import("/page/server.js");
  for await (const event of listen("/api/events")) if (event.type === "pace") return event.now;
})()"""
CLOCK_SECONDS = """[...document.getElementById("clock").textContent
  .matchAll(/([0-9.]+) (h|min|s)/g)]
  .reduce((sum, [, count, unit]) => sum + count * { h: 3600, min: 60, s: 1 }[unit], 0)"""
IS_VISIBLE = """((element) => {
  const { left, top, right, bottom, width, height } = element.getBoundingClientRect();
  if (!width || !height || left < 0 || top < 0 || right > innerWidth || bottom > innerHeight) {
    return false;
  }
  // Neither clipped by a scrolling panel nor covered by another one.
  const panel = element.closest("section");
  const points = [[left + width / 2, top + 2], [left + width / 2, bottom - 2]];
  return points.every((point) => document.elementFromPoint(...point).closest("section") === panel);
})"""
OVERFLOWING = """["html", "#side", "#timeline .frame", "#legend", "#sentences"].filter((name) => {
  const element = document.querySelector(name);
  return element.scrollHeight > element.clientHeight || element.scrollWidth > element.clientWidth;
})"""
SCREEN = (1400, 900)
SHIFT = 8


class LabTab:
    """A tab that shows the lab."""

    def __init__(self, tab: Tab) -> None:
        self.tab = tab

    async def resize(self, width: int, height: int) -> None:
        """Set the viewport size."""
        metrics = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 700}
        await self.tab.call("Emulation.setDeviceMetricsOverride", **metrics)
        await self.tab.evaluate(
            "new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))"
        )

    async def is_visible(self, selector: str) -> bool:
        """Return whether the element is entirely in the viewport, without scrolling."""
        return bool(await self.tab.evaluate(f"{IS_VISIBLE}({select(selector)})"))

    async def overflowing(self) -> list[str]:
        """Return the page elements that overflow, excluding lists."""
        return await self.tab.evaluate(OVERFLOWING)

    async def reads(self, selector: str, words: str) -> None:
        """Wait until the element contains this text."""
        await self.tab.until(f"{select(selector)}?.textContent.includes({json.dumps(words)})")

    async def shows_node(self, name: str, words: str) -> None:
        """Wait until a ring node's description contains this text."""
        await self.tab.until(f"{node(name)}?.ariaLabel.includes({json.dumps(words)})")

    async def advance(self, seconds: float) -> None:
        """Stop the clock, advance simulated time, and wait until the page has caught up."""
        await self.post("/api/pause", {"paused": True})
        await self.post("/api/step", {"seconds": seconds})
        await self.tab.until(f"{CLOCK_SECONDS} > {await self.tab.evaluate(SERVER_TIME)} - 0.06")

    async def play(self) -> None:
        """Start the clock."""
        await self.click_button("▶ Play")
        await self.reads("#play", "Stop")

    async def screenshot(self) -> bytes:
        """Return the viewport as PNG."""
        found = await self.tab.call("Page.captureScreenshot", format="png")
        return base64.b64decode(found["data"])

    async def point(self, kind: str, x: float, y: float, *, shift: bool = False) -> None:
        """Send `mousePressed`, `mouseMoved` or `mouseReleased` at a position."""
        buttons = 0 if kind == "mouseReleased" else 1
        more = {"button": "left", "buttons": buttons, "clickCount": 1}
        modifiers = SHIFT if shift else 0
        await self.tab.call(
            "Input.dispatchMouseEvent", type=kind, x=x, y=y, modifiers=modifiers, **more
        )

    async def click(self, element: str, *, shift: bool = False) -> None:
        """Click the centre of the element that a JavaScript expression returns."""
        await self.tab.evaluate(f"{element}.scrollIntoView({{ block: 'nearest' }})")
        x, y = await self.tab.evaluate(MIDDLE % element)
        await self.point("mousePressed", x, y, shift=shift)
        await self.point("mouseReleased", x, y, shift=shift)

    async def drag(
        self, element: str, start: tuple[float, float], end: tuple[float, float]
    ) -> None:
        """Drag a selection box; coordinates are fractions of the element's size."""
        await self.tab.evaluate(f"{element}.scrollIntoView({{ block: 'center' }})")
        x, y, width, height = await self.tab.evaluate(BOX % element)
        for kind, (across, down) in (
            ("mousePressed", start),
            ("mouseMoved", end),
            ("mouseReleased", end),
        ):
            await self.point(kind, x + across * width, y + down * height)

    async def click_node(self, name: str, *, shift: bool = False) -> None:
        """Select a node in the ring."""
        await self.click(circle(name), shift=shift)

    async def click_button(self, words: str) -> None:
        """Wait until the button with this label is enabled, and click it."""
        is_enabled = f"!{button(words)}.matches(':disabled, [aria-disabled=true]')"
        await self.tab.until(f"{button(words)} && {is_enabled}")
        await self.click(button(words))

    async def type_into(self, selector: str, text: str) -> None:
        """Click a text field and replace its text. The field keeps the focus."""
        await self.click(select(selector))
        await self.tab.evaluate(f"{select(selector)}.select()")
        await self.tab.call("Input.insertText", text=text)

    async def set_pace(self, pace: float) -> None:
        """Set the speed slider."""
        await self.post("/api/pace", {"pace": pace})

    async def post(self, path: str, value: object) -> None:
        """Send a POST request from the page."""
        module = 'import("/page/server.js")'
        await self.tab.evaluate(
            f"{module}.then(({{ tell }}) => tell({json.dumps(path)}, {json.dumps(value)}))"
        )

    async def lines(self) -> list[list[Any]]:
        """Return all record lines so far."""
        found: list[list[Any]] = await self.tab.evaluate(LINES)
        return found


def select(selector: str) -> str:
    """Return an expression for the first element that matches a CSS selector."""
    return f"document.querySelector({json.dumps(selector)})"


def node(name: str) -> str:
    """Return an expression for a node in the ring."""
    return f"document.querySelector('[data-node][aria-label^=\"{name}:\"]')"


def circle(name: str) -> str:
    """Return an expression for the circle of a node, without its label."""
    return f"{node(name)}.querySelector('.halo')"


def button(words: str) -> str:
    """Return an expression for the visible button with this label."""
    listed = "[...document.querySelectorAll('button')].filter((one) => one.checkVisibility())"
    return f"{listed}.find((one) => one.textContent === {json.dumps(words)})"


def views(lines: list[list[Any]], until: float) -> list[list[Any]]:
    """Return the member status changes up to a given time."""
    return [line for line in lines if line[1] == "sees" and line[0] <= until]


async def _stop_at_zero(url: httpx.URL) -> None:
    headers = {"X-Lab-Token": url.params["token"]}
    async with httpx.AsyncClient(headers=headers, timeout=None, trust_env=False) as client:
        for path, body in (("/api/pause", {"paused": True}), ("/api/back", {"to": 0})):
            (await client.post(url.join(path), json=body)).raise_for_status()


@asynccontextmanager
async def open_lab(
    nodes: int, folder: Path, *flags: str, scenario: Scenario | None = None
) -> AsyncIterator[LabTab]:
    """Start a simulated lab and open it in a tab, with the clock stopped at 0 s.

    With a running clock, the time of each action, and so the course of the simulation, would
    depend on how long the browser takes to start.
    """
    send, receive = trio.open_memory_channel[str](1)
    async with trio.open_nursery() as nursery:
        scenario = scenario or plain_scenario(nodes, None, "sim")
        place = Address("127.0.0.1", 0)
        nursery.start_soon(run_lab, scenario, "sim", 1, place, send.send)
        url = await receive.receive()
        await _stop_at_zero(httpx.URL(url))
        async with open_tab(url, folder, *flags) as tab:
            await tab.until(f"document.querySelectorAll('[data-node]').length === {nodes}")
            lab = LabTab(tab)
            # The last of the initial events.
            first = scenario.steps[0].planned_text().split()[0] if scenario.steps else "None."
            await lab.reads("#history", first)
            await lab.resize(*SCREEN)
            yield lab
            assert not tab.complaints
        nursery.cancel_scope.cancel()
