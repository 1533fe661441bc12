"""Whether a ring accepts writes. This belongs to the invariant in `service.py`."""

from collections.abc import Iterator
from typing import NamedTuple

from swimnomad.base.prose import plural
from swimnomad.products.state.views import RingEntry
from swimnomad.tools.diagnose.state.invariants.evidence import Evidence
from swimnomad.tools.diagnose.state.invariants.invariant import (
    BlindSpot,
    Rank,
    Result,
    Unchecked,
    Violation,
)
from swimnomad.tools.diagnose.state.invariants.rings import writes_to_kafka
from swimnomad.tools.diagnose.state.model.cluster import (
    DEFAULT_REPLICATION_FACTOR,
    Cluster,
)
from swimnomad.tools.diagnose.state.model.node import Node
from swimnomad.tools.diagnose.state.wording import named


class _Replicas(NamedTuple):
    """The numbers of ingesters that must accept a write, and that do accept it.

    If zones are in use, a write goes to one ingester per zone. A spare is a further ingester that
    gets the write in place of one that is joining or leaving.

    Source: grafana/dskit, ring/replication_strategy.go, Filter, and ring/ring.go, Write.
    """

    needed: int
    most: int
    """The number that accept the write of the best-placed key."""
    needed_with_spares: int
    """The number needed if spares are used: a majority of the ingesters and their spares."""
    fewest: int
    """The number that accept the write of the worst-placed key, if spares are used."""
    fewest_without_spares: int

    @property
    def fails_with_spares(self) -> bool:
        return min(self.most, self.fewest) < self.needed_with_spares

    @property
    def fails_without_spares(self) -> bool:
        return min(self.most, self.fewest_without_spares) < self.needed


def _replicas(cluster: Cluster) -> _Replicas:
    """Count the replicas. If the zone setting is unknown, assume the better case for each count."""
    factor, has_zones = (
        cluster.replication_factor or DEFAULT_REPLICATION_FACTOR,
        _has_zones(cluster),
    )
    targets = _grouped(cluster, by_zone=has_zones is True)
    domains = _grouped(cluster, by_zone=has_zones is not False)
    dead = sum(any(one.is_unhealthy and not one.is_leaving for one in group) for group in domains)
    inactive = sum(not all(one.takes_writes for one in group) for group in domains)
    replaced = sum(_is_replaced(one) for group in targets for one in group)
    kept = min(factor, sum(not all(map(_is_replaced, group)) for group in targets))
    return _Replicas(
        needed=factor // 2 + 1,
        needed_with_spares=max(factor, kept + replaced) // 2 + 1,
        most=min(factor, sum(any(one.takes_writes for one in group) for group in targets)),
        fewest=kept - dead,
        fewest_without_spares=min(factor, len(targets)) - inactive,
    )


def _is_replaced(entry: RingEntry) -> bool:
    """Return whether a spare gets an ingester's writes, because its state is not ACTIVE.

    An ingester that has crashed gets no spare.
    """
    return entry.is_leaving if entry.is_unhealthy else not entry.takes_writes


def _has_zones(cluster: Cluster) -> bool | None:
    settings = {node.view.is_zone_aware for node in cluster.running} - {None}
    return True in settings if settings else None


def _grouped(cluster: Cluster, *, by_zone: bool) -> list[list[RingEntry]]:
    groups: dict[str, list[RingEntry]] = {}
    for entry in map(_entry_of, cluster.ingesters):
        if not entry.is_read_only:  # Distributors take those out of the ring first.
            groups.setdefault((by_zone and entry.zone) or entry.id, []).append(entry)
    return list(groups.values())


def _entry_of(ingester: Node) -> RingEntry:
    return next(entry for entry in ingester.entries if entry.is_ingester)


def check_writes(cluster: Cluster) -> Iterator[Result]:
    """Check that enough ingesters accept the write of each key."""
    has_states = any(_entry_of(node).state for node in cluster.ingesters)
    if not has_states or cluster.replication_factor is None or writes_to_kafka(cluster):
        yield BlindSpot("whether a write succeeds")
        return
    if _has_zones(cluster) is None:
        yield BlindSpot("whether a write needs several zones")
    replicas = _replicas(cluster)
    unusable = [node for node in cluster.ingesters if not _entry_of(node).takes_writes]
    if len(cluster.ingesters) < replicas.needed:
        yield Unchecked("enough ingesters")  # `rings.py` reports that, with a repair.
    elif replicas.fails_with_spares and replicas.fails_without_spares:
        yield FailingWrites(cluster, unusable)
    elif replicas.fails_with_spares or replicas.fails_without_spares:
        when = "if" if replicas.fails_with_spares else "unless"
        remedy = f"until then, some writes fail {when} the distributors use spare ingesters"
        yield Unchecked("the state ACTIVE", unusable, remedy, may_resolve=True)


class FailingWrites(Violation):
    """Too few of the ingesters to which a write goes accept it. The nodes are those that do not."""

    cause = "too-few-replicas"
    rank = Rank.SERVICE

    @property
    def may_remain(self) -> bool:
        return True

    @property
    def is_outage(self) -> bool:
        return True

    def summary(self) -> str:
        needed, most, *_ = _replicas(self.cluster)
        rule = plural(needed, "ACTIVE ingester")
        rule += " in different zones" if _has_zones(self.cluster) else ""
        assumed = "" if self.cluster.replication_factor else " at the default replication factor"
        if most < needed:
            return f"Every write fails{assumed}: it needs {rule}, and finds {most}."
        return f"Some writes fail{assumed}: each needs {rule} among those for its key."

    def evidence(self) -> Evidence:
        for node in (*self.nodes, *self.cluster.ingesters):
            entry = _entry_of(node)
            state = "read-only" if entry.is_read_only else entry.state
            yield node.name, f"is {state}" + f" in the zone {entry.zone}" * bool(entry.zone)

    def advice(self) -> Iterator[str]:
        if read_only := [node for node in self.nodes if _entry_of(node).is_read_only]:
            yield f"End the read-only mode of {named(read_only)}, or add ingesters."
        if others := [node for node in self.nodes if node not in read_only]:
            yield f"Start {named(others)} again, or let a start finish. Stop no other ingester."
        if not self.nodes:
            yield "Start ingesters in more zones, or turn zone awareness off on all components."
