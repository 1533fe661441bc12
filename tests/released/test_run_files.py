"""Journals, records, scenarios and cluster states from released versions load."""

from __future__ import annotations

import gzip
import json
import tarfile
from pathlib import Path

import pytest

from swimnomad.journal.replay import replay
from swimnomad.scenario.files.loader import load_text
from swimnomad.tools.report.reader import read_record
from tests.cli.cli_support import CommandLine
from tests.released import (
    EIGHTH,
    ELEVENTH,
    FIFTH,
    FIRST,
    FOURTH,
    NINTH,
    SECOND,
    SEVENTH,
    SIXTH,
    TENTH,
    THIRD,
)


@pytest.fixture
def swimnomad(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> CommandLine:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.chdir(tmp_path)
    return CommandLine(capsys, monkeypatch)


@pytest.mark.parametrize(
    ("journal", "counts"),
    [
        (FIRST / "journal.jsonl.gz", [42, 84, 0, 0]),
        (FIRST / "raft-journal.jsonl.gz", [45, 117, 148, 177]),
        (SECOND / "raft-journal.jsonl.gz", [45, 117, 161, 192]),
        (THIRD / "raft-journal.jsonl.gz", [45, 117, 161, 192]),
        (FOURTH / "raft-journal.jsonl.gz", [45, 117, 161, 192]),
        (FIFTH / "raft-journal.jsonl.gz", [45, 117, 161, 192]),
        (SIXTH / "raft-journal.jsonl.gz", [45, 117, 161, 192]),
        (SEVENTH / "raft-journal.jsonl.gz", [45, 117, 161, 192]),
        (EIGHTH / "raft-journal.jsonl.gz", [45, 117, 161, 192]),
        (NINTH / "raft-journal.jsonl.gz", [45, 117, 166, 203]),
        (TENTH / "raft-journal.jsonl.gz", [45, 117, 169, 205]),
        (ELEVENTH / "raft-journal.jsonl.gz", [45, 117, 165, 204]),
    ],
    ids=[
        "1-gossip",
        "1-raft",
        "2-raft",
        "3-raft",
        "4-raft",
        "5-raft",
        "6-raft",
        "7-raft",
        "8-raft",
        "9-raft",
        "10-raft",
        "11-raft",
    ],
)
def test_released_journal_replays_identically(
    swimnomad: CommandLine, journal: Path, counts: list[int]
) -> None:
    found = swimnomad("replay", str(journal), "--node", "node-1", "--json").json()
    assert found["difference"] is None
    assert [found[key] for key in ("inputs", "effects", "raft_inputs", "raft_effects")] == counts
    for node in ("node-2", "node-3"):
        assert swimnomad("replay", str(journal), "--node", node).status == 0


@pytest.mark.parametrize("node", ["node-1", "node-2", "node-3"])
@pytest.mark.parametrize(
    "release",
    [FOURTH, FIFTH, SIXTH, SEVENTH, EIGHTH, NINTH, TENTH, ELEVENTH],
    ids=lambda path: path.name,
)
def test_released_journal_with_product_and_raft_replays(
    swimnomad: CommandLine, release: Path, node: str
) -> None:
    journal = release / "consul-journal.jsonl.gz"
    found = swimnomad("replay", str(journal), "--node", node, "--json").json()
    assert found["difference"] is None
    assert found["raft_effects"] > 0


def test_released_journal_with_reconnects_and_skipped_time_replays() -> None:
    text = gzip.decompress((FOURTH / "reconnect-journal.jsonl.gz").read_bytes()).decode()
    assert "TimerSkipped" in text
    assert replay(text.splitlines(keepends=True), "node-1").difference is None
    as_current = text.replace('"journal":3', '"journal":4', 1)
    assert replay(as_current.splitlines(keepends=True), "node-1").difference is not None


def test_released_journal_with_a_join_intent_during_a_leave_replays() -> None:
    text = gzip.decompress((SIXTH / "late-join-journal.jsonl.gz").read_bytes()).decode()
    assert replay(text.splitlines(keepends=True), "node-3").difference is None
    as_current = text.replace('"journal":4', '"journal":5', 1)
    assert replay(as_current.splitlines(keepends=True), "node-3").difference is not None


@pytest.mark.parametrize(
    ("path", "count"), [(FIRST / "raft-scenarios.tar.xz", 9), (TENTH / "old-votes.tar.xz", 4)]
)
def test_released_raft_scenarios_replay(path: Path, count: int) -> None:
    with tarfile.open(path) as archive:
        for member in archive:
            lines = archive.extractfile(member).read().decode().splitlines(keepends=True)
            outcome = replay(lines, member.name.split(".")[1])
            assert outcome.difference is None, member.name
            assert outcome.raft_effects == sum('"raft_effect":' in line for line in lines) > 0
        assert len(archive.getmembers()) == count


@pytest.mark.parametrize(("release", "commit"), [(FIRST, "08ce260"), (SECOND, "c984ef2")])
def test_replay_mismatch_reports_line_and_release(
    swimnomad: CommandLine, release: Path, commit: str
) -> None:
    lines = gzip.decompress((release / "raft-journal.jsonl.gz").read_bytes()).decode().split("\n")
    at = next(at for at, line in enumerate(lines) if '"node-1","raft_effect":"Answer"' in line)
    lines[at] = lines[at].replace('"ticket":', '"other":')
    Path("journal").write_text("\n".join(lines))
    outcome = swimnomad("replay", "journal", "--node", "node-1")
    assert outcome.status == 1
    assert f"differs at line {at + 1}," in outcome.out
    assert f"written by swimnomad 0.1.0 at commit {commit}" in outcome.out


@pytest.mark.parametrize(
    ("release", "scenario"),
    [
        (SECOND, "leader-frozen"),
        (THIRD, "raft"),
        (FOURTH, "raft"),
        (FIFTH, "raft"),
        (SIXTH, "raft"),
        (SEVENTH, "raft"),
        (EIGHTH, "raft"),
        (NINTH, "raft"),
        (TENTH, "raft"),
        (ELEVENTH, "raft"),
    ],
)
def test_released_record_loads_fully_and_renders(
    swimnomad: CommandLine, release: Path, scenario: str
) -> None:
    data = gzip.decompress((release / "record.jsonl.gz").read_bytes())
    Path("record.jsonl").write_bytes(data)
    record = read_record(Path("record.jsonl"))
    assert record.header.scenario == scenario
    assert record.ending is not None
    assert len(record.lines) == len(data.splitlines()) - 2  # excluding the header and footer
    assert swimnomad("report", "record.jsonl", "-o", "page.html").status == 0
    assert scenario in Path("page.html").read_text()


def test_scenario_files_of_released_versions_load() -> None:
    texts = (FIRST.parent / "scenarios.yaml").read_text().split("---\n")
    texts += [
        path.read_text() for path in (SECOND / "raft.yaml", *FIRST.parent.glob("*/consul.yaml"))
    ]
    assert all(load_text(text).steps for text in texts)


def test_files_written_by_diagnose_and_measure_still_run(swimnomad: CommandLine) -> None:
    assert swimnomad("run", str(THIRD / "incident.yaml"), "--json", "-").json()["flaps"] > 0
    Path("network.yaml").write_bytes((THIRD / "network.yaml").read_bytes())
    Path("stalls.yaml").write_text("network: network.yaml\nduration: 20s")
    assert swimnomad("run", "stalls.yaml").status == 0


@pytest.mark.parametrize("name", ["incident.yaml", "probed.yaml"])
@pytest.mark.parametrize(
    "release",
    [FOURTH, FIFTH, SIXTH, SEVENTH, EIGHTH, NINTH, TENTH, ELEVENTH],
    ids=lambda path: path.name,
)
def test_files_written_by_later_releases_still_run(
    swimnomad: CommandLine, release: Path, name: str
) -> None:
    assert swimnomad("run", str(release / name), "--json", "-").json()["passed"]


@pytest.mark.parametrize(
    "release", [SIXTH, SEVENTH, EIGHTH, NINTH, TENTH, ELEVENTH], ids=lambda path: path.name
)
def test_saved_cluster_state_gives_the_released_cause(
    swimnomad: CommandLine, release: Path
) -> None:
    today = swimnomad("diagnose", str(release / "cluster-state.json"), "--json", "-").json()
    released = json.loads((release / "state-diagnosis.json").read_text())
    (finding,), (old_finding,) = today["findings"], released["findings"]
    for field in ("cause", "nodes", "confidence", "from", "to"):
        assert finding[field] == old_finding[field]
    if old_finding["repairs"]:  # 0.6.0 had none for its state.
        assert finding["repairs"][-1]["steps"] == old_finding["repairs"][-1]["steps"]
    for field in ("healthy", "clusters", "nodes", "unread"):
        assert today["state"][field] == released["state"][field]


@pytest.mark.parametrize("number", [1, 2])
def test_old_healthy_state_lists_the_invariants_that_lack_data(
    swimnomad: CommandLine, number: int
) -> None:
    document = json.loads((SIXTH / "healthy-state.json").read_text())
    Path("state.json").write_text(json.dumps(document | {"swimnomad_cluster_state": number}))
    today = swimnomad("diagnose", "state.json", "--json", "-").json()
    unchecked = {one["name"] for one in today["state"]["invariants"] if one["status"] != "passed"}
    assert (today["findings"], today["state"]["verdict"]) == ([], "unknown")
    assert unchecked == {"leader", "identity", "declaration", "history", "service"}
