"""The settings that `tune` varies, and the protocol quantities that follow from them."""

import math
from collections.abc import Mapping
from typing import Any, Self

from swimnomad.base.values import Value
from swimnomad.products.agent_settings import AgentDefaults
from swimnomad.products.product import Profile
from swimnomad.protocol.swim.pushpull import push_pull_interval
from swimnomad.protocol.swim.suspicion import suspicion_timeout_min


class Timings(Value, frozen=True):
    """A profile and the settings that matter for flaps, elections and Nomad's clients."""

    gossip_interval: float
    gossip_nodes: int
    probe_interval: float
    probe_timeout: float
    retransmit_mult: int
    suspicion_mult: int
    push_pull_interval: float
    profile: Profile
    raft_multiplier: int = 1
    heartbeat_grace: float = AgentDefaults().heartbeat_grace

    @classmethod
    def of(cls, values: Mapping[str, Any], profile: Profile) -> Self:
        """Pick the timings from the effective values of all settings."""
        return cls(**{name: values[name] for name in TUNED}, profile=profile)

    @property
    def settings(self) -> dict[str, object]:
        """The settings by name."""
        return {name: getattr(self, name) for name in TUNED}

    @property
    def common_settings(self) -> dict[str, object]:
        """The six gossip settings that Consul and the Go libraries have in common."""
        others = ("push_pull_interval", "raft_multiplier", "heartbeat_grace")
        return {name: one for name, one in self.settings.items() if name not in others}

    def changes_from(self, other: Timings) -> dict[str, object]:
        """Return the settings whose values differ from those in `other`."""
        before = other.settings
        return {name: value for name, value in self.settings.items() if value != before[name]}

    def suspicion_least(self, members: int) -> float:
        """Return the minimum suspicion timeout for a cluster of this size, in seconds."""
        return suspicion_timeout_min(members, self.probe_interval, self.suspicion_mult)

    def push_pull_period(self, members: int) -> float:
        """Return the seconds between a member's push/pulls; infinity if they are disabled."""
        return push_pull_interval(self.push_pull_interval, members) or math.inf


TUNED = tuple(name for name in Timings.__struct_fields__ if name != "profile")
"""The names of the settings that the search may change."""
