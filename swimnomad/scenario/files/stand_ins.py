"""The notes on what is assumed when swimnomad's own code runs in place of a product."""

from collections.abc import Iterator

from swimnomad.products.product import is_before
from swimnomad.products.program import OWN_AGENT
from swimnomad.scenario.files.storms import skips_joins
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ClusterKeys, ScenarioCluster
from swimnomad.scenario.spec.features import declared
from swimnomad.scenario.steps.base.scenario import Scenario


def own_agent_notes(scenario: Scenario, on: str) -> Iterator[str]:
    """Yield the notes of a run in which all nodes were swimnomad's own."""
    yield from stand_in_notes(scenario, on)
    if capabilities(on).skips_joins and skips_joins(scenario):
        yield (
            "The cluster started converged, because the first step only waits for its joins. "
            "They would dominate the queues and the total traffic, so those are unknown."
        )


def backing_note(cluster: ScenarioCluster, on: str) -> str:
    """Return the sentence on the real program that backs a simulated product, if there is one."""
    product, backing = cluster.definition, cluster.definition.backing
    if product is OWN_AGENT.definition or not capabilities(on).is_simulated:
        return ""
    if backing is None:
        return f"The behaviour of {product.title} follows only from its source code."
    compared = f"{backing.topics} were compared with real {backing.program}"
    if backing.program != product.title:
        return f"{compared} {backing.version}; the rest follows only from {product.title}'s source."
    if backing.version == cluster.version:
        return f"{compared} {backing.version}."
    others = f"version {cluster.version}" if cluster.version else "later versions"
    return f"{compared} {backing.version}; changes in {others} follow only from the source."


def stand_in_notes(scenario: Scenario, on: str) -> Iterator[str]:
    """Yield what is assumed when swimnomad's own code runs in place of a product."""
    cluster, product = scenario.cluster, scenario.cluster.definition
    yield from filter(None, (backing_note(cluster, on), product.note))
    for kind in declared(ClusterKeys, "keys", cluster.features):
        yield from cluster.of(kind).notes(cluster)
    if is_before(cluster.version, product.oldest_version):
        yield (
            f"{product.title} {cluster.version} is older than {product.oldest_version}, the oldest "
            "version that is modelled; its gossip, Raft and Autopilot may behave differently."
        )
    yield from _version_notes(scenario)
    if cluster.has_wan_pool:
        yield _pool_note(cluster)
    if cluster.clients and not capabilities(on).is_simulated:
        yield f"The clients ran swimnomad, which leaves a hung server sooner than {product.title}."
    if "retry_interval" in cluster.overrides and not capabilities(on).is_simulated:
        yield "The agents ignored `retry_interval`, and retried a failed join every second."
    if product.dskit and not capabilities(on).limits_tcp_writers:
        yield (
            f"The model does not simulate {product.title}'s limit on concurrent writers. Under "
            "network faults or high latency, it has too few suspicions and false positives."
        )
    if not cluster.raft or product is OWN_AGENT.definition:
        return
    if not capabilities(on).is_simulated:
        yield f"The nodes ran swimnomad, which elects a leader sooner than {product.title}."
    elif not product.has_raft:
        yield f"{product.title} has no Raft; the Raft servers were simulated with Nomad's timings."
    elif "raft_multiplier" not in product.agent_settings:
        yield f"Raft had Nomad's timings, because none are defined for {product.title}."
    limit = product.drops_protocol_2
    if (
        limit
        and cluster.agent_values["raft_protocol"] == 2
        and not is_before(cluster.version, limit)
    ):
        yield f"{product.title} {limit} and later refuses to start with Raft protocol 2."


def _version_notes(scenario: Scenario) -> Iterator[str]:
    """Yield the settings that an earlier version ignores."""
    cluster, product = scenario.cluster, scenario.cluster.definition
    for earlier in product.differences(cluster.version):
        for name, value in earlier.fixed.items():
            if cluster.overrides.get(name, value) != value:
                yield f"{product.title} before {earlier.before} ignores `{name}`."


def _pool_note(cluster: ScenarioCluster) -> str:
    """Return a sentence on the pool that was simulated, and the one that was not."""
    if cluster.is_wan_pool:
        return (
            "All nodes had the timings of the WAN pool, to which gossip_lan does not apply. Within "
            "a datacenter, nodes are marked failed much sooner; set `profile: lan` to see that."
        )
    return (
        "All nodes had the timings of a LAN pool. Other datacenters notice a failure much later, "
        "in the WAN pool; set `profile: wan` to see that."
    )
