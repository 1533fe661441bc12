"""A blocking wrapper for synchronous tests, with the cluster's trio loop in a thread."""

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any, Literal

import trio

from swimnomad.base.names import Address
from swimnomad.errors import UsageError
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.testing.cluster import InProcessCluster, local_cluster
lazy from swimnomad.testing.simulated import InProcessSimulation


class RunningCluster:
    """A cluster of agents named s1, s2, … with a blocking API.

    `in_loop` is the underlying async cluster, for use only within its trio loop.
    """

    def __init__(
        self, in_loop: InProcessCluster | InProcessSimulation, token: trio.lowlevel.TrioToken
    ) -> None:
        self.in_loop = in_loop
        self._token = token

    @property
    def names(self) -> list[str]:
        """The names of the running agents, in start order."""
        return self._do(lambda: self.in_loop.names)

    @property
    def leader(self) -> str:
        """The name of the leader that all running servers agree on. Empty if there is none."""
        return self._do(lambda: self.in_loop.leader)

    def http_address(self, name: str = "s1") -> Address:
        """Return the host and port of an agent's HTTP API."""
        return self._do(lambda: self.in_loop[name].http)

    def http_url(self, name: str = "s1") -> str:
        """Return the base URL of an agent's HTTP API, such as `http://127.70.3.1:40123`."""
        return self._do(lambda: self.in_loop[name].http_url)

    def statuses(self, name: str = "s1") -> dict[str, str]:
        """Map each member that an agent knows to its status: alive, leaving, left or failed."""
        return self._do(lambda: self.in_loop.statuses(name))

    def token(self, policy: str | None = None) -> str:
        """Return the token secret for a policy in `acl`, or the management token by default."""
        return self.in_loop.token(policy)

    def kill(self, name: str) -> None:
        """Stop an agent without notifying the others, as in a crash."""
        self._wait_for(self.in_loop.kill, name)

    def restart(self, name: str) -> None:
        """Start an agent again, with the same address and data. A running one is killed first."""
        self._wait_for(self.in_loop.restart, name)

    def leave(self, name: str) -> None:
        """Make an agent leave the cluster gracefully, then stop it."""
        self._wait_for(self.in_loop.leave, name)

    def partition(self, side: str | Sequence[str], against: str = "*") -> None:
        """Partition an agent, or a list of agents, from all others until `heal`."""
        self._do(lambda: self.in_loop.partition(side, against))

    def heal(self) -> None:
        """End the partition. To wait for the recovery, call `wait_converged`."""
        self._wait_for(self.in_loop.heal)

    def wait_converged(self, timeout: float | None = None) -> None:
        """Wait until each running server lists all running servers, and no others, as alive."""
        self._wait_for(self.in_loop.wait_converged, timeout)

    def wait_until(self, condition: Callable[[], bool], timeout: float | None = None) -> None:
        """Wait until `condition` is true. It may query the agents with any client.

        The default timeout is 30 s. A simulated cluster skips ahead, and counts simulated seconds,
        by default 600.

        Raises:
            OperationError: If it is still false after `timeout` seconds.
        """
        with self.in_loop.waiting(timeout) as pause:
            while not condition():
                self._wait_for(pause)

    def _do[T](self, call: Callable[[], T]) -> T:
        async def called() -> T:
            return call()

        return self._wait_for(called)

    def _wait_for[T](self, call: Callable[..., Awaitable[T]], *arguments: object) -> T:
        if trio.lowlevel.in_trio_task():
            raise UsageError(
                "the fixture `nomad_cluster` and `running_cluster` block, so trio code cannot call"
                " them; in a trio test, use `async with swimnomad.testing.local_cluster()`"
            )
        try:
            return trio.from_thread.run(call, *arguments, trio_token=self._token)
        except trio.RunFinishedError:
            raise UsageError("the cluster has shut down") from None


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
    raft_protocol: int = 3,
    on: Literal["live", "sim"] = "live",
) -> Iterator[RunningCluster]:
    """Run a cluster in a background thread during a `with` block; see `local_cluster`."""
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
        on=on,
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
        ended.result()  # re-raises any error from the cluster's thread
