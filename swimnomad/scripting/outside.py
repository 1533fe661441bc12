"""Lets a script act as a client of the simulated nodes."""

from collections.abc import Callable
from typing import cast

from swimnomad.base.prose import listed
from swimnomad.errors import UsageError
from swimnomad.scripting.http import advance_until
lazy from swimnomad.features.apps.processes.application import RecordedProcess
lazy from swimnomad.features.apps.processes.hosting import Processes
lazy from swimnomad.features.apps.sim.client import ClientProcess
lazy from swimnomad.features.apps.sim.net.messages import is_loopback

LISTEN_SECONDS = 10.0
"""Time for which a node may be starting before it must have a port."""


class Outside:
    """Runs calls in the client's process of a simulation.

    Args:
        processes: Returns the nodes' processes, which change with each replay.
        advance: Advances the simulated time by some seconds.
    """

    def __init__(
        self, processes: Callable[[], Processes], advance: Callable[[float], None]
    ) -> None:
        self._processes, self._advance = processes, advance
        nodes = self._processes()
        self.process = ClientProcess(f"{nodes.world.seed}/client")
        nodes.app.client = RecordedProcess(self.process)
        nodes.connect_client()

    def call[T](self, function: Callable[[], T], /) -> T:
        """Run a blocking function, and advance the time until it returns."""
        self._processes()  # A replay must come first, or it would not wake the process.
        outcomes = self.process.submit(function)
        advance_until(lambda: outcomes, self._advance)
        return cast(T, outcomes[0].unwrap())

    def only_port(self, node: str) -> int:
        """Return the TCP port of a node, and wait for it if the node is starting.

        Raises:
            UsageError: If it does not listen on exactly one.
        """
        limit = self._processes().world.now + LISTEN_SECONDS
        advance_until(
            lambda: self._processes().tcp_addresses(node) or self._processes().world.now >= limit,
            self._advance,
        )
        addresses = self._processes().tcp_addresses(node)
        ports = sorted({one.port for one in addresses if not is_loopback(one.host)})
        if len(ports) == 1:
            return ports[0]
        if ports:
            found = listed([str(port) for port in ports])
            raise UsageError(f"{node} listens on the ports {found}; pass one of them as `port`")
        if addresses:
            raise UsageError(f"{node} listens only on {addresses[0]}; bind it to 0.0.0.0")
        raise UsageError(f"{node} has no TCP port after {LISTEN_SECONDS:g} s; pass `port`")
