"""A real agent inside the test's process: in a task, or in a thread, which can be paused."""

import threading
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial

import trio

from swimnomad.base.names import Address
from swimnomad.errors import UsageError
from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.live.agent.retry_join import retry_join
from swimnomad.live.http.app import create_app
from swimnomad.live.http.serve import serve
from swimnomad.live.logs.log import AgentLog
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import ServerJoin

JOIN_INTERVAL = 1.0
THREADS_MAX = 10
"""Maximum number of agents with a thread. Contention for the GIL triples their CPU time."""


class HostedAgent:
    """One run of an agent, in a task of the loop that creates this object and calls its methods.

    The test's configuration may put TLS or ACLs in front of the API. The run that watches the agent
    therefore has a port of its own, and a `secret` with full access. The agent joins `seeds`
    without a change to its configuration, which the API shows.

    Attributes:
        agent: The agent, once `start` has returned.
        observer_port: The port of that second API.
        on_exit: Receives the exit status, except after `kill`.
    """

    agent: LiveAgent
    observer_port: int
    on_exit: Callable[[int], None] | None = None

    def __init__(
        self, config: AgentConfig, log: AgentLog, secret: str, seeds: tuple[str, ...]
    ) -> None:
        self._config, self._log, self._secret = config, log, secret
        self._joining = ServerJoin(retry_join=seeds, retry_interval=JOIN_INTERVAL)
        self._started, self._ended = trio.Event(), trio.Event()
        self._error: Exception | None = None
        self._owner = self._token = trio.lowlevel.current_trio_token()

    @property
    def is_running(self) -> bool:
        """Whether the agent is running or paused."""
        return not self._ended.is_set()

    async def start(self, nursery: trio.Nursery) -> None:
        """Start the agent, and raise what `open_agent` raises."""
        self._launch(nursery)
        await self._started.wait()
        if not self.is_running:
            await self.wait()

    def _launch(self, nursery: trio.Nursery) -> None:
        nursery.start_soon(self._run)

    async def call[T](self, work: Callable[[LiveAgent], Awaitable[T]]) -> T:
        """Do some work in the agent's own loop."""
        return await work(self.agent)

    def pause(self) -> None:
        name = self._config.node_name
        raise UsageError(f"only the first {THREADS_MAX} agents can be paused, got {name}")

    def resume(self) -> None:
        """End a pause, if there is one."""

    async def kill(self) -> None:
        """Stop the agent without notifying the others."""
        self.on_exit = None
        _soon(self._token, lambda: self.agent.stop.request(leave=False, status=1))
        self.resume()
        await self.wait()

    async def wait(self) -> None:
        """Wait until the agent has stopped. Raise its exception, once, if it has failed."""
        await self._ended.wait()
        error, self._error = self._error, None
        if error:
            raise error

    async def _run(self) -> None:
        self._token = trio.lowlevel.current_trio_token()
        try:
            await self._serve()
        except Exception as error:
            self._error = error
        finally:
            _soon(self._owner, self._ended.set)
            _soon(self._owner, self._started.set)

    async def _serve(self) -> None:
        async with open_agent(self._config, self._log) as agent, plain_nursery() as nursery:
            self.agent, agent.facade.access.own_secret = agent, self._secret
            app, address = create_app(agent.facade), Address(agent.http.host, 0)
            listen = partial(serve, app, address, shutdown_trigger=trio.sleep_forever)
            self.observer_port = (await nursery.start(listen)).port
            join = partial(retry_join, agent.facade.join, self._joining, self._log.write)
            nursery.start_soon(partial(join, is_alone=lambda: False))  # No seed is this agent.
            _soon(self._owner, self._started.set)
            await agent.stop.wait()
            if on_exit := self.on_exit:  # Before the port closes, so that the run knows the reason.
                _soon(self._owner, partial(on_exit, agent.stop.status))
            nursery.cancel_scope.cancel()


class AgentThread(HostedAgent):
    """An agent with a thread and an event loop of its own."""

    def _launch(self, nursery: trio.Nursery) -> None:
        self._resumed = threading.Event()
        name = self._config.node_name
        self._thread = threading.Thread(target=trio.run, args=[self._run], name=name, daemon=True)
        self._thread.start()

    async def call[T](self, work: Callable[[LiveAgent], Awaitable[T]]) -> T:
        run = partial(trio.from_thread.run, work, self.agent, trio_token=self._token)
        return await trio.to_thread.run_sync(run, abandon_on_cancel=True)

    def pause(self) -> None:
        """Block the agent's loop. As after SIGSTOP, the kernel still accepts its input."""
        self._resumed = threading.Event()
        _soon(self._token, self._resumed.wait)

    def resume(self) -> None:
        self._resumed.set()

    async def wait(self) -> None:
        await trio.to_thread.run_sync(self._thread.join)
        await super().wait()


def _soon(loop: trio.lowlevel.TrioToken, action: Callable[[], object]) -> None:
    with suppress(trio.RunFinishedError):
        loop.run_sync_soon(action)
