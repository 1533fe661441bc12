"""Attribution of log lines to nodes, and their timestamps."""

import os
import re
from datetime import UTC, datetime
from pathlib import Path

import pytest

from swimnomad.products.logs.messages import MessageKind
from swimnomad.products.logs.timestamps import rfc3339
from swimnomad.tools.diagnose.analysis import analyse
from swimnomad.tools.diagnose.reading import scanning
from swimnomad.tools.diagnose.reading.reader import read_logs, read_texts
from tests.tools.diagnose import rewritten
from tests.tools.diagnose.rewritten import INCIDENTS

FREEZE = INCIDENTS["consul-freeze-debug"].texts
DEAF = INCIDENTS["consul-deaf"].texts
SUSPECT = "[INFO] memberlist: Suspect {} has failed, no acks received"


def summary(logs):
    """Return the events without their file, line and text."""
    return sorted((round(e.time), e.writer, e.pool, e.kind, e.subject) for e in logs.events)


def causes(logs):
    return [(finding.cause, *finding.nodes) for finding in analyse(logs)]


@pytest.mark.parametrize(
    ("name", "product", "writer"),
    [
        ("alertmanager", "alertmanager", None),
        ("consul-journald", "consul", "db-1"),
        ("consul-old-syslog", "consul", "db-1"),
        ("dockerd-syslog", "swarm", "db-1"),
        ("loki", "dskit", None),
        ("nomad", "nomad", None),
        ("weaviate", "weaviate", None),
    ],
)
def test_line_formats(name, product, writer):
    [logs] = read_logs([Path(__file__).with_name("line_formats") / f"{name}.log"])
    region = ".global" if product == "nomad" else ""
    assert logs.product == product
    assert [log.name if log.named else None for log in logs.logs] == [writer]
    assert [
        (rfc3339(e.time)[:19], e.line, e.kind, e.subject or e.other, e.confirmations)
        for e in logs.events
    ] == [
        ("2024-03-01T10:00:01", 1, "suspect", f"db-2{region}", None),
        ("2024-03-01T10:00:05", 2, "marked-failed", f"db-2{region}", 2),
        ("2024-03-01T10:00:09", 3, "refuted", f"db-3{region}", None),
    ]


@pytest.mark.parametrize("name", ["consul-deaf", "alertmanager-kill-debug", "nomad-udp-json"])
def test_writer_is_identified_by_its_startup_lines(name):
    texts = INCIDENTS[name].texts
    logs = read_texts(rewritten.anonymous(texts))
    addresses = [f"10.77.0.{number}" for number in range(11, 11 + len(texts))]
    assert [log.address for log in logs.logs] == addresses
    assert [[log.name] for log in logs.logs] == [logs.names_at(one) for one in addresses]
    assert all(len(log.starts) == 1 and not log.stops for log in logs.logs)


@pytest.mark.parametrize("prefix", rewritten.PREFIXES)
def test_prefix_identifies_the_writer_in_a_merged_file(prefix):
    texts = rewritten.excerpts({name: DEAF[name] for name in ("n1.log", "n3.log", "n4.log")})
    assert summary(read_texts(rewritten.merged(texts, prefix))) == summary(read_texts(texts))


@pytest.mark.parametrize(
    "rewrite",
    [
        lambda texts: {"all.log": "".join(texts.values())},
        lambda texts: {"all": "".join(f"==> {name} <==\n{text}" for name, text in texts.items())},
        lambda texts: {name: "\n".join(text.splitlines()[::-1]) for name, text in texts.items()},
        lambda texts: {**texts, "copy/n3.log": texts["n3.log"]},
    ],
    ids=["cat", "tail", "newest first", "duplicate"],
)
def test_file_layout_does_not_affect_the_result(rewrite):
    def gossip(texts):
        return [event for event in summary(read_texts(texts)) if event[3] != "started"]

    texts = {name: DEAF[name] for name in ("n1.log", "n3.log", "n4.log")}
    assert gossip(rewrite(texts)) == gossip(texts)


@pytest.mark.parametrize(
    "path",
    ["db-1.log", "consul-DB-1.log.2", "db-1/consul.log", "ip-10-0-0-1.txt", "db-1.example.com"],
)
def test_writer_is_inferred_from_the_path(path):
    peer = "2024/03/01 10:00:00 [INFO] serf: EventMemberJoin: db-1 10.0.0.1"
    logs = read_texts({path: f"2024/03/01 10:00:01 {SUSPECT.format('db-10')}", "x.log": peer})
    assert (logs.logs[0].name, logs.logs[0].named) == ("db-1", True)


@pytest.mark.parametrize("path", ["n4.log", "n4-outage/consul.log"])
def test_a_node_does_not_suspect_itself(path):
    [log] = read_texts({path: f"2024/03/01 10:00:01 {SUSPECT.format('n4')}"}).logs
    assert not log.named
    assert log.name != "n4"


def test_peer_join_after_startup_is_not_attributed_to_the_writer():
    lines = [
        "agent: started state syncer",
        "serf: EventMemberJoin: b 10.0.0.2",
        SUSPECT.format("b"),
    ]
    [log] = read_texts({"x": "".join(f"2024/03/01 10:00:01 {line}\n" for line in lines)}).logs
    assert not log.named


def test_refutations_identify_an_anonymous_log():
    logs = read_texts(rewritten.anonymous(rewritten.excerpts(FREEZE)))
    assert [log.files for log in logs.logs_of("n4")] == [("d.txt",)]


def test_lines_merged_without_prefixes_are_not_attributed_to_one_node():
    lines = sorted(line for text in rewritten.excerpts(DEAF).values() for line in text.splitlines())
    logs = read_texts({"n1.log": "\n".join(lines)})
    assert [(log.mixed, log.named) for log in logs.logs] == [(True, False)]
    assert "mixes the lines of several nodes" in logs.notes[0]


def test_two_processes_with_one_name_are_separate_logs():
    logs = read_texts(INCIDENTS["consul-conflict"].texts)
    assert sorted(log.address for log in logs.logs_of("n3")) == ["10.77.0.13", "10.77.0.18"]


def test_a_restart_with_a_random_name_starts_a_new_log():
    time = "ts=2024-03-01T10:0{}"
    start = time + ':00Z msg="Using memberlist cluster label and node name" node=loki-0-{}\n'
    suspect = time + ':30Z msg="Suspect loki-1-0a1b2c3d has failed, no acks received"\n'
    stop = 'ts=2024-03-01T10:00:50Z msg="leaving memberlist cluster"\n'
    text = start.format(0, "aaaaaaaa") + suspect.format(0) + stop
    logs = read_texts({"loki.log": text + start.format(1, "bbbbbbbb") + suspect.format(1)})
    assert [(log.name, len(log.stops)) for log in logs.logs] == [
        ("loki-0-aaaaaaaa", 1),
        ("loki-0-bbbbbbbb", 0),
    ]


def test_pre_1_7_consul_pools_are_distinguished_by_member_names():
    def pools(texts):
        events = read_texts(texts).events
        return sorted((e.file, e.line, e.pool, e.subject) for e in events if e.subject)

    assert any(pool == "wan" for _, _, pool, _ in pools(DEAF))
    assert pools(rewritten.old_consul(DEAF)) == pools(DEAF)


def test_duplicate_name_across_datacenters_keeps_its_suffix():
    line = "2024-03-01T10:00:01Z [INFO] agent.server.serf.{}: serf: EventMemberJoin: {} 10.0.0.{}\n"
    joins = [("lan", "s1", 1), ("wan", "s1.eu", 1), ("wan", "s1.us", 2), ("wan", "s2.us", 3)]
    logs = read_texts({"a.log": "".join(line.format(*join) for join in joins)})
    assert logs.members == {"s1.eu": ["10.0.0.1"], "s1.us": ["10.0.0.2"], "s2": ["10.0.0.3"]}


@pytest.mark.parametrize(
    ("name", "skews"),
    [
        ("consul-freeze-debug", {"n2": 40, "n4": -25}),
        ("serf-freeze-debug", {"n1": 7200, "n4": -5 * 3600 + 20}),
        ("serf-loss-debug", {"n2": 3600}),  # The logs share only suspicions and refutations.
    ],
)
def test_skew_and_time_zones_are_corrected(name, skews):
    incident = INCIDENTS[name]
    logs = read_texts(
        {
            file: rewritten.shifted(text, skews.get(file.removesuffix(".log"), 0))
            for file, text in incident.texts.items()
        }
    )
    assert {log.name: log.skew for log in logs.logs if log.skew} == pytest.approx(skews, abs=1)
    assert causes(logs) == [(incident.cause, *incident.nodes)]
    assert "Corrected for clock skew" in logs.notes[-1]


def test_log_without_years_may_cover_a_whole_year(tmp_path):
    path = tmp_path / "syslog"
    times = ("Jan  9 10:00:00", "Jan  4 10:00:00")
    path.write_text("".join(f"{time} a app: {SUSPECT.format('b')}\n" for time in times))
    os.utime(path, (0, datetime(2024, 1, 5, tzinfo=UTC).timestamp()))
    [logs] = read_logs([path])
    assert [rfc3339(event.time)[:10] for event in logs.events] == ["2023-01-09", "2024-01-04"]


def test_missing_year_is_inferred_from_file_mtime(tmp_path):
    path = tmp_path / "syslog"
    times = ("Dec 31 23:59:59", "Jan  1 00:00:01")
    path.write_text("".join(f"{time} a app: {SUSPECT.format('b')}\n" for time in times))
    os.utime(path, (0, datetime(2024, 1, 5, tzinfo=UTC).timestamp()))
    [logs] = read_logs([path])
    assert [rfc3339(event.time)[:10] for event in logs.events] == ["2023-12-31", "2024-01-01"]
    assert "no year" in logs.notes[0]


def test_unrelated_program_output_does_not_hide_a_log_gap():
    lines = [
        f"Mar  1 10:00:00 a consul[4]: {SUSPECT.format('b')}",
        "Mar  1 10:00:05 a sshd[9]: Accepted publickey",
        "Mar  1 10:00:10 a consul[4]: agent: error joining: 1 error occurred:",
        "                              * Failed to join 10.0.0.2: connection refused",
    ]
    [log] = read_texts({"syslog": "\n".join(lines)}).logs
    assert [time - log.first for time in log.times] == [0, 10]


def test_lines_without_timestamps_are_read_in_order():
    logs = read_texts({"paste": f"{SUSPECT.format('b')}\n{SUSPECT.format('c')}"})
    assert (logs.timed, [event.subject for event in logs.events]) == (False, ["b", "c"])


def test_start_up_noise_is_flagged():
    events = read_texts(INCIDENTS["serf-oneway"].texts).events
    refused = [event.startup for event in events if event.kind is MessageKind.JOIN_FAILED]
    assert refused == [True] * 4


def test_different_products_are_treated_as_separate_clusters(tmp_path):
    for name in ("consul-kill", "nomad-udp-json"):
        for file, text in INCIDENTS[name].texts.items():
            (tmp_path / f"{name[:5]}-{file}").write_text(text)
    found = {logs.product: causes(logs) for logs in read_logs([tmp_path])}
    assert found == {"consul": [("crash", "n7")], "nomad": [("udp-blocked", "n2.global")]}
    assert [logs.product for logs in read_logs([tmp_path], product="nomad")] == ["nomad"]


@pytest.mark.parametrize(
    "name", ["consul-freeze-debug", "alertmanager-kill-debug", "nomad-udp-json"]
)
def test_large_log_sampling_keeps_all_gossip_lines_and_adds_no_gaps(name, monkeypatch):
    texts = INCIDENTS[name].texts
    complete = read_texts(texts)
    monkeypatch.setattr(scanning, "COMPLETE_BYTES", 0)
    monkeypatch.setattr(scanning, "_HEAD_BYTES", 0)
    sampled = read_texts(texts)

    def lines(logs):
        return {(e.file, e.line, e.writer, e.kind) for e in logs.events if e.kind != "started"}

    assert (lines(sampled), sampled.lines) == (lines(complete), complete.lines)
    assert causes(sampled) == causes(complete)
    for part, whole in zip(sampled.logs, complete.logs, strict=True):
        assert set(part.times) <= set(whole.times)
        assert len(part.times) < len(whole.times)


def test_clock_skew_is_estimated_from_startup_joins():
    skews = dict(zip(DEAF, (0, 30, -37, -17, 37, 13, -30), strict=True))
    for name in ("consul-udp", "consul-deaf"):
        texts = INCIDENTS[name].texts
        logs = read_texts({file: rewritten.shifted(texts[file], skews[file]) for file in skews})
        assert [log.skew for log in logs.logs] == pytest.approx(list(skews.values()), abs=1)


def test_unmeasured_skew_limits_the_confidence():
    texts = {
        name: "\n".join(line for line in text.splitlines() if "serf: " not in line)
        for name, text in rewritten.excerpts(DEAF).items()
    }
    assert analyse(read_texts(texts))[0].confidence == "high"
    logs = read_texts({**texts, "n3.log": rewritten.shifted(texts["n3.log"], 40)})
    assert "clocks differ by an unknown amount" in logs.notes[0]
    assert {finding.confidence for finding in analyse(logs)} == {"medium"}


def test_a_merged_file_without_membership_events_is_not_blamed():
    texts = rewritten.excerpts(INCIDENTS["consul-udp"].texts)
    lines = sorted(line.strip() for text in texts.values() for line in text.splitlines())
    assert causes(read_texts({"all.log": "\n".join(lines)})) == [("udp-blocked", "n4")]


def test_a_random_name_carries_over_to_the_next_rotated_file():
    incident = INCIDENTS["alertmanager-udp-debug"]
    texts = {}
    for name, text in incident.texts.items():
        lines = text.splitlines()
        cut = len(lines) * 2 // 3
        texts |= {name: "\n".join(lines[cut:]), f"{name}.1": "\n".join(lines[:cut])}
    assert summary(read_texts(texts)) == summary(read_texts(incident.texts))


def test_duplicate_journal_message_counts_once():
    bodies = [f"2024-03-01T10:00:01.120Z {SUSPECT.format('b')}", SUSPECT.format("b")]
    text = "".join(f"Mar  1 11:00:01 a consul[41]: {body}\n" for body in bodies)
    assert [event.line for event in read_texts({"syslog": text}).events] == [1]


def test_pager_truncated_lines_are_reported():
    logs = read_texts({"a.log": "2024-03-01T10:00:01Z [INFO] memberlist: Suspect b has fa>"})
    assert any(note.startswith("a.log:1 is cut off") for note in logs.notes)


def test_skew_is_not_corrected_without_shared_events():
    message = "[WARN] memberlist: Was able to reach n6 via TCP but not UDP"
    hours = {"a": "10:44:20", "b": "13:13:00", "c": "13:33:00"}
    text = "".join(f"Jan 10 {time} {host} consul: {message}\n" for host, time in hours.items())
    assert [log.skew for log in read_texts({"syslog": text}).logs] == [0, 0, 0]


def test_single_late_event_is_not_treated_as_clock_skew():
    line = "2024-03-01T10:{}Z [INFO] serf: EventMemberFailed: c 10.0.0.3"
    logs = read_texts({"a.log": line.format("00:00"), "b.log": line.format("07:46")})
    assert [log.skew for log in logs.logs] == [0, 0]


def test_stray_line_in_local_time_keeps_its_position():
    lines = [
        f"2024-03-01T12:00:01+02:00 {SUSPECT.format('b')}",
        "2024/03/01 12:00:02 [ERR] yamux: keepalive failed: i/o deadline reached",
        f"2024-03-01T12:00:03+02:00 {SUSPECT.format('b')}",
    ]
    [log] = read_texts({"a.log": "\n".join(lines)}).logs
    assert log.last - log.first == 2


def test_unrelated_warnings_are_counted_but_not_diagnosed():
    text = f"Mar  1 10:00:00 a consul[4]: {SUSPECT.format('b')}\nMar  1 10:00:05 a cron: [WARN] x"
    logs = read_texts({"syslog": text})
    assert len(logs.events) == 1
    assert logs.notes[0] == "Ignored 1 message of other programs or documents (cron)."


def test_notes_file_is_not_parsed_as_a_log():
    notes = {"notes.txt": "We saw No cluster leader.", "README.md": SUSPECT.format("c")}
    logs = read_texts({"a.log": SUSPECT.format("b"), **notes})
    assert [event.file for event in logs.events] == ["a.log"]
    assert read_texts({"stdin": "No cluster leader"}).events


@pytest.mark.parametrize(("error", "check"), [("ACL not found", "token"), ("EOF", "RPC port")])
def test_specific_error_determines_the_advice(error, check):
    line = f'[ERROR] agent: RPC failed to server: error="rpc error making call: {error}"'
    assert check in read_texts({"a.log": line}).events[0].check


@pytest.mark.parametrize("name", ["my node", "web(4)"])
def test_unusual_name_is_parsed_as_one_member(name):
    logs = read_texts({file: re.sub(r"\bn4\b", name, text) for file, text in FREEZE.items()})
    assert (causes(logs), len(logs.members)) == ([("pause", name)], 7)


def test_late_rejoin_with_new_address_is_not_treated_as_skew():
    failed, joined = "EventMemberFailed: c 10.0.0.3", "EventMemberJoin: c 10.0.0.13"
    line = "2024-03-01T10:{}Z [INFO] serf: {}\n"
    texts = {
        "a.log": line.format("01:55", failed) + line.format("07:30", joined),
        "b.log": line.format("03:08", failed) + line.format("15:16", joined),
    }
    assert [log.skew for log in read_texts(texts).logs] == [0, 0]
