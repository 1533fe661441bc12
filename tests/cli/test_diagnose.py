"""`swimnomad diagnose`: its output, its files and its exit status."""

import io
import json
import re
from datetime import datetime
from html.parser import HTMLParser
from pathlib import Path

import pytest

from reproduce.diagnosis.recorded import MIXED
from swimnomad.tools.diagnose.reading.reader import read_texts
from tests.cli.cli_support import CommandLine
from tests.tools.diagnose.rewritten import INCIDENTS

HOSTILE = "<script>\x1b]0;x\x07[bold]\u202e"


@pytest.fixture
def swimnomad(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    return CommandLine(capsys, monkeypatch)


def save(name, edit=lambda text: text):
    Path("logs").mkdir()
    for file, text in INCIDENTS[name].texts.items():
        Path("logs", file).write_text(edit(text), encoding="utf-8")


def test_output_has_input_summary_cause_evidence_and_advice(swimnomad):
    save("consul-deaf")
    Path("logs/n7.log").unlink()
    outcome = swimnomad("diagnose", "logs")
    text = " ".join(outcome.out.split())
    assert outcome.status == 0
    assert re.search(r"Read \d+ lines and understood \d+ as gossip messages\. ", text)
    assert "Logs of Consul from 6 nodes (n1, n2, n3, n4, n5 and n6)" in text
    assert "No log from n7." in text
    assert text.startswith("n3 accused")
    assert re.search(r"What to do: .* Cause: inbound-blocked \(n3\), high .* Evidence: ", text)
    for file, number, message in re.findall(r"(logs/\S+):(\d+) +(.*)", outcome.out):
        assert Path(file).read_text().splitlines()[int(number) - 1].endswith(message)


def test_json_on_stdout_suppresses_text_output(swimnomad):
    save("consul-kill")
    outcome = swimnomad(
        "diagnose", "logs", "--json", "-", "--save-scenario", "a.yaml", "--report", "r"
    )
    [finding] = json.loads(outcome.out)["findings"]
    expected = {"cause": "crash", "nodes": ["n7"], "confidence": "high", "alternatives": []}
    assert {key: finding[key] for key in expected} == expected
    assert finding["from"].endswith("Z")
    assert datetime.fromisoformat(finding["from"]) < datetime.fromisoformat(finding["to"])
    assert {"file", "line", "text"} <= finding["evidence"][0].keys()
    assert Path("r/diagnosis.json").read_text() == outcome.out


def test_healthy_cluster_produces_no_findings_or_scenario(swimnomad):
    save("consul-healthy-debug")
    outcome = swimnomad("diagnose", "logs", "--save-scenario", "a.yaml", "--report", "r")
    assert (outcome.status, Path("a.yaml").exists()) == (0, False)
    assert outcome.out.startswith("No evidence of a fault")
    assert "no scenario was written" in outcome.err
    assert "No evidence of a fault" in Path("r/report.html").read_text(encoding="utf-8")


@pytest.mark.parametrize("words", [["-"], []])
def test_logs_are_read_from_stdin(swimnomad, monkeypatch, words):
    data = INCIDENTS["consul-udp"].texts["n1.log"].encode()
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(data)))
    [finding] = json.loads(swimnomad("diagnose", *words, "--json", "-").out)["findings"]
    assert (finding["nodes"], finding["evidence"][0]["file"]) == (["n4"], "stdin")


def test_generated_scenario_reproduces_the_diagnosis(swimnomad):
    save("consul-kill")
    outcome = swimnomad("diagnose", "logs", "--save-scenario", "incident.yaml")
    assert re.search(r"failure events for n7 +6 +6", outcome.out)
    assert swimnomad("run", "incident.yaml", "--logs", "simulated").status == 0
    assert "Cause: crash (n7" in swimnomad("diagnose", "simulated").out


def test_report_marks_inferred_values(swimnomad):
    save("consul-deaf")
    Path("logs/n3.log").unlink()
    swimnomad("diagnose", "logs", "--report", "report")
    page = Path("report/report.html").read_text(encoding="utf-8")
    row = re.search(r'<tr><th scope="row" title="n3">.*?</tr>', page)[0]
    assert "n3 (no log)" in row
    assert row.count('class="inferred"') == 6
    assert re.search(r'<rect [^>]*class="inferred"><title>inferred: inbound-blocked', page)


def test_untrusted_log_text_is_escaped(swimnomad):
    save("consul-kill", lambda text: text.replace("n7", HOSTILE))
    outcome = swimnomad("diagnose", "logs", "--save-scenario", "a.yaml", "--report", "r")
    files = [
        Path(name).read_text("utf-8") for name in ("a.yaml", "r/report.html", "r/diagnosis.json")
    ]
    assert r"<script>\x1b]0;x\x07[bold]\u202e" in outcome.out
    assert not re.search("[\x1b\x07\u202e]", "".join([outcome.out, *files]))
    tags = set()
    parser = HTMLParser()
    parser.handle_starttag = lambda tag, attributes: tags.add(tag)
    parser.feed(files[1])
    assert tags & {"svg", "script"} == {"svg"}
    assert "<" not in files[0]
    assert json.loads(files[2])["findings"][0]["nodes"] == [HOSTILE]


def test_saved_terminal_output_is_skipped_with_a_note(swimnomad):
    save("consul-kill")
    first = swimnomad("diagnose", "logs").out
    Path("logs/saved.txt").write_text(first, encoding="utf-8")
    note = "Note: Skipped logs/saved.txt: it contains an earlier diagnosis.\n"
    before, after = swimnomad("diagnose", "logs").out.split(note)
    assert before + after == first


def test_rerun_can_write_output_to_log_directory(swimnomad):
    save("consul-kill")
    words = ("diagnose", "logs", "--report", "logs", "--json", "logs/result.json")
    first, second = swimnomad(*words), swimnomad(*words)
    assert (second.status, second.out) == (0, first.out)


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["missing"], "missing: no such file or directory"),
        (["logs", "--json", "logs/n1.log"], "is named like an input"),
        (["logs", "--json", "a", "--save-scenario", "a"], "would both write to a"),
        (["logs", "--save-scenario", "missing/a.yaml"], "directory missing does not exist"),
        (["logs", "--report", "logs/n1.log"], "logs/n1.log/report.html: not a directory"),
        (["logs", "--product", "consol"], "unknown product"),
        (["logs", "--members", "9"], "--members requires --save-scenario"),
    ],
)
def test_invalid_usage_is_rejected(swimnomad, words, message):
    save("serf-oneway")
    outcome = swimnomad("diagnose", *words)
    assert (outcome.status, outcome.out) == (2, "")
    assert message in outcome.err


def paste(swimnomad, monkeypatch, text, *words):
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(text.encode())))
    return swimnomad("diagnose", "-", *words)


@pytest.mark.parametrize(
    "line",
    [
        "[INFO] memberlist: Suspect db has failed, no acks received",
        "[WARN] memberlist: Refuting a suspect message (from: db)",
        "[WARN] raft: rejecting vote request since we have a leader: from=10.0.0.1:8300",
        '[ERROR] agent: Coordinate update error: error="No cluster leader"',
        "[WARN] memberlist: handler queue full, dropping message (8) from=10.0.0.2:8301",
        "[ERR] memberlist: Conflicting address for db. Mine: 10.0.0.1:1 Theirs: 10.0.0.2:1",
        "[INFO] serf: EventMemberJoin: db 10.0.0.1",
    ],
)
def test_single_pasted_log_line_is_explained(swimnomad, monkeypatch, line):
    outcome = paste(swimnomad, monkeypatch, line)
    (event,) = read_texts({"a": line}).events
    assert outcome.status == 0
    assert event.meaning
    assert event.meaning in " ".join(outcome.out.split())


def test_unrecognized_error_is_reported_as_unexplained(swimnomad, monkeypatch):
    save("consul-healthy-debug", lambda text: f"{text}[ERROR] agent: {HOSTILE} is on fire\n")
    outcome = swimnomad("diagnose", "logs", "--report", "r")
    assert "No cause was identified, but the logs have 7 warnings or errors." in outcome.out
    assert "\x1b" not in outcome.out
    assert "&lt;script&gt;" in Path("r/report.html").read_text(encoding="utf-8")
    group = json.loads(Path("r/diagnosis.json").read_bytes())["unexplained"][0]
    assert (group["count"], group["meaning"], group["harmless"]) == (7, None, False)
    assert len(group["writers"]) == 7


def test_outage_is_listed_first(swimnomad):
    path = str(MIXED / "consul-quorum-lost.tar.gz")
    outcome = swimnomad("diagnose", path, "--json", "a.json")
    assert outcome.out.startswith("Outage: The cluster had no leader")
    impact = json.loads(Path("a.json").read_bytes())["findings"][0]["impact"]
    assert (impact["outage"], impact["ongoing"]) == (True, True)


def test_since_and_until_filter_by_time_range(swimnomad):
    path = str(MIXED / "consul-leader-kills.tar.gz")
    period = ("--since", "2026-12-26 11:57:55", "--until", "2026-12-26T12:58:20+01:00")
    findings = json.loads(swimnomad("diagnose", path, *period, "--json", "-").out)["findings"]
    assert [finding["nodes"] for finding in findings] == [["server-3"]]
    assert swimnomad("diagnose", path, "--since", "yesterday").status == 2
