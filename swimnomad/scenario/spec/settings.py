"""How scenario files write the settings of `cluster.overrides`, and agents that have them."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Any

import msgspec

from swimnomad.base.durations import duration_text
from swimnomad.errors import UsageError
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.gossip_settings import (
    SERF_TYPES,
    SHARES,
    SWIM_TYPES,
    check_for_agents,
    serf_settings,
)
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.swim.config import PROFILES
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Duration, Share


def _kind(name: str, kind: Any) -> Any:  # noqa: ANN401 - types
    """The type of a setting, with durations distinguished from other numbers."""
    if name in SHARES:
        return Share
    if kind is float:
        return Duration
    if kind == float | None:
        return Duration | None
    if kind == tuple[str, ...] | None:
        return tuple[str, ...]
    return kind


SETTING_KINDS: Mapping[str, Any] = MappingProxyType(
    {name: _kind(name, kind) for name, kind in {**SWIM_TYPES, **SERF_TYPES}.items()}
)
"""Name of each setting to the type of its value."""


USUAL: Mapping[str, object] = MappingProxyType({"coordinates": False})
"""What a scenario's nodes are set to beyond their profile, unless an override says otherwise.

Nothing that a scenario checks depends on coordinates. With them each ack carries 130 bytes more and
each node draws other random numbers, so that seeds would not repeat what they were recorded for.
"""


def agent_keys(overrides: Mapping[str, object]) -> dict[str, object]:
    """Overrides as keys of the `gossip` block of an agent's configuration file."""
    return {
        name: duration_text(value) if isinstance(value, float) and name not in SHARES else value
        for name, value in {**USUAL, **overrides}.items()
        if value is not None
    }


def override_problems(cluster: ScenarioCluster) -> Problems:
    """Overrides that real agents do not accept, in a cluster that could be simulated."""
    try:
        check_for_agents({k: v for k, v in cluster.overrides.items() if v is not None})
    except UsageError as error:
        yield Problem("cluster.overrides", str(error))
    if cluster.overrides and cluster.kind.serf:
        yield Problem("cluster.overrides", "found with real Serf agents, which know profiles only")
    for name, value in cluster.overrides.items():
        usual = PROFILES[cluster.profile].get(name)
        if value is None and usual is not None:
            text = f"found none; agents can only be told another number than {usual}"
            yield Problem(f"cluster.overrides.{name}", text)


class TunedAgent(AgentConfig, frozen=True):
    """An agent's configuration with settings that its files do not have."""

    overrides: Mapping[str, object] = msgspec.field(default_factory=dict)

    def serf_config(self, node_id: str = "") -> SerfConfig:
        """As every agent's, then the overrides."""
        settings = {**USUAL, **self.overrides}
        return serf_settings(settings, AgentConfig.serf_config(self, node_id))
