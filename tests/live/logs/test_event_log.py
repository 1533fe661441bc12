"""Network warnings in the log use the reference implementation's wording and are rate-limited."""

import re
from pathlib import Path

import pytest

from swimnomad.base.names import Address
from swimnomad.base.values import Value
from swimnomad.live.gossip.counters import (
    AcceptFailed,
    DatagramDropped,
    ReceiveFailed,
    SendFailed,
    StreamRefused,
)
from swimnomad.live.logs.event_log import CAUSES_MAX, TROUBLE_INTERVAL, EventLog
from swimnomad.live.logs.log import AgentLog, Level, LogLine, text_form
from swimnomad.protocol.serf.events import QueueTooLong
from swimnomad.protocol.swim.remarks import BroadcastsDropped, PublicWithoutKey, StreamOnlyContact

PEER = Address("10.0.0.2", 4648)


class Written:
    """An event log, its clock and its lines."""

    def __init__(self) -> None:
        self.now = 0.0
        self._lines: list[LogLine] = []
        log = AgentLog(Level.INFO, self._lines.append)
        self._log = EventLog("me.global", log.write, lambda: self.now)

    def lines(self, *events: Value) -> list[str]:
        """Log these events now and return the new lines."""
        self._lines.clear()
        for event in events:
            self._log.note(event)
        return [text_form(line).partition(" ")[2] for line in self._lines]


TROUBLE: list[tuple[Value, str]] = [
    (
        StreamOnlyContact("s2.global", PEER),
        "[WARN]  nomad: memberlist: Was able to connect to s2.global over TCP but UDP probes "
        "failed, network may be misconfigured: address=10.0.0.2:4648",
    ),
    (
        SendFailed(PEER, "network is unreachable"),
        "[ERROR] nomad: memberlist: Failed to send gossip to 10.0.0.2:4648: network is unreachable",
    ),
    (
        ReceiveFailed("cannot allocate memory"),
        "[ERROR] nomad: memberlist: Error reading UDP packet: cannot allocate memory",
    ),
    (
        AcceptFailed("too many open files"),
        "[ERROR] nomad: memberlist: Error accepting TCP connection: too many open files",
    ),
    (
        DatagramDropped(PEER),
        "[WARN]  nomad: memberlist: handler queue full, dropping message from=10.0.0.2:4648",
    ),
    (
        StreamRefused(PEER),
        "[WARN]  nomad: memberlist: too many open connections, closing one from=10.0.0.2:4648",
    ),
    (QueueTooLong("event", 130, 0), "[WARN]  nomad: serf: Event queue depth: 130"),
    (
        QueueTooLong("intent", 5000, 904),
        "[WARN]  nomad: serf: Intent queue depth (5000) exceeds limit (4096), dropping messages!",
    ),
    (
        BroadcastsDropped(12, 65_536),
        "[WARN]  nomad: memberlist: broadcast queue exceeds limit (65536), "
        "dropping messages!: dropped=12",
    ),
]
"""Each warning event and its log line."""
EXPOSED = (
    PublicWithoutKey(Address("8.8.8.8", 4648)),
    "[WARN]  nomad: memberlist: Binding to public address without encryption!: "
    "address=8.8.8.8:4648",
)


@pytest.mark.parametrize(
    ("event", "line"),
    TROUBLE,
    ids=lambda value: type(value).__name__ if isinstance(value, Value) else "",
)
def test_warning_is_logged_once_per_interval(event: Value, line: str) -> None:
    log = Written()
    assert log.lines(event, event, event) == [line]
    log.now = TROUBLE_INTERVAL
    (again,) = log.lines(event, event)
    text, colon, pairs = line.partition(": dropped=")
    text, colon, pairs = (text, colon, pairs) if colon else line.partition(": address=")
    assert again == f"{text} (2 more since the last such line){colon}{pairs}"


def test_exposed_agent_logs_a_warning() -> None:
    assert Written().lines(EXPOSED[0]) == [EXPOSED[1]]


def test_warnings_page_matches_logged_warnings() -> None:
    page = Path(__file__).resolve().parents[3] / "docs" / "reference" / "metrics.md"
    rows = re.findall(r"^\| `((?:memberlist|serf): [^`]+)`", page.read_text(), re.MULTILINE)
    patterns = [re.sub(r"\b(?:N|[A-Z]{4,})\b", ".+", re.escape(row)) for row in rows]
    lines = [line.partition("nomad: ")[2] for _, line in (*TROUBLE, EXPOSED)]
    assert len(rows) == len(lines)
    for line in lines:
        assert any(re.fullmatch(pattern, line) for pattern in patterns), line


def test_each_cause_is_logged_without_flooding_during_partition() -> None:
    log = Written()
    assert len(log.lines(QueueTooLong("event", 130, 0), QueueTooLong("query", 130, 0))) == 2
    # Truncation is logged separately from the queue depth warning.
    assert len(log.lines(QueueTooLong("event", 5000, 904))) == 1
    lost = [SendFailed(Address(f"10.0.{n // 250}.{n % 250}", 4648), "no route") for n in range(999)]
    assert len(log.lines(*lost)) == CAUSES_MAX + 1
    log.now = TROUBLE_INTERVAL
    assert len(log.lines(*lost)) == CAUSES_MAX + 1
