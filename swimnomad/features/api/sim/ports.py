"""Real HTTP ports for the nodes of a run in virtual time, while a command is running.

Such a run has no event loop. trio therefore runs in guest mode, and the waiting step gives it turns
between two advances of the simulated time. Both stay on one thread, so they need no lock.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from queue import Empty, SimpleQueue

import outcome
import trio

from swimnomad.base.names import Address
from swimnomad.features.api.sim.api import SimApi
from swimnomad.features.api.sim.listeners import Listeners
from swimnomad.live.runtime.open_files import allow_open_files
from swimnomad.sim.host import Host

TURN = 0.002
"""Real seconds for which requests are served between two advances."""
ADVANCE_MAX = 0.1
"""The longest advance in seconds. A simulation that is too slow falls behind the real clock."""


class CommandPorts:
    """A port on 127.0.0.1 for each node. A node that restarts gets the same one."""

    def __init__(self, api: SimApi) -> None:
        self._api, self._hosts = api, api.backend.hosts
        self._listeners = Listeners(self._api)
        self._callbacks: SimpleQueue[Callable[[], object]] = SimpleQueue()
        self._scope: trio.CancelScope | None = None
        """Ends the guest run; None while there is none."""
        self._users, self._served_at = 0, 0.0
        self._nodes = api.backend.facts.nodes
        api.backend.world.boot_observers.append(self._on_boot)

    def urls(self) -> dict[str, str]:
        """Return the URL of each node that has had a port."""
        return {name: f"http://{address}" for name, address in self._api.bound.items()}

    @contextmanager
    def in_use(self) -> Iterator[None]:
        """Accept requests during the block, which must call `serve` all the time."""
        if not self._users:
            self._start()
        self._users += 1
        try:
            yield
        finally:
            self._users -= 1
            if not self._users:
                self._stop()

    def serve(self) -> float:
        """Serve requests for a moment, and return by how many seconds the time should advance."""
        end = trio.current_time() + TURN
        with suppress(Empty):
            while (left := end - trio.current_time()) > 0:
                self._callbacks.get(timeout=left)()
        before, self._served_at = self._served_at, trio.current_time()
        return min(self._served_at - before, ADVANCE_MAX)

    def close(self) -> None:
        """Close the ports."""
        self._stop()
        self._listeners.close()

    def _start(self) -> None:
        allow_open_files(len(self._hosts))
        for name in self._nodes.processes:
            self._open(self._api.backend.host(name))
        self._scope = scope = trio.CancelScope()

        async def listen() -> None:
            with scope:
                await self._listeners.serve()

        trio.lowlevel.start_guest_run(
            listen,
            run_sync_soon_threadsafe=self._callbacks.put,
            done_callback=self._on_end,
        )
        self._served_at = trio.current_time()

    def _on_end(self, ending: outcome.Outcome[None]) -> None:
        self._scope = None
        ending.unwrap()  # Ctrl-C arrives this way.

    def _stop(self) -> None:
        if self._scope is not None:
            self._scope.cancel()
        while self._scope is not None:
            self._callbacks.get()()

    def _on_boot(self, host: Host) -> None:
        if self._users:
            self._open(host)

    def _open(self, host: Host) -> None:
        if host.is_running:
            self._api.bound.setdefault(host.name, Address("127.0.0.1", 0))
            self._listeners.open(host.name)
