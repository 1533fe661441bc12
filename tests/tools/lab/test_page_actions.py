"""User actions on the lab page."""

import math
from itertools import combinations, product
from pathlib import Path

import pytest
import trio

from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.report.reader import read_record
from swimnomad.tools.report.record import SeesLine
from swimnomad.tools.report.recorder import Recorder
from tests.tools.lab.page_support import (
    CLOCK_SECONDS,
    MIDDLE,
    SERVER_TIME,
    LabTab,
    button,
    circle,
    open_lab,
    select,
    views,
)
from tests.tools.lab.student import MENU, fill_in_settings, select_lesson

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium"), pytest.mark.real_clock]

LIMIT = 90.0
LOG = f"{select('#log')}.textContent"
LOG_TIMES = "[...document.querySelectorAll('#log time')].map((one) => parseFloat(one.textContent))"


async def press(lab: LabTab, label: str, name: str) -> None:
    """Stop the clock, and apply an action to one node."""
    await lab.advance(1)
    count = await lab.tab.evaluate("document.querySelectorAll('#history .link').length")
    await lab.click_node(name)
    await lab.click_button(label)
    await lab.tab.until(f"document.querySelectorAll('#history .link').length > {count}")


async def test_play_and_stop_control_the_clock(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            assert await lab.tab.evaluate(SERVER_TIME) == 0
            await lab.play()
            await lab.tab.until(f"{CLOCK_SECONDS} > 0")
            await lab.click_button("❚❚ Stop")
            await lab.reads("#play", "Play")
            stopped_at = await lab.tab.evaluate(SERVER_TIME)
            assert await lab.tab.evaluate(SERVER_TIME) == stopped_at > 0


async def test_log_shows_crash_and_recovery(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            # In about 1% of runs, gossip of the leave misses a peer. This start time is not one.
            await lab.advance(1)
            await press(lab, "Kill", "node-3")
            await lab.shows_node("node-3", "killed, alive to 4 peers")
            await lab.advance(30)
            await lab.shows_node("node-3", "killed, failed to 4 peers")
            await lab.reads("#state", "Marked failed: node-3")
            await lab.reads("#log", "suspects node-3")
            await lab.reads("#log", "all 4 peers have marked node-3 failed")
            assert "alive again" not in await lab.tab.evaluate(LOG)
            await press(lab, "Restart", "node-3")
            await lab.advance(30)
            await lab.reads("#log li", "all peers see node-3 alive again")

            await press(lab, "Leave", "node-4")
            for _ in range(10):
                await lab.advance(1)
            await lab.reads("#log", "marked node-4 left")
            times = await lab.tab.evaluate(LOG_TIMES)
            assert times == sorted(times, reverse=True)


async def test_partition_is_drawn_as_a_gap_until_it_heals(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(12, tmp_path) as lab:
            await lab.drag(select("#stage svg"), (0.6, 0.01), (0.99, 0.42))
            await lab.reads("#actions h2", "node-2 and node-3")
            await lab.click_node("node-8", shift=True)
            await lab.click_button("Partition")
            await lab.tab.until(select("#stage .gap"))
            places = {
                number: await lab.tab.evaluate(MIDDLE % circle(f"node-{number}"))
                for number in range(1, 13)
            }
            side = [places.pop(number) for number in (2, 3, 8)]
            spacing = min(math.dist(*pair) for pair in combinations(side, 2))
            assert max(math.dist(*pair) for pair in combinations(side, 2)) < 2.1 * spacing
            assert min(math.dist(*pair) for pair in product(side, places.values())) > 2 * spacing

            await lab.advance(60)
            await lab.shows_node("node-8", "partitioned, alive to 2 peers, failed to 9 peers")
            await lab.click_button("Heal all")
            await lab.tab.until(f"!{select('#stage .gap')}")
            await lab.reads("#log", "fault ends")
            await lab.advance(200)
            await lab.reads("#state", "No node is suspected.")
            await lab.reads("#log li", "alive again")


async def test_rewind_replays_the_same_events(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            await press(lab, "Kill", "node-2")
            await lab.advance(13)
            before = await lab.lines()
            await lab.reads("#log", "failed")

            # Three seconds after the kill, no suspicion can have timed out.
            await lab.click_button("↶ 10 s")
            await lab.tab.until(f"!{LOG}.includes('failed')")
            assert not any("failed" in line for line in await lab.lines())
            await lab.advance(10)
            end = max(line[0] for line in before)
            assert views(await lab.lines(), end) == views(before, end)


async def test_redo_replays_an_action_at_its_original_time(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            await lab.advance(1)
            await press(lab, "Pause", "node-2")
            ((paused_at, *_),) = [line for line in await lab.lines() if "paused" in line]
            await lab.click(select("#timeline .frame svg"))  # rewinds to about half the time
            await lab.reads("#history", "(undone)")
            await lab.click_button("Redo")
            await lab.reads("#history", "(planned)")
            await lab.play()
            await lab.shows_node("node-2", "paused")
            assert [line[0] for line in await lab.lines() if "paused" in line] == [paused_at]


async def test_settings_are_compared_and_applied_by_config_key(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            await press(lab, "Kill", "node-2")
            await lab.advance(25)
            await lab.shows_node("node-2", "failed to 4 peers")
            await lab.click_button("Settings")
            await lab.tab.until_shown("suspicion_mult")
            await fill_in_settings(lab, {"suspicion_mult": "many"})
            await lab.click_button("Apply")
            await lab.reads("#outcome [role=alert]", "suspicion_mult")
            await fill_in_settings(lab, {"suspicion_mult": 40})
            await lab.click_button("Compare")
            await lab.tab.until("document.querySelectorAll('#outcome .timeline svg').length === 2")
            await lab.click_button("Apply")
            await lab.shows_node("node-2", "suspect to 4 peers")
            await lab.click_button("Settings")
            await fill_in_settings(lab, {"product": "nomad"})
            await lab.click_button("Apply")
            await lab.reads("#sentences", "Ran Nomad (default settings)")


async def test_saved_session_replays_identically(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path / "browser") as lab:
            await press(lab, "Kill", "node-4")
            await press(lab, "Pause", "node-2")
            await lab.advance(25)
            await lab.click_button("Resume")
            await lab.shows_node("node-2", "running")
            await lab.advance(40)
            await lab.click_button("Save as scenario")
            await lab.reads(".save pre", "steps:")
            text = await lab.tab.evaluate(f"{select('.save pre')}.textContent")
            played = await lab.lines()
            summary = await lab.tab.evaluate(f"{select('#sentences')}.textContent")
            counts = await lab.tab.evaluate(f"{select('#counts')}.innerText")
    path = tmp_path / "my-lab.yaml"
    path.write_text(text)
    recorder = Recorder(tmp_path / "record.jsonl")
    result = run_scenario(load_scenario(path, "sim"), 1, RunOptions(on="sim", watched_by=recorder))
    assert result.passed, result
    facts = "".join(label + text for label, text in result.facts.items())
    assert " ".join(summary.split()) == result.headline + facts + " ".join(result.notes)
    assert result.flaps > 0
    assert [int(word) for word in counts.split() if word.isdigit()] == [
        0,  # No node is a suspect at the end.
        result.flaps,
        result.close_calls,
    ]
    end = played[-1][0]
    seen = [
        [line.time, line.observer, line.subject, line.seen]
        for line in read_record(recorder.path).lines
        if isinstance(line, SeesLine) and line.time <= end
    ]
    assert seen == [[at, *fields[:3]] for at, _, *fields in views(played, end)]


async def test_only_a_finished_scenario_can_be_downloaded(tmp_path: Path) -> None:
    is_disabled = f"{button('Download')}.disabled"
    with trio.fail_after(LIMIT):
        async with open_lab(3, tmp_path) as lab:
            await press(lab, "Kill", "node-1")
            # Click and check in one JavaScript task, before the server can respond.
            assert await lab.tab.evaluate(f"{button('Save as scenario')}.click(), {is_disabled}")
            await lab.tab.until(f"!{is_disabled}")
            await lab.click_button("Close")

            await lab.tab.evaluate("window.fetch = () => Promise.reject(new Error('offline'))")
            await lab.click_button("Save as scenario")
            await lab.reads(".save [role=status]", "Cannot save: offline")
            assert await lab.tab.evaluate(is_disabled)


async def test_discarding_unsaved_work_requires_confirmation(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(4, tmp_path / "browser") as lab:
            await press(lab, "Kill", "node-1")
            await select_lesson(lab, "crash")
            await lab.click_button("Cancel")
            assert await lab.tab.evaluate(f"{MENU}.value") == ""
            assert any("killed" in line for line in await lab.lines())
            await lab.click_button("Reset")
            await lab.click_button("Discard")
            await lab.shows_node("node-1", "running")

            await press(lab, "Kill", "node-2")
            await select_lesson(lab, "crash")
            await lab.click_button("Save first")
            await lab.tab.call("Browser.setDownloadBehavior", behavior="deny")
            await lab.click_button("Download")
            await lab.click_button("Close")
            await select_lesson(lab, "crash")  # already saved, so no confirmation
            await lab.reads("#lesson", "A crash")
            await select_lesson(lab, "")
            await lab.reads("#about", "4 simulated nodes")


async def test_node_can_be_selected_and_paused_by_keyboard(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            await lab.tab.evaluate("document.querySelector('[data-node][tabindex=\"0\"]').focus()")
            for key in ("ArrowRight", "Enter", "f"):
                for kind in ("keyDown", "keyUp"):
                    await lab.tab.call("Input.dispatchKeyEvent", type=kind, key=key)
            await lab.tab.until("document.activeElement.ariaLabel.startsWith('node-2: paused')")
