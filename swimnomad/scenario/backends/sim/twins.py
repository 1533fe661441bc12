"""Duplicates of simulated nodes: second processes that claim a name at another address."""

from collections.abc import Callable, Sequence

from msgspec.structs import replace

from swimnomad.errors import UsageError
from swimnomad.protocol.serf.events import NameVoteFinished
from swimnomad.protocol.swim.effects import Event
from swimnomad.scenario.backends.sim.node_cores import TWIN_MARK
from swimnomad.scenario.facts.nodes import NameVoteLost
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.sim.cluster import SimCluster


class Twins:
    """Starts and kills duplicates, and ends the process that loses Serf's vote on a name.

    Args:
        cluster: The simulated cluster.
        stream: The events of the run.
        assign_site: Gives a new host its site in the network.
        stops_loser: False if the nodes run an application, which decides that itself.
    """

    def __init__(
        self,
        cluster: SimCluster,
        stream: EventStream,
        assign_site: Callable[[str], None],
        *,
        stops_loser: bool,
    ) -> None:
        self._cluster, self._world = cluster, cluster.world
        self._stream, self._assign_site = stream, assign_site
        if stops_loser:
            self._world.observers.append(self._on_event)

    def start(self, name: str, join: Sequence[str]) -> None:
        """Boot the duplicate of a node."""
        twin = f"{name}{TWIN_MARK}"
        if (host := self._world.hosts.get(twin)) is None:
            self._assign_site(twin)
            self._cluster.start(replace(self._cluster.specs[name], name=twin, expect=0), join)
        elif not host.is_running:
            self._cluster.restart(twin, same_data=False, new_address=True, join=join)
        else:
            raise UsageError(f"a duplicate of {name} is already running")

    def kill(self, name: str) -> None:
        """Kill the duplicate of a node, unless it has stopped by itself."""
        if self._cluster.host(twin := f"{name}{TWIN_MARK}").is_running:
            self._cluster.kill(twin)

    def _on_event(self, now: float, host: str, event: Event) -> None:
        if type(event) is NameVoteFinished and event.is_lost:
            self._world.schedule.at(now, self._stop_loser, host)

    def _stop_loser(self, host: str) -> None:
        if not self._cluster.host(host).is_running:
            return
        name, now = host.removesuffix(TWIN_MARK), self._world.now
        self._stream.emit(NameVoteLost(now, name, is_duplicate=host != name))
        if host == name:
            self._stream.set_life(now, name, "killed")
        self._cluster.stop(host)
