"""What a plan can assume about silent nodes, and about the data that matters."""

import dataclasses
from collections.abc import Sequence
from typing import ClassVar

from msgspec.structs import replace

from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import Node, Process
from swimnomad.tools.diagnose.state.wording import named, subject


class Hypothesis:
    """Something that may be true of some nodes, and that no API shows."""

    kind: ClassVar[str]
    """Its identifier in JSON."""
    is_observed: ClassVar[bool] = False
    """Whether the readings show it, so that a longer condition can leave it out."""

    def assume(self, cluster: Cluster, nodes: Sequence[Node]) -> Cluster:
        """Return a model in which it is true."""
        raise NotImplementedError

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        """State it, as a clause that follows "If"."""
        raise NotImplementedError

    def subjects(self, cluster: Cluster, nodes: Sequence[Node]) -> Sequence[Node]:
        """Return the nodes on which the user must check it."""
        return nodes


class Stopped(Hypothesis):
    """The nodes can be started as they were."""

    kind = "stopped"

    def assume(self, cluster: Cluster, nodes: Sequence[Node]) -> Cluster:
        return cluster.with_nodes(replace(node, process=Process.STOPPED) for node in nodes)

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        if any(node.is_up for node in nodes):
            return subject(
                nodes, "is stopped, and has its data", "are stopped, and have their data"
            )
        if any(node.is_server for node in nodes):
            return subject(nodes, "still has its data", "still have their data")
        return subject(nodes, "is only stopped", "are only stopped")


class Gone(Hypothesis):
    """The nodes never return."""

    kind = "gone"

    def assume(self, cluster: Cluster, nodes: Sequence[Node]) -> Cluster:
        return cluster.with_nodes(replace(node, process=Process.GONE) for node in nodes)

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return f"{subject(nodes, 'is', 'are')} gone for good"


class Paused(Hypothesis):
    """The nodes hang, and continue once they get to run."""

    kind = "paused"
    is_observed = True

    def assume(self, cluster: Cluster, nodes: Sequence[Node]) -> Cluster:
        return cluster

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return f"{subject(nodes, 'is', 'are')} paused or overloaded"


class KeepData(Hypothesis):
    """The cluster is split into sides, and the side of these nodes has the data to keep."""

    kind = "keep-data"

    def assume(self, cluster: Cluster, nodes: Sequence[Node]) -> Cluster:
        kept = nodes[0].side
        empty = (replace(node, side=kept) for node in cluster.servers if node.is_empty)
        return dataclasses.replace(cluster.with_nodes(empty), kept=kept)

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return f"there should be one cluster, with the data of {named(nodes)}"


class NewCluster(Hypothesis):
    """No server has ever had data that is needed."""

    kind = "new-cluster"

    def assume(self, cluster: Cluster, nodes: Sequence[Node]) -> Cluster:
        others = [node for node in cluster.servers if not node.is_up]
        return dataclasses.replace(GONE.assume(cluster, others), is_new=True)

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return "this is a new cluster, and no other server has its data"


STOPPED, GONE, PAUSED = Stopped(), Gone(), Paused()
KEEP_DATA, NEW_CLUSTER = KeepData(), NewCluster()
