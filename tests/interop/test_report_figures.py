"""In a real browser, a report shows the numbers of its run's JSON."""

import gzip
import json
import re
from collections import Counter
from pathlib import Path

import pytest
import trio
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st

from swimnomad.scenario.expect.flap_text import fault_noun
from swimnomad.scenario.spec.units import show_seconds
from tests.interop.browser import Tab, open_tab
from tests.interop.test_report_page import CLOSE_CALLS, LIMIT, open_page_of, text_of
from tests.scenario.gossip.runs import burst, converged, scenario_text
from tests.scenario.verdicts.scenarios import scenarios, with_units
from tests.tools.report.records import CLOSE_CALL_CAUSE, NO_NOTABLE_GAP, write_run

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium")]

NODES_OVERLAP = """
cluster: {nodes: 3, product: consul, start: converged}
steps:
  - {at: 1s, replace: {target: node-1, overlap: 5s}}
duration: 30s
"""
PARTITIONED_LEADER = """
cluster: {nodes: 3, product: consul, raft: true, start: ready}
steps:
  - {at: 2s, partition: {side: leader, for: 20s}}
duration: 25s
"""
COUNTS = {
    "Flaps": "flaps",
    "False positives": "false_positives",
    "Close calls": "close_calls",
    "Leader changes": "leader_changes",
    "Failed members at the end": "failed_members",
    "Write outages": "write_outage_count",
    "Lost events": "events_lost",
    "Replayed events": "events_replayed",
}
TIMES = {
    "Longest without a leader": "leaderless_s",
    "Longest write outage": "write_outage_s",
    "Write outages in total": "write_outage_total_s",
    "Tag spread": "tag_spread_s",
}
SHOW_ALL = "document.querySelectorAll('.wide > button').forEach((one) => one.click())"
ROWS = """[...document.querySelectorAll("%s")].map((row) =>
  [...row.children].map((cell) => cell.textContent))"""
TEXTS = "[...document.querySelectorAll('%s')].map((one) => one.textContent)"
WRITES = st.fixed_dictionaries({"rate": st.sampled_from([1, 2, 10]), "for": st.just(40)})


def generated(count: int) -> list[tuple[str, int]]:
    """Return scenarios with their seeds. Those with Raft also have a `write` step."""
    found = []

    @settings(
        max_examples=count,
        phases=[Phase.generate],
        database=None,
        suppress_health_check=list(HealthCheck),
    )
    @given(scenarios(), WRITES, st.integers(1, 10**6))
    def collect(document, write, seed):
        if document["cluster"].get("raft"):
            document = document | {"steps": [{"at": 0.5, "write": write}, *document["steps"]]}
        found.append((with_units(document), seed))

    collect()
    return found


async def assert_figures(tab: Tab, result: dict) -> None:
    assert (await text_of(tab, "#facts")).startswith(f"{result['nodes']} nodes ")
    assert await text_of(tab, "#summary .headline") == result["headline"]
    if result["checks"]:
        status = "PASS" if result["passed"] else "UNKNOWN" if result["unknown"] else "FAIL"
        assert (await text_of(tab, "#outcome")).startswith(status)
    shown = dict(await tab.evaluate(ROWS % "#figures dl > div"))
    is_deep = result["queue_peak"] >= 16
    assert shown.pop("Deepest queue", None) == (f"{result['queue_peak']:,}" if is_deep else None)
    fraction = result["leaves_taken_for_crashes"]
    percentage = None if fraction is None else f"{100 * fraction:.3g}%"
    assert shown.pop("Leaves taken for crashes", None) == percentage
    assert {label: text.removeprefix("at least ") for label, text in shown.items()} == {
        label: show(result[field])
        for fields, show in ((COUNTS, "{:,}".format), (TIMES, show_seconds))
        for label, field in fields.items()
        if result[field] is not None
    }
    if (detection := result["detection"])["count"]:
        median, slowest = show_seconds(detection["p50_s"]), show_seconds(detection["max_s"])
        assert f"peer took {median}, and the slowest {slowest}" in await text_of(tab, "#curves")


async def assert_flaps(tab: Tab, result: dict) -> None:
    rows = await tab.evaluate(ROWS % "#flaps tbody tr")
    episodes = sorted(result["flap_episodes"], key=lambda flap: flap["across_partition"])
    for (node, start, length, observers, first, _), flap in zip(rows, episodes, strict=True):
        assert (node, first) == (flap["node"], flap["first_observer"])
        assert float(start.removesuffix(" s")) == pytest.approx(flap["start_s"], abs=0.01)
        end = flap["end_s"]
        assert length == ("until the end" if end is None else show_seconds(end - flap["start_s"]))
        assert observers.startswith(f"{flap['observers']} of {flap['peers']} ")
    assert len(await tab.evaluate(TEXTS % "#timeline .flap")) == result["flaps"]


async def assert_close_calls(tab: Tab, result: dict) -> None:
    assert await tab.evaluate(CLOSE_CALLS) == result["close_calls"]
    if call := result["closest_call"]:
        rows = await tab.evaluate(ROWS % "#calls tbody tr")
        number, unit = rows[0][5].split()
        left = float(number) / {"s": 1, "ms": 1000}[unit]
        assert left == pytest.approx(call["left_s"], rel=0.006, abs=0.001)
        noun = fault_noun(call["fault"], "no direct cause")
        assert any(row[0] == call["member"] and noun in row[6] for row in rows)


async def assert_outages(tab: Tab, result: dict) -> None:
    periods, outages = result["leaderless_periods"], result["notable_write_outages"]
    lengths = [show_seconds(period["length_s"]) for period in periods]
    assert len(await tab.evaluate(TEXTS % "#timeline .leaderless")) == len(lengths)
    labels = " ".join(await tab.evaluate(TEXTS % "#timeline .leaderless + text"))
    assert set(re.findall(r"[\d.]+ m?s", labels)) <= set(lengths)
    rows = await tab.evaluate(ROWS % "#periods tbody tr")
    assert [row[1] for row in rows] == [show_seconds(outage["outage_s"]) for outage in outages]
    assert len(await tab.evaluate(TEXTS % "#timeline .outage")) == bool(outages)
    if result["write_outages"]:
        text = await text_of(tab, "#operations .wide > p")
        assert show_seconds(result["write_outage_s"]) in text
        assert ("No write succeeded" in text) == bool(outages)
        rows = await tab.evaluate(ROWS % "#operations tbody tr")
        totals = (sum(int(row[column]) for row in rows) for column in (2, 3, 4))
        assert "{} ok, {} failed, {} indeterminate".format(*totals) in " ".join(result["summary"])


async def assert_pages_match(runs: list[tuple[str, int]], folder: Path) -> Counter[str]:
    """Compare the page of each run with its JSON; return how many runs had each field set."""
    covered = Counter()
    async with open_tab("about:blank", folder / "browser", "--window-size=1400,900") as tab:
        for number, (text, seed) in enumerate(runs):
            print(f"seed {seed}: {text}")  # Shown if the test fails.
            record = folder / f"{number}.jsonl"
            result = json.loads(write_run(record, text, seed).to_json())
            covered.update(field for field, value in result.items() if value)
            with trio.fail_after(LIMIT):
                await open_page_of(tab, record)
                await tab.evaluate(SHOW_ALL)
                for compare in (assert_figures, assert_flaps, assert_close_calls, assert_outages):
                    await compare(tab, result)
        assert not tab.complaints
    return covered


@pytest.mark.parametrize("count", [8, pytest.param(100, marks=pytest.mark.long)])
async def test_pages_of_generated_scenarios_show_the_json(tmp_path: Path, count: int) -> None:
    covered = await assert_pages_match(generated(count), tmp_path)
    if count >= 100:
        assert {"flaps", "close_calls", "notable_write_outages", "leaderless_s"} <= covered.keys()


async def test_pages_of_hard_cases_show_the_json(tmp_path: Path) -> None:
    texts = NO_NOTABLE_GAP, CLOSE_CALL_CAUSE, NODES_OVERLAP, PARTITIONED_LEADER
    covered = await assert_pages_match(
        [(text, seed) for text in texts for seed in (1, 2)], tmp_path
    )
    assert {"close_calls", "notable_write_outages", "leaderless_s"} <= covered.keys()


async def test_timeline_charts_only_deep_queues(tmp_path: Path) -> None:
    deep, shallow = (scenario_text(converged(4), burst(count), seconds=20) for count in (200, 5))
    covered = await assert_pages_match([(deep, 1), (shallow, 1)], tmp_path)
    assert covered["user_events"] == 2
    async with open_tab("about:blank", tmp_path / "browser-2") as tab:
        with trio.fail_after(LIMIT):
            await open_page_of(tab, tmp_path / "0.jsonl")
            labels = await tab.evaluate(TEXTS % "#timeline .queues text")
            assert labels == ["deepest queue:", "events", "200", "0"]
            await open_page_of(tab, tmp_path / "1.jsonl")
            assert await tab.evaluate(TEXTS % "#timeline .queues") == []


async def test_records_of_all_releases_are_drawn(tmp_path: Path) -> None:
    async with open_tab("about:blank", tmp_path / "browser") as tab:
        for file in (Path(__file__).parents[1] / "released").glob("*/record.jsonl.gz"):
            data = gzip.decompress(file.read_bytes())
            result = json.loads(data.splitlines()[-1])["result"]
            record = tmp_path / f"{file.parent.name}.jsonl"
            record.write_bytes(data)
            with trio.fail_after(LIMIT):
                await open_page_of(tab, record)
                assert await tab.evaluate(CLOSE_CALLS) == result["close_calls"], file
        assert not tab.complaints
