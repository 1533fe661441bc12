"""A program's log file stays within its size limit."""

import pytest
import trio

from swimnomad.live.hosts.capped_log import GAP, LINE_BYTES_MAX, LINES_PER_SECOND, CappedLog


async def follow(log, chunks):
    async def output():
        for chunk in chunks:
            yield chunk

    return [line async for line in log.follow(output())]


@pytest.mark.parametrize("per_write", [1, 7, 2000])
def test_log_flood_keeps_first_and_last_lines(tmp_path, per_write):
    log = CappedLog(tmp_path / "log", 1000)
    lines = [b"line %d\n" % number for number in range(2000)]
    for start in range(0, len(lines), per_write):
        log.write(b"".join(lines[start : start + per_write]))
        assert log.path.stat().st_size <= 1000
    head, tail = (part.splitlines(keepends=True) for part in log.path.read_bytes().split(GAP))
    assert min(len(head), len(tail)) > 20
    assert head == lines[: len(head)]
    assert tail == lines[-len(tail) :]


async def test_lines_are_reassembled_and_file_is_appended_after_restart(tmp_path):
    chunks = [b"one\r\ntw", b"o \xff\nunfinished"]
    assert await follow(CappedLog(tmp_path / "log"), chunks) == ["one", "two \ufffd", "unfinished"]
    assert await follow(CappedLog(tmp_path / "log"), [b"again\n"]) == ["again"]
    assert (tmp_path / "log").read_bytes() == b"one\r\ntwo \xff\nunfinished\nagain\n"


async def test_overlong_line_is_truncated(tmp_path, autojump_clock):
    log = CappedLog(tmp_path / "log", 1000)
    assert await follow(log, [b"x" * 50_000] * 20) == ["x" * LINE_BYTES_MAX]
    assert log.path.stat().st_size <= 1000
    assert log.path.read_bytes().count(GAP) == 1


async def test_log_flood_is_rate_limited_without_losing_lines(tmp_path, autojump_clock):
    start = trio.current_time()
    lines = await follow(CappedLog(tmp_path / "log", 1000), [b"y\n" * LINES_PER_SECOND] * 3)
    assert len(lines) == 3 * LINES_PER_SECOND
    assert trio.current_time() - start == pytest.approx(3)


async def test_write_error_is_logged_once_and_reading_continues(tmp_path, caplog):
    assert await follow(CappedLog(tmp_path / "missing" / "log"), [b"a\n", b"b\n"]) == ["a", "b"]
    assert caplog.text.count("cannot write") == 1


async def test_flood_does_not_block_another_log(tmp_path, autojump_clock):
    seen = []

    async def read(name, count):
        async def output():
            yield b"y\n" * count

        async for _ in CappedLog(tmp_path / name).follow(output()):
            seen.append(name)  # noqa: PERF401 - the order across tasks matters

    async with trio.open_nursery() as nursery:
        nursery.start_soon(read, "flood", 5000)
        nursery.start_soon(read, "quiet", 200)
    assert seen[:1000].count("quiet") == 200
