"""An unknown check in a record, in a script's events and on the model's page."""

from msgspec.structs import replace

from swimnomad.scripting.events import event_records
from swimnomad.tools.report.page import make_page
from swimnomad.tools.report.reader import read_record
from swimnomad.tools.report.record import CheckLine, decode_line
from tests.tools.report.page_reader import PageReader
from tests.tools.report.records import write_unknown


def test_check_line_of_an_earlier_version_is_not_unknown():
    line = decode_line(b'[9.1,"check","leader",false,"one leader","no leader"]')
    assert isinstance(line, CheckLine)
    assert line.outcome == "failed"


def test_events_have_the_outcome_of_a_recorded_check(tmp_path):
    write_unknown(tmp_path / "record.jsonl")
    events = event_records(read_record(tmp_path / "record.jsonl").lines)
    statuses = {event["status"] for event in events if event["kind"] == "check"}
    assert statuses == {"passed", "unknown"}


def test_pool_page_does_not_call_an_unknown_run_failed(tmp_path):
    write_unknown(tmp_path / "record.jsonl")
    record = read_record(tmp_path / "record.jsonl")
    page = PageReader(make_page(replace(record, header=replace(record.header, backend="model"))))
    assert "UNKNOWN" in page.text
    assert "Unknown" in page.text
    assert "FAIL" not in page.text
