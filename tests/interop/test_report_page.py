"""The HTML report of a run, in a real browser."""

import gzip
from pathlib import Path

import pytest
import trio

from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.steps import STEPS
from swimnomad.tools.report.page import write_page
from swimnomad.tools.report.reader import read_record
from swimnomad.tools.report.recorder import Recorder
from tests.interop.browser import Tab, open_tab
from tests.tools.report.records import (
    write_crowd,
    write_followed,
    write_frozen_leader,
    write_unknown,
)

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium")]

LIMIT = 60.0
DRAWN = "document.body?.dataset.state"
SCENARIOS = Path(__file__).parents[2] / "scenarios"
STORIES = {
    "cascading-pause": {
        "#timeline": ["paused", "7 suspect", "7 failed"],
        "#flaps": ["node-4", "while paused"],
    },
    "cleanup": {"#timeline": ["2 suspect", "2 failed", "2 left"]},
    "gc-pause": {"#flaps": ["node-3", "9 of 9 peers", "while paused"]},
    "intent-overflow": {"#timeline": ["8 quiet nodes are collapsed"]},
    "junk-flood": {"#errors": ["node-1: "], "#faults": ["no flap or close call"]},
    "kill-one": {
        "#timeline": ["killed", "4 suspect", "4 failed"],
        "#messages": ["ping node-5 #", ", lost", "indirect-ping node-5", "suspects node-5"],
    },
    "leader-frozen": {
        "#timeline": ["node-4, term 2", "node-1, term 3", "1.32 s", "4 suspect"],
        "#operations": ["No write succeeded for 1.45 s", "write 182 162 0 20"],
    },
    "one-lossy-node": {"#timeline": ["node-100 packet loss", "99 quiet nodes are collapsed"]},
    "partition-heal": {
        "#timeline": ["few-1 recovered in 9.01 s partitioned"],
        "#faults": ["10 nodes marked failed", "alive in all member lists 9.01 s after"],
        "#flaps": ["No node flapped", "across a partition: 10"],
        "#sees": ["many-7 (running) is seen as failed by few-1, few-2 and few-3"],
    },
    "slow-leave": {
        "#calls": ["on node-4, starting at"],
        "#faults": ["33%", "close calls, no node marked failed"],
        "#timeline": ["added latency + packet loss", "6 left"],
    },
    "slow-reader": {"#timeline": ["node-5 starved"], "#flaps": ["node-5", "during CPU starvation"]},
    "tcp-blocked": {"#faults": ["alive in all member lists 61.1 s"]},
    "three-servers": {"#messages": ["nack #"], "#curves": ["health score stayed at 0"]},
    "udp-blocked": {"#warnings": ["over TCP but UDP probes failed"]},
    "two-clusters-labels": {"#sees": ["a-1 (running) is unknown to b-1, b-2 and b-3"]},
}
"""Report phrases that the built-in scenario descriptions refer to."""
CLOSE_CALLS = """document.querySelector("#calls .wide > button")?.click();
[...document.querySelectorAll("#calls td:nth-child(4)")]
  .reduce((sum, cell) => sum + Number(cell.textContent), 0)"""
"""The total of the close calls table."""

LEADERLESS = "[...document.querySelectorAll('.leaderless + text')].map((one) => one.textContent)"
LANES = """Object.fromEntries([...document.querySelectorAll("#timeline .lane")].map((lane) => [
  lane.querySelector(".name").textContent,
  [...lane.querySelectorAll(".condition, .instant")].map((one) => one.textContent || "instant"),
]))"""
"""The labels of the faults on each lane."""
FAULT_LABELS = {
    "partition: {side: NODE, for: 9s}": "partitioned",
    "block: {target: NODE, transport: tcp}": "blocked",
    "stall: {target: NODE, for: 9s}": "network stall",
    "loss: {target: NODE}": "packet loss",
    "latency: {target: NODE, delay: 1ms}": "added latency",
    "duplicate: {target: NODE}": "duplicate packets",
    "reorder: {target: NODE}": "reordered packets",
    "corrupt: {target: NODE}": "corrupt packets",
    "flood: {target: NODE, rate: 1}": "packet flood",
    "starve: {target: NODE, delay: 1ms}": "starved",
    "skew: {target: NODE, rate: 1.1}": "clock skew",
    "disk: {target: NODE, crash: lose}": "disk fault",
    "api-fault: {target: NODE, status: 500}": "API fault",
    "conflict: NODE": "name conflict",
    "pause: NODE": "paused",
    "kill: NODE": "killed",
    "announce: NODE": "instant",
    "transfer-leadership: NODE": "instant",
    "remove-peer: NODE": "instant",
    "force-leave: NODE": "instant",
    "prune: NODE": "instant",
    "leave: NODE": "left",
}
NOT_FAULTS = {"start", "join", "restart", "resume", "heal", "event", "query", "key-rotate", "tags"}
NOT_FAULTS |= {"write", "repeat", "rolling", "rollout", "churn", "replace", "await-raft", "recover"}
NOT_FAULTS |= {"broadcast", "run"}
"""Steps that do not inject a fault directly."""
RELEASED = Path(__file__).parents[1] / "released" / "2" / "record.jsonl.gz"
EVIL = '</script><img src="x" onerror="document.title = 1">'


async def text_of(tab: Tab, selector: str) -> str:
    """Return the visible text of an element, without line breaks."""
    found = await tab.evaluate(f"document.querySelector({selector!r}).innerText")
    return " ".join(found.split())


def record_of(name: str, folder: Path, text: str = "") -> Path:
    """Simulate a built-in scenario, or the one in `text`, and return its record."""
    path = folder / f"{name}.jsonl"
    file = (folder if text else SCENARIOS) / f"{name}.yaml"
    if text:
        file.write_text(text)
    scenario = load_scenario(file, "sim")
    run_scenario(scenario, 1, RunOptions(on="sim", has_journal=False, watched_by=Recorder(path)))
    return path


async def open_page_of(tab: Tab, record: Path) -> None:
    """Open a record's report page, and wait until it is rendered."""
    page = record.with_suffix(".html")
    write_page(record, page)
    await tab.open(page.as_uri())
    await tab.until(DRAWN)
    assert await tab.evaluate(DRAWN) == "drawn", tab.complaints


async def test_report_shows_an_unknown_check(tmp_path: Path) -> None:
    write_unknown(record := tmp_path / "unknown.jsonl")
    with trio.fail_after(LIMIT):
        async with open_tab("about:blank", tmp_path / "browser") as tab:
            await open_page_of(tab, record)
            assert await text_of(tab, "#outcome") == "UNKNOWN 1 of 2 checks unknown: converged"
            assert "converged UNKNOWN" in await text_of(tab, "#checks tbody tr")
            mark = "document.querySelector('#timeline .check.unknown').textContent"
            assert await tab.evaluate(mark) == "?"


async def test_report_shows_paused_leader(tmp_path: Path) -> None:
    record = tmp_path / "in-time.jsonl"
    write_frozen_leader(record, EVIL)
    with trio.fail_after(LIMIT):
        async with open_tab("about:blank", tmp_path / "browser", "--window-size=1400,900") as tab:
            await open_page_of(tab, record)
            assert await text_of(tab, "h1") == EVIL
            assert await tab.evaluate("document.images.length") == 0
            assert "node-1 (paused for 3 s)" in await text_of(tab, "#summary")
            assert "freeze node-1 for 3 s" in await text_of(tab, "#timeline")
            assert await tab.evaluate(LEADERLESS) == ["no leader for 1.5 s"]
            call = await text_of(tab, "#calls tbody tr")
            for told in ("node-1", "node-3 4 3", "700 ms", "a pause on node-1, starting at 5 s"):
                assert told in call
            assert "node-1 (paused)" in await text_of(tab, "#sees")
            messages = await text_of(tab, "#messages")
            for told in ("indirect-ping node-1 #17", "nack #17", "ping node-1 #4, lost"):
                assert told in messages
            assert "ping node-5 #9" not in messages  # unrelated to node-1

            # The slider and its buttons set the time that all charts show.
            await tab.evaluate("document.getElementById('before').click()")
            assert "node-5 is elected in term 3" in await text_of(tab, ".moment")
            await tab.until("document.querySelector('#sees').innerText.includes('At 6.50 s')")
            zoom = "dispatchEvent(new KeyboardEvent('keydown', { key: '+', bubbles: true }))"
            await tab.evaluate(f"document.body.{zoom}")
            assert await tab.evaluate("moment.max - moment.min") == 5

            metrics = {"width": 390, "height": 800, "deviceScaleFactor": 1, "mobile": True}
            await tab.call("Emulation.setDeviceMetricsOverride", **metrics)
            await open_page_of(tab, record_of("leader-frozen", tmp_path))
            assert await tab.evaluate("document.documentElement.scrollWidth") == 390
            timeline = await text_of(tab, "#timeline")
            for told in ("pause node-4", "s left"):
                assert told in timeline
            call = await text_of(tab, "#calls tbody tr")
            for told in ("node-4", "a pause on node-4"):
                assert told in call
            assert "all 4 peers" in await text_of(tab, "#sees")
            assert "suspects node-4" in await text_of(tab, "#messages")
            assert not tab.complaints


async def test_reports_match_scenario_descriptions(tmp_path: Path) -> None:
    records = {name: record_of(name, tmp_path) for name in STORIES}
    with trio.fail_after(LIMIT) as timeout:
        async with open_tab("about:blank", tmp_path / "browser", "--window-size=1400,900") as tab:
            for name, story in STORIES.items():
                timeout.relative_deadline = LIMIT  # The limit applies to each page.
                record = records[name]
                await open_page_of(tab, record)
                result = read_record(record).ending.result
                assert await tab.evaluate(CLOSE_CALLS) == result["close_calls"], name
                assert await text_of(tab, "#summary .headline") == result["headline"]
                facts = " ".join(f"{label} {text}" for label, text in result["facts"].items())
                assert await text_of(tab, "#summary dl") == facts
                assert await text_of(tab, "#summary .faint") == " ".join(result["notes"])
                dots = await tab.evaluate("document.querySelectorAll('#timeline .flap').length")
                assert dots == result["flaps"], name
                for part, phrases in story.items():
                    text = await text_of(tab, part)
                    for told in phrases:
                        assert told in text, name
                assert await tab.evaluate("document.body.scrollWidth <= innerWidth"), name
            assert not tab.complaints


async def test_large_timeline_keeps_the_most_affected_nodes(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_tab("about:blank", tmp_path / "browser", "--window-size=1400,900") as tab:
            # Nodes with an injected fault take priority over nodes that only changed status.
            write_crowd(tmp_path / "crowd.jsonl")
            await open_page_of(tab, tmp_path / "crowd.jsonl")
            timeline = await text_of(tab, "#timeline")
            assert "node-77" in timeline
            assert "60 less affected nodes are collapsed" in timeline

            # A fault with many targets must not crowd out all suspected nodes.
            write_crowd(tmp_path / "crowd.jsonl", lossy=50)
            await open_page_of(tab, tmp_path / "crowd.jsonl")
            lanes = await tab.evaluate(LANES)
            assert {"node-1", *(f"node-{number}" for number in range(51, 101))} <= lanes.keys()
            assert not tab.complaints


async def test_every_fault_is_drawn_on_its_nodes_lane(tmp_path: Path) -> None:
    assert {step.partition(":")[0] for step in FAULT_LABELS} == STEPS.keys() - NOT_FAULTS
    nodes = {step: f"node-{number}" for number, step in enumerate(FAULT_LABELS, 1)}
    steps = "".join(f"  - {step.replace('NODE', node)}\n" for step, node in nodes.items())
    text = f"cluster: {{nodes: 24, raft: true}}\nduration: 9s\nexpect: [leader: ]\nsteps:\n{steps}"
    record = record_of("faults", tmp_path, text)
    with trio.fail_after(LIMIT):
        async with open_tab("about:blank", tmp_path / "browser", "--window-size=1400,900") as tab:
            await open_page_of(tab, record)
            lanes = await tab.evaluate(LANES)
            for step, node in nodes.items():
                assert FAULT_LABELS[step] in lanes[node], step
            assert not tab.complaints


@pytest.mark.usefixtures("python_with_httpx")
async def test_tool_is_no_observer_and_no_member(tmp_path: Path) -> None:
    scenario = load_scenario(SCENARIOS.parent / "examples" / "watcher" / "as-a-node.yaml")
    record = tmp_path / "tool.jsonl"
    run_scenario(scenario, 1, RunOptions(allow_commands=True, watched_by=Recorder(record)))
    with trio.fail_after(LIMIT):
        async with open_tab("about:blank", tmp_path / "browser") as tab:
            await open_page_of(tab, record)
            names = "[...document.querySelectorAll('#sees svg text')].map((one) => one.textContent)"
            assert await tab.evaluate(names) == ["s1", "s2", "s3"] * 2
            assert not tab.complaints


async def test_faults_end_when_healed_and_their_targets_stay_visible(tmp_path: Path) -> None:
    text = """
cluster: {nodes: 60, start: converged}
steps:
  - {at: 1s, duplicate: {target: "node-[1-4]?", for: 30s}, id: early}
  - {at: 1s, reorder: {target: "node-5?"}}
  - {at: 1s, latency: {delay: 1ms}}
  - {at: 4s, heal: early}
expect: [converged: ]
"""
    with trio.fail_after(LIMIT):
        async with open_tab("about:blank", tmp_path / "browser", "--window-size=1400,900") as tab:
            await open_page_of(tab, record_of("many", tmp_path, text))
            # A cluster-wide fault does not expand the other ten lanes.
            lanes = (await tab.evaluate(LANES)).keys() - {"checks"}
            assert lanes == {f"node-{number}" for number in range(10, 60)}
            assert (await text_of(tab, "#faults tbody tr")).startswith("1.00 s 3 s ")
            assert "until the end" in await text_of(tab, "#faults tbody tr:last-child")


async def test_missing_summary_is_computed_from_events(tmp_path: Path) -> None:
    record = tmp_path / "record.jsonl"
    with trio.fail_after(LIMIT):
        async with open_tab("about:blank", tmp_path / "browser", "--window-size=1400,900") as tab:
            record.write_bytes(gzip.decompress(RELEASED.read_bytes()))
            await open_page_of(tab, record)
            summary = await text_of(tab, "#summary")
            assert "node-1 (paused for 4.5 s)" in summary
            assert "node-5 became the leader at 5.67 s, in term 3" in summary
            assert await text_of(tab, "#outcome") == "PASS 6 checks passed"
            assert (
                await text_of(tab, "#figures dl")
                == "Flaps (estimated) 0 False positives 0 Close calls 4"
            )
            assert await tab.evaluate(CLOSE_CALLS) == 4
            assert (await text_of(tab, "#calls tbody")).endswith("not recorded")
            assert await tab.evaluate(LEADERLESS) == ["no leader"]

            record.unlink()
            write_followed(record)
            await open_page_of(tab, record)
            assert "s3 flapped once. Peers marked s4 failed" in await text_of(tab, "#summary")
            assert await text_of(tab, "#figures dl") == "Flaps (estimated) 1"
            assert await text_of(tab, "#calls tbody") == "s2 2.00 s s1" + " unknown" * 4
            assert await text_of(tab, "#flaps tbody") == "s3 9.00 s 2.5 s 2 of 2 peers s1 unknown"

            record.unlink()
            write_frozen_leader(record, is_whole=False)
            await open_page_of(tab, record)
            assert await text_of(tab, "#outcome") == "INCOMPLETE the record stops at 10.00 s"
            assert await tab.evaluate(LEADERLESS) == ["no leader"]
            assert not tab.complaints


CLAIMS_BEFORE_THEIR_CAUSE = """(() => {
  const notes = [...document.querySelectorAll("#messages .conclusion .seen-suspect")];
  const arrows = [...document.querySelectorAll("#messages .packet .path")].filter((arrow) =>
    / suspect /.test(arrow.parentElement.textContent));
  const at = (element, name) => Number(element.getAttribute(name));
  return notes.map((note) => {
    const isOnLine = (x) => Math.abs(x - at(note, "cx")) < 5;
    const ends = (x, y) => arrows.filter((one) => isOnLine(at(one, x))).map((one) => at(one, y));
    const isSentEarly = ends("x1", "y1").some((y) => y < at(note, "cy"));
    const isReceived = ends("x2", "y2").some((y) => y < at(note, "cy"));
    return isSentEarly ? "sent too early" : isReceived ? "received" : "own";
  });
})()"""


async def test_suspicion_is_drawn_between_its_cause_and_its_gossip(tmp_path: Path) -> None:
    record = record_of("kill-one", tmp_path)
    with trio.fail_after(LIMIT):
        async with open_tab("about:blank", tmp_path / "browser") as tab:
            await open_page_of(tab, record)
            claims = await tab.evaluate(CLAIMS_BEFORE_THEIR_CAUSE)
            assert (claims[0], set(claims)) == ("own", {"own", "received"})
