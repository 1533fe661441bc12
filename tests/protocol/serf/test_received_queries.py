"""The ring buffer of recent queries."""

from swimnomad.protocol.serf.lamport import LTIME_MAX
from swimnomad.protocol.serf.received_queries import IDS_PER_LTIME_MAX, QueryBuffer, QueryReception


def test_duplicate_queries_are_detected_by_lamport_time_and_id() -> None:
    """serf-41: duplicate queries are detected by ltime and ID."""
    queries = QueryBuffer(4)
    assert queries.receive(1, 77, 2) is QueryReception.NEW
    assert queries.receive(1, 78, 2) is QueryReception.NEW
    assert queries.receive(2, 77, 3) is QueryReception.NEW
    assert queries.receive(1, 77, 3) is QueryReception.DUPLICATE


def test_query_older_than_buffer_is_dropped_at_exact_boundary() -> None:
    """serf-41: drops queries older than the buffer."""
    queries = QueryBuffer(4)
    assert queries.receive(5, 1, 10) is QueryReception.TOO_OLD
    assert queries.receive(6, 1, 10) is QueryReception.NEW


def test_new_lamport_time_clears_query_ids_in_its_slot() -> None:
    queries = QueryBuffer(4)
    queries.receive(1, 9, 2)
    assert queries.receive(5, 9, 6) is QueryReception.NEW


def test_queries_at_maximum_lamport_time_do_not_evict_each_other() -> None:
    queries = QueryBuffer(4)
    assert queries.receive(LTIME_MAX, 1, LTIME_MAX) is QueryReception.NEW
    assert queries.receive(LTIME_MAX - 4, 2, LTIME_MAX) is QueryReception.TOO_OLD


def test_query_ids_per_lamport_time_are_bounded() -> None:
    queries = QueryBuffer(4)
    for query_id in range(IDS_PER_LTIME_MAX):
        assert queries.receive(1, query_id, 2) is QueryReception.NEW
    assert queries.receive(1, IDS_PER_LTIME_MAX, 2) is QueryReception.FULL
