"""The state of Nomad's client nodes during a run, and when the leader marked them down.

They are not members of the gossip pool, so they have no views, and no member list has them.
"""

from collections.abc import Mapping

from msgspec.structs import replace

from swimnomad.features.clients.figures import ClientDown
from swimnomad.protocol.cluster_events import Life, RunEvent
from swimnomad.scenario.facts.events import ClusterReady
from swimnomad.scenario.facts.facts import Facts, FeatureTopic
from swimnomad.scenario.facts.topic import on


class ClientsListed(RunEvent, frozen=True):
    """A leader reports the status of these clients. Other names are ignored."""

    time: float
    statuses: Mapping[str, str]


class NomadClients(FeatureTopic):
    """The processes of the clients, and their status on the leader."""

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._nodes = facts.nodes
        self.downs: list[ClientDown] = []
        self.ready: set[str] = set()
        self._open: dict[str, int] = {}
        """The index in `downs` of each client that is down."""

    @property
    def lives(self) -> Mapping[str, Life]:
        """The process of each client."""
        lives, tools = self._nodes.clients, self._nodes.tools
        return {name: lives[name] for name in lives if name not in tools} if tools else lives

    @on(ClientsListed, "errors")
    def _on_listed(self, event: ClientsListed) -> None:
        now, lives = event.time, self.lives
        for name, status in event.statuses.items():
            if (life := lives.get(name)) is None:
                continue
            if status == "ready":
                self.ready.add(name)
                if (index := self._open.pop(name, None)) is not None:
                    self.downs[index] = replace(self.downs[index], end_s=round(now, 6))
            elif status == "down" and name not in self._open:
                self.ready.discard(name)
                self._open[name] = len(self.downs)
                self.downs.append(ClientDown(name, round(now, 6), life in ("running", "paused")))

    @on(ClusterReady)
    def _on_ready(self, event: ClusterReady) -> None:
        """Forget the start-up, in which the first heartbeat may come later than a short TTL."""
        if not self._open:
            self.downs.clear()

    @property
    def are_settled(self) -> bool:
        """Whether exactly the running clients are ready."""
        return all((life == "running") == (name in self.ready) for name, life in self.lives.items())

    @property
    def running_downs(self) -> list[ClientDown]:
        """The periods that began while the client was running."""
        return [one for one in self.downs if one.was_running]


def clients_in(downs: list[ClientDown]) -> list[str]:
    """Return the clients of these periods, each once."""
    return list(dict.fromkeys(one.client for one in downs))
