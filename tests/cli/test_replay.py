"""`swimnomad replay` with matching, diverging and invalid journals."""

import gzip
import json
from compression import zstd
from pathlib import Path

import pytest

from swimnomad import __version__
from swimnomad.journal.writer import Journal
from swimnomad.sim.cluster import SimCluster
from swimnomad.sim.world import World
from tests.cli.cli_support import CommandLine


@pytest.fixture
def swimnomad(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> CommandLine:
    return CommandLine(capsys, monkeypatch)


@pytest.fixture
def journal(tmp_path: Path) -> Path:
    """Return the journal of a ten-second run with three servers."""
    path = tmp_path / "journal"
    writer = Journal(1, path)
    cluster = SimCluster(World(1, writer))
    cluster.build_converged({"global": 3}, "local")
    cluster.world.run_for(10)
    writer.close()
    return path


def test_current_version_journal_replays_identically(swimnomad: CommandLine, journal: Path) -> None:
    outcome = swimnomad("replay", str(journal), "--node", "node-2")
    assert (outcome.status, outcome.err) == (0, "")
    assert outcome.out.startswith("node-2: equal, ")
    told = json.loads(swimnomad("replay", str(journal), "--node", "node-2", "--json").out)
    assert told["equal"] is True
    assert told["difference"] is None
    assert told["inputs"] > 20


def test_first_difference_is_shown_with_line_number(swimnomad: CommandLine, journal: Path) -> None:
    lines = journal.read_text().splitlines()
    number = next(
        at for at, line in enumerate(lines) if '"node":"node-2","effect":"SendDatagram"' in line
    )
    lines[number] = lines[number].replace('"data":"', '"data":"ff')
    journal.write_text("\n".join(lines) + "\n")
    outcome = swimnomad("replay", str(journal), "--node", "node-2")
    assert outcome.status == 1
    assert f"node-2: differs at line {number + 1}, after " in outcome.out
    assert f"journal: {lines[number]}" in outcome.out
    assert f"written by swimnomad {__version__}," in outcome.out
    told = json.loads(swimnomad("replay", str(journal), "--node", "node-2", "--json").out)
    assert (told["equal"], told["difference"]["line"]) == (False, number + 1)


def test_truncated_journal_is_reported(swimnomad: CommandLine, journal: Path) -> None:
    journal.write_bytes(journal.read_bytes()[:-40])
    outcome = swimnomad("replay", str(journal), "--node", "node-2")
    assert outcome.status == 0
    equal, cut = outcome.out.splitlines()
    assert equal.startswith("node-2: equal, ")
    assert cut.startswith("  the journal is truncated at line ")
    told = json.loads(swimnomad("replay", str(journal), "--node", "node-2", "--json").out)
    assert (told["equal"], told["cut"]) == (True, cut.strip())


def test_journal_saved_by_an_editor_is_read(swimnomad: CommandLine, journal: Path) -> None:
    text = journal.read_text()
    plain = swimnomad("replay", str(journal), "--node", "node-2")
    journal.write_text(text.replace("\n", "\r\n") + "\r\n", encoding="utf-8-sig", newline="")
    assert swimnomad("replay", str(journal), "--node", "node-2") == plain


@pytest.mark.parametrize(
    ("text", "node", "problem"),
    [
        (None, "node-9", "node 'node-9' never starts in this journal"),
        ("", "a", "not a journal: the file is empty"),
        ('{"journal":1,"seed":1}\n', "a", "line 1: expected journal format 2 to 12, got 1"),
        (
            '{"journal":13,"seed":1,"program":"7.0"}\n',
            "a",
            "line 1: expected journal format 2 to 12, got 13 (written by swimnomad 7.0)",
        ),
        ("[]\n", "a", "line 1: invalid journal line"),
        ("{\n", "a", "line 1: invalid journal line"),
    ],
)
def test_unreplayable_journal_gives_usage_error_with_reason(
    swimnomad: CommandLine, journal: Path, text: str | None, node: str, problem: str
) -> None:
    if text is not None:
        journal.write_text(text)
    outcome = swimnomad("replay", str(journal), "--node", node)
    assert (outcome.status, outcome.out) == (2, "")
    assert f"{journal}: {problem}" in outcome.err


def test_binary_file_is_rejected(swimnomad: CommandLine, journal: Path) -> None:
    journal.write_bytes(b"\xff\xfe")
    outcome = swimnomad("replay", str(journal), "--node", "a")
    assert outcome.status == 2
    assert "expected UTF-8 text" in outcome.err


@pytest.mark.parametrize("compress", [gzip.compress, zstd.compress], ids=["gzip", "zstd"])
def test_compressed_journal_is_read_unless_corrupt(swimnomad, journal, compress):
    words = ("replay", str(journal), "--node", "node-2")
    plain = swimnomad(*words)
    packed = compress(journal.read_bytes())
    journal.write_bytes(packed)
    assert swimnomad(*words) == plain
    journal.write_bytes(packed + b"not compressed")
    swimnomad(*words).assert_usage_error("the compressed file is damaged")


def test_truncated_gzipped_journal_is_compared_up_to_its_end(swimnomad, journal):
    journal.write_bytes(gzip.compress(journal.read_bytes())[:-100])
    outcome = swimnomad("replay", str(journal), "--node", "node-2")
    assert outcome.status == 0
    assert "node-2: equal" in outcome.out
    assert "truncated" in outcome.out
