"""Validation of the ring's keys in `cluster`."""

from msgspec.structs import replace

from swimnomad.features.ring.facts import SAMPLE_INTERVAL
from swimnomad.features.ring.keys import RingKeys
from swimnomad.products.agent_settings import RANGES
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.problem import Problem, Problems, changed_keys
from swimnomad.scenario.spec.validate_payloads import payload_refusal, selection_problems
from swimnomad.scenario.steps.base.survey import Rules


class RingRules(Rules):
    """A ring needs a product that has one, and its members must exist."""

    def cluster_problems(self) -> Problems:
        cluster, keys = self.cluster, self.cluster.of(RingKeys)
        if cluster.agent_values["ingest_storage"] and not capabilities(self.on).is_simulated:
            yield Problem("cluster", f"`ingest_storage` needs Kafka, which {self.on} does not run")
        for key in changed_keys(replace(keys, ring=keys.ring or ())):
            if why := payload_refusal(cluster, self.on):
                yield Problem(f"cluster.{key}", why)
            elif not cluster.definition.dskit:
                yield Problem(f"cluster.{key}", "needs the product loki, mimir or tempo")
        if isinstance(keys.ring, int) and keys.ring > cluster.size:
            yield Problem("cluster.ring", f"expected at most {cluster.size:,}, got {keys.ring:,}")
        yield from selection_problems(cluster, keys.ring, "cluster.ring")
        for target, ring in keys.other_rings.items():
            key = f"cluster.other-rings.{target}"
            yield from selection_problems(cluster, (target,), key)
            if ring.heartbeat_period < SAMPLE_INTERVAL:
                yield Problem(f"{key}.heartbeat-period", "must be at least 1s")
            if ring.num_tokens not in (tokens := RANGES["num_tokens"]):
                yield Problem(f"{key}.num-tokens", f"expected {tokens[0]} to {tokens[-1]:,}")
