"""The interface of an action."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import ClassVar, NamedTuple, Self

from swimnomad.tools.diagnose.findings import RepairStep
from swimnomad.tools.diagnose.state.commands import Shell
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import Key, Node


class Loss(NamedTuple):
    """Something that a plan can lose."""

    template: str
    """A sentence, in which `{names}` stands for the nodes."""
    keys: tuple[Key, ...] = ()
    is_raft_data: bool = False
    """Whether the loss is that of Raft writes which these nodes have stored."""
    pods: tuple[str, ...] = ()
    """The pods whose data it says is lost. If there are any, `{names}` stands for them."""


OUTAGE = Loss("Writes fail until it is done.")
LOST_UNFLUSHED = "The unflushed data in {names} is lost, since it is on no persistent volume."


@dataclass(frozen=True)
class Action:
    """One change to some nodes. In its methods, `cluster` is the model just before that change."""

    keys: tuple[Key, ...]

    order: ClassVar[int] = 1
    """The search order. Among plans of the same length, lower numbers are found first."""
    is_drastic: ClassVar[bool] = False
    """Whether it is tried only if no plan exists without such actions."""
    waits_for_quorum: ClassVar[bool] = False
    """Whether it stops a server only once the others are known to form a quorum."""
    condition: ClassVar[str] = "this lasts"
    """The condition shown for a plan that starts with this action, and has no assumptions."""

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        """Yield the actions of this type on nodes in `scope` whose precondition holds."""
        raise NotImplementedError

    def apply(self, cluster: Cluster) -> Cluster:
        """Return its direct effect. Settling adds the cluster's reaction."""
        raise NotImplementedError

    def losses(self, cluster: Cluster) -> Iterable[Loss]:
        """Return what it can lose."""
        return ()

    def restarts(self, cluster: Cluster) -> bool:
        """Return whether each of its nodes is down for a while, one after the other."""
        return False

    def stopped_pods(self, cluster: Cluster) -> frozenset[str]:
        """Return the running pods that it, or a controller, can have down at once."""
        return frozenset()

    def needs_leader(self, cluster: Cluster) -> bool:
        """Return whether it must wait for an election that an earlier action has made possible."""
        return False

    def needs_reading(self, cluster: Cluster) -> bool:
        """Return whether the steps depend on a node that an earlier action has started.

        If so, the printed repair ends before this action, and the next diagnosis plans the rest.
        """
        return False

    def steps(self, cluster: Cluster, shell: Shell) -> Iterable[RepairStep]:
        """Return its steps. This is called only to render a finished plan."""
        raise NotImplementedError

    def advice(self, cluster: Cluster) -> Iterable[str]:
        """Return what the user must know before these steps."""
        return ()
