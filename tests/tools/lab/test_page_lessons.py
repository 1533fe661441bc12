"""Every lesson step in Chromium: the highlighted element must be visible."""

from __future__ import annotations

from pathlib import Path

import pytest
import trio

from swimnomad.tools.lab.lessons import Lesson, lessons
from tests.tools.lab.page_support import open_lab, select
from tests.tools.lab.student import reach

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium"), pytest.mark.real_clock]

LIMIT = 120.0
HIGHLIGHTED = "[...document.querySelectorAll('.highlighted')].map((one) => one.dataset.part)"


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
