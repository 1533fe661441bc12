"""The settings of `overrides`, and how they are applied to agents."""

import json
import random
from collections.abc import Mapping
from typing import Any

import msgspec

from swimnomad.base.durations import duration_text
from swimnomad.errors import UsageError
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.products.agent_settings import AGENT_TYPES, HEARTBEAT_TYPES, RAFT_TYPES
from swimnomad.products.product import Product
from swimnomad.products.syntax import plain
from swimnomad.protocol.gossip_settings import (
    LIFEGUARD,
    SERF_TYPES,
    SHARES,
    SWIM_TYPES,
    check_for_agents,
    serf_settings,
)
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.swim.config import PROFILES, PolicyChoice
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Duration, Share
from swimnomad.sim.tcp_packets import TCP_TYPES


def _kind(name: str, kind: Any) -> Any:  # noqa: ANN401 - types
    """Return the type of a setting, distinguishing durations from other numbers."""
    if name in SHARES:
        return Share
    if kind is float:
        return Duration
    if kind == float | None:
        return Duration | None
    if kind == tuple[str, ...] | None:
        return tuple[str, ...]
    return kind


SETTING_KINDS: Mapping[str, Any] = frozendict(
    {
        name: _kind(name, kind)
        for name, kind in {**SWIM_TYPES, **SERF_TYPES, **AGENT_TYPES, **TCP_TYPES}.items()
    }
    | {LIFEGUARD: bool}
)
"""The type of each setting."""
DURATION_SETTINGS = frozenset(
    name for name, kind in SETTING_KINDS.items() if kind in (Duration, Duration | None)
)


USUAL: Mapping[str, object] = frozendict({"coordinates": False})
"""Settings that scenarios apply on top of the profile, unless they are overridden.

No check depends on coordinates. They would add 130 bytes to each ack and consume random numbers,
so existing seeds would no longer reproduce their runs.
"""


def agent_keys(overrides: Mapping[str, object]) -> dict[str, object]:
    """Return overrides as keys of the `gossip` block in an agent's configuration."""
    return {
        name: duration_text(value) if isinstance(value, float) and name not in SHARES else value
        for name, value in {**USUAL, **overrides}.items()
        if value is not None
    }


def setting_texts(product: Product, settings: Mapping[str, object]) -> dict[str, str]:
    """Return settings for display, under the product's names. Keys are not shown."""
    own = {name: key for key, name in product.synonyms.items()}
    shown = {name: bool(one) if name == "encrypt" else one for name, one in plain(settings).items()}
    return {
        own.get(name, name): value if isinstance(value, str) else json.dumps(value)
        for name, value in shown.items()
    }


def changed_settings(cluster: ScenarioCluster) -> dict[str, str]:
    """Return every setting of the cluster that differs from its product's default, for display."""
    product = cluster.definition
    defaults = product.values(None, cluster.profile, cluster.version)
    changed: dict[str, object] = {
        name: value
        for name, value in {**cluster.overrides, **cluster.agent_values}.items()
        if value != defaults.get(name)
        and (cluster.raft or name not in RAFT_TYPES)
        and (cluster.clients or name not in HEARTBEAT_TYPES)
    }
    if PROFILES[cluster.profile] != PROFILES[product.profile]:
        changed["profile"] = cluster.profile
    if cluster.compat != product.compat:
        changed["compat"] = cluster.compat
    if cluster.scale != 1:
        changed["scale"] = f"{cluster.scale:g}"
    if cluster.main_program.args:
        changed["args"] = "custom"  # They may contain a key.
    return setting_texts(product, changed)


def profile_of(cluster: ScenarioCluster) -> str | None:
    """Return the timing profile, or None if the user's own protocol has timings of its own."""
    return None if cluster.has_own_protocol and not cluster.product else cluster.profile


def override_problems(profile: str, overrides: Mapping[str, object], key: str) -> Problems:
    """Yield errors for overrides that the simulator accepts but real agents do not."""
    try:
        check_for_agents({k: v for k, v in overrides.items() if v is not None})
    except UsageError as error:
        yield Problem(key, str(error))
    for name, value in overrides.items():
        usual = PROFILES[profile].get(name)
        if value is None and usual is not None:
            text = f"cannot be disabled on real agents; set a number (the default is {usual})"
            yield Problem(f"{key}.{name}", text)


_SERVER_TAGS = ("raft_vsn", "rpc_addr", "port")


class TunedAgent(AgentConfig, frozen=True):
    """An agent configuration with overrides that configuration files cannot express."""

    overrides: Mapping[str, object] = msgspec.field(default_factory=dict)
    is_client: bool = False
    """Whether the node gossips without being a server."""
    further_tags: Mapping[str, str] = msgspec.field(default_factory=dict)
    policy: PolicyChoice | None = None

    def server_tags(self, node_id: str) -> dict[str, str]:
        """Return the node's Serf tags. Those of a client lack the role and the Raft tags."""
        tags = {**AgentConfig.server_tags(self, node_id), **self.further_tags}
        if not self.is_client:
            return tags
        return {**{key: tags[key] for key in tags if key not in _SERVER_TAGS}, "role": "node"}

    def serf_config(self, node_id: str = "") -> SerfConfig:
        """Return the agent's Serf configuration with the overrides applied."""
        settings = {**USUAL, **self.overrides}
        config = serf_settings(settings, AgentConfig.serf_config(self, node_id))
        if self.policy is not None:
            swim = msgspec.structs.replace(config.swim, policy=self.policy)
            config = msgspec.structs.replace(config, swim=swim)
        if self.gossip.compat != "upstream":
            return config
        return msgspec.structs.replace(config, tags=in_go_order(config.tags, node_id))


def in_go_order(tags: Mapping[str, str], node_id: str) -> dict[str, str]:
    """Return a node's tags in a random order, as Serf encodes them from a Go map.

    Member lists then compress less well, which makes a push/pull about 20% larger.
    """
    return dict(random.Random(node_id).sample(list(tags.items()), len(tags)))
