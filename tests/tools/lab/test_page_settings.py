"""The lab's settings panel in Chromium: the form shows the values with which a replay runs."""

import json
from pathlib import Path

import pytest
import trio

from swimnomad.scenario.spec.quantities import SEED_MAX
from tests.tools.lab.page_support import LabTab, open_lab, select
from tests.tools.lab.student import fill_in_settings

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium"), pytest.mark.real_clock]

LIMIT = 90.0
PARTS = ("lha_probe", "lha_suspicion", "buddy")
# A field's value is no part of the DOM, so no MutationObserver would see it change.
FIELD_SHOWS = """new Promise(function look(done) {
  const field = %s;
  const flag = field?.indeterminate ? null : field?.checked;
  if ((field?.type === "checkbox" ? flag : field?.value) === %s) done();
  else requestAnimationFrame(() => look(done));
})"""
CHANGED = """[...document.querySelectorAll("#changed tbody tr")]
  .map((row) => [...row.cells].map((cell) => cell.textContent))"""
LANES = """[...document.querySelectorAll("#outcome .timeline")].map((timeline) =>
  [...timeline.querySelectorAll(".lane .name")]
    .map((name) => [name.textContent, Math.round(name.getBoundingClientRect().top)]))"""
IS_CLEARED = f"!{select('#outcome')}.firstChild"


def field(name: str) -> str:
    return f"[data-part='setting {name}'] :is(input, select)"


async def shows(lab: LabTab, **values: str | bool | None) -> None:
    """Wait until the fields have these values. None stands for a partly ticked checkbox."""
    for name, value in values.items():
        await lab.tab.evaluate(FIELD_SHOWS % (select(field(name)), json.dumps(value)))


async def compare(lab: LabTab) -> dict[str, tuple[str, str]]:
    """Press Compare, and return both values of each setting that it names as changed."""
    await lab.click_button("Compare")
    await lab.tab.until(select("#changed"))
    return {name: (before, after) for name, before, after in await lab.tab.evaluate(CHANGED)}


async def test_form_follows_the_profile_and_the_product(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            await lab.advance(5)
            await lab.click_button("Settings")
            await fill_in_settings(lab, {"gossip_nodes": 7, "profile": "wan"})
            await shows(lab, probe_interval="5s", gossip_nodes="7")
            changed = await compare(lab)
            assert changed["profile"] == ("local", "wan")
            assert changed["probe_interval"] == ("1s", "5s")

            # The current run's value is an override of the new profile.
            await lab.type_into(field("probe_interval"), "1s")
            assert "probe_interval" not in await compare(lab)
            await fill_in_settings(lab, {"probe_interval": ""})
            await shows(lab, probe_interval="5s")

            await fill_in_settings(lab, {"product": "tempo"})
            await shows(lab, profile="lan", gossip_nodes="2")
            assert not await lab.tab.evaluate(f"Boolean({select(field('probe_interval'))})")
            await fill_in_settings(lab, {"product": "swimnomad"})
            await shows(lab, profile="local", probe_interval="1s", gossip_nodes="3")
            assert await compare(lab) == {}
            await lab.reads("#changed", "No setting differs.")


async def test_lifeguard_and_its_parts_follow_each_other(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            await lab.click_button("Settings")
            await lab.click(select(field("lifeguard")))
            await shows(lab, **dict.fromkeys(PARTS, False))
            assert await compare(lab) == dict.fromkeys(PARTS, ("on", "off"))
            await lab.click(select(field("buddy")))
            await shows(lab, lifeguard=None, buddy=True, lha_probe=False)

            await fill_in_settings(lab, {"lha_probe": False})
            await lab.click_button("Apply")
            await lab.tab.until(f"{select('#settings')}.hidden")
            await lab.click_button("Settings")
            await lab.click(select(field("lifeguard")))
            await shows(lab, lifeguard=True, **dict.fromkeys(PARTS, True))
            assert await compare(lab) == dict.fromkeys(PARTS[:2], ("off", "on"))


async def test_comparison_and_error_disappear_when_they_are_outdated(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            await lab.click_button("Settings")
            await compare(lab)
            await lab.type_into(field("suspicion_mult"), "<b>x</b>")
            assert await lab.tab.evaluate(IS_CLEARED)
            await lab.click_button("Compare")
            await lab.reads("#outcome [role=alert]", "<b>x</b>")
            await lab.type_into(field("suspicion_mult"), "9")
            assert await lab.tab.evaluate(IS_CLEARED)
            assert await compare(lab) == {"suspicion_mult": ("3", "9")}
            await lab.post("/api/do", {"step": {"kill": "node-2"}})
            await lab.tab.until(IS_CLEARED)


async def test_form_accepts_the_same_seeds_as_run(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(3, tmp_path) as lab:
            await lab.click_button("Settings")
            for text in ("-3", "x", "1.5", str(SEED_MAX + 1)):
                await lab.type_into(field("seed"), text)
                await lab.click_button("Apply")
                refusal = f"seed: expected a whole number from 0 to {SEED_MAX}, got '{text}'"
                await lab.reads("#outcome [role=alert]", refusal)
            await lab.type_into(field("seed"), str(SEED_MAX))
            await lab.click_button("Apply")
            await lab.tab.until(f"{select('#settings')}.hidden")
            await lab.click_button("Save as scenario")
            await lab.reads(".save code", f"--seed {SEED_MAX}")


async def test_compared_timelines_have_the_same_rows(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_lab(20, tmp_path) as lab:
            await lab.resize(1280, 800)
            loss = {"target": "node-20", "direction": "in", "rate": "80%", "transport": "both"}
            await lab.post("/api/do", {"step": {"loss": loss}})
            await lab.advance(20)
            await lab.click_button("Settings")
            await fill_in_settings(lab, {"lifeguard": False, "seed": 2})
            await compare(lab)
            current, new = await lab.tab.evaluate(LANES)
            assert current == new
            assert 1 < len(current) < 20
            await lab.click(select("#outcome .tools button:last-child"))
            current, new = await lab.tab.evaluate(LANES)
            assert (current, len(current)) == (new, 20)
