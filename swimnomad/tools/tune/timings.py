"""The settings that are searched: those that Consul's `gossip_lan` takes.

So every answer can be used by Consul, memberlist, Serf and this program. All other settings stay as
the profile has them.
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
"""The profile that settings are given on top of."""


class Timings(Value, frozen=True):
    """One choice of settings, named as in docs/reference/settings.md. Durations are seconds."""

    gossip_interval: float
    gossip_nodes: int
    probe_interval: float
    probe_timeout: float
    retransmit_mult: int
    suspicion_mult: int

    def suspicion_least(self, members: int) -> float:
        """Seconds that a suspicion lasts in a cluster of this size if enough others confirm it."""
        return suspicion_timeout_min(members, self.probe_interval, self.suspicion_mult)

    def settings_in(self, members: int, simulated: int) -> dict[str, object]:
        """The settings of a smaller cluster whose suspicions are like those of a real one.

        How long they last, and how many confirmations shorten them, depends on the size.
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
        """Name of each setting to its value, in alphabetical order."""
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
"""The values that are tried: round ones, since people read them.

No timeout is below 100 ms: a real process may be that late at times, which no run here shows.
"""


def timings_of(base: Base) -> Timings:
    """What a profile has."""
    config = gossip_settings(base)
    return Timings(**{name: getattr(config, name) for name in CHOICES})


def timings_from(values: Mapping[str, float]) -> Timings:
    """The settings of these values; a timeout that is no shorter than the interval is cut.

    A probe that has not been answered when the next is due has failed. So a longer timeout would
    leave no time for indirect probes.
    """
    interval = values["probe_interval"]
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
