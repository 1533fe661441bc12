"""What a reader does to the cluster with the mouse, and what the page then shows."""

from __future__ import annotations

from pathlib import Path

import pytest
import trio

from swimnomad.report.reader import read_record
from swimnomad.report.record import SeesLine
from swimnomad.report.recorder import Recorder
from swimnomad.scenario.loader import load_scenario
from swimnomad.scenario.run import run_scenario
from tests.lab.page_support import node, open_lab, views

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium")]

LIMIT = 90.0
WINDOW = "--window-size=1400,900"
STATE = "document.getElementById('state').textContent"
NEWS = "document.getElementById('news').textContent"
SAVED = "document.querySelector('.save[open] pre').textContent"
DEEDS = "document.getElementById('deeds').textContent"
DONE = "document.getElementById('done').textContent"
SETTING = "document.querySelector('[title=suspicion_mult] input')"
NOW = "parseFloat(document.getElementById('clock').textContent)"


async def test_a_killed_node_is_suspected_then_failed(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path, WINDOW) as lab:
            await lab.click_node("node-3")
            await lab.click_button("Kill")
            await lab.tab.until(f"{node('node-3')}.ariaLabel.includes('killed')")
            await lab.tab.until(f"{STATE}.includes('Suspected: node-3')")
            assert "suspects node-3" in await lab.tab.evaluate(NEWS)
            await lab.set_pace(20)
            await lab.tab.until(f"{node('node-3')}.ariaLabel.includes('failed to 4 others')")
            assert "all 4 others see node-3 as failed" in await lab.tab.evaluate(NEWS)


async def test_a_cluster_is_cut_in_two_and_healed(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(6, tmp_path, WINDOW) as lab:
            await lab.set_pace(20)
            await lab.drag("document.querySelector('#stage svg')", (0.6, 0.05), (0.95, 0.95))
            await lab.tab.until(f"{DEEDS}.includes('node-2 and node-3')")
            await lab.click_node("node-1", shift=True)
            await lab.click_button("Cut off")
            for name in ("node-1", "node-5"):
                label = f"{node(name)}.ariaLabel"
                await lab.tab.until(f"{label}.includes('failed to 3 others')")
            await lab.click_button("Heal everything")
            await lab.tab.until(f"{STATE} === 'Nobody is suspected.'")
            assert "alive to 5 others" in await lab.tab.evaluate(f"{node('node-1')}.ariaLabel")


async def test_ten_seconds_back_lead_to_the_same_again(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path, WINDOW) as lab:
            await lab.click_button("❚❚ Pause")
            await lab.click_button("▶ Play")  # it is paused, and the button says so
            await lab.post("/api/pause", {"paused": True})
            await lab.click_node("node-2")
            await lab.click_button("Kill")
            await lab.tab.until(f"{node('node-2')}.ariaLabel.includes('killed')")
            await lab.post("/api/step", {"seconds": 13})
            before = await lab.lines()
            assert any("failed" in line for line in before)
            await lab.tab.until(f"{NEWS}.includes('declares')")  # the page has come as far

            # Three seconds after its death the node cannot have been declared failed yet.
            await lab.click_button("↶ 10 s")
            await lab.tab.until(f"!{NEWS}.includes('declares')")
            assert not any("failed" in line for line in await lab.lines())
            await lab.post("/api/step", {"seconds": 10})
            end = max(line[0] for line in before)
            assert views(await lab.lines(), end) == views(before, end)


async def test_what_was_undone_is_done_again_at_its_time(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path, WINDOW) as lab:
            await lab.tab.until(f"{NOW} > 2")
            await lab.post("/api/pause", {"paused": True})
            await lab.click_node("node-2")
            await lab.click_button("Freeze")
            await lab.tab.until(f"{DONE}.includes('freeze node-2')")
            ((frozen_at, *_),) = [line for line in await lab.lines() if "paused" in line]
            await lab.click("document.querySelector('#timeline .frame svg')")  # half the time ago
            await lab.tab.until(f"{DONE}.includes('(undone)')")
            await lab.click_button("Do the undone ones again")
            await lab.tab.until(f"{DONE}.includes('(planned)')")
            await lab.click_button("▶ Play")
            await lab.tab.until(f"{node('node-2')}.ariaLabel.includes('paused')")
            assert [line[0] for line in await lab.lines() if "paused" in line] == [frozen_at]


async def test_the_story_is_played_again_with_other_settings(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path, WINDOW) as lab:
            await lab.click_node("node-2")
            await lab.click_button("Kill")
            await lab.set_pace(20)
            await lab.tab.until(f"{node('node-2')}.ariaLabel.includes('failed to 4 others')")
            await lab.post("/api/pause", {"paused": True})
            await lab.tab.evaluate(f"{SETTING}.value = 30")
            await lab.click_button("Play it again with these")
            await lab.tab.until("document.querySelectorAll('#outcome .timeline svg').length === 2")
            await lab.click_button("Go on with the other settings")
            await lab.tab.until(f"{SETTING}.value === '30'")
            await lab.tab.until(f"{node('node-2')}.ariaLabel.includes('suspect to 4 others')")


async def test_what_was_played_is_saved_and_runs_the_same(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path / "browser", WINDOW) as lab:
            await lab.click_node("node-4")
            await lab.click_button("Kill")
            await lab.set_pace(20)
            await lab.tab.until(f"{node('node-4')}.ariaLabel.includes('failed to 4 others')")
            await lab.post("/api/pause", {"paused": True})
            await lab.click_button("Save as scenario")
            await lab.tab.until(f"{SAVED}.includes('steps:')")
            text = await lab.tab.evaluate(SAVED)
            played = await lab.lines()
    path = tmp_path / "my-lab.yaml"
    path.write_text(text)
    recorder = Recorder(tmp_path / "record.jsonl")
    result = run_scenario(load_scenario(path, "sim"), 1, on="sim", watched_by=recorder)
    assert result.passed, result
    end = played[-1][0]
    seen = [
        [line.time, line.observer, line.subject, line.seen]
        for line in read_record(recorder.path).lines
        if isinstance(line, SeesLine) and line.time <= end
    ]
    assert seen == [[at, *fields[:3]] for at, _, *fields in views(played, end)]
