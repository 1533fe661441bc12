"""Incident logs from non-Serf products, where member names differ from host names."""

import json
import re
from datetime import UTC, datetime, timedelta

import pytest

from swimnomad.errors import UsageError
from swimnomad.tools.diagnose.diagnosis import diagnose
from tests.tools.diagnose import rewritten
from tests.tools.diagnose.rewritten import INCIDENTS

SUSPECT = "Suspect {} has failed, no acks received"
MARKED = "Marking {} as failed, suspect timeout reached (2 peer confirmations)"


def stamp(seconds):
    return rewritten.iso(datetime(2024, 3, 1, 10, tzinfo=UTC) + timedelta(seconds=seconds))


def dskit(seconds, message):
    return f'ts={stamp(seconds)} caller=memberlist_logger.go:74 level=info msg="{message}"'


def dockerd(time, host, message):
    return f'Mar  1 10:00:00 {host} dockerd[41]: time="{time}" level=info msg="{message}"'


def causes(diagnosis):
    return sorted((finding.cause, *finding.nodes) for finding in diagnosis.findings)


def as_swarm(name):
    """Return an incident as one syslog file, in which `n3` has the ID `333333333333` and host 3."""
    lines = []
    for file, text in INCIDENTS[name].texts.items():
        for time, line in rewritten.timed_lines(text):
            line = re.sub(r"\bn(\d)\b", lambda found: found[1] * 12, line)
            if ".wan" in line:
                continue
            if change := re.search(r"EventMember(Join|Failed): (\S+) (\S+)", line):
                verb = "joined" if change[1] == "Join" else "left"
                message = f"Node {change[2]}/{change[3]}, {verb} gossip cluster"
            elif "memberlist: " in line:
                message = line[line.rindex("memberlist: ") :]
            else:
                continue
            lines.append(dockerd(rewritten.iso(time), f"host-{file[1]}", message))
    return {"syslog": "\n".join(lines)}


def test_hosts_are_not_counted_as_extra_members():
    diagnosis = diagnose(as_swarm("consul-blackout"))
    assert causes(diagnosis) == [("cluster-wide",)]
    assert sorted(diagnosis.clusters[0].logs.members) == [digit * 12 for digit in "1234567"]


@pytest.mark.parametrize(
    "clue",
    [
        "NetworkDB stats host-1(0123456789ab) - healthscore:1 (connectivity issues)",
        "host-1(0123456789ab): Node join event for ba9876543210/10.0.0.2",
        "memberlist: Failed fallback ping: read tcp 10.0.0.1:41234->10.0.0.2:7946: i/o timeout",
    ],
)
def test_swarm_id_is_mapped_to_its_host(clue):
    messages = ["Node 0123456789ab/10.0.0.1, joined gossip cluster", clue]
    diagnosis = diagnose({"a": "\n".join(dockerd(stamp(0), "host-1", one) for one in messages)})
    assert diagnosis.notes == ("Hosts of the members: 0123456789ab is host-1.",)


def replaced_pods(last_words):
    """Return logs of four pods that restart in turn under new names, without leaving."""
    names = [f"loki-{pod}-0000000a" for pod in range(4)]
    lines = []

    def start(seconds, pod):
        message = f'msg="Using memberlist cluster label and node name" node={names[pod]}'
        lines.append((seconds, pod, f"ts={stamp(seconds)} caller=memberlist_client.go:1 {message}"))

    for pod in range(4):
        start(0, pod)
    for pod in range(4):
        stop = 300 + 60 * pod
        lines.append((stop, pod, f'ts={stamp(stop)} caller=main.go:1 msg="{last_words}"'))
        for peer in {0, 1, 2, 3} - {pod}:
            time = stop + 6 + peer
            lines.append((time, peer, dskit(time, SUSPECT.format(names[pod]))))
        lines.append((stop + 26, (pod + 1) % 4, dskit(stop + 26, MARKED.format(names[pod]))))
        names[pod] = f"loki-{pod}-0000000b"
        start(stop + 30, pod)
    return [f"[pod/loki-{pod}/loki] {line}" for _, pod, line in sorted(lines)]


def test_a_rolling_restart_with_new_names_is_not_a_fault():
    assert not diagnose({"a": "\n".join(replaced_pods("=== received SIGINT/SIGTERM ==="))}).findings


def test_successive_crashes_are_not_a_network_fault():
    diagnosis = diagnose({"a": "\n".join(replaced_pods("flushing"))})
    assert causes(diagnosis) == [("crash", f"loki-{pod}-0000000a") for pod in range(4)]


@pytest.mark.parametrize(
    ("file", "member", "product"),
    [
        ("a.log", "tempo-ingester-0-0000000a", "tempo"),
        ("tempo/a.log", "ingester-0-0000000a", "tempo"),
        ("temporary/a.log", "ingester-0-0000000a", "dskit"),
        ("loki-write-0.log", "tempo-ingester-0-0000000a", "dskit"),
    ],
)
def test_tempo_is_recognised_by_its_names(file, member, product):
    assert diagnose({file: dskit(0, SUSPECT.format(member))}).clusters[0].logs.product == product


@pytest.mark.parametrize("indent", [None, 2])
def test_grafana_json_array_is_parsed(tmp_path, indent):
    entries = [
        {"line": dskit(pod, SUSPECT.format("loki-0")), "fields": {"pod": f"loki-{pod}"}}
        for pod in (1, 2, 3)
    ]
    path = tmp_path / "export.json"
    path.write_text(json.dumps(entries, indent=indent))
    events = diagnose(path).clusters[0].logs.events
    assert [(event.line, event.writer) for event in events] == [(n, f"loki-{n}") for n in (1, 2, 3)]


def test_corrupt_json_array_is_not_parsed_as_one_line(tmp_path):
    path = tmp_path / "export.json"
    path.write_text(json.dumps([{"line": dskit(0, SUSPECT.format("loki-0"))}] * 100)[:-9])
    with pytest.raises(UsageError, match="JSON array is damaged or too large"):
        diagnose(path)
