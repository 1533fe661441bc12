"""Profiles of running agents, fetched over HTTP and read with the standard tools."""

import gzip
import signal
import sys
import time
import tracemalloc
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from statistics import median

import httpx
import msgspec
import pytest
import trio

from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.live.profiling.allocations import Allocations, frame_at, samples_of
from swimnomad.live.profiling.profiler import CpuSampler, ProcessProfiler
from swimnomad.nomad.config.blocks import ServerConfig
from tests.go_tool import pprof_top, trace_profile, trace_tool
from tests.live.live_support import until
from tests.live.rpc_clusters import client_config, server_config

PATIENCE = 60.0

pytestmark = pytest.mark.live


@asynccontextmanager
async def server() -> AsyncIterator[tuple[LiveAgent, httpx.AsyncClient]]:
    """Run a region's leader and a client for its HTTP API."""
    block = ServerConfig(enabled=True, bootstrap_expect=1)
    quick = {"server.raft_multiplier": 0.2}
    config = server_config("s1", server=block, foreign=quick, enable_debug=True)
    with trio.fail_after(PATIENCE):
        async with (
            open_agent(config) as agent,
            httpx.AsyncClient(
                base_url=agent.http_url, timeout=PATIENCE, trust_env=False, verify=False
            ) as http,
        ):
            await until(lambda: agent.raft is not None and agent.raft.consensus.is_ready)
            yield agent, http


async def keep_busy(http: httpx.AsyncClient, pause: float = 0.0) -> None:
    while True:
        # Use a new connection, and therefore a new task, for each request.
        answer = await http.get("/v1/agent/self?pretty", headers={"Connection": "close"})
        answer.raise_for_status()
        await trio.sleep(pause)


@pytest.mark.real_clock
@pytest.mark.needs("go")
@pytest.mark.parametrize("path", ["/v1/agent/pprof/profile", "/debug/pprof/profile"])
async def test_go_pprof_lists_functions_for_busy_agent(tmp_path: Path, path: str) -> None:
    """pprof-4"""
    async with server() as (_, http), trio.open_nursery() as nursery:
        nursery.start_soon(keep_busy, http)
        # Sampling follows CPU time, and on a busy machine two seconds give too few samples.
        profiles, enough = [], time.process_time() + 2
        while time.process_time() < enough:
            begin = trio.current_time()
            answer = await http.get(path, params={"seconds": 2})
            assert trio.current_time() - begin >= 2
            assert answer.status_code == 200
            profiles.append(answer.content)
        nursery.cancel_scope.cancel()
    shown = ""
    for profile in profiles:
        (tmp_path / "profile").write_bytes(profile)
        shown += pprof_top(tmp_path / "profile", "-cum", "-nodecount=1000")
    assert "Type: cpu" in shown
    assert " swimnomad.live.http.app.EndpointApp.__call__\n" in shown
    assert " swimnomad.nomad.agent.Agent.describe_self\n" in shown


@pytest.mark.parametrize(
    ("name", "text"),
    [("profile", "cpu profiling already in use"), ("trace", "tracing is already enabled")],
)
async def test_only_one_profile_runs_at_a_time(name: str, text: str) -> None:
    """pprof-19"""
    path = f"/v1/agent/pprof/{name}"
    statuses = []
    async with server() as (_, http), trio.open_nursery() as nursery:

        async def take() -> None:
            answer = await http.get(path, params={"seconds": 1})
            statuses.append((answer.status_code, answer.text if answer.is_error else ""))

        nursery.start_soon(take)
        nursery.start_soon(take)
        await until(lambda: len(statuses) == 2)
        assert statuses == [(500, text), (200, "")]
        await take()
        assert statuses[2] == (200, "")


async def test_profile_stops_on_disconnect() -> None:
    async with server() as (_, http):
        with trio.move_on_after(0.3):
            await http.get("/v1/agent/pprof/profile", params={"seconds": 1000})
        await until(lambda: signal.getitimer(signal.ITIMER_PROF) == (0.0, 0.0))
        assert (await http.get("/v1/agent/pprof/profile")).status_code == 200


async def test_trace_records_task_activity() -> None:
    """pprof-5"""
    async with server() as (_, http), trio.open_nursery() as nursery:
        nursery.start_soon(keep_busy, http, 0.03)  # an idle agent may not start any tasks
        began = time.perf_counter()  # the clock of the trace
        answer = await http.get("/v1/agent/pprof/trace", params={"seconds": 1})
        waited_us = 1e6 * (time.perf_counter() - began)
        nursery.cancel_scope.cancel()
    events = msgspec.json.decode(answer.content)["traceEvents"]
    assert {event["ph"] for event in events} == {"M", "X", "i"}
    steps = [event for event in events if event.get("cat") == "step"]
    # The gossip timers of a server without peers run in the alarm clock's task.
    assert any(event["name"] == "alarm clock" for event in steps)
    assert any(event["name"].startswith("swimnomad.live.") for event in steps)
    spans = [(event["ts"], event["dur"]) for event in events if event["ph"] == "X"]
    ends = [begin + duration for begin, duration in spans]
    assert 0.9e6 < ends[-1] <= waited_us
    gaps = [begin - end for end, (begin, _) in zip(ends, spans[1:], strict=False)]
    # Spans on one thread cannot overlap, except through rounding to nanoseconds.
    assert min(gaps) > -0.01
    # Gaps are only event loop overhead, but a busy machine may preempt the process.
    assert median(gaps) < 100


@pytest.mark.real_clock
@pytest.mark.needs("go")
async def test_go_tool_trace_reads_busy_agent_trace(tmp_path: Path) -> None:
    async with server() as (_, http), trio.open_nursery() as nursery:
        nursery.start_soon(keep_busy, http)
        answer = await http.get("/v1/agent/trace?&seconds=1&server_id=s1.global&format=go")
        nursery.cancel_scope.cancel()
    path = tmp_path / "trace"
    path.write_bytes(answer.content)
    assert b"swimnomad.live.gossip.endpoint." in trace_tool(path, "-d=parsed")
    assert "swimnomad.live.http." in trace_profile(path, "sched")


@pytest.fixture
def shallow_allocation_stacks(monkeypatch: pytest.MonkeyPatch) -> None:
    """Record fewer frames, because a heap profile parses the source file of every frame."""
    monkeypatch.setattr("swimnomad.live.profiling.allocations.DEPTH", 2)


@pytest.mark.usefixtures("shallow_allocation_stacks")
async def test_task_thread_and_heap_profiles_include_function_names() -> None:
    """pprof-6, pprof-7"""
    async with server() as (_, http):
        tasks = (await http.get("/v1/agent/pprof/goroutine?debug=2")).text
        assert "[running, " in tasks
        assert "\nswimnomad.nomad.requests.profiles._look_up()\n" in tasks
        assert "\nswimnomad.live.gossip.endpoint.GossipEndpoint." in tasks
        threads = (await http.get("/v1/agent/pprof/threadcreate?debug=1")).text
        assert "\tswimnomad.live.profiling.profiler.ProcessProfiler.threads+0x0\t" in threads
        heap = (await http.get("/v1/agent/pprof/heap?debug=1&gc=1")).text
        assert heap.startswith("heap profile: ")
        assert "\tswimnomad." in heap
    assert not tracemalloc.is_tracing()


async def test_client_can_be_profiled_through_any_agent() -> None:
    """pprof-11, pprof-17"""
    async with server() as (agent, http):
        config = client_config("c1", [str(agent.config.advertised("rpc"))])
        config = msgspec.structs.replace(config, dev_mode=True, enable_debug=True)
        async with open_agent(config) as client:
            assert client.client is not None
            assert agent.raft is not None
            nodes, node_id = agent.raft.state.node, client.client.node.node.id
            await until(lambda: (node := nodes(node_id)) is not None and node.status == "ready")
            for url in (agent.http_url, client.http_url):
                answer = await http.get(f"{url}/v1/agent/pprof/profile?node_id={node_id}")
                assert (answer.status_code, answer.content[:2]) == (200, b"\x1f\x8b")
                assert b"nanoseconds" in gzip.decompress(answer.content)


async def test_cpu_profiling_requires_main_thread() -> None:
    def elsewhere() -> str:
        with pytest.raises(Exception, match="agent to run in the main thread") as caught:
            trio.run(ProcessProfiler().cpu, 1.0)
        return str(caught.value)

    assert (await trio.to_thread.run_sync(elsewhere)).startswith("RPC Error:: 500,")


def test_identical_functions_are_merged(monkeypatch: pytest.MonkeyPatch) -> None:
    def sampled_function(result: int) -> Callable[[], int]:
        scope = {"signal": signal}
        exec(f"def sampled(): signal.raise_signal(signal.SIGPROF); return {result}", scope)
        return scope["sampled"]

    # The functions trigger the only samples, because the timer's could fall anywhere.
    monkeypatch.setattr("swimnomad.live.profiling.profiler.SAMPLING_PERIOD", 3600.0)
    functions, work_ns = [sampled_function(1), sampled_function(2)], 10_000_000
    with CpuSampler() as sampler:
        for function in functions:
            end = time.thread_time_ns() + work_ns
            while time.thread_time_ns() < end:
                pass
            function()
    ((stack, (count, spent)),) = sampler.samples().stacks.items()
    # After a simulation in this process, its wrapper of `raise_signal` is the top frame.
    assert "sampled" in [frame.function for frame in stack]
    assert count == 2
    assert spent >= 2 * work_ns


@pytest.mark.usefixtures("shallow_allocation_stacks")
def test_concurrent_requests_share_one_allocation_profile() -> None:
    with Allocations() as first:
        with Allocations() as second:
            kept = [bytes(1000) for _ in range(50)]
        assert tracemalloc.is_tracing()
        stacks = samples_of(tracemalloc.take_snapshot()).stacks
        assert (first.is_new, second.is_new) == (True, True)
    name = sys._getframe().f_code.co_name
    here = [values for stack, values in stacks.items() if stack[0].function.endswith(name)]
    assert any(count >= 50 and size > 50_000 for count, size in here)
    assert len(kept) == 50


def test_frames_without_function_or_file_use_module_name() -> None:
    assert frame_at(__file__, 1, "tests.here") == ("tests.here", __file__, 1, 0)
    assert frame_at("<string>", 7, "") == ("<string>", "<string>", 7, 0)
