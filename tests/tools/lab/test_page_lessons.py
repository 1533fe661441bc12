"""Every lesson step in Chromium: the highlighted element must be visible."""

from pathlib import Path

import pytest
import trio

from swimnomad.tools.lab.lessons import Lesson, find_lesson, lessons
from tests.tools.lab.page_support import LabTab, open_lab, select
from tests.tools.lab.student import fill_in_settings, reach

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium"), pytest.mark.real_clock]

LIMIT = 120.0
HIGHLIGHTED = "[...document.querySelectorAll('.highlighted')].map((one) => one.dataset.part)"
LAPTOP = (1280, 800)
AXIS_IS_VISIBLE = """(() => {
  const frame = document.querySelector("#timeline .frame");
  const labels = [...frame.querySelectorAll(".tick")];
  const { top, bottom } = frame.getBoundingClientRect();
  const boxes = labels.map((label) => label.getBoundingClientRect());
  return boxes.length > 1 && boxes.every((box) => box.top >= top && box.bottom <= bottom);
})()"""


async def follow(lab: LabTab, name: str, steps: int) -> Lesson:
    """Start a lesson, and follow it up to a step, counted from 1."""
    lesson = find_lesson(name)
    for number in range(steps):
        await reach(lab, lesson, number)
    return lesson


@pytest.mark.parametrize("lesson", lessons(), ids=lambda lesson: lesson.name)
async def test_each_step_highlights_something_visible(lesson: Lesson, tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(3, tmp_path) as lab:
            for number, step in enumerate(lesson.steps):
                await reach(lab, lesson, number)
                assert sorted(await lab.tab.evaluate(HIGHLIGHTED)) == sorted(step.highlight)
                for part in step.highlight:
                    assert await lab.is_visible(f"[data-part='{part}']"), (number + 1, part)
                assert await lab.is_visible("#lesson"), number + 1
                assert await lab.overflowing() == [], number + 1
                if "details" in step.highlight:
                    await lab.tab.until(select("#details tbody tr"))
                    assert await lab.is_visible("#details tbody tr"), number + 1


async def test_lesson_on_partitions_starts_with_a_whole_ring(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(3, tmp_path) as lab:
            lesson = await follow(lab, "partition", 1)
            await lab.reads("#history li", "(planned)")
            assert not await lab.tab.evaluate(f"Boolean({select('#stage .gap')})")
            await reach(lab, lesson, 1)
            await lab.tab.until(select("#stage .gap"))


@pytest.mark.parametrize(
    ("name", "node", "label", "action"),
    [
        ("partition", "few-1", "Heal all", "end all faults"),
        ("crash", "node-5", "Restart", "restart node-5"),
    ],
)
async def test_lesson_notices_an_action_that_prevents_its_next_step(
    tmp_path: Path, name: str, node: str, label: str, action: str
) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(3, tmp_path) as lab:
            lesson = await follow(lab, name, 2)
            await lab.click_node(node)
            await lab.click_button(label)
            await lab.reads("#lesson-notice", f"This action is not part of the lesson: {action}")
            await lab.play()
            await lab.click_button("Return to the lesson")
            await lab.reads("#history", "(undone)")
            await lab.tab.until(f"!{select('#lesson-notice')}.textContent")
            await reach(lab, lesson, 2)


async def test_lesson_on_lifeguard_continues_only_without_lifeguard(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(3, tmp_path) as lab:
            lesson = await follow(lab, "lifeguard", 4)
            await lab.click_button("Apply")
            await lab.reads("#lesson-notice", "Nothing has changed. The lesson needs lha_probe off")
            await lab.reads("#lesson", "4 of 5")
            await fill_in_settings(lab, {"lifeguard": False})
            await lab.click_button("Apply")
            await lab.reads("#lesson-notice", "The lesson needs awareness_max_multiplier 1.")
            await lab.reads("#lesson", "4 of 5")
            await fill_in_settings(lab, {"awareness_max_multiplier": 1})
            await lab.click_button("Apply")
            await lab.reads("#lesson-text", lesson.steps[4].text)


async def test_axis_of_the_timeline_is_visible_on_a_laptop(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(3, tmp_path) as lab:
            await lab.resize(*LAPTOP)
            lesson = await follow(lab, "partition", 4)
            for number in (4, 5):
                await reach(lab, lesson, number)
                await lab.reads("#timeline", "end the fault")
                assert await lab.tab.evaluate(AXIS_IS_VISIBLE), number + 1
            # In a lower window, the lanes scroll behind the axis.
            await lab.resize(1280, 680)
            assert "#timeline .frame" in await lab.overflowing()
            assert await lab.tab.evaluate(AXIS_IS_VISIBLE)
