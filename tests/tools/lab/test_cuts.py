"""The links that the lab draws as cut."""

import math
from pathlib import Path

import pytest
import trio

from swimnomad.scenario.files.loader import load_scenario
from swimnomad.tools.lab.cuts import Cut, Cuts
from swimnomad.tools.lab.sim_stage import SimStage
from tests.tools.lab.page_support import MIDDLE, circle, open_lab, select

ONE_WAY = "partition: {side: a, against: b, one-way: true, for: 30s}"


def scenario_with(directory: Path, *steps: str):
    path = directory / "cuts.yaml"
    path.write_text(f"cluster: {{zones: {{a: 2, b: 2, c: 1}}}}\nsteps: [{', '.join(steps)}]")
    return load_scenario(path, "sim")


def cuts_after(directory: Path, *steps: str) -> Cuts:
    stage = SimStage(scenario_with(directory, *steps), 1)
    stage.advance(1)
    return stage.cuts()


def test_one_way_partition_is_one_cut_that_leaves_the_third_zone_alone(tmp_path):
    cut = Cut(0, 1, is_one_way=True, text="cut from zone a to zone b")
    assert cuts_after(tmp_path, ONE_WAY) == Cuts([[0, 1], [2, 3], [4]], [cut], is_split=False)


@pytest.mark.parametrize(
    ("step", "texts", "is_split"),
    [
        ("partition: {side: b, against: a, one-way: true}", ["from zone b to zone a"], False),
        ("partition: {side: a, against: b}", ["between zone a and zone b"], False),
        ("partition: {side: c, one-way: true}", ["from zone c to 4 nodes"], False),
        ("partition: c", ["between 4 nodes and zone c"], True),
        ("block: {target: a-1, peers: b, direction: in}", ["from zone b to a-1"], False),
        ("block: {target: a-1, peers: b, direction: out}", ["from a-1 to zone b"], False),
        ("block: {target: a, peers: a}", ["within zone a"], False),
        ("block: {target: a-1, transport: udp}", [], False),
        ("loss: 50%", [], False),
    ],
)
def test_cuts_have_the_direction_of_their_step(tmp_path, step, texts, is_split):
    found = cuts_after(tmp_path, step)
    assert [cut.text.removeprefix("cut ") for cut in found.cuts] == texts
    assert found.is_split == is_split


def test_opposite_one_way_partitions_form_one_cut(tmp_path):
    found = cuts_after(tmp_path, ONE_WAY, "partition: {side: b, against: a, one-way: true}")
    assert found.cuts == [Cut(0, 1, is_one_way=False, text="cut between zone a and zone b")]


@pytest.mark.live
@pytest.mark.real_clock
@pytest.mark.needs("chromium")
async def test_page_draws_one_arrow_towards_the_receivers(tmp_path):
    with trio.fail_after(120):
        async with open_lab(5, tmp_path, scenario=scenario_with(tmp_path, ONE_WAY)) as lab:
            await lab.advance(5)
            await lab.reads("#cuts", "cut from zone a to zone b")
            count = "document.querySelectorAll('#stage :is(.cut, .gap)').length"
            assert await lab.tab.evaluate(count) == 1
            head = await lab.tab.evaluate(MIDDLE % select("#stage .heads"))
            distances = {
                name: math.dist(head, await lab.tab.evaluate(MIDDLE % circle(name)))
                for name in ("a-1", "a-2", "b-1", "b-2", "c-1")
            }
            assert set(sorted(distances, key=distances.get)[:2]) == {"b-1", "b-2"}
            await lab.advance(30)
            await lab.tab.until(f"{count} === 0")
