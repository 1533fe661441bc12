"""Whether the lab's page can be read: its order, its labels, and parts that must agree."""

from itertools import combinations
from pathlib import Path
from typing import Any

import pytest
import trio

from swimnomad.scenario.files.loader import load_text
from tests.scenario.gossip.runs import burst, converged, scenario_text
from tests.tools.lab.page_support import LabTab, open_lab, select

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium"), pytest.mark.real_clock]

LIMIT = 90.0
TABS_MAX = 5
DRAW = """(async (packets, at, isPaused, frames) => {
  const { Flights } = await import("/page/flights.js");
  const places = [{ x: 50, y: 100 }, { x: 450, y: 100 }, { x: 250, y: 300 }];
  const boxes = () => places.map(({ x, y }) => new DOMRect(x - 20, y - 20, 40, 40));
  const world = { on() {}, isPaused, pace: 1 };
  const flights = new Flights(world, { places, boxes, size: 20, width: 500 });
  const { brush } = flights;
  let drawn, path;
  brush.clearRect = () => (drawn = { heads: [], labels: [], nodes: boxes().map(edges) });
  const edges = ({ left, top, right, bottom }) => [left, top, right, bottom];
  brush.beginPath = () => (path = []);
  brush.moveTo = brush.lineTo = (x, y) => path.push([x, y]);
  brush.fill = () => drawn.heads.push(path);
  brush.fillText = (text, x, y) =>
    drawn.labels.push([x, y - 10, x + brush.measureText(text).width, y + 2]);
  flights.add(packets);
  for (let frame = 0; frame < frames; frame++) flights.draw(0.02, at);
  return drawn;
})(%r, %r, %d, %d)"""
"""Draws packets between three nodes, and returns the shapes of the last frame."""
PING = [1.0, 1.0003, 0, 1, "ping", "ping node-2 #7; suspect node-3 by node-1"]
ACK = [1.0003, 1.0006, 1, 0, "ack", "ack #7"]
LOG_OF_A_SLOW_STEP = """(async () => {
  const { EventLog } = await import("/page/event_log.js");
  const { World } = await import("/page/world.js");
  const [world, list] = [new World(), document.createElement("ol")];
  new EventLog(world, list);
  world.take({ type: "begin", world: 1, head: { backend: "sim" } });
  const effect = [[0, "node", 0, "a", "eu"], [5, "leads", null, 7, "eu"]];
  world.take({ type: "lines", now: 5, lines: effect });
  world.take({ type: "lines", now: 6, lines: [[5, "step", "one", "leave", "stop a", [0]]] });
  return [...list.querySelectorAll("span")].map((span) => span.textContent).reverse();
})()"""


async def draw(
    lab: LabTab, packets: list[Any], at: float, *, frames: int, is_paused: bool = True
) -> Any:
    return await lab.tab.evaluate(DRAW % (packets, at, is_paused, frames))


async def test_arrowheads_point_to_the_destination(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            for is_paused in (True, False):
                for packet, direction in ((PING, 1), (ACK, -1)):
                    drawn = await draw(lab, [packet], 1.001, frames=5, is_paused=is_paused)
                    [[tip, *base]] = drawn["heads"]
                    assert [(tip[0] - x) * direction > 0 for x, _ in base] == [True, True]


async def test_labels_stay_and_do_not_overlap_while_the_clock_is_stopped(tmp_path: Path) -> None:
    burst = [PING, ACK, [*PING[:4], "suspect", "suspect node-3"], [*PING[:3], 2, *PING[4:]]]
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            drawn = await draw(lab, burst, 1.0006, frames=500)
            assert len(drawn["labels"]) == len(burst)
            for one, other in combinations(drawn["labels"] + drawn["nodes"], 2):
                assert any(one[i] >= other[i + 2] or other[i] >= one[i + 2] for i in (0, 1))
            assert (await draw(lab, burst, 1.1, frames=1))["labels"] == []


async def test_cause_is_drawn_before_its_effect(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            # The ring changes at once after a step, so the packet must be there in the first frame.
            [[tip, *_]] = (await draw(lab, [PING], PING[1], frames=1))["heads"]
            assert tip[0] == pytest.approx(450 - 20)
            # A packet that arrives after the ack was sent is not its cause.
            later = [1.0, 1.0009, 2, 1, "ping", "ping node-2 #3"]
            drawn = await draw(lab, [PING, later, ACK], 1.0006, frames=30, is_paused=False)
            assert len(drawn["heads"]) == 2
            drawn = await draw(lab, [PING, ACK], 1.0006, frames=5, is_paused=False)
            assert len(drawn["heads"]) == 1
            assert await lab.tab.evaluate(LOG_OF_A_SLOW_STEP) == ["stop a", "there is no leader"]


async def test_summary_agrees_with_the_matrix_about_suspects(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            await lab.advance(2)
            await lab.post("/api/do", {"step": {"kill": "node-3"}})
            await lab.advance(3)
            await lab.reads("#matrix .told", "seen as suspect by all 4 peers")
            await lab.reads("#counts", "1 suspect")
            await lab.reads("#sentences", "list node-3 (killed) as alive or suspect")
            await lab.reads("#sentences", "no peer has marked node-3 failed")
            await lab.advance(30)
            await lab.reads("#counts", "0 suspects")
            await lab.reads("#log", "all 4 peers have marked node-3 failed")
            assert await lab.tab.evaluate(f"!{select('#log .bad')}"), "a kill is not an error"


async def test_ring_is_a_few_tabs_away(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            for _ in range(TABS_MAX):
                for kind in ("keyDown", "keyUp"):
                    await lab.tab.call(
                        "Input.dispatchKeyEvent", type=kind, key="Tab", windowsVirtualKeyCode=9
                    )
            assert await lab.tab.evaluate("document.activeElement.dataset.node") == "0"


async def test_timeline_charts_a_backlog_while_it_grows(tmp_path: Path) -> None:
    scenario = load_text(scenario_text(converged(4), burst(200)))
    with trio.fail_after(LIMIT):
        async with open_lab(4, tmp_path, scenario=scenario) as lab:
            await lab.advance(4)
            await lab.reads("#timeline .queues", "events200")
            await lab.reads("#sentences", "200 events were queued on node-1")
            await lab.reads("#sentences", "of 200 deploy events so far")
            assert await lab.overflowing() == []


async def test_terms_in_backticks_are_shown_as_code_and_never_as_markup(tmp_path: Path) -> None:
    scenario = load_text("cluster: {nodes: 3, raft: true, start: ready}")
    with trio.fail_after(LIMIT):
        async with open_lab(3, tmp_path, scenario=scenario) as lab:
            await lab.advance(10)
            await lab.reads("#sentences code", "at")
            assert "`" not in await lab.tab.evaluate(f"{select('#sentences')}.textContent")
            parts = await lab.tab.evaluate("""import("/page/draw.js").then(({ html, withCode }) =>
              html("p", {}, withCode("<b>1</b> `<i>` 2 ` 3")).innerHTML)""")
            assert parts == "&lt;b&gt;1&lt;/b&gt; <code>&lt;i&gt;</code> 2 ` 3"
