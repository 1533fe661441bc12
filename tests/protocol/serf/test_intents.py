"""Buffered intents for unknown members."""

from swimnomad.protocol.serf.intents import IntentBuffer, IntentKind

JOIN, LEAVE = IntentKind.JOIN, IntentKind.LEAVE


def test_buffered_intent_is_replaced_only_by_strictly_newer_intent() -> None:
    """serf-17: only a newer intent replaces a buffered one, regardless of type."""
    buffer = IntentBuffer(limit=10)
    assert buffer.upsert("a", JOIN, 5, now=0.0)
    assert not buffer.upsert("a", JOIN, 5, now=1.0)
    assert not buffer.upsert("a", LEAVE, 4, now=1.0)
    assert buffer.find("a")[:2] == (JOIN, 5)
    assert buffer.upsert("a", LEAVE, 6, now=2.0)
    assert buffer.find("a")[:2] == (LEAVE, 6)


def test_intents_are_looked_up_by_name_and_kind() -> None:
    """serf-17: buffered intents are looked up by node name and type."""
    buffer = IntentBuffer(limit=10)
    buffer.upsert("a", JOIN, 5, now=0.0)
    assert buffer.find("b") is None
    assert buffer.find("a")[:2] == (JOIN, 5)
    assert buffer.find("a")[:2] == (JOIN, 5), "a lookup does not remove the intent"


def test_intents_expire_by_arrival_time_not_lamport_time() -> None:
    """serf-17: buffered intents expire by wall-clock time."""
    buffer = IntentBuffer(limit=10)
    buffer.upsert("old", JOIN, 1000, now=0.0)
    buffer.upsert("older-leave", LEAVE, 1, now=0.0)
    buffer.upsert("new", LEAVE, 1, now=50.0)
    assert buffer.reap(now=100.0, timeout=100.0) == 0, "exactly as old as the limit is kept"
    assert buffer.reap(now=100.5, timeout=100.0) == 2
    assert buffer.find("new")[:2] == (LEAVE, 1)
    assert len(buffer) == 1


def test_newer_intent_refreshes_arrival_time() -> None:
    buffer = IntentBuffer(limit=10)
    buffer.upsert("a", JOIN, 1, now=0.0)
    buffer.upsert("a", JOIN, 2, now=90.0)
    assert buffer.reap(now=150.0, timeout=100.0) == 0


def test_full_intent_buffer_still_updates_existing_entries() -> None:
    buffer = IntentBuffer(limit=3)
    stored = [buffer.upsert(f"n{i}", JOIN, 1, now=0.0) for i in range(5)]
    assert stored == [True, True, True, False, False]
    assert len(buffer) == 3
    assert buffer.upsert("n1", LEAVE, 2, now=0.0)
