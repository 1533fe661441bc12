"""Keeps the ports of simulated nodes from one command to the next."""

from collections.abc import Iterator
from contextlib import contextmanager

from swimnomad.scenario.running.overseer import Overseer
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.steps.base.backend import Backend
lazy from swimnomad.features.api.on_sim import api_of
lazy from swimnomad.features.api.sim.ports import CommandPorts
lazy from swimnomad.scenario.backends.sim.backend import SimBackend


class Commands(Overseer):
    """The state that the commands of one run share."""

    _ports: CommandPorts | None = None

    @contextmanager
    def serving(self, run: Run[Backend]) -> Iterator[CommandPorts | None]:
        """Yield the open ports of simulated nodes; None for real agents, which have their own."""
        if not isinstance(run.backend, SimBackend):
            yield None
            return
        self._ports = self._ports or CommandPorts(api_of(run.backend))
        with self._ports.in_use():
            yield self._ports

    def stop(self) -> None:
        if self._ports is not None:
            self._ports.close()
