"""Agent subprocesses that tests start, pause, kill and query over HTTP.

Every run uses its own addresses in 127.0.0.0/8 and always stops the processes that it started.
Events do not cross process boundaries, so conditions are polled until a deadline.
"""

import json
import os
import random
import signal
import subprocess
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from typing import Any

import httpx
import trio

LOOK_EVERY = 0.02
"""Polling interval in seconds."""
LOOK_TIMEOUT = 0.5
"""Timeout of one poll in seconds; the server may be paused."""
_AGENT = """
name = "{name}"
bind_addr = "{host}"
data_dir = "{directory}/data"
log_level = "INFO"
limits {{ http_max_conns_per_client = 0 }}
"""
_SERVER = """
server {{
  enabled = true
  bootstrap_expect = {expect}
  raft_multiplier = {multiplier}
  {settings}
  server_join {{
    retry_join = {seeds}
    retry_interval = "500ms"
  }}
}}
gossip {{ profile = "{profile}" }}
acl {{
  enabled = true
  enforced = false
}}
"""


def _environment() -> dict[str, str]:
    """Return our environment with bytecode caching enabled, as for an installed program.

    Startup takes twice as long without it, and many agents start at once here.
    """
    return {**os.environ, "PYTHONDONTWRITEBYTECODE": ""}


def compile_agent() -> None:
    """Compile everything that an agent imports, so that startup time can be measured."""
    command = [sys.executable, "-c", "import swimnomad.live.agent.program"]
    subprocess.run(command, env=_environment(), check=True)


class AgentProcess:
    """An agent process whose data directory survives restarts."""

    def __init__(self, name: str, host: str, directory: Path, role: str) -> None:
        """Write the agent's configuration; `role` is the server or client section."""
        self.name, self.host = name, host
        self.data_dir = directory / "data"
        self._directory = directory
        self._process: subprocess.Popen[bytes] | None = None
        directory.mkdir()
        text = _AGENT.format(name=name, host=host, directory=directory)
        (directory / "agent.hcl").write_text(text + role)

    def start(self, *flags: str, checkout: Path | None = None) -> None:
        """Start the agent, with the code of another checkout if one is given."""
        command = [sys.executable, "-m", "swimnomad", "agent", *flags]
        command += ["-c", str(self._directory / "agent.hcl")]
        with (self._directory / "log").open("ab") as log:
            self._process = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=_environment(),
                cwd=checkout,
            )

    @property
    def rpc(self) -> str:
        return f"{self.host}:4647"

    @property
    def pid(self) -> int:
        assert self._process is not None
        return self._process.pid

    @property
    def log(self) -> str:
        return (self._directory / "log").read_text(errors="replace")

    @property
    def is_running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def signal(self, number: signal.Signals) -> None:
        assert self._process is not None
        self._process.send_signal(number)

    def kill(self) -> None:
        if self._process is not None:
            self._process.kill()
            self._process.wait()

    def url(self, path: str) -> str:
        return f"http://{self.host}:4646{path}"


class _Body(httpx.AsyncByteStream):
    """A request body.

    httpx uses a generator, which is left unfinished if the connection breaks.
    """

    def __init__(self, data: bytes) -> None:
        self._left = [data]

    def __aiter__(self) -> _Body:
        return self

    async def __anext__(self) -> bytes:
        if not self._left:
            raise StopAsyncIteration
        return self._left.pop()


class Region:
    """All servers, their client agents, and an HTTP client."""

    def __init__(
        self,
        servers: Sequence[AgentProcess],
        client: httpx.AsyncClient,
        clients: Sequence[AgentProcess] = (),
    ) -> None:
        self.servers = list(servers)
        self.client = client
        self.clients = list(clients)

    async def look(self, server: AgentProcess, path: str) -> Any:
        """Send a GET to one server; return None on an error or timeout."""
        with trio.move_on_after(LOOK_TIMEOUT):
            try:
                found = await self.client.get(server.url(path))
            except httpx.HTTPError:
                return None
            return found.json() if found.status_code == 200 else None
        return None

    async def leaders(self, among: Sequence[AgentProcess] | None = None) -> list[str | None]:
        """Return each server's leader (default: all servers); None if it does not respond."""
        asked = list(among or self.servers)
        found: dict[str, str | None] = {}

        async def ask(server: AgentProcess) -> None:
            found[server.name] = await self.look(server, "/v1/status/leader?stale")

        async with trio.open_nursery() as nursery:
            for server in asked:
                nursery.start_soon(ask, server)
        return [found[server.name] for server in asked]

    async def leader(
        self,
        among: Sequence[AgentProcess] | None = None,
        *,
        other_than: AgentProcess | None = None,
        seconds: float = 30.0,
    ) -> AgentProcess:
        """Wait for the servers (default: all) to agree on a leader, or raise `TooSlowError`."""
        asked = list(among or self.servers)
        with trio.fail_after(seconds):
            while True:
                found = set(await self.leaders(asked))
                for server in asked:
                    if found == {server.rpc} and server is not other_than:
                        return server
                await trio.sleep(LOOK_EVERY)

    async def without_leader(self, among: Sequence[AgentProcess], seconds: float = 30.0) -> None:
        """Wait until none of these servers has a leader, or raise `trio.TooSlowError`."""

        async def is_without() -> bool:
            return set(await self.leaders(among)) == {""}

        await until(is_without, seconds)

    async def put(
        self, server: AgentProcess, path: str, body: object, seconds: float = 30.0
    ) -> tuple[int, str]:
        """Send a PUT; return the status and response, or 0 and the transport error."""
        data = json.dumps(body).encode()
        request = self.client.build_request("PUT", server.url(path), content=data, timeout=seconds)
        request.stream = _Body(data)
        try:
            answer = await self.client.send(request)
        except httpx.HTTPError as error:
            return 0, type(error).__name__
        return answer.status_code, answer.text

    async def put_token(
        self, server: AgentProcess, name: str, seconds: float = 30.0
    ) -> tuple[int, str]:
        """Write a token; the leader generates its accessor and secret."""
        body = {"Name": name, "Type": "management"}
        return await self.put(server, "/v1/acl/token", body, seconds)


def client_role(hosts: Sequence[str]) -> str:
    """Return the HCL that makes an agent a client of these servers."""
    return f"client {{\n  enabled = true\n  servers = {json.dumps(list(hosts))}\n}}\n"


async def until(
    condition: Callable[[], Awaitable[bool]], seconds: float = 30.0, every: float = LOOK_EVERY
) -> float:
    """Poll until the condition is true and return the elapsed seconds, or raise `TooSlowError`.

    Use a longer interval for long waits: each poll costs the agents a few milliseconds of CPU time.
    """
    start = trio.current_time()
    with trio.fail_after(seconds):
        while not await condition():  # noqa: ASYNC110 - other processes announce nothing
            await trio.sleep(every)
    return trio.current_time() - start


@contextmanager
def frozen(*processes: AgentProcess) -> Iterator[None]:
    """Pause agents with SIGSTOP for the duration of the block."""
    try:
        for process in processes:
            process.signal(signal.SIGSTOP)
        yield
    finally:
        for process in processes:
            process.signal(signal.SIGCONT)


@asynccontextmanager
async def region_of(
    count: int,
    directory: Path,
    *,
    multiplier: int = 1,
    profile: str = "local",
    clients: int = 0,
    settings: str = "",
    checkout: Path | None = None,
) -> AsyncIterator[Region]:
    """Start `count` servers that bootstrap together, and stop them after the block.

    Clients are configured but not started; start them once there is a leader. `settings` is
    additional HCL for the `server` block.
    """
    block = f"127.{random.randint(160, 249)}.{1 + os.getpid() % 250}"
    hosts = [f"{block}.{number}" for number in range(1, count + 1)]
    known = json.dumps(hosts)
    server = _SERVER.format(
        expect=count, multiplier=multiplier, seeds=known, profile=profile, settings=settings
    )
    servers = [
        AgentProcess(f"s{number}", host, directory / f"s{number}", server)
        for number, host in enumerate(hosts, 1)
    ]
    others = [
        AgentProcess(f"c{n}", f"{block}.{100 + n}", directory / f"c{n}", client_role(hosts))
        for n in range(1, clients + 1)
    ]
    limits = httpx.Limits(max_connections=None, max_keepalive_connections=64)
    async with httpx.AsyncClient(limits=limits, timeout=30.0, trust_env=False) as client:
        try:
            for process in servers:
                process.start(checkout=checkout)
            yield Region(servers, client, others)
        finally:
            for process in (*servers, *others):
                process.kill()
