"""The same cluster for tests that are no coroutines: its trio loop runs in a thread."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Iterator, Mapping
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any, TypeVar

import trio

from swimnomad.base.names import Address
from swimnomad.errors import OperationError, UsageError
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.testing.cluster import READY_TIME, InProcessCluster, local_cluster

T = TypeVar("T")
_LOOK_AGAIN = 0.05
"""Seconds until a condition is looked at again that may depend on more than the agents' events."""


class RunningCluster:
    """Agents by node name, which is s1, s2 and so on; every call waits until it is done.

    `in_loop` is the cluster itself, for use inside its own trio loop.
    """

    def __init__(self, in_loop: InProcessCluster, token: trio.lowlevel.TrioToken) -> None:
        self.in_loop = in_loop
        self._token = token

    @property
    def names(self) -> list[str]:
        """Running agents in the order of their start."""
        return self._do(lambda: self.in_loop.names)

    @property
    def leader(self) -> str | None:
        """The server that all running ones follow, by name; None if there is none."""
        return self._do(lambda: self.in_loop.leader)

    def http(self, name: str = "s1") -> Address:
        """Host and port of an agent's HTTP API."""
        return self._do(lambda: self.in_loop[name].http)

    def http_url(self, name: str = "s1") -> str:
        """Where an agent's HTTP API is, without a path: `http://127.70.3.1:40123`."""
        return self._do(lambda: self.in_loop[name].http_url)

    def statuses(self, name: str = "s1") -> dict[str, str]:
        """How one agent sees each member it remembers: alive, leaving, left, failed; by name."""
        return self._do(lambda: self.in_loop.statuses(name))

    def token(self, policy: str | None = None) -> str:
        """The secret of the token for one of the policies in `acl`, or of the management token."""
        return self.in_loop.token(policy)

    def start(self, name: str) -> None:
        """Start an agent that was stopped or has left, at its address and with its data."""
        self._wait_for(self.in_loop.start, name)

    def stop(self, name: str) -> None:
        """End an agent without a word to the others, as a crash does."""
        self._wait_for(self.in_loop.stop, name)

    def leave(self, name: str) -> None:
        """Let an agent leave the pool, then end it."""
        self._wait_for(self.in_loop.leave, name)

    def partition(self, *names: str) -> None:
        """Cut these agents off from all others, until `heal` or the next partition."""
        self._do(lambda: self.in_loop.partition(*names))

    def heal(self) -> None:
        """End the partition and let agents join each other until all see all."""
        self._wait_for(self.in_loop.heal)

    def wait_converged(self, timeout: float = READY_TIME) -> None:
        """Return once every running agent sees exactly the running ones alive; see `wait_until`."""
        self._wait_for(self.in_loop.wait_converged, timeout)

    def wait_until(self, condition: Callable[[], bool], timeout: float = READY_TIME) -> None:
        """Return once a condition holds, which may ask the agents, by whatever client.

        Raises:
            OperationError: If it does not hold after `timeout` seconds.
        """
        deadline = time.monotonic() + timeout
        while not condition():
            if time.monotonic() >= deadline:
                text = f"the condition did not come true within {timeout:g} s"
                raise OperationError(text, may_have_happened=False)
            self._wait_for(self._wait_for_change)

    async def _wait_for_change(self) -> None:
        with trio.move_on_after(_LOOK_AGAIN):
            await self.in_loop.wait_changed()

    def _do(self, call: Callable[[], T]) -> T:
        async def called() -> T:
            return call()

        return self._wait_for(called)

    def _wait_for(self, call: Callable[..., Awaitable[T]], *arguments: object) -> T:
        try:
            return trio.from_thread.run(call, *arguments, trio_token=self._token)
        except trio.RunFinishedError:
            raise UsageError("the cluster has ended") from None


@contextmanager
def running_cluster(
    count: int = 3,
    *,
    profile: str = "local",
    scale: float = 1.0,
    elects: bool = True,
    config: Callable[[AgentConfig], AgentConfig] | None = None,
    clients: int = 0,
    fake_jobs: bool = False,
    acl: Mapping[str, str] | None = None,
    raft_protocol: int = 2,
) -> Iterator[RunningCluster]:
    """A cluster for the length of the block, beside whatever the test does; see `local_cluster`."""
    cluster = partial(
        local_cluster,
        count,
        profile=profile,
        scale=scale,
        elects=elects,
        config=config,
        clients=clients,
        fake_jobs=fake_jobs,
        acl=acl,
        raft_protocol=raft_protocol,
    )
    loop = Future[trio.lowlevel.TrioToken]()
    ready = Future[RunningCluster]()
    use = trio.CancelScope()

    async def serve() -> None:
        token = trio.lowlevel.current_trio_token()
        loop.set_result(token)
        async with cluster() as in_loop:
            ready.set_result(RunningCluster(in_loop, token))
            with use:
                await trio.sleep_forever()

    with ThreadPoolExecutor(1, "swimnomad") as thread:
        ended = thread.submit(trio.run, serve)
        either: tuple[Future[Any], ...] = (ready, ended)
        try:
            wait(either, return_when=FIRST_COMPLETED)
            if ready.done():
                yield ready.result()
        finally:
            with suppress(trio.RunFinishedError):
                loop.result().run_sync_soon(use.cancel)
        ended.result()  # raises what ended it, if it was not us
