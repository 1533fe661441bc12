"""The queue between the gossip thread and a slow application."""

import pytest

from swimnomad import BroadcastEvent, EventsLost
from swimnomad.errors import OperationError
from swimnomad.live.embed.backlog import PAYLOAD_BYTES_MAX, Backlog


def test_oldest_events_are_dropped_and_counted():
    backlog, events = Backlog(2), [BroadcastEvent("e", b"", ltime) for ltime in range(5)]
    for event in events:
        backlog.add(event)
    assert [backlog.take() for _ in range(4)] == [EventsLost(3), *events[3:], None]


def test_backlog_is_bounded_by_payload_size():
    backlog, event = Backlog(1000), BroadcastEvent("", bytes(PAYLOAD_BYTES_MAX // 4), 1)
    for _ in range(10):
        backlog.add(event)
    assert backlog.take() == EventsLost(6)


def test_failure_is_raised_after_queued_events():
    backlog, event = Backlog(2), BroadcastEvent("e", b"", 1)
    with backlog.readable() as readable:
        assert not readable.done()
        backlog.add(event)
        assert readable.done()
    backlog.close("name conflict")
    assert backlog.take() == event
    with pytest.raises(OperationError, match="name conflict"):
        backlog.take()
