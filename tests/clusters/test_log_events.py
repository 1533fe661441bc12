"""Events parsed from the logs of real Serf agents and Nomad servers."""

import pytest

from swimnomad.clusters.observing.discovery import longest_suspicion
from swimnomad.clusters.observing.log_events import event_in_line, old_event_in
from swimnomad.clusters.observing.source import AgentEvent

NOW = "2026/12/22 10:00:00"


@pytest.mark.parametrize(
    ("line", "event"),
    [
        (
            "[INFO] serf: EventMemberJoin: b 10.0.0.2",
            AgentEvent("member-joined", node="b"),
        ),
        (
            "[INFO] serf: EventMemberLeave (forced): b 10.0.0.2",
            AgentEvent("member-left", node="b", forced=True),
        ),
        (
            "[INFO] serf: EventMemberFailed: b 10.0.0.2",
            AgentEvent("member-failed", node="b"),
        ),
        (
            "[INFO] memberlist: Suspect b has failed, no acks received",
            AgentEvent("node-suspected", node="b", accuser="a"),
        ),
        (
            "[INFO] memberlist: Marking b as failed, suspect timeout reached "
            "(2 peer confirmations)",
            AgentEvent("suspicion-ended", node="b", confirmations=2, outcome="failed"),
        ),
        (
            "[WARN] memberlist: Refuting a suspect message (from: b)",
            AgentEvent("self-refuted", node="a", claim="suspect", accuser="b"),
        ),
        ("[INFO] serf: EventMemberReap: b.global", AgentEvent("member-reaped", node="b.global")),
        (
            "[INFO] agent: Received event: user-event: new version",
            AgentEvent("user-event", name="new version"),
        ),
        (
            "[INFO] agent: Received event: user-event: serf: EventMemberFailed: b",
            AgentEvent("user-event", name="serf: EventMemberFailed: b"),
        ),
        ("[INFO] agent: Received event: member-leave", None),
        ("[INFO] agent: Serf agent starting", None),
    ],
)
def test_log_lines_are_parsed_into_events(line: str, event: AgentEvent | None) -> None:
    assert event_in_line(f"{NOW} {line}", "a") == event


@pytest.mark.parametrize(("members", "seconds"), [(3, 180), (10, 180), (100, 360)])
def test_maximum_suspicion_timeout_follows_the_wan_profile(members, seconds):
    assert longest_suspicion(members) == seconds


def test_old_event_has_its_name_and_lamport_time():
    line = f"{NOW} [WARN] serf: received old event roll out from time 408 (current: 1001)"
    assert old_event_in(line) == ("roll out", 408)
    assert old_event_in(line.replace("event", "query")) is None
