"""The cluster and the network of a scenario. Durations are seconds, shares 0 … 1."""

from __future__ import annotations

from functools import lru_cache
from typing import Literal

import msgspec

from swimnomad.base.faults import Bandwidth, Latency
from swimnomad.base.names import Value
from swimnomad.scenario.spec.bounds import ConvergenceBound, convergence_bound
from swimnomad.scenario.spec.quantities import Duration, Nodes, Settings, Share
from swimnomad.scenario.spec.targets import matching
from swimnomad.sim.cluster import node_names

Targets = tuple[str, ...]
"""Nodes by their names, globs, or as `targets.py` says."""
DiskCrash = Literal["keep", "lose", "tear"]
"""What a crash leaves of the newest write: it may be finished, it is gone, half of it is there."""


class Kinds(Value, frozen=True):
    """The nodes that are no agents of ours."""

    serf: Targets = ()
    """Real Serf agents."""


class ScenarioCluster(Value, frozen=True, rename={"raft_protocol": "raft-protocol"}):
    """The nodes that run when the scenario begins, and their configuration."""

    nodes: Nodes = 5
    """How many, or their names."""
    regions: dict[str, Nodes] = msgspec.field(default_factory=dict)
    """Region to its nodes; if given, it replaces `nodes`."""
    zones: dict[str, Nodes] = msgspec.field(default_factory=dict)
    """Zone to its nodes; if given, it replaces `nodes`. All zones are in one region."""
    profile: Literal["lan", "wan", "local", "nomad", "paper"] = "local"
    scale: float = 1.0
    """Factor on every duration of the profile."""
    compat: Literal["safe", "upstream"] = "safe"
    """Whether nodes follow the safe rules or those of real memberlist and Serf."""
    overrides: Settings = msgspec.field(default_factory=dict)
    """Settings that differ from the profile; they are not scaled."""
    labels: dict[str, Targets] = msgspec.field(default_factory=dict)
    """Label to the nodes that have it, those started later included; the others have none.
    Nodes with different labels refuse each other's packets: they are different clusters."""
    kind: Kinds = Kinds()
    """Who else's agents some nodes run, on hosts."""
    raft: bool = False
    """Whether the servers of each region elect a leader and keep a state together."""
    raft_protocol: Literal["2", "3"] = "2"
    """As Nomad's `raft_protocol`: Raft calls servers by their addresses (2) or by their IDs (3)."""
    cleanup: bool = False
    """Whether the leader forces out failed servers, as Nomad's Autopilot does by default."""
    encrypt: bool = False
    """Whether nodes encrypt what they gossip; the run begins with one key for all."""
    start: Literal["empty", "converged"] = "empty"
    """`empty`: nodes boot alone and join. `converged`: everybody knows everybody."""

    @property
    def groups(self) -> dict[str, int | tuple[str, ...]]:
        """Region to its nodes."""
        if self.zones:
            return {"global": tuple(self.node_places)}
        return self.regions or {"global": self.nodes}

    @property
    def sizes(self) -> dict[str, int]:
        """Region to number of nodes."""
        if self.zones:  # Without listing the names: their number may be over the limit.
            return {"global": sum(map(size_of, self.zones.values()))}
        return {region: size_of(nodes) for region, nodes in self.groups.items()}

    @property
    def node_regions(self) -> dict[str, str]:
        """Short name of every node to its region, in order of boot."""
        return _node_regions(tuple(self.groups.items())).copy()

    @property
    def node_places(self) -> dict[str, str]:
        """The zone of every node, or its region if there are no zones, in boot order."""
        return _node_regions(tuple((self.zones or self.groups).items())).copy()

    def expected_servers(self, name: str) -> int:
        """How many servers a region begins with: those that a node of it can be elected by."""
        regions, label = self.node_regions, self.label_of(name)
        others = [one for one, region in regions.items() if region == regions[name]]
        return sum(self.label_of(one) == label for one in others)

    @property
    def real_serf(self) -> tuple[str, ...]:
        """The nodes that are real Serf agents."""
        places = self.node_places
        meant = [one for target in self.kind.serf for one in matching(target, places, places)]
        return tuple(dict.fromkeys(meant))

    def bound(self, nodes: int) -> ConvergenceBound:
        """How long this cluster may take to agree again with so many nodes."""
        return convergence_bound(nodes, self.profile, self.scale, self.overrides)

    def label_of(self, name: str) -> str:
        """The label that a node boots with for the first time; empty if none."""
        for label, targets in self.labels.items():
            places = _node_regions(tuple((self.zones or self.groups).items()))
            if any(matching(one, (name,), places) for one in targets):
                return label
        return ""


def size_of(nodes: Nodes) -> int:
    """Return the number of nodes, given as a count or as names."""
    return nodes if isinstance(nodes, int) else len(nodes)


@lru_cache(maxsize=2)  # a million names take half a second, and are asked for several times
def _node_regions(groups: tuple[tuple[str, int | tuple[str, ...]], ...]) -> dict[str, str]:
    numbered = node_names({region: its if isinstance(its, int) else 0 for region, its in groups})
    if all(isinstance(nodes, int) for _, nodes in groups):
        return numbered
    found: dict[str, str] = {}
    for region, nodes in groups:
        names = [name for name, its in numbered.items() if its == region]
        found.update(dict.fromkeys(names if isinstance(nodes, int) else nodes, region))
    return found


class LinkFields(Value, frozen=True, rename="kebab"):
    """What a way between two nodes is like without faults. `loss` 0 and None: as usual."""

    latency: Latency | None = None
    loss: Share = 0.0
    burst: float = 0.0
    """Datagrams lost in a row on average; 0: each is lost or not on its own."""
    bandwidth: Bandwidth | None = None
    mtu: int = 0
    """Bytes of the longest IP packet; datagrams that need a longer one are lost. 0: any."""
    duplicate: Share = 0.0
    reorder: Share = 0.0
    reorder_delay: Duration = 0.05
    corrupt: Share = 0.0


class LinkSpec(LinkFields, frozen=True, rename={"source": "from", "target": "to"}):
    """A rule for some ways: `between` two regions or nodes, or one way `from` … `to`."""

    between: Targets = ()
    source: Targets = ()
    target: Targets = ()
    transport: Literal["udp", "tcp", "both"] = "both"


Stalled = Literal["lost", "late"]
"""What becomes of datagrams during a stall: they are lost, or arrive when it is over. TCP waits."""


class StallSpec(Value, frozen=True, rename={"lasting": "for"}):
    """Times when no packets get through, again and again at random."""

    every: Duration
    """From the beginning of one to that of the next, on average."""
    lasting: Latency
    """How long each lasts."""
    of: Literal["all", "one"] = "all"
    """Whose packets: everybody's, or those of one node, another one each time."""
    between: Targets = ()
    """Only packets between these two sites, regions or nodes."""
    packets: Stalled = "lost"


class NetworkSpec(LinkFields, frozen=True):
    """What all ways are like, and those that are different."""

    links: tuple[LinkSpec, ...] = ()
    sites: dict[str, int] = msgspec.field(default_factory=dict)
    """Places that links may be between, each with its part of the nodes; if none are given, the
    regions of the cluster."""
    stalls: tuple[StallSpec, ...] = ()


class Setup(Value, frozen=True):
    """What a scenario begins with, before anything happens."""

    name: str
    description: str
    cluster: ScenarioCluster
    network: NetworkSpec
