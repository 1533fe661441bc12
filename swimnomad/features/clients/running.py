"""Makes `start: ready` wait for the clients."""

from swimnomad.features.clients.facts import NomadClients
from swimnomad.scenario.running.overseer import Overseer


class ClientOverseer(Overseer):
    """A cluster is ready only when its clients are."""

    def awaited(self) -> str:
        return "" if self._facts.of(NomadClients).are_settled else "the clients to register"
