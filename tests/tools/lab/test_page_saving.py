"""The dialog *Save as scenario* in Chromium."""

from pathlib import Path

import pytest
import trio

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario
from tests.tools.lab.page_support import SERVER_TIME, LabTab, open_lab

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium"), pytest.mark.real_clock]

LIMIT = 90.0
# Sets `downloaded` to a promise of the name and the text of the next download.
CATCH_DOWNLOAD = """void (window.downloaded = new Promise((done) => {
  let file;
  URL.createObjectURL = (blob) => ((file = blob), "blob:file");
  HTMLAnchorElement.prototype.click = async function () {
    done([this.download, await file.text()]);
  };
}))"""


async def download(lab: LabTab) -> tuple[str, str]:
    """Click Download once, and return the name and the text of the file."""
    await lab.tab.evaluate(CATCH_DOWNLOAD)
    await lab.click_button("Download")
    name, text = await lab.tab.evaluate("downloaded")
    return name, text


async def act_and_rewind(lab: LabTab) -> None:
    """Kill, partition and heal within 10 s, and undo all three."""
    for label, name in (("Kill", "node-2"), ("Partition", "node-3"), ("Heal all", "node-4")):
        await lab.advance(2)
        count = await lab.tab.evaluate("document.querySelectorAll('#history .link').length")
        await lab.click_node(name)
        await lab.click_button(label)
        await lab.tab.until(f"document.querySelectorAll('#history .link').length > {count}")
    await lab.click_button("↶ 10 s")
    await lab.reads("#history", "(undone)")


async def test_redone_actions_are_saved_before_the_clock_reaches_them(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            await act_and_rewind(lab)
            await lab.click_button("Redo")
            await lab.reads("#history", "(planned)")
            await lab.click_button("Save as scenario")
            _, text = await download(lab)
            assert await lab.tab.evaluate(SERVER_TIME) == 0
            await lab.click_button("Close")
            await lab.click_button("Reset")  # Everything is saved, so it does not ask.
            await lab.reads("#history", "None.")
    scenario = load_text(text)
    steps = [(step.at, step.word) for step in scenario.steps]
    assert steps == [(2, "kill"), (4, "partition"), (6, "heal")]
    assert run_scenario(scenario, 1, NO_JOURNAL).passed


async def test_file_without_the_undone_actions_does_not_count_as_saved(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            await act_and_rewind(lab)
            await lab.click_button("Save as scenario")
            await lab.tab.until_shown("The file omits 3 undone actions")
            _, text = await download(lab)
            assert load_text(text).steps == ()
            await lab.click_button("Close")
            await lab.click_button("Reset")
            await lab.tab.until_shown("Discard your changes?")


async def test_first_click_after_typing_a_name_downloads_the_file(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(3, tmp_path) as lab:
            await lab.click_button("Save as scenario")
            await lab.reads(".save pre", "name: my-lab")
            for title, expected in (("first try", "first-try.yaml"), ("--Übung", "Übung.yaml")):
                await lab.type_into(".save input", title)
                await lab.reads(".save code", f"swimnomad run {expected} --seed 1")
                name, text = await download(lab)
                assert (name, load_text(text).name) == (expected, title)
