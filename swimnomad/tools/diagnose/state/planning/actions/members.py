"""Actions on member lists, on the server lists of Nomad's clients, and on rings."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Self

from msgspec.structs import replace

from swimnomad.base.names import Address
from swimnomad.tools.diagnose.state.commands import Shell, Steps
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import Key, Node, Process, keys_of
from swimnomad.tools.diagnose.state.planning.actions.action import Action, Loss
from swimnomad.tools.diagnose.state.planning.actions.peers import without_peers
from swimnomad.tools.diagnose.state.planning.obstacles.obstacle import OBSTACLES


class Join(Action):
    """Joins a running node to the core."""

    order = 0

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        outside = (node for node in scope if node.is_up and OBSTACLES["not-joined"].is_on(node))
        return (cls((node.key,)) for node in outside if cluster.api.tools and _seed(cluster))

    def apply(self, cluster: Cluster) -> Cluster:
        (node,) = cluster.select(self.keys)
        return cluster.with_nodes([OBSTACLES["not-joined"].removed_from(cluster, node)])

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        (node,), seed = cluster.select(self.keys), _seed(cluster)
        assert seed is not None
        address = str(Address(seed.host, seed.port))
        if node.view.url:
            yield shell.run(shell.tools.join, node, address)
        else:
            yield shell.by_hand(node, f"Join {address}.")


def _seed(cluster: Cluster) -> Node | None:
    """Return the member through which a node should join."""
    nodes = (*cluster.core, *cluster.live_servers)
    return next((node for node in nodes if node.port and not node.obstacles), None)


@dataclass(frozen=True)
class ForceLeave(Action):
    """Marks failed members as left. A leader then also removes them from its configuration."""

    via: Key

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        gone = [node for node in scope if node.process is Process.GONE]
        gone = [node for node in gone if _is_removable(cluster, node)]
        for via in cluster.core if cluster.leader else ():
            if failed := [node for node in gone if via.status_of(node) == "failed"]:
                yield cls(keys_of(failed), via.key)
                return

    def apply(self, cluster: Cluster) -> Cluster:
        notified = cluster.with_nodes(map(self._notified, cluster.core))
        return without_peers(notified, cluster.select(self.keys))

    def _notified(self, observer: Node) -> Node:
        sees = dict(observer.sees or {})
        sees.update((key, "left") for key in self.keys if key in sees)
        return replace(observer, sees=sees)

    def _pruned(self, cluster: Cluster) -> list[Node]:
        """Return the clients, which Consul can also drop from its catalog."""
        clients = [node for node in cluster.select(self.keys) if not node.is_server]
        return clients if cluster.api.tools and cluster.api.tools.prune else []

    def losses(self, cluster: Cluster) -> Iterator[Loss]:
        if pruned := self._pruned(cluster):
            yield Loss("The services and checks of {names} are deregistered.", keys_of(pruned))

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        pruned = set(keys_of(self._pruned(cluster)))
        for node in cluster.select(self.keys):
            template = shell.tools.prune if node.key in pruned else shell.tools.force_leave
            yield shell.run(template, cluster.nodes[self.via], node.member_name)


def _is_removable(cluster: Cluster, node: Node) -> bool:
    """Return whether a node that leaves is sure to be out of the Raft configuration afterwards."""
    # Any voter may be the leader by then, and one that has restarted does not know the member.
    candidates = (voter for voter in cluster.voters if voter.is_up)
    return node.key not in cluster.seats or all(v.status_of(node) == "failed" for v in candidates)


class SetServers(Action):
    """Gives a Nomad client the addresses of the running servers."""

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        lost = filter(OBSTACLES["stale-servers"].is_on, scope)
        return (cls((node.key,)) for node in lost if cluster.live_servers)

    def apply(self, cluster: Cluster) -> Cluster:
        (node,) = cluster.select(self.keys)
        node = OBSTACLES["stale-servers"].removed_from(cluster, node)
        return cluster.with_nodes([replace(node, known_servers=_rpc_addresses(cluster))])

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        (node,) = cluster.select(self.keys)
        yield shell.run(shell.tools.set_servers, node, *_rpc_addresses(cluster))


def _rpc_addresses(cluster: Cluster) -> tuple[str, ...]:
    return tuple(node.rpc_address for node in cluster.live_servers)


class Forget(Action):
    """Removes the ring entries of instances that are gone."""

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        if gone := [node for node in scope if node.process is Process.GONE and node.entries]:
            yield cls(keys_of(gone))

    def apply(self, cluster: Cluster) -> Cluster:
        gone = cluster.select(self.keys)
        ids = {entry.id for node in gone for entry in node.entries}
        observers = (
            replace(node, rings={ring: known - ids for ring, known in node.rings.items()})
            for node in cluster.running
        )
        return cluster.with_nodes([*observers, *(replace(node, entries=()) for node in gone)])

    def losses(self, cluster: Cluster) -> Iterator[Loss]:
        yield Loss("Data that was neither flushed nor replicated is lost.")

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        observers = [*cluster.core, *cluster.running]
        for entry in (entry for node in cluster.select(self.keys) for entry in node.entries):
            holders = (node for node in observers if entry.id in node.rings.get(entry.ring, ()))
            yield shell.post(next(holders, observers[0]), entry.ring, "forget", entry.id)
