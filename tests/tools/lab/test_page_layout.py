"""Lab page layout at different viewport sizes."""

from pathlib import Path

import pytest
import trio

from tests.tools.lab.page_support import SCREEN, open_lab, select

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium"), pytest.mark.real_clock]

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
LAPTOP = (1280, 800)
LEGEND = """[...document.querySelectorAll("#legend span")]
  .filter((one) => one.checkVisibility()).map((one) => one.textContent).join(" ")"""
TEN_LINES = """document.getElementById("sentences").innerText = "A fact.\\n".repeat(10)"""
LINE_HEIGHT = """parseFloat(getComputedStyle(document.getElementById("sentences")).lineHeight)"""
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
            await lab.reads("#details", "Agent API: http://127.0.0.1:")
            for size in (SCREEN, WINDOW_CONTENT, LAPTOP):
                await lab.resize(*size)
                assert await lab.overflowing() == []
                assert [panel for panel in PANELS if not await lab.is_visible(panel)] == []


async def test_animation_stays_smooth_with_100_nodes(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(100, tmp_path) as lab:
            await lab.play()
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


async def test_lessons_are_offered_until_one_starts(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(20, tmp_path) as lab:
            await lab.resize(*LAPTOP)
            await lab.reads("#lessons", "5. ")
            assert await lab.is_visible("#lessons button:last-child")
            assert await lab.overflowing() == []
            await lab.click(select("#lessons button"))
            await lab.reads("#lesson", "A crash")
            assert not await lab.is_visible("#lessons")


async def test_long_summary_is_not_clipped(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(20, tmp_path) as lab:
            await lab.advance(5)
            await lab.click_node("node-1")
            await lab.reads("#details", "node-5")
            await lab.tab.evaluate(TEN_LINES)
            await lab.resize(*LAPTOP)
            height = (await lab.tab.box("#sentences"))["height"]
            assert height / await lab.tab.evaluate(LINE_HEIGHT) == pytest.approx(10, abs=0.1)
            assert await lab.overflowing() == []
            assert [one for one in ("#sentences", *PANELS) if not await lab.is_visible(one)] == []


@pytest.mark.parametrize("nodes", [20, 40])
async def test_matrix_labels_do_not_collide(tmp_path: Path, nodes: int) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(nodes, tmp_path) as lab:
            await lab.post("/api/do", {"step": {"kill": "node-8"}})
            await lab.advance(10)
            await lab.resize(*LAPTOP)
            await lab.reads("#matrix svg", "node-8")
            assert await lab.tab.overlapping("#matrix text", "#matrix text") == []


async def test_legend_lists_only_what_is_drawn(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            await lab.play()
            await lab.tab.until(f"{LEGEND}.startsWith('running alive ping ack')")
            await lab.post("/api/do", {"step": {"kill": "node-2"}})
            await lab.set_pace(10)  # Packets are hidden at this speed.
            await lab.tab.until(f"{LEGEND} === 'running killed alive failed'")


FITTED_NAMES = """import("/page/draw.js").then(({ fitName, textWidth }) =>
  [1, 2, 3].map((number) => fitName(`nomad-server-01-${number}`, 90))
    .filter((name) => textWidth(name) <= 90))"""
LEADER_EVENTS = """(async (backend) => {
  const { EventLog } = await import("/page/event_log.js");
  const { World } = await import("/page/world.js");
  const [world, list] = [new World(), document.createElement("ol")];
  new EventLog(world, list);
  world.take({ type: "begin", world: 1, head: { backend } });
  const nodes = [[0, "node", 0, "a", "eu"], [0, "node", 1, "b", "eu"]];
  const lines = [...nodes, [0.1, "leads", 0, 7, "eu"], [5, "leads", 1, 8, "eu"]];
  world.take({ type: "lines", now: 6, lines });
  return [...list.querySelectorAll("span")].map((span) => span.textContent).reverse();
})"""


async def test_truncated_names_keep_their_ends(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            names = await lab.tab.evaluate(FITTED_NAMES)
    assert [name[-4:] for name in names] == ["01-1", "01-2", "01-3"]


async def test_first_leader_of_real_agents_is_not_shown_as_an_election(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            real = await lab.tab.evaluate(f"{LEADER_EVENTS}('attach')")
            simulated = await lab.tab.evaluate(f"{LEADER_EVENTS}('sim')")
    assert real == ["a is the leader (term 7)", "b is elected leader (term 8)"]
    assert simulated[0] == "a is elected leader (term 7)"
