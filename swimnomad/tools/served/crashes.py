"""Confines an exception in a node's code to that node, as a process of its own would."""

import traceback
from functools import partial

from swimnomad.base.prose import shortened
from swimnomad.features.api.sim.agent import SimAgent
from swimnomad.live.logs.log import Level
from swimnomad.tools.served.cluster import ServedCluster

REASON_LENGTH_MAX = 200


class Crashes:
    """Kills each node whose code raises. Tests and scenarios do without it, and so fail instead.

    Attributes:
        reasons: The exception of each node that has crashed, until it is started again.
    """

    def __init__(self, cluster: ServedCluster) -> None:
        self.reasons: dict[str, str] = {}
        self._cluster = cluster

    def follow(self, agent: SimAgent) -> None:
        """Watch a process that has just started."""
        self.reasons.pop(agent.name, None)
        agent.host.on_error = partial(self._on_error, agent)

    def _on_error(self, agent: SimAgent, error: Exception) -> None:
        if agent.name in self.reasons:
            return
        self.reasons[agent.name] = shortened(repr(error), REASON_LENGTH_MAX)
        agent.log.write(Level.ERROR, "agent", "crashed because of a bug in swimnomad")
        for line in "".join(traceback.format_exception(error)).splitlines():
            agent.log.write(Level.ERROR, "agent", line)
        schedule = self._cluster.backend.world.schedule
        schedule.at(schedule.now, self._kill, agent.name)  # Its code is still on the stack.

    def _kill(self, name: str) -> None:
        if name in self.reasons and self._cluster.condition(name) != "stopped":
            self._cluster.kill(name)
