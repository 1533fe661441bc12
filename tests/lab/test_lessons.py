"""Each lesson in a real browser: do what it says, and see what it promises."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import trio

from tests.lab.page_support import open_lab
from tests.lab.student import Student

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium")]

LIMIT = 120.0
WINDOW = "--window-size=1400,900"
STATE = "document.getElementById('state').textContent"
NEWS = "document.getElementById('news').textContent"
DETAILS = "document.getElementById('chosen').innerText"
SEES = "document.getElementById('sees').innerText"
LEADERS = (
    "[...document.querySelectorAll('[data-node]')]"
    ".filter((node) => node.ariaLabel.includes(': running, leads'))"
)
INCARNATION_RISEN = """[...document.querySelectorAll("#chosen tbody tr")]
  .some((row) => row.cells[0].textContent === "node-3" && row.cells[2].textContent === "2")"""


@asynccontextmanager
async def begin(name: str, folder: Path) -> AsyncIterator[Student]:
    """A student who has chosen a lesson."""
    with trio.fail_after(LIMIT):
        async with open_lab(3, folder, WINDOW) as lab:
            student = Student(lab)
            await student.begins(name)
            yield student


async def test_crash(tmp_path: Path) -> None:
    async with begin("crash", tmp_path) as student:
        await student.presses("▶ Play")
        await student.sees("node-5", "killed, alive to 4 others")
        await student.sees("node-5", "killed, suspect to 4 others")
        await student.sees("node-5", "killed, failed to 4 others")
        await student.reads(NEWS, "all 4 others see node-5 as failed")
        await student.presses("↶ 10 s")
        await student.sees("node-5", "killed, alive to 4 others")
        await student.sees("node-5", "killed, failed to 4 others")
        await student.lab.click_node("node-5")
        await student.presses("Restart")
        await student.sees("node-5", "running, alive to 4 others")


async def test_refuted(tmp_path: Path) -> None:
    async with begin("refuted", tmp_path) as student:
        await student.lab.click_node("node-1")
        await student.waits(4.5)
        await student.sees("node-3", "paused, suspect to 4 others")
        await student.reads(DETAILS, "suspects node-3")
        await student.reads(DETAILS, "failed in")
        await student.waits(2.5)
        await student.sees("node-3", "running, alive to 4 others")
        await student.lab.tab.until(INCARNATION_RISEN)
        await student.lab.click_node("node-3")
        await student.presses("Freeze")
        await student.waits(30)
        await student.sees("node-3", "paused, failed to 4 others")
        await student.presses("Resume")
        await student.waits(5)
        await student.sees("node-3", "running, alive to 4 others")


async def test_lifeguard(tmp_path: Path) -> None:
    async with begin("lifeguard", tmp_path) as student:
        await student.waits(40)
        views = [line for line in await student.lab.lines() if line[1] == "sees"]
        assert "suspect" in {line[4] for line in views}
        assert "failed" not in {line[4] for line in views}
        await student.turns_lifeguard_off()
        await student.presses("Go on with the other settings")
        await student.reads(SEES, "(running) is seen as failed by node-20")


async def test_partition(tmp_path: Path) -> None:
    async with begin("partition", tmp_path) as student:
        await student.waits(35)
        for few in ("few-1", "few-2", "few-3"):
            await student.sees(few, "partitioned, alive to 2 others, failed to 7 others")
        await student.sees("many-1", "running, alive to 6 others, failed to 3 others")
        await student.waits(56)
        await student.reads(STATE, "Nobody is suspected.")
        for name in ("many-1", "many-2"):
            await student.lab.click_node(name, shift=True)
        await student.presses("Cut off")
        await student.waits(60)
        await student.sees("many-1", "failed to 8 others")
        await student.presses("Heal everything")
        await student.waits(60)
        await student.reads(STATE, "Nobody is suspected.")


async def test_leader(tmp_path: Path) -> None:
    async with begin("leader", tmp_path) as student:
        await student.waits(5)
        await student.sees("node-1", "running, leads")
        await student.waits(4)
        await student.sees("node-1", "killed")
        await student.lab.tab.until(f"{LEADERS}.length === 1")
        await student.waits(3)
        await student.sees("node-1", "failed to 4 others")
        await student.waits(28)
        await student.reads(STATE, "Nobody is suspected.")
        for _ in range(3):
            await student.lab.tab.until(f"{LEADERS}.length === 1")
            await student.lab.click(f"{LEADERS}[0].querySelector('circle')")
            await student.presses("Kill")
            await student.waits(5)
        await student.lab.tab.until(f"{LEADERS}.length === 0")
        await student.presses("Restart")
        await student.waits(10)
        await student.lab.tab.until(f"{LEADERS}.length === 1")
