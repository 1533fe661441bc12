"""The lab in Chromium: double clicks, and the focus of the keyboard."""

import pytest
import trio

from tests.tools.lab.page_support import MIDDLE, button, open_lab, select

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium"), pytest.mark.real_clock]

LIMIT = 90.0
KEYS = {"Tab": (9, ""), "Enter": (13, "\r"), "Escape": (27, "")}
SHIFT = 8
IS_IN_SETTINGS = f"{select('#settings')}.contains(document.activeElement)"


async def press(lab, key, modifiers=0):
    code, text = KEYS[key]
    event = {"key": key, "windowsVirtualKeyCode": code, "modifiers": modifiers}
    await lab.tab.call("Input.dispatchKeyEvent", type="keyDown", text=text, **event)
    await lab.tab.call("Input.dispatchKeyEvent", type="keyUp", **event)


async def steps_of(lab):
    await lab.advance(1)
    return [line[3] for line in await lab.lines() if line[1] == "step"]


async def test_double_click_restarts_a_node_once(tmp_path):
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            await lab.click_node("node-2")
            await lab.click_button("Kill")
            await lab.shows_node("node-2", "killed")
            x, y = await lab.tab.evaluate(MIDDLE % button("Restart"))
            for count in (1, 2):
                for kind in ("mousePressed", "mouseReleased"):
                    click = {"x": x, "y": y, "button": "left", "clickCount": count}
                    await lab.tab.call("Input.dispatchMouseEvent", type=kind, **click)
            await lab.shows_node("node-2", "running")
            assert await steps_of(lab) == ["kill", "restart"]


async def test_button_keeps_the_focus_when_its_action_disables_it(tmp_path):
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            await lab.click_node("node-2")
            await lab.tab.evaluate(f"{button('Pause')}.focus()")
            await press(lab, "Enter")
            await lab.shows_node("node-2", "paused")
            await press(lab, "Enter")
            assert await steps_of(lab) == ["pause"]
            assert await lab.tab.evaluate("document.activeElement.textContent") == "Pause"
            await press(lab, "Tab")
            assert await lab.tab.evaluate("document.activeElement.textContent") == "Resume"


@pytest.mark.parametrize("modifiers", [0, SHIFT])
async def test_tab_stays_in_the_settings_until_escape_closes_them(tmp_path, modifiers):
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            await lab.click_button("Settings")
            for _ in range(30):
                assert await lab.tab.evaluate(IS_IN_SETTINGS)
                await press(lab, "Tab", modifiers)
            await press(lab, "Escape")
            assert await lab.tab.evaluate(f"{select('#settings')}.hidden")
            assert await lab.tab.evaluate("document.activeElement.textContent") == "Settings"
