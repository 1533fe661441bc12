"""Validation of `cluster.ring`."""

from swimnomad.features.ring.keys import RingKeys
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.validate_payloads import payload_refusal, selection_problems
from swimnomad.scenario.steps.base.survey import Rules


class RingRules(Rules):
    """A ring needs a product that has one, and its members must exist."""

    def cluster_problems(self) -> Problems:
        cluster, key = self.cluster, "cluster.ring"
        if not (ring := cluster.of(RingKeys).ring):
            return
        if why := payload_refusal(cluster, self.on):
            yield Problem(key, why)
        elif not cluster.definition.dskit:
            yield Problem(key, "needs the product loki, mimir or tempo")
        if isinstance(ring, int) and ring > cluster.size:
            yield Problem(key, f"expected at most {cluster.size:,}, got {ring:,}")
        yield from selection_problems(cluster, ring, key)
