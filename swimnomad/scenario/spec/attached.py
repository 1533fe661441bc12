"""What a scenario needs to know about the running cluster that it is attached to."""

from __future__ import annotations

from collections.abc import Mapping

from swimnomad.base.names import Value
from swimnomad.scenario.spec.cluster import ScenarioCluster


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
    `client-links` and `client-delays` apply if its clients take part."""
    notes: tuple[str, ...] = ()
    """Sentences about what was assumed, ignored or left alone."""
    clients: tuple[str, ...] = ()
    """Its running Nomad clients in natural order, for which `client-1`, `client-2`, … also stand.
    They take part only in a scenario that has clients."""
