"""What the state of a cluster shows. A diagnosis of logs imports this, so it must stay light."""

from typing import Literal

from swimnomad.base.values import Value
from swimnomad.clusters.state.saved import ClusterState
from swimnomad.tools.diagnose.findings import Finding

Verdict = Literal["down", "degraded", "unknown", "healthy"]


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


class InvariantResult(Value, frozen=True):
    """The outcome of one invariant in the last reading, over all clusters."""

    name: str
    claim: str
    """A clause that is true if it has passed."""
    status: Literal["passed", "violated", "unchecked"]
    violations: tuple[str, ...] = ()
    """A sentence for each violation, including those that another finding explains."""
    missing: tuple[str, ...] = ()
    """Noun phrases for the data that it lacked."""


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
    """Notes on possible problems that did not last long enough to be findings."""
    notes: tuple[str, ...]
    """Sentences about what was left out or assumed."""
    invariants: tuple[InvariantResult, ...] = ()
    blind_spots: tuple[str, ...] = ()
    """Phrases for what the product's API never shows."""
    outage: str = ""
    """A sentence that says why the cluster accepts no writes, if that was observed."""
    spares_servers: bool = False
    """Whether all faults are those of clients, and all servers were read."""
    access_hint: str = ""
    """How to reach the servers that do not respond. It is one of the notes too."""

    @property
    def faults(self) -> list[Finding]:
        """The findings that have symptoms."""
        return [found for found in self.findings if not found.is_stated]

    @property
    def verdict(self) -> Verdict:
        """The overall answer. It is `healthy` only if each invariant has passed."""
        if self.faults:
            return "down" if self.outage else "degraded"
        is_proved = {result.status for result in self.invariants} == {"passed"}
        return "healthy" if is_proved and not (self.unread or self.doubts) else "unknown"

    @property
    def is_healthy(self) -> bool:
        """Whether the verdict is `healthy`."""
        return self.verdict == "healthy"
