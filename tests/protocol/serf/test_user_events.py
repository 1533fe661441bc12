"""The ring buffer of recent user events."""

import itertools

from swimnomad.protocol.serf.config import USER_EVENT_BYTES_CAP
from swimnomad.protocol.serf.lamport import LTIME_MAX
from swimnomad.protocol.serf.user_events import (
    EVENTS_PER_LTIME_MAX,
    Reception,
    RingSlot,
    UserEventBuffer,
)


def buffer(size: int = 4, bytes_max: int = 1_000_000) -> UserEventBuffer:
    return UserEventBuffer(size, bytes_max)


def test_events_with_same_lamport_time_are_distinguished_by_name_and_payload() -> None:
    """serf-41: accepts events that share an ltime; drops exact duplicates."""
    events = buffer()
    assert events.receive(1, "a", b"x", 2) is Reception.NEW
    assert events.receive(1, "a", b"y", 2) is Reception.NEW
    assert events.receive(1, "b", b"x", 2) is Reception.NEW
    assert events.receive(1, "a", b"x", 2) is Reception.DUPLICATE


def test_event_older_than_buffer_is_dropped_at_exact_boundary() -> None:
    """serf-41: drops events older than the buffer."""
    events = buffer(size=4)
    assert events.receive(5, "a", b"", 10) is Reception.TOO_OLD
    assert events.receive(6, "a", b"", 10) is Reception.NEW


def test_events_do_not_expire_while_clock_is_below_buffer_size() -> None:
    assert buffer(size=4).receive(0, "a", b"", 4) is Reception.NEW


def test_event_below_minimum_lamport_time_is_dropped() -> None:
    events = buffer()
    events.ltime_min = 3
    assert events.receive(2, "a", b"", 3) is Reception.BEFORE_MINIMUM
    assert events.receive(3, "a", b"", 4) is Reception.NEW


def test_new_lamport_time_replaces_old_slot() -> None:
    events = buffer(size=4)
    events.receive(1, "old", b"", 2)
    events.receive(5, "new", b"", 6)
    assert list(events) == [None, RingSlot(5, {("new", b""): None}), None, None]


def test_events_at_maximum_lamport_time_do_not_evict_each_other() -> None:
    events = buffer(size=4)
    assert events.receive(LTIME_MAX, "a", b"", LTIME_MAX) is Reception.NEW
    assert events.receive(LTIME_MAX - 4, "b", b"", LTIME_MAX) is Reception.TOO_OLD
    assert events.receive(LTIME_MAX, "a", b"", LTIME_MAX) is Reception.DUPLICATE


def test_event_exceeding_serf_size_limit_is_dropped() -> None:
    events = buffer()
    assert events.receive(1, "a", bytes(USER_EVENT_BYTES_CAP), 2) is Reception.TOO_LARGE
    assert events.receive(1, "a", bytes(USER_EVENT_BYTES_CAP - 1), 2) is Reception.NEW


def test_events_per_lamport_time_are_bounded() -> None:
    events = buffer()
    for i in range(EVENTS_PER_LTIME_MAX):
        assert events.receive(1, f"e{i}", b"", 2) is Reception.NEW
    assert events.receive(1, "one more", b"", 2) is Reception.FULL


def test_buffer_bytes_are_limited_and_freed_on_slot_reuse() -> None:
    events = buffer(size=2, bytes_max=10)
    assert events.receive(1, "a", bytes(8), 2) is Reception.NEW
    assert events.receive(2, "b", bytes(8), 3) is Reception.FULL
    assert events.receive(3, "c", bytes(8), 4) is Reception.NEW, "it replaces the event at 1"


def test_non_utf8_names_are_measured_in_bytes() -> None:
    name = b"\xff\xfe".decode("utf-8", "surrogateescape")
    assert buffer(bytes_max=2).receive(1, name, b"", 2) is Reception.NEW
    assert buffer(bytes_max=1).receive(1, name, b"", 2) is Reception.FULL


def test_version_changes_only_on_new_events() -> None:
    events = buffer()
    versions = [events.version]
    for _ in range(3):
        events.receive(1, "a", b"", 2)
        versions.append(events.version)
    assert len(set(versions)) == 2
    assert all(earlier <= later for earlier, later in itertools.pairwise(versions))
