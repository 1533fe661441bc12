"""The HTML report and the `swimnomad report` command."""

import json
import re
from pathlib import Path

import pytest

from swimnomad.tools.report.page import make_page, write_page
from swimnomad.tools.report.reader import read_record
from tests.cli.cli_support import CommandLine
from tests.tools.report.page_reader import packed_in, unpacked
from tests.tools.report.records import write_frozen_leader

EVIL = '</script></title><img src="x" onerror="alert(1)">{{script}}'
SCENARIO = """
cluster: {regions: {europe: [eu-1, eu-2], america: [us-1, us-2]}, profile: local}
network: {links: [{between: [europe, america], latency: {normal: [20ms, 5ms]}, loss: 1%}]}
steps:
  - {after: converged, flood: {target: eu-1, rate: 50, size: 256, for: 1s}}
  - {after: 1s, partition: {side: europe, against: america, for: 10s}}
  - {after: 12s, kill: us-2, id: crash}
expect: [{status: {of: us-2, as: failed}, within: 35s, of: crash}]
"""


@pytest.fixture
def swimnomad(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> CommandLine:
    return CommandLine(capsys, monkeypatch)


@pytest.fixture
def record(tmp_path: Path) -> Path:
    path = tmp_path / "record.jsonl"
    write_frozen_leader(path)
    return path


def run_with_report(swimnomad, directory):
    path = directory / "faults.yaml"
    path.write_text(SCENARIO)
    assert swimnomad("run", str(path), "--report", str(directory)).status == 0


def test_page_embeds_its_record_and_loads_no_external_resources(record: Path) -> None:
    page = make_page(read_record(record))
    lines = unpacked(page)
    kept = record.with_name("kept.jsonl")
    kept.write_text("\n".join(map(json.dumps, lines)))
    assert read_record(kept) == read_record(record)
    assert not re.search(r'(?:src|href)="(?!data:,)', page)
    assert "{{" not in page


def test_names_in_a_record_are_escaped(tmp_path: Path) -> None:
    """Names come from the network, and may contain HTML or template placeholders."""
    path = tmp_path / "record.jsonl"
    write_frozen_leader(path, EVIL)
    page = make_page(read_record(path))
    assert "<img" not in page
    assert page.count("</script>") == 3
    assert "&lt;/script&gt;" in page


def test_page_is_written_next_to_the_record(swimnomad: CommandLine, record: Path) -> None:
    outcome = swimnomad("report", str(record.parent))
    page = record.with_name("report.html")
    assert (outcome.status, outcome.out, outcome.err) == (0, f"written: {page}\n", "")
    other = record.with_name("other.html")
    assert swimnomad("report", str(record), "-o", str(other)).status == 0
    assert other.read_bytes() == page.read_bytes()


def test_run_and_report_commands_write_identical_pages(swimnomad, tmp_path):
    run_with_report(swimnomad, tmp_path)
    later = tmp_path / "later.html"
    assert swimnomad("report", str(tmp_path), "-o", str(later)).status == 0
    assert later.read_bytes() == (tmp_path / "report.html").read_bytes()


@pytest.mark.parametrize("is_trusted", [False, True])
def test_large_record_uses_higher_compression_then_drops_packets(
    swimnomad, tmp_path, monkeypatch, is_trusted
):
    run_with_report(swimnomad, tmp_path)
    path = tmp_path / "report.html"

    def smaller_than(page):
        limit = len(packed_in(page)) - 1
        monkeypatch.setattr("swimnomad.tools.report.page.PACKED_MAX", limit)
        write_page(tmp_path / "record.jsonl", path, is_trusted=is_trusted)
        smaller = path.read_text(encoding="utf-8")
        assert len(packed_in(smaller)) <= limit
        return smaller

    usual = path.read_text(encoding="utf-8")
    tighter = smaller_than(usual)
    assert unpacked(tighter) == unpacked(usual)
    assert 'data-left-out=""' in tighter

    shortened = smaller_than(tighter)
    assert unpacked(shortened) == [line for line in unpacked(usual) if "message" not in line]
    assert 'data-left-out="messages"' in shortened


def test_invalid_record_is_rejected(swimnomad: CommandLine, record: Path) -> None:
    before = record.read_bytes()
    outcome = swimnomad("report", str(record), "-o", str(record))
    assert outcome.status == 2
    assert "would overwrite the input file" in outcome.err
    assert record.read_bytes() == before

    record.write_text('{"swimnomad-record": 99}\n')
    outcome = swimnomad("report", str(record))
    assert outcome.status == 2
    assert "version 99" in outcome.err
    assert not record.with_name("report.html").exists()

    outcome = swimnomad("report", str(record.parent / "none"))
    assert outcome.status == 2


def test_run_with_open_launches_the_browser(
    swimnomad: CommandLine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    opened: list[str] = []
    monkeypatch.setattr("webbrowser.open", lambda url: opened.append(url) or True)
    folder = tmp_path / "deep"
    assert swimnomad("run", "kill-one", "--report", str(folder), "--open").status == 0
    assert (
        swimnomad(
            "run", "kill-one", "--seeds", "1..2", "--jobs", "1", "--report", str(folder), "--open"
        ).status
        == 0
    )
    assert opened == [(folder / name).as_uri() for name in ("report.html", "index.html")]

    outcome = swimnomad("run", "kill-one", "--open")
    assert outcome.status == 2
    assert "requires --report DIR" in outcome.err
