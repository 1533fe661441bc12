"""The lab in Chromium, with rings, updates, products without Serf and the user's figures."""

from pathlib import Path

import pytest
import trio

from swimnomad.base.user_code import code_permission
from swimnomad.scenario.files.loader import load_scenario, load_text
from tests.interop.test_report_lanes import FIGURE, ROWS, TEXTS, TWO_INGESTERS
from tests.tools.lab.page_support import open_lab, select
from tests.tools.lab.student import fill_in_settings

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium"), pytest.mark.real_clock]

LIMIT = 90.0
BURST = """
cluster: {product: memberlist, nodes: 5, start: converged}
steps:
  - {at: 1s, broadcast: {count: 1200, size: 500B, target: node-1}}
expect:
  - {delivered: 50%, within: 5s}
"""
PARTITION = Path(__file__).parents[3] / "scenarios" / "partition-heal.yaml"


async def compare(lab, **settings):
    """Press Compare, and return both values of each figure."""
    await lab.click_button("Settings")
    await fill_in_settings(lab, settings)
    await lab.click_button("Compare")
    await lab.tab.until(select("#changed"))
    return {title: values for title, *values in await lab.tab.evaluate(ROWS % "#outcome")}


async def test_ring_has_its_lanes_in_the_timeline_and_in_a_comparison(tmp_path):
    with trio.fail_after(LIMIT):
        async with open_lab(6, tmp_path, scenario=load_text(TWO_INGESTERS)) as lab:
            await lab.advance(125)
            for words in ("ring writes", "no quorum", "node-2 is unhealthy"):
                await lab.reads("#timeline .frame", words)
            figures = await compare(lab, gossip_nodes=4)
            assert figures["Unhealthy entries"] == ["2", "2"]
            lanes = await lab.tab.evaluate(TEXTS % "#outcome .periods .name")
            assert lanes == 2 * ["ring writes", "ring reads", "ring entries"]


async def test_own_figure_is_in_the_summary_and_in_a_comparison(tmp_path):
    (tmp_path / "mine.py").write_text(FIGURE)
    (tmp_path / "own.yaml").write_text(
        "modules: [mine.py]\ncluster: {nodes: 4, start: converged}\nsteps: [{at: 1s, kill: node-2}]"
    )
    with code_permission(is_allowed=True):
        scenario = load_scenario(tmp_path / "own.yaml")
    with trio.fail_after(LIMIT):
        async with open_lab(4, tmp_path / "browser", scenario=scenario) as lab:
            await lab.advance(12)
            await lab.reads("#sentences", "changes 6")
            assert (await compare(lab, suspicion_mult=30))["changes"] == ["6", "3"]


async def test_node_without_serf_shows_its_updates_and_no_lamport_time(tmp_path):
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path, scenario=load_text(BURST)) as lab:
            await lab.advance(2)
            await lab.click_node("node-1")
            await lab.reads("#details", "1,200 updates queued")
            assert "Lamport" not in await lab.tab.evaluate(f"{select('#details')}.textContent")
            assert "Serf" not in await lab.tab.evaluate(f"{select('#legend')}.textContent")


async def test_comparison_has_the_deliveries_and_one_scale_for_both_queues(tmp_path):
    stream = BURST.replace("count: 1200", "rate: 40, for: 10s")
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path, scenario=load_text(stream)) as lab:
            await lab.advance(20)
            figures = await compare(lab, gossip_interval="10ms")
            assert figures["Check 1: delivered"][1] == "PASS"
            slow, fast = figures["Updates to half"]
            assert slow != fast != "–"
            top, zero, *other = await lab.tab.evaluate(TEXTS % "#outcome .queues .tick")
            assert other == [top, zero]


async def test_product_that_cannot_send_an_earlier_update_is_refused(tmp_path):
    with trio.fail_after(LIMIT):
        async with open_lab(5, tmp_path) as lab:
            await lab.post("/api/do", {"step": {"broadcast": {"size": "400B"}}})
            await lab.advance(2)
            await lab.click_button("Settings")
            await fill_in_settings(lab, {"product": "consul"})
            await lab.click_button("Apply")
            await lab.reads("#outcome", "cannot replay send 1 update of 400 bytes: Consul limits")


async def test_healed_partition_is_no_rejoin_but_a_restart_is(tmp_path):
    with trio.fail_after(LIMIT):
        async with open_lab(4, tmp_path) as lab:
            await lab.post("/api/do", {"step": {"partition": {"side": "node-1", "for": "40s"}}})
            await lab.advance(120)
            await lab.reads("#log", "corrects its entry in a peer's list")
            assert "rejoins" not in await lab.tab.evaluate(f"{select('#log')}.textContent")
            await lab.post("/api/do", {"step": {"kill": {"target": "node-2", "for": "20s"}}})
            await lab.advance(30)
            await lab.reads("#log", "node-2 rejoins with incarnation")


async def test_saved_file_names_the_steps_that_have_not_run(tmp_path):
    scenario = load_scenario(PARTITION)
    with trio.fail_after(LIMIT):
        async with open_lab(scenario.cluster.size, tmp_path, scenario=scenario) as lab:
            await lab.advance(10)
            await lab.click_button("Save as scenario")
            await lab.reads("dialog.save", "Steps that have not run are not saved.")
            await lab.reads("dialog.save pre", 'had not run yet: end the fault "cut"')
