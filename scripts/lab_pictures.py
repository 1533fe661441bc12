"""Write the images of docs/how-to/lab.md: screenshots of the lab in Chromium.

    python scripts/lab_pictures.py

The clusters are simulated and the clock is stopped, so every run gives the same states.
"""

from pathlib import Path
from tempfile import TemporaryDirectory

import trio  # noqa: TID251 - trio controls the browser
from report_images import FLAGS, FOLDER

from swimnomad.tools.lab.lessons import LessonStep, find_lesson
from tests.tools.lab.page_support import LabTab, open_lab
from tests.tools.lab.student import fill_in_settings, reach

LIMIT = 180.0
"""Seconds for all images."""
NODES = 20
TALL_SCREEN = (1400, 980)
"""A viewport with room for the settings and a whole comparison."""
FADE_OUT = 3.0
"""Seconds for earlier packets to leave the legend."""


def main() -> None:
    """Write all images."""
    FOLDER.mkdir(exist_ok=True)
    with TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        trio.run(_write_all, Path(directory))


async def _write_all(directory: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(NODES, directory, *FLAGS) as lab:
            await _inject_faults(lab)
            await _write(lab, "overview")

            await lab.post("/api/reset", {})
            await lab.reads("#history", "None")
            await _follow_lesson(lab, "partition", 4)
            await _write(lab, "lesson")

            step = await _follow_lesson(lab, "lifeguard", 4)
            await fill_in_settings(lab, step.settings or {})
            await lab.resize(*TALL_SCREEN)
            await lab.click_button("Compare")
            await lab.reads("#outcome", "New settings")
            await _write(lab, "compared")


async def _inject_faults(lab: LabTab) -> None:
    await lab.post("/api/back", {"to": 2})
    await lab.post("/api/do", {"step": {"kill": "node-7"}})
    await lab.advance(8)
    await lab.post("/api/do", {"step": {"partition": {"side": ["node-18", "node-19", "node-20"]}}})
    await lab.advance(14)
    await lab.click_node("node-19")


async def _follow_lesson(lab: LabTab, name: str, steps: int) -> LessonStep:
    lesson = find_lesson(name)
    for number in range(steps):
        await reach(lab, lesson, number)
    await lab.set_pace(1)
    return lesson.steps[steps - 1]


async def _write(lab: LabTab, name: str) -> None:
    await trio.sleep(FADE_OUT)
    image = await lab.screenshot()
    target = FOLDER / f"lab-{name}.png"
    target.write_bytes(image)
    print(f"{target.name}: {len(image)} bytes")


if __name__ == "__main__":
    main()
