"""Nodes replayed from their journals, and the journal's schema."""

import json
import re
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad.errors import UsageError
from swimnomad.journal.replay import replay
from swimnomad.journal.schema import journal_schema, schema_text
from swimnomad.journal.types import INPUTS, read
from swimnomad.journal.writer import Journal
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.events import JoinFinished
from swimnomad.protocol.swim.inputs import Timer
from swimnomad.sim.cluster import SimCluster
from swimnomad.sim.converged import boot_converged, swim_nodes
from swimnomad.sim.invariants import Invariants
from swimnomad.sim.world import World
from tests.sim.sim_toys import two_hosts
from tests.sim.test_sim_converged import eventful_life

ROOT = Path(__file__).resolve().parents[2]


@pytest.fixture(scope="module")
def eventful(tmp_path_factory: pytest.TempPathFactory) -> list[str]:
    """Return a journal with restarts, pauses, starvation, clock faults and all commands."""
    path = tmp_path_factory.mktemp("journal") / "journal"
    eventful_life(True, path)
    return path.read_text().splitlines(keepends=True)


@pytest.mark.parametrize("number", range(1, 7))
def test_every_node_replays_identically_after_faults(eventful: list[str], number: int) -> None:
    result = replay(eventful, f"node-{number}")
    assert result.difference is None
    mine = [line for line in eventful if f'"node":"node-{number}",' in line]
    assert result.inputs == sum('"input":' in line for line in mine)
    assert result.effects == sum('"effect":' in line for line in mine)


def test_swim_serf_and_invariant_checked_cores_replay(tmp_path: Path) -> None:
    def gossip(world: World) -> None:
        swim_nodes(world, 3)

    def serf(world: World) -> None:
        names = ("node-1", "node-2", "node-3")
        boot_converged(
            world, {n: SerfNode(SerfConfig(SwimConfig(name=n)), world.rng_for(n)) for n in names}
        )

    def watched(world: World) -> None:
        Invariants(world, lambda _: 100.0)
        SimCluster(world).build_converged({"global": 3}, "local")

    for number, build in enumerate((gossip, serf, watched)):
        path = tmp_path / f"{number}"
        journal = Journal(number, path)
        world = World(number, journal)
        build(world)
        world.hosts["node-3"].kill()
        world.run_for(20)
        journal.close()
        result = replay(path.read_text().splitlines(keepends=True), "node-1")
        assert result.difference is None
        assert result.inputs > 20


@pytest.mark.parametrize("what", ["missing", "added", "changed"])
def test_first_difference_reports_line_number(eventful: list[str], what: str) -> None:
    lines = list(eventful)
    places = [at for at, line in enumerate(lines) if '"node":"node-4","effect"' in line]
    at = places[100]
    if what == "missing":
        del lines[at]
    elif what == "added":
        lines.insert(at, lines[at])
    else:
        lines[at] = lines[at].replace("}\n", " }\n")
    difference = replay(lines, "node-4").difference
    assert difference is not None
    assert at + 1 <= difference.line <= at + 40
    ended = [*lines[: places[3]], f'{{"end":{places[3]}}}\n']
    lacking = replay(ended, "node-4").difference
    assert lacking is not None
    assert (lacking.line, lacking.expected) == (places[3] + 2, None)


def test_truncated_journal_replays_and_reports_truncation(
    eventful: list[str],
) -> None:
    # Use only the start of the journal, because this test replays it several times.
    end = next(at for at in range(1500, len(eventful)) if '"input":' in eventful[at])
    eventful = [*eventful[:end], f'{{"end":{end}}}\n']
    whole = replay(eventful, "node-4")
    assert (whole.difference, whole.cut) == (None, None)
    assert replay([*eventful, "\n"], "node-4") == whole
    # The journal may also be truncated between an input and its effects.
    at = [at for at, line in enumerate(eventful) if '"node":"node-4","effect"' in line][100]
    for lines, reason in (
        (eventful[:-1], f"no end marker: it is truncated after line {len(eventful) - 1}, or"),
        (eventful[:at], f"no end marker: it is truncated after line {at}, or"),
        ([*eventful[:at], eventful[at][:-1]], f"truncated at line {at + 1}"),
        ([*eventful[:at], eventful[at][:9]], f"truncated at line {at + 1}"),
        ([*eventful[:at], "\0" * 99], f"truncated at line {at + 1}"),
        ([*eventful[:-3], eventful[-1]], f"had {len(eventful) - 1} lines when closed, but now"),
    ):
        part = replay(lines, "node-4")
        assert part.difference is None
        assert reason in str(part.cut)
        assert part.effects <= whole.effects


def test_unreplayable_journal_reports_the_reason(tmp_path: Path, eventful: list[str]) -> None:
    path = tmp_path / "toys"
    journal = Journal(1, path)
    two_hosts(World(1, journal))
    journal.close()
    with pytest.raises(UsageError, match="line 2: cannot replay this node"):
        replay(path.read_text().splitlines(keepends=True), "a")
    at = next(at for at, line in enumerate(eventful) if '"node-2","input":"DatagramRec' in line)
    for found, put, problem in (
        ("DatagramReceived", "Datagram", "unknown input type 'Datagram'"),
        ('"data":"', '"data":"x', "is not a <class 'bytes'>"),
        ('"source":', '"origin":', "DatagramReceived is missing the field source"),
    ):
        broken = [*eventful[:at], eventful[at].replace(found, put)]
        with pytest.raises(UsageError, match=problem):
            replay(broken, "node-2")
    with pytest.raises(UsageError, match="input for a node that is not running"):
        replay([eventful[0], eventful[at]], "node-2")


Json = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=5),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=5), inner),
    max_leaves=5,
)


@given(data=st.data())
@settings(max_examples=25)
def test_corrupt_line_causes_difference_or_usage_error(
    eventful: list[str], data: st.DataObject
) -> None:
    of_node = [at for at, line in enumerate(eventful[:1500]) if '"node":"node-2"' in line[:100]]
    at = data.draw(st.sampled_from(of_node[:60]))
    line = json.loads(eventful[at])
    key = data.draw(st.sampled_from(sorted(line)))
    if data.draw(st.booleans()):
        line[key] = data.draw(Json)
    else:
        del line[key]
    damaged = json.dumps(line, separators=(",", ":")) + "\n"
    message = f"line {at + 1}: "
    try:
        replay([*eventful[:at], damaged, *eventful[at + 1 : at + 30]], "node-2")
    except UsageError as error:
        message = str(error)
    # A corrupt boot line is detected at the next input, if there is one.
    assert re.match(r"line \d+: |no node 'node-2' boots", message)


@pytest.mark.parametrize("key", ["time", "clock"])
@pytest.mark.parametrize("value", ["NaN", "-Infinity", "1e308", "-1e11", "1" + "0" * 250])
def test_out_of_range_timestamp_is_rejected(eventful: list[str], key: str, value: str) -> None:
    """Ticks are computed from the timestamp, and 1e308 divided by an interval overflows."""
    at = next(at for at, line in enumerate(eventful) if '"node-2","input":"TimerFired"' in line)
    line = json.loads(eventful[at])
    damaged = json.dumps({**line, key: "?"}, separators=(",", ":")).replace('"?"', value) + "\n"
    with pytest.raises(UsageError, match=f"line {at + 1}: invalid journal line: "):
        replay([*eventful[:at], damaged, *eventful[at + 1 : at + 30]], "node-2")


def test_rejected_input_is_reported_with_line_number(eventful: list[str]) -> None:
    at = next(at for at, line in enumerate(eventful) if '"node-2","input":"Start"' in line)
    effects = next(
        place for place in range(at + 1, len(eventful)) if '"effect"' not in eventful[place]
    )
    twice = [*eventful[:effects], eventful[at]]
    with pytest.raises(UsageError, match=f"line {effects + 1}: the core rejected this input"):
        replay(twice, "node-2")


def test_values_are_decoded_by_type_annotation() -> None:
    assert read([[], 1], tuple[tuple[int, ...], int]) == ((), 1)
    assert read("inf", float) == float("inf")
    with pytest.raises(UsageError, match="is not a"):
        read("1", int)
    assert set(INPUTS) > {"Start", "Converge", "ForceLeave", "TimerFired"}


def test_shipped_schema_is_up_to_date() -> None:
    """Regenerate it with `make generate`."""
    assert (ROOT / "docs" / "journal.schema.json").read_text() == schema_text()


def test_class_names_in_released_journals_still_exist() -> None:
    """Journals store inputs, effects and their values by class name."""
    schema = journal_schema()
    kinds = (kind.get("const") for line in schema["oneOf"] for kind in line["properties"].values())
    names = json.loads((ROOT / "tests/released/1/journal-names.json").read_text())
    assert set(names) - set(schema["$defs"]) - set(kinds) == set()


def test_journal_line_keys_match_schema_order(
    eventful: list[str],
) -> None:
    schema = journal_schema()
    kinds = {
        (what, line["properties"][what]["const"]): line
        for line in schema["oneOf"]
        for what in ("input", "effect")
        if what in line["properties"]
    }
    seen = set()
    for text in eventful[1:]:
        line = json.loads(text)
        what = next(key for key in ("input", "effect", "fault", "roster", "end") if key in line)
        if what in ("fault", "roster", "end"):
            continue
        known = kinds[what, line[what]]
        assert [k for k in known["properties"] if k in line] == list(line)
        assert set(known["required"]) <= set(line)
        seen.add(line[what])
        for value in line.values():
            if isinstance(value, dict):
                inner = schema["$defs"][value["type"]]
                assert list(inner["properties"]) == list(value)
    assert {"ForceLeave", "StreamReceived", "TimerFired", "Emit", "WriteStream"} <= seen
    assert {Timer.__name__, JoinFinished.__name__} & set(schema["$defs"]) == {"JoinFinished"}
