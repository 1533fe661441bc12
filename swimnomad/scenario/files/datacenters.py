"""Selects the pool to simulate for Consul in several datacenters.

Each datacenter has a LAN pool, and they meet only in the WAN pool. A run has one pool, so it gets
the timings of the one that its faults test.
"""

from msgspec.structs import replace

from swimnomad.products.consul import LAN_ONLY
from swimnomad.scenario.spec.target_fields import target_lists
from swimnomad.scenario.spec.targets import Places, matching
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import StepKind, all_steps


def with_tested_pool(scenario: Scenario) -> Scenario:
    """Return the scenario with the WAN pool's timings, if it is about whole datacenters."""
    cluster, profile = scenario.cluster, scenario.cluster.definition.wan_profile
    places = cluster.node_places
    faults = [step.args for step in all_steps(scenario.steps) if step.args.NOUN]
    if faults:
        tests_wan = any(_hits_datacenter(fault, places) for fault in faults)
    else:
        tests_wan = bool(scenario.network.links)
    if profile is None or not tests_wan:
        return scenario
    overrides = {name: value for name, value in cluster.overrides.items() if name not in LAN_ONLY}
    return replace(scenario, cluster=replace(cluster, profile=profile, overrides=overrides))


def _hits_datacenter(fault: StepKind, places: Places) -> bool:
    """Return whether a fault selects all nodes of a datacenter, but not all datacenters."""
    for _, targets in target_lists(fault):
        selected = {name for target in targets for name in matching(target, places, places)}
        spared = {region for name, region in places.items() if name not in selected}
        if spared and spared != set(places.values()):
            return True
    return False
