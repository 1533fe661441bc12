"""The state of Nomad's client nodes during a run, and when the leader marked them down.

They are not members of the gossip pool, so they have no views, and no member list has them.
"""

from collections.abc import Mapping

from msgspec.structs import replace

from swimnomad.base.names import Value
from swimnomad.protocol.cluster_events import Life, RunEvent
from swimnomad.scenario.facts.events import ClusterReady
from swimnomad.scenario.facts.topic import on


class ClientDown(Value, frozen=True):
    """A period in which the servers listed a Nomad client as down.

    Attributes:
        was_running: Whether its process existed then, paused or not. Its allocations would have
            been replaced needlessly.
        end_s: When it was ready again; null if it was not.
    """

    client: str
    start_s: float
    was_running: bool
    end_s: float | None = None


class ClientLifeChanged(RunEvent, frozen=True):
    """The process of a client has changed state. The first such event introduces the client."""

    time: float
    node: str
    life: Life


class ClientsListed(RunEvent, frozen=True):
    """A leader reports the status of these clients. Other names are ignored."""

    time: float
    statuses: Mapping[str, str]


class NomadClients:
    """The processes of the clients, and their status on the leader."""

    def __init__(self) -> None:
        self.lives: dict[str, Life] = {}
        self.downs: list[ClientDown] = []
        self.ready: set[str] = set()
        self._open: dict[str, int] = {}
        """The index in `downs` of each client that is down."""

    @on(ClientLifeChanged, "nodes")
    def _on_life(self, event: ClientLifeChanged) -> None:
        self.lives[event.node] = event.life

    @on(ClientsListed, "errors")
    def _on_listed(self, event: ClientsListed) -> None:
        now = event.time
        for name, status in event.statuses.items():
            if (life := self.lives.get(name)) is None:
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
