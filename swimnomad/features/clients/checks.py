"""The check of Nomad's clients."""

from typing import ClassVar

from swimnomad.base.prose import plural
from swimnomad.features.clients.facts import NomadClients, clients_in
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.steps.base.check import CheckKind
from swimnomad.scenario.steps.base.check_context import Judgement, some
from swimnomad.scenario.steps.base.survey import Survey


class ClientsDownCheck(CheckKind, tag="clients-down"):
    """At most `max` Nomad clients are marked down while their process is running or paused."""

    NEEDS_RAFT: ClassVar[bool] = True
    READS: ClassVar = ("errors",)
    KIND: ClassVar = "count"
    SHORT: ClassVar[str] = "max"
    max: int = 0

    def problems(self, survey: Survey, key: str) -> Problems:
        if survey.clients.keys() <= set(survey.cluster.tool_nodes):
            yield Problem(
                key, "requires Nomad clients; set cluster.product: nomad and cluster.clients"
            )

    def expected(self) -> str:
        """Describe the limit."""
        limit = f"at most {plural(self.max, 'running client')}" if self.max else "no running client"
        return f"{limit} marked down"

    def _clients(self) -> list[str]:
        downs = self.scene.facts.of(NomadClients).running_downs
        return clients_in([one for one in downs if one.start_s >= self.scene.start])

    def judge(self) -> Judgement:
        """Compare the number of clients with the limit."""
        count, clients = len(self._clients()), self.scene.facts.of(NomadClients)
        examined = len(clients.lives) if self.scene.count_observers() else count
        return Judgement(count <= self.max, examined, count=count)

    def measured(self) -> str:
        """Return the number of clients, and the first few."""
        if not (names := self._clients()):
            return "no running client was marked down"
        return f"{plural(len(names), 'running client')} marked down: {some(names)}"
