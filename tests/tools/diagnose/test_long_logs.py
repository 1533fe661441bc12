"""Time range filtering, and bounded memory use on large, long or flooded logs."""

import pytest

from swimnomad.errors import UsageError
from swimnomad.products.logs.timestamps import parse_moment, rfc3339
from swimnomad.tools.diagnose.reading import floods, streams
from swimnomad.tools.diagnose.reading.reader import read_logs, read_texts
from tests.tools.diagnose.rewritten import INCIDENTS, anonymous

START = parse_moment("2024-03-01 10:00")
SUSPECT = "[INFO] memberlist: Suspect b has failed, no acks received"


def log(messages, step=1):
    return "".join(f"{rfc3339(START + step * at)} {text}\n" for at, text in enumerate(messages))


def saved(directory, texts):
    for name, text in texts.items():
        (directory / name).write_text(text)
    return [directory]


@pytest.mark.parametrize(
    "text", ["2024-03-01T10:00:00Z", "2024-03-01 11:00+01:00", "2024/03/01 10:00:00 UTC"]
)
def test_time_formats_are_parsed(text):
    assert parse_moment(text) == 1709287200


@pytest.mark.parametrize("text", ["", "10:00", "yesterday", "0001-01-01"])
def test_an_invalid_time_is_rejected(text):
    with pytest.raises(ValueError, match="expected a time such as"):
        parse_moment(text)


@pytest.mark.parametrize("name", ["consul-kill", "nomad-kill", "alertmanager-kill-debug"])
def test_time_filter_keeps_matching_events_and_earlier_node_names(name, tmp_path):
    paths = saved(tmp_path, anonymous(INCIDENTS[name].texts))
    [whole] = read_logs(paths)
    since, until = whole.events[0].time + 15, whole.events[-1].time - 10
    [part] = read_logs(paths, since=since, until=until)
    expected = [(e.writer, e.line) for e in whole.events if since <= e.time <= until]
    assert [(e.writer, e.line) for e in part.events] == expected != []


def test_time_filter_handles_timestamps_without_a_year(tmp_path):
    text = "".join(f"Mar  1 10:00:0{second} a app: {SUSPECT}\n" for second in range(5))
    [logs] = read_logs(saved(tmp_path, {"syslog": text}), since=START + 3)
    assert [event.line for event in logs.events] == [4, 5]


def test_empty_time_range_error_shows_the_available_range(tmp_path):
    paths = saved(tmp_path, {"a.log": log([SUSPECT] * 3)})
    with pytest.raises(UsageError, match=r"in this period; there are some from 2024-03-01T10:00"):
        read_logs(paths, since=START + 60)
    with pytest.raises(UsageError, match="--since must be earlier"):
        read_logs(paths, since=START, until=START - 1)


def test_oversized_logs_are_trimmed_to_a_common_start_time(monkeypatch):
    monkeypatch.setattr(streams, "EVENTS_MAX", 90)
    text = log(["[WARN] memberlist: Refuting a suspect message (from: c)"] * 100)
    logs = read_texts({"a.log": text, "b.log": text})
    assert len({(log.first, log.last) for log in logs.logs}) == 1
    assert logs.logs[0].last == START + 99
    assert f"before {rfc3339(logs.logs[0].first)} were left out" in logs.notes[0]
    assert f"with {200 - len(logs.events)} warnings" in logs.notes[0]


def test_duplicate_initial_joins_are_counted_but_not_stored(monkeypatch):
    monkeypatch.setattr(streams, "_ROUTINE_MAX", 0)
    joins = [f"[INFO] serf: EventMemberJoin: n{i} 10.0.0.{i}" for i in range(1, 101)]
    text = log([*joins, joins[-1].replace("Join", "Failed"), joins[-1]])
    logs = read_texts({"n1.log": text, "n2.log": text})
    assert (len(logs.members), logs.logs[1].gossip_lines) == (100, 102)
    assert [event.line for event in logs.events if event.log == 1] == [*range(1, 21), 101, 102]


def test_log_flood_is_aggregated_into_few_events():
    lines = [f"[ERROR] agent: cannot frobnicate item {number}: id=x" for number in range(3000)]
    logs = read_texts({"a.log": log(lines)})
    assert {event.topic for event in logs.events} == {"agent: cannot frobnicate item …"}
    assert (sum(event.count for event in logs.events), len(logs.events) < 600) == (3000, True)
    assert logs.events[-1].time + logs.events[-1].duration == START + 2999


def test_topic_count_is_limited(monkeypatch):
    monkeypatch.setattr(floods, "TOPICS_MAX", 2)
    logs = read_texts({"a.log": log(f"[WARN] {word}" for word in "abcd")})
    assert [event.topic for event in logs.events] == ["a", "b", *["(other messages)"] * 2]
