"""What a scenario starts from: its cluster and network, their adaptation, or a running cluster."""

from collections.abc import Mapping
from typing import Literal

from swimnomad.base.values import Value
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.quantities import Duration, ProductName, Targets

JOINS_SKIPPED = "The joins were skipped to save time; `--set cluster.start=empty` includes them."
"""The note of a scenario that starts converged because it was adapted to a large cluster."""


class Adaptation(Value, frozen=True, rename="kebab"):
    """The `adapt` section: how a scenario follows a change of its size or product."""

    min_nodes: int = 1
    max_nodes: int | None = None
    products: tuple[ProductName, ...] = ()
    """The products to which the scenario applies; empty for all."""
    because: str = ""
    """The reason for these restrictions, which a refusal quotes."""
    groups: tuple[Targets, ...] = ()
    """The targets that select a fraction of the cluster, rather than particular nodes."""
    waits: Literal["gossip", "raft"] | None = None
    """The protocol whose speed the times of the steps follow; None if they are fixed."""
    rollouts: Literal["sample", "batches"] | None = None
    """How a large cluster keeps the number of batches: with the first nodes, or larger batches."""
    duration: Duration = 0.0
    """The `duration` of a larger or slower cluster, before it is extended like the time limits."""


class Setup(Value, frozen=True):
    """The initial conditions of a scenario."""

    name: str
    description: str
    cluster: ScenarioCluster
    network: NetworkSpec


class AttachedCluster(Value, frozen=True):
    """A running cluster, as it was found."""

    title: str
    """Its name in messages, such as `the Compose project demo`."""
    cluster: ScenarioCluster
    members: tuple[str, ...]
    """The names of its members in natural order, for which `node-1`, `node-2`, … also stand."""
    refusals: Mapping[str, str]
    """Why it cannot take a step or check, by its name. `links` stands for all link faults, `delays`
    for those that a firewall cannot inject, and `tcp-loss` for the loss of TCP segments.
    `growth` stands for adding a node, or changing its address or its join addresses.
    `client-links` and `client-delays` apply if its clients take part."""
    notes: tuple[str, ...] = ()
    """Sentences about what was assumed, ignored or left alone."""
    clients: tuple[str, ...] = ()
    """Its running Nomad clients in natural order, for which `client-1`, `client-2`, … also stand.
    They take part only in a scenario that has clients, or a target that selects only them."""
    region: str = ""
    """The selected region, within which `leader` and `random` pick nodes."""
    client_regions: tuple[str, ...] = ()
    """The regions that have one of `clients`."""
    has_outside: bool = False
    """Whether it is simulated, and real programs can join it."""
    left_alone: tuple[str, ...] = ()
    """The nodes that are stopped or do not gossip. No new node can have one of these names."""
    followed: tuple[str, ...] = ()
    """The members that the user has added during the run."""
