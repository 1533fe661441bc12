"""Framing of log lines for the monitor stream."""

import base64
import json

from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad.nomad.requests.monitor import (
    FRAME_BYTES_MAX,
    LINES_MAX,
    Framer,
    known_level,
    log_pieces,
)
from swimnomad.sim.world import World
from tests.agent_world import SimLog


def frames(pieces: list[bytes | None]) -> list[dict[str, object]]:
    return [json.loads(piece) for piece in pieces if piece is not None]


def text_of(pieces: list[bytes | None]) -> bytes:
    return b"".join(base64.b64decode(str(frame["Data"])) for frame in frames(pieces) if frame)


def test_text_is_buffered_until_next_flush() -> None:
    """monitor-14, monitor-16"""
    framer = Framer(10.0, plain=False)
    assert framer.add(b"hello\n", 10.3) == []
    assert abs(framer.next_deadline - 10.4) < 1e-9
    assert framer.on_time(10.39) == []
    (piece,) = framer.on_time(framer.next_deadline)
    assert piece == b'{"Data":"aGVsbG8K","FileEvent":"log"}'
    assert framer.next_deadline == 11.0


def test_full_frames_are_sent_immediately_with_batch_offset() -> None:
    """monitor-15"""
    framer = Framer(0.0, plain=False)
    pieces = framer.add(b"x" * 2500, 0.1)
    assert [frame.get("Offset") for frame in frames(pieces)] == [None, 1024]
    rest = framer.on_time(0.2)
    assert [frame.get("Offset") for frame in frames(rest)] == [2048]
    assert len(text_of(pieces + rest)) == 2500
    # Offsets restart with each batch.
    framer.add(b"more", 0.3)
    assert b"Offset" not in (framer.on_time(0.4)[0] or b"")


def test_batch_ending_in_full_frame_leaves_no_remainder() -> None:
    framer = Framer(0.0, plain=True)
    assert framer.add(b"x" * FRAME_BYTES_MAX, 0.0) == [b"x" * FRAME_BYTES_MAX]
    assert framer.on_time(0.2) == []
    assert framer.next_deadline == 1.0


def test_heartbeat_is_sent_every_second() -> None:
    """monitor-12"""
    for plain, sign in ((False, b"{}"), (True, None)):
        framer = Framer(5.0, plain=plain)
        assert framer.next_deadline == 6.0
        assert framer.on_time(6.0) == [sign]
        # Missed heartbeats are not sent in a burst.
        assert framer.on_time(9.5) == [sign]
        assert framer.next_deadline == 10.0


@settings(max_examples=30)
@given(
    lines=st.lists(st.binary(max_size=3000), max_size=20),
    steps=st.lists(st.floats(0.0, 0.5), min_size=20, max_size=20),
    plain=st.booleans(),
)
def test_frames_preserve_content_and_order(
    lines: list[bytes], steps: list[float], plain: bool
) -> None:
    """monitor-17"""
    framer, now = Framer(0.0, plain=plain), 0.0
    pieces: list[bytes | None] = []
    for line, step in zip(lines, steps, strict=False):
        now += step
        pieces += framer.add(line, now) + framer.on_time(now)
    pieces += framer.on_time(framer.next_deadline)
    if plain:
        found = b"".join(piece for piece in pieces if piece)
        assert all(len(piece) <= FRAME_BYTES_MAX for piece in pieces if piece)
    else:
        found = text_of(pieces)
    assert found == b"".join(lines)


def test_common_log_level_spellings_are_accepted() -> None:
    """monitor-10, monitor-11"""
    assert known_level("") == "info"
    assert known_level(" DEBUG ") == "debug"
    for unknown in ("err", "warning", "off", "notice", "nolevel"):
        assert known_level(unknown) is None


async def test_lines_are_streamed_between_heartbeats() -> None:
    world = World("monitor")
    log = SimLog(world)
    log.lines += [b"one\n", b"two\n"]
    pieces = log_pieces(log, lambda: world.now, plain=True)
    assert await anext(pieces) == b"one\ntwo\n"
    assert world.now == 0.2
    assert await anext(pieces) is None
    assert world.now == 1.0
    await pieces.aclose()


async def test_dropped_lines_are_reported_every_three_seconds() -> None:
    """monitor-24"""
    world = World("monitor")
    log = SimLog(world, lost=7)
    pieces = log_pieces(log, lambda: world.now, plain=True)
    heard = [await anext(pieces) for _ in range(4)]
    assert heard[:3] == [None, None, None]
    assert heard[3] == b"[WARN] Monitor dropped 7 logs during monitor request\n"
    assert 3.0 <= world.now <= 3.4
    await pieces.aclose()
    assert LINES_MAX == 512
