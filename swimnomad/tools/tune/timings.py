"""The search space: the settings in Consul's `gossip_lan` block.

Every result can therefore be used with Consul, memberlist, Serf and swimnomad. All other settings
keep the values of the base profile.
"""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Literal

import msgspec

from swimnomad.base.names import Value
from swimnomad.nomad.config.gossip_settings import gossip_settings
from swimnomad.protocol.swim.suspicion import suspicion_timeout_min

Base = Literal["lan", "wan"]
"""The base profile to which the tuned settings are applied."""


class Timings(Value, frozen=True):
    """One candidate's settings, named as in docs/reference/settings.md, in seconds or counts."""

    gossip_interval: float
    gossip_nodes: int
    probe_interval: float
    probe_timeout: float
    retransmit_mult: int
    suspicion_mult: int

    def suspicion_least(self, members: int) -> float:
        """Return the minimum suspicion timeout for a cluster of this size, in seconds."""
        return suspicion_timeout_min(members, self.probe_interval, self.suspicion_mult)

    def settings_in(self, members: int, simulated: int) -> dict[str, object]:
        """Return settings for a scaled-down cluster that preserve the suspicion behaviour.

        Both the suspicion timeout and the number of confirmations depend on the cluster size.
        """
        settings = self.settings
        if simulated < members:
            settings["suspicion_min_fixed"] = self.suspicion_least(members)
            needed = self.suspicion_mult - 2
            if simulated - 2 < needed <= members - 2:
                settings["suspicion_confirmations"] = simulated - 2
        return settings

    @property
    def settings(self) -> dict[str, object]:
        """The settings by name, in alphabetical order."""
        return msgspec.structs.asdict(self)


CHOICES: Mapping[str, tuple[float, ...]] = MappingProxyType(
    {
        "gossip_interval": (0.1, 0.2, 0.3, 0.5, 1.0),
        "gossip_nodes": (2, 3, 4, 5, 6),
        "probe_interval": (0.2, 0.3, 0.5, 0.75, 1.0, 1.5, 2.0, 3.0, 5.0, 10.0),
        "probe_timeout": (0.1, 0.2, 0.3, 0.5, 0.75, 1.0, 1.5, 2.0, 3.0, 5.0),
        "retransmit_mult": (2, 3, 4, 5, 6),
        "suspicion_mult": (2, 3, 4, 5, 6, 7, 8, 10, 12, 15, 20, 25, 30),
    }
)
"""Candidate values for each setting, kept round for readability.

No timeout is below 100 ms, because real processes have scheduling delays that are not simulated.
"""


def timings_of(base: Base) -> Timings:
    """Return the settings of a profile."""
    config = gossip_settings(base)
    return Timings(**{name: getattr(config, name) for name in CHOICES})


def timings_from(values: Mapping[str, float]) -> Timings:
    """Build settings from `values`, capping the probe timeout below the probe interval."""
    interval = values["probe_interval"]
    # A probe fails when the next one is due, so a longer timeout would prevent indirect probes.
    fitting = [one for one in CHOICES["probe_timeout"] if one < interval]
    timeout = min(values["probe_timeout"], fitting[-1])
    return Timings(
        gossip_interval=values["gossip_interval"],
        gossip_nodes=int(values["gossip_nodes"]),
        probe_interval=interval,
        probe_timeout=timeout,
        retransmit_mult=int(values["retransmit_mult"]),
        suspicion_mult=int(values["suspicion_mult"]),
    )
