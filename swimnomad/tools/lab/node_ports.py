"""The HTTP ports of the lab's simulated nodes. Each opens when its node is first selected."""

import sys
from contextlib import closing

import trio

from swimnomad.base.names import Address
from swimnomad.features.api.on_sim import api_of
from swimnomad.features.api.sim.api import api_problem
from swimnomad.features.api.sim.listeners import Listeners
from swimnomad.tools.lab.sim_stage import SimStage

ANY_PORT = Address("127.0.0.1", 0)


class NodePorts:
    """The ports of the current simulation."""

    def __init__(self, nursery: trio.Nursery) -> None:
        self._nursery = nursery
        self._listeners: Listeners | None = None
        self._serving = trio.CancelScope()

    def url_of(self, stage: SimStage, name: str) -> str | None:
        """Return the URL of a node's Agent API; None if it has none, or is not running."""
        if sys.platform == "win32":  # It has no selector that trio can wait for.
            return None
        if api_problem(stage.scenario.cluster) or not stage.sim.host(name).is_running:
            return None
        if self._listeners is None:
            self._listeners = Listeners(api_of(stage.run.backend))
            self._serving = trio.CancelScope()
            self._nursery.start_soon(_serve, self._listeners, self._serving)
        api = self._listeners.api
        api.bound.setdefault(name, ANY_PORT)
        self._listeners.open(name)
        return api[name].http_url

    def close(self) -> None:
        """Close all ports, before a replay replaces the simulation."""
        self._listeners = None
        self._serving.cancel()


async def _serve(listeners: Listeners, scope: trio.CancelScope) -> None:
    with closing(listeners), scope:
        await listeners.serve()
