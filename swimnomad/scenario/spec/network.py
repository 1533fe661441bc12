"""The network of a scenario. Durations are in seconds, rates from 0 to 1."""

from typing import Literal

import msgspec

from swimnomad.base.faults import Bandwidth
from swimnomad.base.latency import Latency
from swimnomad.base.values import Value
from swimnomad.scenario.spec.quantities import Duration, Period, Share, Targets


class LinkFields(Value, frozen=True, rename="kebab"):
    """The properties of a link without injected faults. 0 and None mean the default."""

    latency: Latency | None = None
    loss: Share = 0.0
    burst: float = 0.0
    """Mean number of consecutive lost packets; 0 for independent losses."""
    bandwidth: Bandwidth | None = None
    mtu: int = 0
    """Largest IP packet in bytes; larger UDP packets are dropped. 0 for no limit."""
    duplicate: Share = 0.0
    reorder: Share = 0.0
    reorder_delay: Duration = 0.05
    corrupt: Share = 0.0


class LinkSpec(LinkFields, frozen=True, rename={"source": "from", "target": "to"}):
    """A rule for the links `between` two regions or nodes, or `from` one `to` the other."""

    between: Targets = ()
    source: Targets = ()
    target: Targets = ()
    transport: Literal["udp", "tcp", "both"] = "both"


Stalled = Literal["lost", "late"]
"""Whether a stall drops UDP packets or delivers them when it ends. TCP always waits."""


class StallSpec(Value, frozen=True, rename={"lasting": "for"}):
    """Randomly recurring periods in which no packets get through."""

    every: Duration
    """Mean time between the starts of two stalls."""
    lasting: Latency
    """Distribution of a stall's duration."""
    of: Literal["all", "one"] = "all"
    """Whether a stall affects all nodes, or one node picked at random each time."""
    between: Targets = ()
    """Two sites, regions or nodes; if given, only the packets between them are affected."""
    packets: Stalled = "lost"


class Observed(
    Value,
    frozen=True,
    rename={
        "seconds": "for",
        "shortest_stall": "shortest-stall",
        "unseen_every": "unseen-stalls-every",
        "loss_max": "loss-at-most",
    },
):
    """How long a network was measured, and what that cannot exclude. It is not simulated."""

    seconds: Period
    """Time during which a stall would have been seen; 0 if the source cannot show stalls."""
    shortest_stall: Duration = 0.0
    """Shortest stall that could be told from packet loss; 0 if unknown."""
    unseen_every: Period = 0.0
    """Stalls longer than any seen may still occur this often (95% bound); 0 for no bound."""
    loss_max: Share | None = None
    """95% upper bound on `loss`; None if unknown."""

    @classmethod
    def during(cls, seconds: float) -> Observed:
        """Return the bound on unseen stalls after this many seconds, by the rule of three."""
        return cls(seconds, unseen_every=float(f"{seconds / 3:.3g}"))


class NetworkSpec(LinkFields, frozen=True):
    """The default link properties, with rules for the links that differ."""

    links: tuple[LinkSpec, ...] = ()
    sites: dict[str, int] = msgspec.field(default_factory=dict)
    """Locations that link rules can name, each with its relative number of nodes. The default is
    the cluster's zones or regions."""
    stalls: tuple[StallSpec, ...] = ()
    observed: Observed | None = None
    """The limits of the measurement; None if the description was not measured."""

    @property
    def highest_loss(self) -> float:
        """The loss rate of the worst link."""
        return max(link.loss or 0.0 for link in (self, *self.links))
