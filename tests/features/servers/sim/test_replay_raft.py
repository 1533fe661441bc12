"""Raft cores replayed from the journal of a simulated region."""

import json

import pytest

from swimnomad.base.version import __version__
from swimnomad.errors import UsageError
from swimnomad.features.servers.sim.settings import RaftSettings
from swimnomad.journal.replay import replay
from swimnomad.journal.schema import journal_schema
from swimnomad.journal.writer import Journal
from swimnomad.sim.host_faults import set_clock_rate
from tests.features.servers.sim.server_regions import Region

SETTINGS = RaftSettings(
    multiplier=0.3,
    limits={
        "append_entries_max": 4,
        "appends_in_flight_max": 3,
        "heartbeats_in_flight_max": 4,
        "snapshot_interval": 1.0,
        "snapshot_threshold": 12,
        "trailing_entries": 4,
        "apply_entries_max": 5,
    },
)


@pytest.fixture(scope="module")
def lines(tmp_path_factory: pytest.TempPathFactory) -> list[str]:
    """A journal with elections, snapshots, a slow clock, and restarts with and without a log."""
    path = tmp_path_factory.mktemp("journal") / "journal"
    journal = Journal(3, path)
    region = Region(3, 3, SETTINGS, journal)
    for number in range(40):
        region.written(f"w{number}")
    region.run(3.0)
    follower, other = region.followers()
    set_clock_rate(region.cluster.host(follower.name), 0.9)
    region.cluster.kill(region.leader().name)
    region.leader()
    region.restart(next(name for name in region.names if not region.cluster.server(name)))
    region.cluster.disk(other.name).fill()
    region.write(region.leader(), "full")
    region.run_until(lambda: not region.cluster.host(other.name).is_running)
    region.cluster.disk(other.name).fill(False)
    region.restart(other.name)
    region.written("end")
    region.run(1.0)
    journal.close()
    return path.read_text().splitlines(keepends=True)


@pytest.mark.parametrize("node", ["node-1", "node-2", "node-3"])
def test_raft_core_replays_identically(lines: list[str], node: str) -> None:
    result = replay(lines, node)
    assert result.difference is None
    mine = [line for line in lines if f'"node":"{node}",' in line]
    assert result.raft_inputs == sum('"raft_input":' in line for line in mine) > 100
    assert result.raft_effects == sum('"raft_effect":' in line for line in mine) > 100
    assert result.inputs == sum('"input":' in line for line in mine)


def test_changed_raft_effect_is_detected(lines: list[str]) -> None:
    at = [at for at, line in enumerate(lines) if '"node-2","raft_effect":"Answer"' in line][20]
    changed = [*lines[:at], lines[at].replace('"term":', '"term":1'), *lines[at + 1 :]]
    difference = replay(changed, "node-2").difference
    assert difference is not None
    assert difference.line == at + 1


def test_unknown_raft_input_is_rejected(lines: list[str]) -> None:
    at = next(at for at, line in enumerate(lines) if '"node-1","raft_input":"Start"' in line)
    broken = [*lines[:at], lines[at].replace('"Start"', '"Begin"')]
    with pytest.raises(UsageError, match=f"line {at + 1}: unknown input type 'Begin'"):
        replay(broken, "node-1")


def test_raft_line_keys_match_schema(lines: list[str]) -> None:
    schema = journal_schema()
    kinds = {
        (what, line["properties"][what]["const"]): line
        for line in schema["oneOf"]
        for what in ("raft_input", "raft_effect")
        if what in line["properties"]
    }
    seen = set()
    for text in lines[1:]:
        line = json.loads(text)
        what = next((key for key in ("raft_input", "raft_effect") if key in line), None)
        if what is None:
            continue
        known = kinds[what, line[what]]
        assert [key for key in known["properties"] if key in line] == list(line)
        assert set(known["required"]) <= set(line)
        seen.add(line[what])
        for value in line.values():
            if isinstance(value, dict):
                inner = schema["$defs"][f"raft.{value['type']}"]
                assert [key for key in inner["properties"] if key in value] == list(value)
                assert set(inner["required"]) <= set(value)
    assert {"RequestReceived", "TakeSnapshot", "PersistEntries", "StorageFailed"} <= seen


def test_reasons_are_compared_only_for_same_version_journals(lines: list[str]) -> None:
    at = next(at for at, line in enumerate(lines) if '"type":"NodeStopped"' in line)
    node = json.loads(lines[at])["node"]
    reworded = [*lines[:at], lines[at].replace("storage failed", r"\"disk\" error")]
    assert replay(reworded, node).difference is not None
    reworded[0] = lines[0].replace(__version__, "0.0.1")
    assert replay(reworded, node).difference is None
