"""The host of a test's own client. It is no node, so steps neither stop nor partition it."""

from collections.abc import Callable, Mapping

from swimnomad.base.values import Value
from swimnomad.features.apps.processes.application import RecordedProcess
from swimnomad.features.apps.processes.turns import Cluster, TurnScheduler
from swimnomad.features.apps.sim.client import CLIENT_IP, CLIENT_NAME
from swimnomad.features.apps.sim.net.messages import SocketEffect
from swimnomad.features.apps.sim.net.ports import Interface
from swimnomad.features.apps.sim.turns import Fail
from swimnomad.sim.host import Host


class ClientHost:
    """A `Cluster` with only the client, whose turns are recorded and replayed like a node's.

    Args:
        nodes: The cluster that it sends requests to.
        recorded: Its process.
        attach: Connects a host to the network of the nodes.
    """

    def __init__(
        self, nodes: Cluster, recorded: RecordedProcess, attach: Callable[[Host], Interface]
    ) -> None:
        self.world, self.app, self._nodes = nodes.world, nodes.app, nodes
        self._interface = attach(self.world.make_host(CLIENT_NAME, is_observed=False, ip=CLIENT_IP))
        TurnScheduler(self, self._interface, recorded).start_later()

    @property
    def addresses(self) -> Mapping[str, str]:
        return {**self._nodes.addresses, CLIENT_NAME: CLIENT_IP}

    def execute(self, name: str, effect: Value) -> None:
        if isinstance(effect, SocketEffect):
            self._interface.execute(effect)
        elif isinstance(effect, Fail):  # A failure must belong to a node.
            self._nodes.execute(
                next(iter(self._nodes.addresses)), Fail(effect.error, is_fatal=False)
            )
