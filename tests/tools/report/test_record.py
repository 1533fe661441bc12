"""The record format: round trips, truncated files and invalid input."""

import codecs
from pathlib import Path
from types import SimpleNamespace

import pytest

from swimnomad.errors import UsageError
from swimnomad.protocol.cluster_events import (
    ErrorOccurred,
    HealthScoreChanged,
    LifeChanged,
    TrafficSampled,
    ViewChanged,
)
from swimnomad.tools.report.reader import read_record
from swimnomad.tools.report.record import (
    KINDS,
    AppLogLine,
    CheckLine,
    CutLine,
    Ending,
    ErrorLine,
    FollowsLine,
    Header,
    HealthLine,
    LeadsLine,
    LeavingLine,
    LifeLine,
    MeetsLine,
    MessageLine,
    NodeLine,
    OmittedLine,
    OperationLine,
    OverLine,
    PoolLine,
    QueuesLine,
    RefutesLine,
    SeesLine,
    SentLine,
    StepLine,
    SuspicionLine,
    decode_line,
    encode_line,
)
from swimnomad.tools.report.recorder import TEXT_MAX, Recorder
from swimnomad.tools.report.writer import RecordWriter

HEADER = Header(1, "0.1.0", "leader-frozen", "What it is.", "sim", 1, "local", 2)
LINES = (
    NodeLine(0.0, 0, "node-1", "global"),
    NodeLine(0.0, 1, "node-2", "global"),
    LifeLine(0.0, 0, "running"),
    MeetsLine(0.01, 0, (1,)),
    SeesLine(8.8, 0, 1, "suspect", 2, "somebody"),
    CutLine(9.0, 1, True),
    StepLine(9.0, "cut", "partition", "cut off node-2", (1,), 12.0),
    OverLine(9.1, "cut"),
    CheckLine(9.1, "leader", False, "one leader, within 5 s", "nobody leads"),
    LeadsLine(9.2, None, 3, "global"),
    FollowsLine(9.2, 1, None, (0, 1, "10.0.0.9:4647")),
    LeavingLine(9.2, 1, 0, True),
    ErrorLine(9.3, None, "nobody answers"),
    AppLogLine(9.4, 0, "INFO", "cache: ready"),
    SuspicionLine(9.5, 0, 1, 2, 1.25, "refuted"),
    RefutesLine(9.4, 1, "suspect", 0, 3),
    HealthLine(9.6, 1, 2),
    OperationLine(4.0, 1, "write", "indeterminate", 8.0),
    SentLine(10.0, {"ping": (12, 400)}),
    QueuesLine(10.0, {"intents": 17}, 9.0, True),
    PoolLine(10.0, {"alive": 1.5, "left": 0.5}, 0.25, {"intents": 17}, 2.0, 190, 4, 1, 2, 2),
    MessageLine(9.4, 1, 0, "udp", None, ("ping node-1 #17",)),
    MessageLine(9.5, 1, 0, "tcp", 9.6, ("GET / HTTP/1.1",), 120),
    OmittedLine(9.5, 9.9, 12),
)


@pytest.fixture
def path(tmp_path):
    return tmp_path / "record.jsonl"


def write(path, ending=None):
    writer = RecordWriter(path, HEADER)
    for line in LINES:
        writer.write(line)
    writer.close(ending)


@pytest.fixture
def clock(monkeypatch):
    """Replace the writer's wall clock with one that the test advances."""
    clock = SimpleNamespace(now=1000.0)
    monkeypatch.setattr("swimnomad.tools.report.writer.monotonic", lambda: clock.now)
    return clock


def test_record_round_trips(path):
    write(path, Ending(12.0, {"passed": True}))
    record = read_record(path)
    assert record.header == HEADER
    assert record.lines == LINES
    assert record.ending == Ending(12.0, {"passed": True})
    assert record.names == {0: "node-1", 1: "node-2"}


def test_record_bytes_match_the_format():
    assert encode_line(HEADER).startswith(b'{"swimnomad-record":1,"program":"0.1.0","scenario"')
    assert encode_line(LINES[4]) == b'[8.8,"sees",0,1,"suspect",2,"somebody"]'
    assert [encode_line(line) for line in LINES[-3:]] == [
        b'[9.4,"message",1,0,"udp",null,["ping node-1 #17"],null]',
        b'[9.5,"message",1,0,"tcp",9.6,["GET / HTTP/1.1"],120]',
        b'[9.5,"omitted",9.9,12]',
    ]


def test_truncated_last_line_is_ignored(path):
    write(path)
    whole = path.read_bytes()
    path.write_bytes(whole[:-9])
    record = read_record(path)
    assert record.lines == LINES[:-1]
    assert record.ending is None
    path.write_bytes(whole + b'[10.1,"error",0,"\xe2\x82' + bytes(500))
    assert read_record(path).lines == LINES


def test_later_versions_may_add_kinds_and_fields(path):
    write(path)
    with path.open("ab") as file:
        file.write(b'[10.1,"weather",{"rain":true}]\n[10.2,"health",1,0,"why"]\n')
    assert read_record(path).lines == (*LINES, HealthLine(10.2, 1, 0))


@pytest.mark.parametrize("change", ["mark", "crlf", "utf-16", "empty rows"])
def test_records_saved_by_an_editor_are_readable(path, change):
    write(path)
    data = path.read_bytes()
    saved = {
        "mark": codecs.BOM_UTF8 + data,
        "crlf": data.replace(b"\n", b"\r\n"),
        "utf-16": data.decode().encode("utf-16"),
        "empty rows": data.replace(b"\n", b"\n\n"),
    }
    path.write_bytes(saved[change])
    assert read_record(path).lines == LINES


@pytest.mark.parametrize(
    ("data", "said"),
    [
        (b"", "got an empty file"),
        (b"{}\n", "not a run record"),
        (b'{"version":1,"seed":1}\n', "not a run record"),
        (b"\x89PNG\r\n\x1a\n", "not a run record"),
        (b'{"swimnomad-record":2}\n', "version 2; the latest supported is 1"),
        (b'{"swimnomad-record":1}\n[0,"health",0]\n[1,"health",0,1]\n', ":2: "),
        (b'{"swimnomad-record":1}\n[0]\n[1,"health",0,1]\n', ":2: expected an array"),
    ],
)
def test_invalid_record_is_rejected_with_a_message(path, data, said):
    path.write_bytes(data)
    with pytest.raises(UsageError) as refusal:
        read_record(path)
    assert str(refusal.value).startswith(str(path))
    assert said in str(refusal.value)


def test_missing_record_is_rejected(path):
    with pytest.raises(UsageError, match="No such file"):
        read_record(path)


def test_each_line_kind_round_trips():
    assert {type(line) for line in LINES} == set(KINDS.values())
    assert [decode_line(encode_line(line)) for line in LINES] == list(LINES)


def test_recorder_numbers_nodes_and_batches_first_contacts(path):
    recorder = Recorder(path)
    recorder.start(HEADER)
    recorder(LifeChanged(0.0, "a", "eu", "running"))
    for subject in ("b", "c"):
        recorder(ViewChanged(0.5, "a", subject, "alive"))
    recorder(ViewChanged(0.50049, "a", "b", "suspect", 1, "c"))
    recorder(ViewChanged(1.0, "b", "a", "failed", 1, "stranger"))
    recorder.stop(2.0)
    assert [encode_line(line) for line in read_record(path).lines] == [
        b'[0.0,"node",0,"a","eu"]',
        b'[0.0,"life",0,"running"]',
        b'[0.5,"node",1,"b",""]',
        b'[0.5,"node",2,"c",""]',
        b'[0.5,"meets",0,[1,2]]',
        b'[0.5,"sees",0,1,"suspect",1,2]',
        b'[1.0,"sees",1,0,"failed",1,"stranger"]',
    ]


def test_untrusted_text_is_truncated_and_sanitized(path):
    recorder = Recorder(path)
    recorder.start(HEADER)
    recorder(ErrorOccurred(0.0, None, "\x1b[31m" + "x" * 10_000))
    recorder(ViewChanged(0.0, "a", "b", "suspect", 1, "caf\udce9\n"))
    recorder.stop(2.0)
    error, *_, sees = read_record(path).lines
    assert error.text.startswith("\\x1b[31mx")
    assert len(error.text) <= TEXT_MAX + 3
    assert sees.accuser == "caf\\udce9\\n"


def test_full_disk_stops_recording_but_not_the_run():
    recorder = Recorder(Path("/dev/full"))
    recorder.start(HEADER)
    for second in range(10):
        recorder(HealthScoreChanged(second * 2.0, "a", 1))
    recorder.stop(20.0)
    assert recorder.problem is not None


def test_manual_documents_every_line_kind():
    manual = (Path(__file__).parents[3] / "docs" / "reference" / "records.md").read_text()
    rows = [row.split("`")[1] for row in manual.splitlines() if row.startswith("| `")]
    assert rows == list(KINDS)


@pytest.mark.parametrize("backend", ["sim", "live"])
def test_lines_are_flushed_after_one_second_without_traffic(path, clock, backend):
    recorder = Recorder(path)
    recorder.start(Header(1, backend=backend))
    recorder(HealthScoreChanged(3.0, "node-1", 1))
    clock.now += 0.9
    recorder(TrafficSampled(500.0, {}))
    assert read_record(path).lines == ()
    clock.now += 0.2
    recorder(TrafficSampled(501.0, {}))
    assert read_record(path).lines[-1] == HealthLine(3.0, 0, 1)
    recorder.close()
