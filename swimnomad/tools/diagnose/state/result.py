"""What the state of a cluster shows. A diagnosis of logs imports this, so it must stay light."""

from __future__ import annotations

from swimnomad.base.names import Value
from swimnomad.clusters.state.saved import ClusterState
from swimnomad.tools.diagnose.findings import Finding


class Unread(Value, frozen=True):
    """Something that could not be read on some nodes."""

    nodes: tuple[str, ...]
    """Empty for Kubernetes' objects, which `paths` then names."""
    paths: tuple[str, ...]
    """Empty if the nodes did not respond at all."""
    problem: str
    permissions: tuple[str, ...] = ()


class ClusterSummary(Value, frozen=True):
    """One datacenter or region, or one side of a split."""

    name: str
    leader: str | None
    voters: tuple[str, ...]
    failure_tolerance: int | None
    """How many more voters may fail; None if there is no leader, or this could not be verified."""


class Assessment(Value, frozen=True):
    """What the state of a cluster shows."""

    state: ClusterState
    findings: tuple[Finding, ...]
    """The faults, and then the risks that Kubernetes' objects state."""
    clusters: tuple[ClusterSummary, ...]
    """Empty for a product without Raft."""
    overview: tuple[str, ...]
    """Sentences about the size and the leader of each cluster."""
    unread: tuple[Unread, ...]
    doubts: tuple[str, ...]
    """Sentences about what may be wrong, but is no lasting finding."""
    notes: tuple[str, ...]
    """Sentences about what has healed, and what the API cannot tell."""

    @property
    def faults(self) -> list[Finding]:
        """The findings that have symptoms."""
        return [found for found in self.findings if not found.is_stated]

    @property
    def is_healthy(self) -> bool:
        """Whether everything could be read, and nothing is wrong."""
        return not (self.faults or self.unread or self.doubts)
