"""Builds the modelled cluster of a scenario from its product and its settings."""

from collections.abc import Mapping

from msgspec.structs import replace

from swimnomad.protocol.gossip_settings import gossip_settings, serf_settings
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.scenario.backends.model.sizes import message_sizes
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.payloads import core_settings, update_rules
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.network import ModelLink, Topology
from swimnomad.sim.model.settings import JoinRules
from swimnomad.sim.tcp_packets import tcp_settings


def build_cluster(
    scenario: Scenario, count: int, capacity: int, paths: Topology | ModelLink, seed: int
) -> ModelCluster:
    """Return the cluster of a scenario. The other arguments are those of `ModelCluster`."""
    spec, product = scenario.cluster, scenario.cluster.definition
    config = member_config(spec, spec.settings)
    return ModelCluster(
        count,
        config,
        seed,
        capacity=capacity,
        has_serf=product.serf,
        paths=paths,
        sizes=message_sizes(scenario, is_compressed=config.swim.compression),
        joins=JoinRules(spec.agent_values["retry_interval"], product.ignores_old_events),
        tcp=tcp_settings(spec.settings) if product.packets == "tcp" else None,
    )


def member_config(spec: ScenarioCluster, settings: Mapping[str, object]) -> SerfConfig:
    """Return the configuration of a member that has these gossip settings."""
    swim = replace(gossip_settings(spec.profile, spec.scale, settings), compat=spec.compat)
    config = SerfConfig(swim=swim, updates=update_rules(spec))
    return serf_settings(core_settings(spec, settings), config)
