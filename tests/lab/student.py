"""Somebody who does what a lesson of the lab says, in a real browser."""

from __future__ import annotations

import json

from tests.lab.page_support import LabTab, node

CLOCK = "document.getElementById('clock').textContent"
SECONDS_SHOWN = f"""[...{CLOCK}.matchAll(/([0-9.]+) (h|min|s)/g)]
  .reduce((sum, [, count, unit]) => sum + count * {{ h: 3600, min: 60, s: 1 }}[unit], 0)"""
NOW = """(async () => {
  const { listen } = await import("/page/server.js");
  for await (const event of listen("/api/events")) if (event.type === "pace") return event.now;
})()"""
PANEL = "document.getElementById('lesson')"
COMPARED = "document.querySelectorAll('#outcome .timeline svg').length === 2"
CHOOSE = """(() => {
  const menu = document.querySelector("[aria-label=Lessons]");
  menu.value = %s;
  menu.dispatchEvent(new Event("change"));
})()"""
LIFEGUARD_OFF = """(() => {
  const inputs = [...document.querySelectorAll("#again label")];
  for (const label of inputs) {
    if (label.textContent.startsWith("Lifeguard")) label.querySelector("input").checked = false;
    if (label.textContent.startsWith("how much slower")) label.querySelector("input").value = 1;
  }
})()"""


class Student:
    """Somebody who does what a lesson says."""

    def __init__(self, lab: LabTab) -> None:
        self.lab = lab

    async def begins(self, name: str) -> None:
        """Choose a lesson; it waits until its text was read."""
        await self.lab.tab.evaluate(CHOOSE % json.dumps(name))
        await self.lab.tab.until(f"!{PANEL}.hidden && {CLOCK}.startsWith('0.000')")

    async def sees(self, name: str, *words: str) -> None:
        """Wait until a node of the ring is described in these words."""
        for one in words:
            await self.lab.tab.until(f"{node(name)}.ariaLabel.includes({json.dumps(one)})")

    async def reads(self, place: str, words: str) -> None:
        """Wait until this stands in a part of the page."""
        await self.lab.tab.until(f"{place}.includes({json.dumps(words)})")

    async def waits(self, seconds: float) -> None:
        """Let so much time of the cluster pass, and stop there."""
        await self.lab.post("/api/pause", {"paused": True})
        await self.lab.post("/api/step", {"seconds": seconds})
        # The page follows a moment later; until then a click would hit what it showed before.
        await self.lab.tab.until(f"{SECONDS_SHOWN} > {await self.lab.tab.evaluate(NOW)} - 0.2")

    async def presses(self, *buttons: str) -> None:
        """Click buttons, one after the other."""
        for words in buttons:
            await self.lab.click_button(words)

    async def turns_lifeguard_off(self) -> None:
        """Have the same played again without it, to be compared."""
        await self.lab.tab.evaluate(LIFEGUARD_OFF)
        await self.presses("Play it again with these")
        await self.lab.tab.until(COMPARED)
