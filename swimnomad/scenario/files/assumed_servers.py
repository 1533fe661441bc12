"""Gives a product its usual servers if a scenario needs a leader, but does not name any."""

from msgspec.structs import replace

from swimnomad.base.prose import plural
from swimnomad.scenario.files.validate import problems
from swimnomad.scenario.steps.base.scenario import Scenario

USUAL_SERVERS = 3


def with_assumed_servers(scenario: Scenario, on: str) -> Scenario:
    """Return the scenario with servers and a note, if it needs them and they cause no error."""
    cluster = scenario.cluster
    if cluster.raft or not (cluster.product and cluster.definition.has_raft):
        return scenario
    errors = set(problems(scenario, on))
    unrelated = {problem for problem in errors if not problem.needs_raft}
    if unrelated == errors:
        return scenario
    usual = min(USUAL_SERVERS, *cluster.sizes.values())
    # Some products and backends have no nodes that only gossip.
    for changed, count in (
        (replace(cluster, raft=True, servers=usual), plural(usual, "server")),
        (replace(cluster, raft=True), "only servers"),
    ):
        note = f"The scenario needs a leader, so it assumed {count}; set `servers` to change that."
        assumed = replace(scenario, cluster=changed, notes=(*scenario.notes, note))
        if {one.key for one in problems(assumed, on)} <= {one.key for one in unrelated}:
            return assumed
    return scenario
