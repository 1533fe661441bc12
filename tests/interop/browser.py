"""Headless Chromium, controlled over the DevTools protocol."""

import json
import os
import subprocess
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any

import httpx
import trio
from trio_websocket import WebSocketConnection, open_websocket_url

ENDPOINT = b"DevTools listening on "

# Observe DOM changes instead of polling.
WAIT = """
new Promise((done) => {
  const holds = () => { %s };
  const look = () => holds() && (observer.disconnect(), done(true));
  const observer = new MutationObserver(look);
  observer.observe(document, {
    subtree: true, childList: true, characterData: true, attributes: true,
  });
  look();
})
"""
OVERLAPS = """((ones, others) => ones.filter((one) => others.some((other) => {
  const [a, b] = [one.getBoundingClientRect(), other.getBoundingClientRect()];
  const across = Math.min(a.right, b.right) - Math.max(a.left, b.left);
  const down = Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top);
  return one !== other && across > 0.5 && down > 0.5;
})).map((one) => one.textContent))(...%s.map((one) => [...document.querySelectorAll(one)]))"""
SMALLEST_LABEL = """Math.min(...[...document.querySelectorAll("svg text")]
  .filter((label) => label.ownerSVGElement.checkVisibility())
  .map((label) => {
    const { a, b } = label.getScreenCTM();
    return parseFloat(getComputedStyle(label).fontSize) * Math.hypot(a, b);
  }))"""
"""The font size in CSS pixels of the smallest label in any chart, after the chart's scaling."""
PHONE = {"width": 390, "height": 800, "deviceScaleFactor": 1, "mobile": True}
LAPTOP = {"width": 1280, "height": 800, "deviceScaleFactor": 1, "mobile": False}


class Tab:
    """One page of the browser."""

    def __init__(self, connection: WebSocketConnection) -> None:
        self._connection = connection
        self._last = 0
        self._is_loaded = False
        self.complaints: list[str] = []
        """Script exceptions and Content Security Policy violations."""
        self.failed_requests: list[str] = []
        """Requests that failed or got an error status; the browser's console lists them too."""

    async def call(self, method: str, **parameters: object) -> Any:
        """Send a DevTools command and return its result."""
        self._last += 1
        command = {"id": self._last, "method": method, "params": parameters}
        await self._connection.send_message(json.dumps(command))
        while True:
            message = await self._next_message()
            if message.get("id") == self._last:
                assert "error" not in message, message
                return message["result"]

    async def _next_message(self) -> dict[str, Any]:
        message: dict[str, Any] = json.loads(await self._connection.get_message())
        if "method" in message:
            self._note(message["method"], message["params"])
        return message

    def _note(self, event: str, details: dict[str, Any]) -> None:
        self._is_loaded |= event == "Page.loadEventFired"
        # HTTP error responses also produce log entries, but are not errors in the page.
        is_entry = event == "Log.entryAdded"
        if is_entry and details["entry"]["source"] == "network":
            self.failed_requests.append(json.dumps(details))
        elif is_entry or event == "Runtime.exceptionThrown":
            self.complaints.append(json.dumps(details))

    async def open(self, url: str) -> None:
        """Navigate to a URL."""
        for domain in ("Page", "Runtime", "Log"):
            await self.call(f"{domain}.enable")
        self._is_loaded = False
        await self.call("Page.navigate", url=url)
        while not self._is_loaded:  # Until then, expressions may run on the previous page.
            await self._next_message()

    async def evaluate(self, expression: str) -> Any:
        """Evaluate an expression on the page, awaiting promises."""
        found = await self.call(
            "Runtime.evaluate", expression=expression, awaitPromise=True, returnByValue=True
        )
        assert "exceptionDetails" not in found, found
        return found["result"].get("value")

    async def until(self, condition: str) -> None:
        """Wait until a JavaScript expression is true. The caller sets the deadline."""
        try:
            await self.evaluate(WAIT % f"return {condition}")
        except trio.Cancelled:
            print(f"cancelled while waiting for: {condition}")  # Not in the traceback.
            raise

    async def box(self, selector: str) -> dict[str, float]:
        """Return the bounding box of the first element that matches."""
        element = f"document.querySelector({json.dumps(selector)})"
        return dict(await self.evaluate(f"{element}.getBoundingClientRect().toJSON()"))

    async def overlapping(self, selector: str, others: str) -> list[str]:
        """Return the text of each element whose bounding box overlaps that of one of `others`."""
        return list(await self.evaluate(OVERLAPS % json.dumps([selector, others])))

    async def until_shown(self, text: str) -> None:
        """Wait until the page shows the given text."""
        await self.until(f"document.body?.innerText.includes({json.dumps(text)})")


@asynccontextmanager
async def open_tab(url: str, folder: Path, *flags: str) -> AsyncIterator[Tab]:
    """Run a new browser with one tab for the duration of the block; `flags` go to Chromium."""
    command = ["chromium", "--headless=new", "--disable-gpu", "--remote-debugging-port=0"]
    command += ["--no-first-run", f"--user-data-dir={folder}", *flags, "about:blank"]
    if os.geteuid() == 0:
        command.insert(1, "--no-sandbox")
    async with trio.open_nursery() as nursery:
        run = partial(trio.run_process, command, check=False, stderr=subprocess.PIPE)
        process: trio.Process = await nursery.start(partial(run, stdout=subprocess.DEVNULL))
        try:
            port = await _debugging_port(process)
            async with httpx.AsyncClient(trust_env=False) as client:
                listed = (await client.get(f"http://127.0.0.1:{port}/json/list")).json()
            page = next(one for one in listed if one["type"] == "page")
            address = page["webSocketDebuggerUrl"]
            async with open_websocket_url(address, max_message_size=1 << 24) as connection:
                tab = Tab(connection)
                await tab.open(url)
                yield tab
        finally:
            process.kill()


async def _debugging_port(process: trio.Process) -> int:
    assert process.stderr is not None
    said = b""
    while ENDPOINT not in said or b"\n" not in said.partition(ENDPOINT)[2]:
        more = await process.stderr.receive_some()
        assert more, said
        said += more
    return int(said.partition(ENDPOINT)[2].split(b":")[2].partition(b"/")[0])
