"""Encoding caches affect only speed, never results."""

from typing import Any

import pytest

from swimnomad.errors import MalformedMessage
from swimnomad.protocol.wire import cache
from swimnomad.protocol.wire.cache import Cache
from swimnomad.protocol.wire.compression import unwrap_untrusted, wrap
from swimnomad.protocol.wire.frames import StreamCodec, StreamSettings
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.messages import NodeRecord, PushPull

RECORD = NodeRecord("memory", 1, bytes(4), 1, b"tags", bytes((1, 5, 2, 0, 0, 0)), 0)


def codec(**settings: Any) -> StreamCodec:
    return StreamCodec(StreamSettings(**settings), Keyring(), lambda: bytes(12))


@pytest.fixture(autouse=True)
def default_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Undo `keep_in_flight`, which any earlier simulation in this process has called."""
    monkeypatch.setattr(cache, "_in_flight_bytes", 0)


@pytest.mark.parametrize(("size", "kept"), [(10, 256), (1000, 99), (50_000, cache.COUNT_MAX)])
def test_keep_in_flight_raises_entry_limit_within_byte_budget(size: int, kept: int) -> None:
    cache.keep_in_flight(100_000)
    recent: Cache[int] = Cache()
    keys = [number.to_bytes(size) for number in range(300)]
    for key in keys:
        recent.put(key, 1)
    assert [key for key in keys if recent.get(key)] == keys[-kept:]


def test_cache_evicts_least_recently_used_entry() -> None:
    recent: Cache[int] = Cache()
    for number in range(cache.COUNT_MAX):
        recent.put(b"%d" % number, number)
    assert recent.get(b"0") == 0
    recent.put(b"new", 99)
    assert recent.get(b"1") is None
    assert (recent.get(b"0"), recent.get(b"new")) == (0, 99)


def test_duplicate_key_takes_one_entry() -> None:
    recent: Cache[int] = Cache()
    recent.put(b"first", 1)
    for _ in range(2 * cache.COUNT_MAX):
        recent.put(b"again", 2)
    assert recent.get(b"first") == 1


def test_large_messages_are_not_cached() -> None:
    recent: Cache[int] = Cache()
    long = bytes(cache.BYTES_MAX + 1)
    recent.put(long, 1)
    assert recent.get(long) is None


@pytest.mark.parametrize("nodes", [1, 40])
def test_cached_push_pull_decodes_like_an_uncached_one(nodes: int) -> None:
    message = PushPull(False, (RECORD,) * nodes, b"state")
    data = codec().pack(message, dialer=True)
    at_once = codec().reader(dialer=False).feed(data)
    for number in range(cache.COUNT_MAX):  # evict it from the cache
        codec().pack(PushPull(False, (RECORD,) * (50 + number)), dialer=True)
    anew = codec().reader(dialer=False).feed(data)
    assert at_once == anew == message
    assert anew is not message


@pytest.mark.parametrize(
    "limits", [{"nodes_max": 2}, {"user_state_bytes_max": 4}, {"total_bytes_max": 60}]
)
def test_limits_apply_to_cached_messages(limits: dict[str, int]) -> None:
    data = codec().pack(PushPull(False, (RECORD,) * 3, b"state"), dialer=True)
    with pytest.raises(MalformedMessage):
        codec(**limits).reader(dialer=False).feed(data)


def test_decompression_limit_applies_to_cached_messages() -> None:
    message = b"x" * 5000
    body = wrap(message)[1:]
    assert unwrap_untrusted(body, 5000) == message
    with pytest.raises(MalformedMessage, match="expands to more than 4999"):
        unwrap_untrusted(body, 4999)
