"""Traces of known tasks, as `go tool trace` reads them."""

import re
import time

import pytest
import trio
from trio.testing import wait_all_tasks_blocked

from swimnomad.live.profiling.goroutine_trace import GoroutineTrace
from swimnomad.nomad.telemetry.go_trace import BATCH_BYTES_MAX, FRAMES_MAX
from tests.go_tool import trace_profile, trace_tool

pytestmark = [pytest.mark.needs("go"), pytest.mark.real_clock]

TRANSITION = re.compile(r"Time=(\d+) .*GoID=(\d+) \w+->(\w+)")


def saved(trace, folder):
    path = folder / "trace"
    path.write_bytes(trace.encode())
    return path


async def test_trace_states_and_times_match_task(tmp_path):
    woken, times = trio.Event(), []

    async def worker():
        times.append(time.perf_counter_ns())
        await trio.lowlevel.checkpoint()
        times.append(time.perf_counter_ns())
        await woken.wait()
        times.append(time.perf_counter_ns())

    with GoroutineTrace() as trace:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(worker)
            await wait_all_tasks_blocked()
            woken.set()
    events = trace_tool(saved(trace, tmp_path), "-d=parsed").decode()
    (created,) = re.findall(r"GoID=(\d+) NotExist->", events)
    life = [(state, int(at)) for at, who, state in TRANSITION.findall(events) if who == created]
    states = " ".join(state for state, _ in life)
    assert states == "Runnable Running Runnable Running Waiting Runnable Running NotExist"
    for step, measured in zip((1, 3, 6), times, strict=True):
        assert life[step][1] <= measured <= life[step + 1][1]


async def test_blocking_is_attributed_to_its_cause(tmp_path):
    near, far = trio.socket.socketpair()
    sender, receiver = trio.open_memory_channel(0)

    async def socket_reader():
        await near.recv(1)

    async def channel_reader(depth):
        await (channel_reader(depth - 1) if depth else receiver.receive())

    async def idler():
        await trio.sleep_forever()

    with near, far, GoroutineTrace() as trace:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(socket_reader)
            nursery.start_soon(channel_reader, FRAMES_MAX)
            nursery.start_soon(idler)
            await wait_all_tasks_blocked()
            await sender.send(None)
            nursery.cancel_scope.cancel()
    path = saved(trace, tmp_path)
    for kind, task in (("net", "socket_reader"), ("sync", "channel_reader")):
        assert re.findall(r"\w+_reader|idler", trace_profile(path, kind)) == [task]
    assert "MemorySendChannel.send" in trace_profile(path, "sched")
    assert b'Reason="chan receive"' in trace_tool(path, "-d=parsed")


async def test_multi_batch_trace_is_truncated_at_limit_with_notice(tmp_path):
    limit = 2 * BATCH_BYTES_MAX
    with GoroutineTrace(limit) as trace:
        for _ in range(limit // 6):  # A step takes at least eight bytes.
            await trio.lowlevel.checkpoint()
    assert limit <= len(trace.encode()) < limit + 1024
    assert b"truncated at the size limit" in trace_tool(saved(trace, tmp_path), "-d=parsed")
