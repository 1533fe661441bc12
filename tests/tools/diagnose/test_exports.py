"""Logs that were exported from a log service, wrapped by a terminal or collected twice."""

import csv
import io
import json
import textwrap

import pytest

from swimnomad.errors import UsageError
from swimnomad.tools.diagnose.reading import exports
from swimnomad.tools.diagnose.reading.reader import read_logs, read_texts
from tests.tools.diagnose import rewritten
from tests.tools.diagnose.rewritten import INCIDENTS, iso

PARTITION = dict(list(INCIDENTS["consul-partition"].texts.items())[:3])
EXCERPTS = rewritten.excerpts(INCIDENTS["consul-kill"].texts)
ROWS = sorted(
    (
        (time, name.removesuffix(".log"), line)
        for name, text in EXCERPTS.items()
        for time, line in rewritten.timed_lines(text)
    ),
    key=lambda row: row[0],
)


def events(logs):
    return sorted((e.time, e.writer, e.kind, e.subject, e.other, e.address) for e in logs.events)


def millis(time):
    return round(time.timestamp() * 1000)


def json_lines(entries):
    return "\n".join(map(json.dumps, entries))


def table(header, rows, **dialect):
    text = io.StringIO()
    csv.writer(text, **dialect).writerows([header, *rows])
    return text.getvalue()


def loki(rows):
    streams = [
        {
            "stream": {"pod": host},
            "values": [[f"{millis(t)}000000", line] for t, own, line in rows[::-1] if own == host],
        }
        for host in {row[1] for row in rows}
    ]
    return {"status": "success", "data": {"resultType": "streams", "result": streams}}


def elastic(rows):
    return [
        {"_index": "logs", "_source": {"@timestamp": iso(t), "host": {"name": h}, "message": line}}
        for t, h, line in rows
    ]


def insights(rows):
    keys = ("@timestamp", "@logStream", "@message")
    return [dict(zip(keys, (f"{t:%F %T.%f}", h, line), strict=True)) for t, h, line in rows]


EXPORTS = {
    "loki": lambda rows: json.dumps(loki(rows)),
    "loki, indented": lambda rows: json.dumps(loki(rows), indent=2),
    "grafana json": lambda rows: json.dumps(
        [{"line": line, "timestamp": iso(t), "fields": {"pod": h}} for t, h, line in rows]
    ),
    "grafana csv": lambda rows: table(
        ("labels", "Time", "Line"), [(json.dumps({"pod": h}), millis(t), x) for t, h, x in rows]
    ),
    "splunk json": lambda rows: json_lines(
        {"preview": False, "result": {"_raw": line, "_time": iso(t), "host": h}}
        for t, h, line in rows[::-1]
    ),
    "splunk csv": lambda rows: table(
        ("_time", "host", "_raw"), [(iso(t), h, line) for t, h, line in rows]
    ),
    "csv with a title": lambda rows: (
        "Log export\n\n" + table((" Host ", " Message "), [(h, line) for _, h, line in rows])
    ),
    "datadog csv": lambda rows: table(
        ("Date", "Host", "Service", "Content"),
        [(iso(t), h, "agent", line) for t, h, line in rows[::-1]],
        quoting=csv.QUOTE_ALL,
    ),
    "datadog api": lambda rows: json.dumps(
        {
            "data": [
                {"attributes": {"message": line, "host": "k8s-1", "tags": [f"pod_name:{h}"]}}
                for _, h, line in rows
            ]
        }
    ),
    "elastic search": lambda rows: json.dumps({"took": 3, "hits": {"hits": elastic(rows)}}),
    "elasticdump": lambda rows: json_lines(elastic(rows)),
    "filebeat": lambda rows: json_lines(hit["_source"] for hit in elastic(rows)),
    "kibana csv, saved by a spreadsheet": lambda rows: (
        "\ufeff"
        + table(
            ("@timestamp", "host.name", "message"),
            [(f"{t:%b %d, %Y @ %T.%f}", h, line) for t, h, line in rows],
            delimiter=";",
        )
    ),
    "cloudwatch events": lambda rows: json.dumps(
        {
            "events": [
                {"logStreamName": h, "timestamp": millis(t), "message": line} for t, h, line in rows
            ]
        },
        indent=4,
    ),
    "cloudwatch insights": lambda rows: json.dumps(insights(rows), indent=4),
    "cloudwatch query results": lambda rows: json.dumps(
        {"results": [[{"field": k, "value": v} for k, v in row.items()] for row in insights(rows)]}
    ),
    "grafana table": lambda rows: "\n".join(
        f'{t:%F %T} | {{host="{h}"}} {line}' for t, h, line in rows
    ),
    "aws logs tail": lambda rows: "\n".join(f"{t.isoformat()} {h} {line}" for t, h, line in rows),
}


@pytest.mark.parametrize("export", EXPORTS.values(), ids=EXPORTS)
def test_export_parses_like_the_original_logs(export):
    assert events(read_texts({"export": export(ROWS)})) == events(read_texts(EXCERPTS))


def test_csv_evidence_has_the_correct_line_number():
    rows = [("a", "first\nsecond"), ("a", "memberlist: Suspect b has failed, no acks received")]
    [event] = read_texts({"x.csv": table(("host", "message"), rows)}).events
    assert event.line == 4


def test_corrupt_or_oversized_export_is_rejected_with_a_reason(tmp_path, monkeypatch):
    path, text = tmp_path / "export.json", EXPORTS["loki"](ROWS)
    path.write_text(text[:-100])
    with pytest.raises(UsageError, match="the JSON object is damaged"):
        read_logs([path])
    monkeypatch.setattr(exports, "DOCUMENT_BYTES_MAX", 1 << 20)
    path.write_text(EXPORTS["loki, indented"](ROWS * 300))
    with pytest.raises(UsageError, match=r"too large \(limit 1 MiB"):
        read_logs([path])


def test_json_lines_are_parsed_despite_truncated_first_line():
    line = '{"@level":"info","@message":"memberlist: Suspect b has failed, no acks received"}\n'
    assert len(read_texts({"a.log": line[:20] + "\n" + line * 4}).events) == 4


def test_line_length_truncation_is_reported():
    logs = read_texts({"a.log": "\\n".join(line for _, _, line in ROWS * 5)})
    assert "only the first 8 KiB of a.log:1 were read" in logs.notes[0]


def cut(line, width):
    return [line[start : start + width] for start in range(0, len(line) or 1, width)]


WRAPS = {
    "80 columns": lambda line: cut(line, 80),
    "100 columns": lambda line: cut(line, 100),
    "without trailing spaces": lambda line: [part.rstrip() for part in cut(line, 97)],
    "at spaces": lambda line: textwrap.wrap(line, 76, break_on_hyphens=False) or [""],
}


@pytest.mark.parametrize("wrap", WRAPS.values(), ids=WRAPS)
def test_wrapped_lines_are_joined(wrap):
    texts = {
        name: "\n".join(part for line in text.splitlines() for part in wrap(line))
        for name, text in PARTITION.items()
    }
    logs = read_texts(texts)
    assert events(logs) == events(read_texts(PARTITION))
    assert "Joined the wrapped lines" in logs.notes[0]
    last = logs.events[-1]
    assert last.text.startswith(texts[last.file].splitlines()[last.line - 1].strip())


@pytest.mark.parametrize(
    "double",
    [lambda text: "".join(line * 2 for line in text.splitlines(True)), lambda text: text * 2],
    ids=["each line", "whole file"],
)
def test_duplicated_lines_count_once(double):
    logs = read_texts({name: double(text) for name, text in PARTITION.items()})
    assert set(events(logs)) == set(events(read_texts(PARTITION)))
    assert len(set(events(logs))) > 0.95 * len(logs.events)
    assert not any(log.mixed for log in logs.logs)
    assert "duplicated" in logs.notes[0]
