"""What an invariant is, and the three results that it can yield. It passes if it yields none."""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from enum import IntEnum, auto
from typing import ClassVar, NamedTuple

from swimnomad.base.prose import abbreviated
from swimnomad.products.product import Product
from swimnomad.tools.diagnose.findings import Confidence, Repair
from swimnomad.tools.diagnose.state.invariants.evidence import gossip_evidence, raft_evidence
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import Key, Layer, Node, names_of

RESTART_TIME = 60.0
"""Seconds for which an unhealthy server may be part of a rollout, and gets no repair."""


class Rank(IntEnum):
    """The order of violations from cause to consequence.

    If two violations concern the same nodes, the one with the later rank is taken to be a
    consequence of the other.
    """

    DATA = auto()
    QUORUM = auto()
    IDENTITY = auto()
    PROCESS = auto()
    GOSSIP = auto()
    REPLICATION = auto()
    SIZE = auto()
    REMAINS = auto()
    """What a node that is down has left behind in member lists."""
    SYMPTOM = auto()
    SERVICE = auto()
    OPINION = auto()
    """The product's own assessment, which follows any change with a delay."""


@dataclass(frozen=True)
class Violation:
    """A way in which a model breaks an invariant. Its methods are called only to render it."""

    cluster: Cluster
    nodes: Sequence[Node]
    """The nodes at fault."""

    cause: ClassVar[str]
    """The label of its finding."""
    rank: ClassVar[Rank]
    layer: ClassVar[Layer | None] = None
    """The layer that is broken on the nodes at fault, if those nodes are running."""
    spans_readings: ClassVar[bool] = False
    """Whether the violation is found by comparing readings, so that no single reading shows it."""
    is_divisible: ClassVar[bool] = False
    """Whether the violation applies to each node separately, so that `only` can split it."""
    is_modelled: ClassVar[bool] = True
    """Whether the planner can predict what an action does while it lasts."""

    @property
    def vacated(self) -> Sequence[Node]:
        """The silent nodes that are only former addresses of others, and cannot be started."""
        return ()

    @property
    def scope(self) -> Sequence[Node]:
        """The nodes that it affects, and that its repair may change."""
        return self.nodes

    @property
    def is_outage(self) -> bool:
        """Whether it shows that the cluster accepts no writes."""
        return False

    @property
    def may_pass(self) -> bool:
        """Whether this may be a normal election or rollout. If so, no repair is offered yet."""
        return False

    @property
    def may_remain(self) -> bool:
        """Whether this may remain after another violation is repaired, as too few servers may."""
        return False

    @property
    def confidence(self) -> Confidence:
        """How certain it is that this is a fault, and has this cause."""
        is_inferred = self.cause == "rpc-failure"  # No API shows why a request has failed.
        return "medium" if self.may_pass or is_inferred else "high"

    def explains(self, other: Violation) -> bool:
        """Return whether a later violation about the same nodes can be a consequence of this."""
        return True

    def only(self, keys: Collection[Key]) -> Violation:
        """Return this violation without the nodes that other problems explain."""
        nodes = [node for node in self.nodes if node.key in keys]
        return replace(self, nodes=nodes) if self.is_divisible else self

    def summary(self) -> str:
        """Say what is wrong, in one sentence."""
        raise NotImplementedError

    def evidence(self) -> Iterable[tuple[str, str]]:
        """Return pairs of a node and its answer."""
        if self.cluster.product.has_raft and self.layer is not Layer.GOSSIP:
            return raft_evidence(self.cluster)
        return gossip_evidence(self.cluster, self.nodes)

    def known_repairs(self) -> Iterable[Repair]:
        """Return the repairs that lie outside the planner's model. They are listed first."""
        return ()

    def advice(self) -> Iterable[str]:
        """Return what to check or avoid, whichever repair applies."""
        return ()


class Unchecked(NamedTuple):
    """A part of an invariant for which the data is missing. The cluster is then not healthy."""

    what: str
    """A noun phrase, which precedes "of NODES" if there are nodes."""
    nodes: Sequence[Node] = ()
    remedy: str = ""
    """A clause that says what to do, or why it matters."""
    may_resolve: bool = False
    """Whether further readings may have the data."""


class BlindSpot(NamedTuple):
    """Something that the product's API never shows. It is listed with a healthy verdict."""

    what: str
    """A noun phrase or an indirect question."""


Result = Violation | Unchecked | BlindSpot


def missing_in(results: Iterable[Result]) -> tuple[str, ...]:
    """Return a noun phrase for each kind of data that is missing."""
    names: dict[tuple[str, str], list[str]] = {}
    for result in (result for result in results if isinstance(result, Unchecked)):
        names.setdefault((result.what, result.remedy), []).extend(names_of(result.nodes))
    phrases = []
    for (what, remedy), own in names.items():
        phrase = f"{what} of {abbreviated(list(dict.fromkeys(own)))}" if own else what
        phrases.append(f"{phrase} ({remedy})" if remedy else phrase)
    return tuple(phrases)


def blind_spots_in(results: Iterable[Result]) -> tuple[str, ...]:
    """Return the distinct things that no API shows."""
    return tuple(dict.fromkeys(result.what for result in results if isinstance(result, BlindSpot)))


@dataclass(frozen=True)
class Invariant:
    """A condition of a healthy cluster.

    Attributes:
        name: Its identifier in JSON.
        claim: A clause that is true if it passes.
        order: Its position in lists.
    """

    name: str
    claim: str
    order: int
    check: Callable[[Cluster], Iterator[Result]]
    applies_to: Callable[[Product], bool] = lambda _: True


def has_raft(product: Product) -> bool:
    """Return whether a product has Raft; for `Invariant.applies_to`."""
    return product.has_raft


NO_LEADER = Unchecked("a leader to compare the servers with")
