"""The figures, causes and outages that a report is given to draw."""

from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.report.contents import contents_of
from swimnomad.tools.report.reader import read_record
from swimnomad.tools.report.record import (
    VERSION,
    Ending,
    Header,
    LifeLine,
    MeetsLine,
    NodeLine,
    OverLine,
    RunRecord,
    SeesLine,
    StepLine,
    SuspicionLine,
)
from tests.tools.report.records import CLOSE_CALL_CAUSE, NO_NOTABLE_GAP, write_run

RELEASED = sorted((Path(__file__).parents[2] / "released").glob("*/record.jsonl.gz"))
TWO_OUTAGES = """
cluster: {nodes: 3, product: nomad, raft: true, start: ready}
steps:
  - {at: 1s, write: {rate: 5, for: 50s}}
  - {at: 5s, kill: {target: "node-*", for: 3s}}
  - {at: 30s, kill: {target: "node-*", for: 6s}}
"""
START = (
    *(NodeLine(0.0, number, name) for number, name in enumerate("abc")),
    *(LifeLine(0.0, number, "running") for number in range(3)),
    MeetsLine(0.0, None, (0, 1, 2)),
)


def contents(*lines, result=None):
    return contents_of(RunRecord(Header(VERSION), (*START, *lines), Ending(60.0, result)))


def test_every_notable_write_outage_is_listed_and_drawn(tmp_path):
    result = write_run(tmp_path / "record", TWO_OUTAGES)
    outages = result.notable_write_outages
    assert len(outages) == result.write_outage_count > len(result.write_outages) == 1
    assert sum(one.outage_s for one in outages) == pytest.approx(result.write_outage_total_s)
    assert max(one.length_s for one in result.leaderless_periods) == result.leaderless_s
    (lane,) = contents_of(read_record(tmp_path / "record"))["lanes"]
    assert [period.start for period in lane.periods] == [one.start_s for one in outages]


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_write_outage_is_that_of_the_summary(tmp_path, seed):
    result = write_run(tmp_path / "record", NO_NOTABLE_GAP, seed)
    text = contents_of(read_record(tmp_path / "record"))["operations"]["text"]
    assert show_seconds(result.write_outage_s) in text
    assert ("No write succeeded" in text) == ("No write succeeded" in result.headline)


def test_close_call_is_blamed_on_the_partition_and_not_on_an_earlier_fault(tmp_path):
    results = (write_run(tmp_path / "record", CLOSE_CALL_CAUSE, seed) for seed in range(1, 20))
    call = next(result.closest_call for result in results if result.close_calls)
    assert (call.fault, call.fault_start_s) == ("partition", 5.0)
    found = contents_of(read_record(tmp_path / "record"))
    assert {text for _, text in found["causes"]} == {"a partition, starting at 5 s"}
    assert found["incidents"][0]["cells"][-1] == "no flap or close call"


def test_recovery_lasts_until_the_last_peer_lists_the_node_as_alive():
    (incident,) = contents(
        LifeLine(1.0, 2, "killed"),
        SeesLine(5.0, 0, 2, "failed"),
        SeesLine(6.0, 1, 2, "failed"),
        LifeLine(10.0, 2, "running"),
        MeetsLine(10.5, 0, (2,)),
        SeesLine(12.0, 1, 2, "alive", 2),
    )["incidents"]
    assert incident["cells"] == ["9 s", "c killed", "c marked failed after 4 s to 5 s"]
    assert incident["recovery"] == "alive in all member lists 2 s after the fault ended"


def test_node_that_a_peer_has_removed_has_not_recovered():
    lines = LifeLine(1.0, 2, "killed"), SeesLine(5.0, 0, 2, "none"), LifeLine(9.0, 2, "running")
    (incident,) = contents(*lines)["incidents"]
    assert incident["recovery"] == "c not alive in all member lists"


def test_record_without_a_result_claims_no_counts_or_write_outages():
    found = contents(
        StepLine(1.0, "split", "partition", "partition c", (2,)),
        SeesLine(5.0, 0, 2, "failed"),
        OverLine(8.0, "split"),
    )
    assert found["figures"] == [("Flaps (estimated)", "0")]
    assert [flap["isAcrossPartition"] for flap in found["flaps"]] == [True]
    assert found["operations"]["text"] == "Write outages were not measured."


@pytest.mark.parametrize("file", RELEASED, ids=lambda file: file.parent.name)
def test_released_record_shows_its_own_figures_and_no_invented_cause(file):
    record = read_record(file)  # It is gzipped.
    found, result = contents_of(record), record.ending.result
    assert ("Close calls", str(result["close_calls"])) in found["figures"]
    assert found["causes"] == []
    assert found["areFlapsEstimated"] == ("flap_episodes" not in result)
    if outage := result.get("write_outage_s"):
        assert show_seconds(outage) in found["operations"]["text"]


TIMES, NODES = st.sampled_from([-1.0, 0.0, 1.0, 1.1, 5.0, 1e300]), st.integers(-1, 3)
WORDS = st.sampled_from(["partition", "loss", "kill", "disk", "prune", "new-fault"])
LINES = st.one_of(
    st.builds(LifeLine, TIMES, NODES),
    st.builds(SeesLine, TIMES, NODES, NODES),
    st.builds(MeetsLine, TIMES, NODES, st.tuples(NODES)),
    st.builds(StepLine, TIMES, WORDS, WORDS, WORDS, st.tuples(NODES), st.none() | TIMES),
    st.builds(OverLine, TIMES, WORDS),
    st.builds(
        SuspicionLine,
        TIMES,
        is_close_call=st.just(True),
        fault=WORDS,
        fault_node=NODES,
        fault_had_ended=st.booleans(),
    ),
)
FIELDS = st.sampled_from(["flaps", "flap_episodes", "summary", "detection", "write_outage_s"])
VALUES = st.sampled_from([None, "x", -1, 10**400, [], [{}], {}])


@given(st.lists(LINES, max_size=30), st.dictionaries(FIELDS, VALUES))
def test_any_valid_record_has_contents(lines, result):
    assert contents(*lines, result=result)["summary"]


@pytest.mark.parametrize("earlier", [[], [LifeLine(-2.0, 0, "killed")]])
def test_node_that_is_first_seen_paused_has_a_member_list(earlier):
    lines = [*earlier, LifeLine(-1.0, 0, "paused"), SeesLine(1.0, 1, 2, "failed")]
    assert contents(*lines)["summary"]


def test_interrupted_record_estimates_the_flaps_of_a_pause_as_the_run_does(tmp_path):
    text = "cluster: {nodes: 4, start: converged}\nsteps: [pause: {target: node-2, for: 30s}]"
    result = write_run(tmp_path / "record", f"{text}\nduration: 60s")
    record = read_record(tmp_path / "record")
    estimated = contents_of(replace(record, ending=None))["flaps"]
    assert (
        [flap["name"] for flap in estimated] == [flap.node for flap in result.flap_episodes] != []
    )
