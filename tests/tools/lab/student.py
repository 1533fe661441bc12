"""Follows a lesson of the lab in Chromium."""

import json

from swimnomad.tools.lab.lessons import Lesson, LessonStep
from tests.tools.lab.page_support import LabTab, select

MENU = select("[aria-label=Lessons]")
FAST = 1000


async def select_lesson(lab: LabTab, name: str) -> None:
    """Select an entry of the lesson menu; the empty name is free play."""
    await lab.tab.evaluate(
        f"{MENU}.value = {json.dumps(name)}; {MENU}.dispatchEvent(new Event('change'))"
    )


async def reach(lab: LabTab, lesson: Lesson, number: int) -> None:
    """Advance to a step from the previous one, using only the highlighted controls."""
    if number == 0:
        await select_lesson(lab, lesson.name)
    else:
        await _follow(lab, lesson.steps[number - 1])
        await lab.set_pace(FAST)
    await lab.reads("#lesson-text", lesson.steps[number].text)
    await lab.reads("#play", "Play")


async def fill_in_settings(lab: LabTab, settings: dict[str, object]) -> None:
    """Enter values in the settings panel."""
    for name, value in settings.items():
        field = select(f"[data-part='setting {name}'] :is(input, select)")
        attribute = "checked" if isinstance(value, bool) else "value"
        await lab.tab.evaluate(
            f"{field}.{attribute} = {json.dumps(value)};"
            f"for (const kind of ['input', 'change']) {field}.dispatchEvent(new Event(kind))"
        )
    # A response that changes the fields moves the buttons, so a click could miss.
    await lab.tab.until(f"!{select('.fields[aria-busy=true]')}")


async def _follow(lab: LabTab, step: LessonStep) -> None:
    if step.request is None:
        await lab.click_button("Continue")
    else:
        await fill_in_settings(lab, step.settings or {})
        await lab.click(select("button.highlighted"))
    # Wait for the click's request, so that the speed change cannot overtake it.
    text = f"{select('#lesson-text')}.textContent"
    await lab.tab.until(f"{text} !== {json.dumps(step.text)} || {select('#lesson.is-running')}")
