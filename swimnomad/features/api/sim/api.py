"""The Agent API of the nodes of one simulated run."""

import math
from collections.abc import Callable
from functools import partial

from starlette.types import Scope

from swimnomad.base.names import Address
from swimnomad.features.api.sim.agent import SimAgent
from swimnomad.features.api.sim.exchange import Exchange
from swimnomad.features.servers.sim.cluster import RaftCluster
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import Ports
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.remarks import Remark
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.sim.host import Host

HTTP_PORT = Ports().http


def api_problem(cluster: ScenarioCluster) -> str:
    """Return why the nodes of a cluster have no Agent API; empty if they have one."""
    if cluster.runs_own_code:
        return "nodes that run your own code have no Agent API"
    if "nomad" not in cluster.definition.joining.roles:
        return f"the HTTP API of {cluster.definition.title} is not simulated, only that of Nomad"
    return ""


class SimApi:
    """Gives each node an agent at its first request. A run without requests needs none of this.

    Get it with `api_of`, because a node can have only one agent.

    Attributes:
        backend: The run's backend, which need not be open yet.
        configure: Adjusts the configuration of each facade. It does not affect gossip or Raft.
        bound: The real address of each node's HTTP API, if it has one.
    """

    def __init__(self, backend: SimBackend) -> None:
        self.backend = backend
        self.configure: Callable[[AgentConfig], AgentConfig] = lambda config: config
        self.bound: dict[str, Address] = {}
        self._agents: dict[str, SimAgent] = {}
        self._pending: set[Exchange] = set()
        self._has_writes = False
        self._world = world = backend.world
        world.has_requests = self._has_requests
        world.observers.append(self._on_gossip)
        world.remark_observers.append(self._on_remark)
        world.boot_observers.append(self._on_boot)

    def __getitem__(self, name: str) -> SimAgent:
        """Return the agent of a node that is running or paused."""
        if name not in self._agents:
            agent = self._agents[name] = SimAgent(self, self.backend.host(name))
            agent.on_exit.append(partial(self._agents.__delitem__, name))
        return self._agents[name]

    def http_address(self, name: str) -> Address:
        """Return the address of a node's HTTP API."""
        return self.bound.get(name) or Address(self.backend.host_of(name), HTTP_PORT)

    def request(
        self, name: str, scope: Scope, body: bytes, unread_max: float = math.inf
    ) -> Exchange | None:
        """Send a request to a node; return None if it is not running. See `Exchange`."""
        if not self.backend.host(name).is_running:
            return None
        self.note_request(is_write=scope["method"] != "GET")
        return Exchange(self[name], scope, body, unread_max, self._pending)

    def note_request(self, *, is_write: bool) -> None:
        """Prepare the nodes for a request."""
        self._world.wake()
        if is_write and not self._has_writes:
            self._has_writes = True
            self._start_schedulers()

    def close(self) -> None:
        """End all requests, before the run is discarded."""
        for agent in list(self._agents.values()):
            agent.end()

    def _has_requests(self) -> bool:
        return any(exchange.is_pending for exchange in self._pending)

    def _start_schedulers(self) -> None:
        """Start one on each server, since any of them may become the leader."""
        if isinstance(cluster := self.backend.cluster, RaftCluster):
            for name in cluster.servers.running:
                self[name].start_scheduler()

    def _on_boot(self, host: Host) -> None:
        if self._has_writes:
            self._start_schedulers()

    def _on_gossip(self, now: float, node: str, event: Event) -> None:
        if agent := self._agents.get(node):
            agent.on_gossip(event)

    def _on_remark(self, now: float, node: str, remark: Remark) -> None:
        if agent := self._agents.get(node):
            agent.on_remark(remark)
