"""The agent process: output, signal handling and exit status."""

import json
import logging
import math
import os
import resource
import signal
import subprocess
import sys
import threading
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, nullcontext
from pathlib import Path
from unittest import mock

import psutil
import pytest
import trio

from swimnomad.base.names import Address
from swimnomad.errors import OperationError
from swimnomad.live.agent.console import Console
from swimnomad.live.agent.program import _Program
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import Ports, ServerConfig
from tests.live.live_support import ask, fresh_host, until
from tests.live.rpc_clusters import Logged, client_config, logged_agent, server_config
from tests.live.server_processes import until as until_seen

pytestmark = pytest.mark.live

LIMIT = 60.0
STARTED = "Nomad agent started! Log data will stream in below:"


class Program:
    """A running agent program and its output so far."""

    def __init__(self, stdout, host, send_signal, wait, pid=None) -> None:
        self._stdout, self._wait = stdout, wait
        self.signal = send_signal
        self.pid = pid
        self.http = Address(host, 4646)
        self.output = ""

    async def until_printed(self, text: str) -> None:
        while text not in self.output:
            chunk = await self._stdout.receive_some()
            assert chunk, f"the program ended without printing {text!r}:\n{self.output}"
            self.output += bytes(chunk).decode()

    async def status(self) -> int:
        """Wait for the exit, collecting the remaining output; return the exit status."""
        async for chunk in self._stdout:
            self.output += bytes(chunk).decode()
        return await self._wait()


@asynccontextmanager
async def as_subprocess(directory: Path, *flags: str) -> AsyncIterator[Program]:
    """Run `swimnomad agent` as server s1, and kill it after the block."""
    host = fresh_host()
    command = [sys.executable, "-m", "swimnomad", "agent", "--server", "--node", "s1"]
    command += ["--bind", host, "--profile", "local", "--data-dir", str(directory / "data"), *flags]
    with trio.fail_after(LIMIT):
        process = await trio.lowlevel.open_process(
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        )
        try:
            yield Program(process.stdout, host, process.send_signal, process.wait, process.pid)
        finally:
            process.kill()
            with trio.CancelScope(shield=True):
                await process.wait()
                await process.stdout.aclose()


@asynccontextmanager
async def in_process(
    config: AgentConfig, reload: Callable[[], AgentConfig] | None = None
) -> AsyncIterator[Program]:
    """Run the program in this event loop, with simulated signals."""
    send_signal, signals = trio.open_memory_channel(math.inf)
    send_status, statuses = trio.open_memory_channel(1)
    reading, writing = os.pipe()
    logger = logging.getLogger("swimnomad")
    level = logger.level

    async def run() -> None:
        try:
            with open(writing, "w") as out:  # noqa: ASYNC230 - a pipe
                send_status.send_nowait(await _Program(config, Console(out, out), reload).run())
        finally:
            logger.setLevel(level)

    with (
        trio.fail_after(LIMIT),
        mock.patch("trio.open_signal_receiver", return_value=nullcontext(signals)),
    ):
        async with trio.lowlevel.FdStream(reading) as stdout, trio.open_nursery() as nursery:
            nursery.start_soon(run)
            yield Program(stdout, config.bind_addr, send_signal.send_nowait, statuses.receive)
            nursery.cancel_scope.cancel()


def server(**changes: object) -> AgentConfig:
    return server_config("s1", ports=Ports(), **changes)


async def until_logged(peer: Logged, text: str) -> None:
    await until(lambda: any(text in line.message for line in peer.lines))


@asynccontextmanager
async def peer_of(agent: Program, started: str = STARTED) -> AsyncIterator[Logged]:
    """Start a second server once the program is ready, and join the two."""
    await agent.until_printed(started)
    async with logged_agent(server_config("s2")) as peer:
        assert (await peer.agent.facade.join([f"{agent.http.host}:4648"])).joined == 1
        await until_logged(peer, "EventMemberJoin: s1.global")
        await agent.until_printed("EventMemberJoin: s2.global")
        yield peer


@pytest.mark.slow
async def test_process_prints_banner_raises_file_limit_and_exits_1_on_sigterm(
    tmp_path: Path,
) -> None:
    """agent-1"""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (256, hard))
    try:
        async with (
            as_subprocess(tmp_path, "--log-file", f"{tmp_path}/") as agent,
            peer_of(agent) as peer,
        ):
            assert psutil.Process(agent.pid).rlimit(psutil.RLIMIT_NOFILE) == (hard, hard)
            agent.signal(signal.SIGTERM)
            assert await agent.status() == 1
            await until_logged(peer, "EventMemberFailed: s1.global")
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
    host, text = agent.http.host, agent.output
    assert "==> No configuration files loaded\n==> Starting Nomad agent...\n" in text
    assert (
        f"            Bind Addrs: HTTP: {host}:4646; RPC: {host}:4647; Serf: {host}:4648\n" in text
    )
    assert "             Log Level: INFO\n                Region: global (DC: dc1)\n" in text
    started = text.index(f"==> {STARTED}\n\n    ")
    assert started < text.index(f"[INFO]  nomad: serf: EventMemberJoin: s1.global {host}\n")
    assert "==> Caught signal: terminated\n" in text
    assert "Gracefully" not in text
    [log_file] = set(os.listdir(tmp_path)) - {"data"}
    lines = [line[4:] for line in text.splitlines() if line.startswith("    2")]
    assert (tmp_path / log_file).read_text().splitlines() == lines


@pytest.mark.slow
async def test_process_logs_json_reloads_on_sighup_and_leaves_on_sigint(tmp_path: Path) -> None:
    """agent-3, agent-4"""
    file = tmp_path / "agent.hcl"
    file.write_text('log_level = "INFO"\ndisable_update_check = true\nvault { enabled = true }')
    async with (
        as_subprocess(
            tmp_path, "--config", str(file), "--log-json", "--leave-on-interrupt"
        ) as agent,
        peer_of(agent, "adding server") as peer,
    ):
        await agent.until_printed("disable_update_check, vault.enabled")
        assert "ignoring configuration keys that have no effect" in agent.output
        await until_seen(lambda: responds(agent), LIMIT)
        file.write_text('log_level = "DEBUG"\n')
        agent.signal(signal.SIGHUP)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(keep_requesting, agent)
            await agent.until_printed("request complete")
            nursery.cancel_scope.cancel()
        agent.signal(signal.SIGINT)
        assert await agent.status() == 0
        await until_logged(peer, "EventMemberLeave: s1.global")
    lines = [line for line in agent.output.splitlines() if not line.startswith("==> no data")]
    records = [json.loads(line) for line in lines]
    assert all({"@level", "@message", "@module", "@timestamp"} <= set(one) for one in records)
    assert any("s1.global (Addr: " in one.get("server", "") for one in records)
    # This request came before the reload, so it must not have been logged.
    assert "/v1/agent/members" not in agent.output


async def responds(agent: Program) -> bool:
    try:
        return bool(await ask(agent.http, "/v1/agent/members"))
    except OperationError:
        return False


async def keep_requesting(agent: Program) -> None:
    while True:
        assert await ask(agent.http, "/v1/agent/self")


async def test_sigint_exits_1_and_peers_mark_agent_failed() -> None:
    """agent-3"""
    async with in_process(server()) as agent, peer_of(agent) as peer:
        agent.signal(signal.SIGINT)
        assert await agent.status() == 1
        await until_logged(peer, "EventMemberFailed: s1.global")
        assert "==> Caught signal: interrupt\n" in agent.output
        assert "Gracefully" not in agent.output


async def test_leave_on_terminate_exits_0_and_peers_mark_agent_left() -> None:
    """agent-2"""
    async with in_process(server(leave_on_terminate=True)) as agent, peer_of(agent) as peer:
        agent.signal(signal.SIGTERM)
        assert await agent.status() == 0
        await until_logged(peer, "EventMemberLeave: s1.global")
        assert "==> Gracefully shutting down agent...\n" in agent.output


async def test_second_signal_interrupts_graceful_leave() -> None:
    # With a peer to notify, the leave takes at least a second.
    async with in_process(server(leave_on_interrupt=True)) as agent, peer_of(agent):
        agent.signal(signal.SIGINT)
        await agent.until_printed("Gracefully shutting down agent...")
        agent.signal(signal.SIGTERM)
        assert await agent.status() == 1
        assert "==> Caught signal: terminated\n" in agent.output
        assert "[ERROR] agent: graceful leave failed: error=interrupted during=" in agent.output


async def test_two_simultaneous_signals_exit_1() -> None:
    async with in_process(server(leave_on_interrupt=True)) as agent:
        await agent.until_printed(STARTED)
        agent.signal(signal.SIGINT)
        agent.signal(signal.SIGINT)
        assert await agent.status() == 1


async def test_leave_endpoint_exits_0_and_closes_the_api() -> None:
    async with in_process(server()) as agent:
        await agent.until_printed(STARTED)
        assert await ask(agent.http, "/v1/swimnomad/leave", "PUT") == {"heard": True}
        assert await agent.status() == 0
        with pytest.raises(OperationError):
            await ask(agent.http, "/v1/agent/self")


async def test_agent_keeps_serving_while_reload_hangs() -> None:
    """Reading the configuration can block, for example on a network file system."""
    reading, released = threading.Event(), threading.Event()
    config = server()

    def reload() -> AgentConfig:
        reading.set()
        assert released.wait(LIMIT)
        return config

    try:
        async with in_process(config, reload) as agent:
            await agent.until_printed(STARTED)
            agent.signal(signal.SIGHUP)
            await agent.until_printed("==> Reloading configuration...")
            await until(reading.is_set)
            assert await ask(agent.http, "/v1/agent/self")
            agent.signal(signal.SIGTERM)
            assert await agent.status() == 1
    finally:
        released.set()


async def test_failed_start_join_prints_error_and_exits_1() -> None:
    unused = fresh_host()
    async with in_process(server(server=ServerConfig(enabled=True, start_join=(unused,)))) as agent:
        assert await agent.status() == 1
        assert STARTED not in agent.output
        assert (
            f"==> 1 error occurred:\n\t* Failed to join {unused}: dial tcp {unused}:4648: "
            "connect: connection refused\n"
        ) in agent.output


async def test_exhausted_retry_join_exits_1() -> None:
    """agent-16"""
    block = ServerConfig(enabled=True, retry_join=(fresh_host(),), retry_max=2, retry_interval=0.01)
    async with in_process(server(server=block)) as agent:
        assert await agent.status() == 1
        assert agent.output.count("join failed") == 2
        assert "[ERROR] agent.joiner: max join retry exhausted, exiting\n" in agent.output


async def test_address_in_use_is_reported_and_exits_1() -> None:
    config = server()
    async with logged_agent(config), in_process(config) as second:
        assert await second.status() == 1
        assert (
            f"==> Error starting agent: cannot listen for RPC on {config.bind_addr}:4647: "
            "address already in use\n"
        ) in second.output


async def test_client_runs_without_a_server() -> None:
    async with in_process(client_config("c1", [f"{fresh_host()}:1"])) as client:
        await client.until_printed("error registering: error=rpc error: failed to get conn")
        assert "Client: true\n" in client.output
        assert "Server: false\n" in client.output
        client.signal(signal.SIGTERM)
        assert await client.status() == 1
