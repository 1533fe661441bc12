"""Validation of `cluster.clients`, where they are Nomad's."""

from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.steps.base.survey import Rules


class ClientRules(Rules):
    """The backend must be able to start clients, and they need a single region."""

    def cluster_problems(self) -> Problems:
        cluster, on = self.cluster, self.on
        key = "cluster.clients"
        if not capabilities(on).has_nomad_clients:
            yield Problem(
                key, f"Nomad clients are not supported on {on}; use sim, live or --attach"
            )
        elif cluster.regions or cluster.labels:
            yield Problem(key, "not supported with several regions or labelled clusters")
