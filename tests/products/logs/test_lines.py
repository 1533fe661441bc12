"""Prefixes and timestamps of log lines."""

import json

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad.products.logs.lines import parse_line, without_colours
from swimnomad.products.logs.timestamps import Precision, match_timestamp, rfc3339

TEXT = "[INFO] memberlist: Suspect b has failed, no acks received"
TIME = "2024-03-01T10:00:01.120Z"
LINE = f"{TIME} {TEXT}"


@pytest.mark.parametrize(
    ("text", "time", "precision"),
    [
        ("2024-03-01T06:00:01.120-0400", TIME, Precision.FULL),
        ("2024-03-01T15:30:01.120000000+05:30", TIME, Precision.FULL),
        ("2024-03-01 11:00:01.12 +0100 CET", TIME, Precision.FULL),
        ("Fri 2024-03-01 10:00:01,120 UTC", TIME, Precision.FULL),
        ("1709287201.12", TIME, Precision.FULL),
        ("1709287201120000", TIME, Precision.FULL),
        ("2024/03/01 10:00:01.12", TIME, Precision.NO_ZONE),
        ("Mar 1, 2024 @ 10:00:01.120", TIME, Precision.NO_ZONE),
        ("Feb 29 10:00:01", "2000-02-29T10:00:01.000Z", Precision.NO_YEAR),
        ("Mär  1 10:00:01", "2000-03-01T10:00:01.000Z", Precision.NO_YEAR),
        ("I0301 10:00:01.120000", "2000-03-01T10:00:01.120Z", Precision.NO_YEAR),
    ],
)
def test_timestamps_are_parsed(text, time, precision):
    stamp, end = match_timestamp(text)
    assert (rfc3339(stamp.seconds), stamp.precision, end) == (time, precision, len(text))


@pytest.mark.parametrize("text", ["2024-13-01T10:00:01Z", "0001-01-01T00:00:00Z", "Foo 1 10:00:01"])
def test_invalid_dates_are_not_timestamps(text):
    assert match_timestamp(text) is None


@pytest.mark.parametrize(
    ("line", "source"),
    [
        (f"Mar 01 11:00:03 a consul[41]: {LINE}", "a"),
        (f"Fri 2024-03-01 11:00:03 CET a consul[41]: {LINE}", "a"),
        (f"Mar 01 11:00:03 localhost consul[41]: {LINE}", ""),
        (f"<30>1 {TIME} a consul 41 - - {TEXT}", "a"),
        (f"[pod/a/consul] {TIME} 2024/03/01 11:00:01 {TEXT}", "a"),
        (f"\x1b[36ma_1  |\x1b[0m     {LINE}", "a_1"),
        (f"{TIME} stack_consul.1.x8k@a    | {TEXT}", "stack_consul.1.x8k@a"),
        (f"default a consul {LINE}", "a"),
        (f"[a] {LINE}", "a"),
        (f"logs/a.log:{LINE}", "logs/a.log"),
        (f'{TIME} {{job="consul", pod="a"}} {TEXT}', "a"),
        (f"{TIME} stdout F {TEXT}", ""),
        (f"{TIME} INFO {TEXT}", ""),
        (f"> {LINE}", ""),
        (f'"{TIME}","consul","{TEXT}"', ""),
        (json.dumps({"log": f"{TEXT}\n", "stream": "stderr", "time": TIME}), ""),
        (json.dumps({"labels": {"pod": "a"}, "line": LINE}), "a"),
        (json.dumps({"msg": TEXT, "ts": 1709287201.12}), ""),
        (json.dumps({"@timestamp": TIME, "@message": TEXT})[:-3], ""),
    ],
)
def test_line_prefixes_are_parsed(line, source):
    parsed = parse_line(without_colours(line))
    assert (parsed.source, rfc3339(parsed.time.seconds)) == (source, TIME)
    assert parsed.message().subject == "b"


def test_time_zone_is_inferred_from_two_timestamps():
    assert parse_line(f"Mar  1 06:00:02 a consul[41]: {LINE}").utc_offset == -4 * 3600


def test_logger_name_identifies_the_consul_pool():
    assert parse_line(f"{TIME} [INFO]  agent.server.serf.wan: serf: x").is_wan
    assert parse_line('{"@module":"agent.client.memberlist.lan","@message":"x"}').is_wan is False
    assert parse_line(LINE).is_wan is None


PIECES = [TIME, TEXT, "Mar  1 10:00:01", "[pod/a/b]", "a |", '{"log":"', '"}', 'msg="', "\\", " "]


@settings(max_examples=100, deadline=None)
@given(st.lists(st.sampled_from(PIECES) | st.text(max_size=5)).map("".join))
def test_parser_accepts_arbitrary_text(line):
    parsed = parse_line(line)
    assert parsed.message() is None or len(parsed.text) >= len("serf: ")
