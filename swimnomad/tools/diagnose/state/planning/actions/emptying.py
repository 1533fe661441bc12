"""Actions that set a node's data aside."""

from collections.abc import Iterator, Sequence
from typing import Self

from msgspec.structs import replace

from swimnomad.tools.diagnose.state.commands import Shell, Steps
from swimnomad.tools.diagnose.state.model.cluster import Cluster, authority
from swimnomad.tools.diagnose.state.model.node import EMPTY, Node, Process, keys_of
from swimnomad.tools.diagnose.state.planning.actions.action import Action, Loss
from swimnomad.tools.diagnose.state.planning.actions.processes import relies_on_unread, restarted
from swimnomad.tools.diagnose.state.planning.obstacles.obstacle import OBSTACLES
from swimnomad.tools.diagnose.state.wording import either, named


class Discard(Action):
    """Backs up, stops and empties the servers of all sides but the kept one."""

    order = 3
    is_drastic = True

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        others = [node for node in scope if node.is_up and node.side != cluster.kept]
        if others:
            yield cls(keys_of(others))

    def apply(self, cluster: Cluster) -> Cluster:
        def emptied(node: Node) -> Node:
            node = replace(node, process=Process.STOPPED, raft=EMPTY, side=cluster.kept)
            return OBSTACLES["not-joined"].placed_on(node)

        gone = (replace(node, process=Process.GONE) for node in _silent_rivals(cluster))
        return cluster.with_nodes([*map(emptied, cluster.select(self.keys)), *gone])

    def _rivals(self, cluster: Cluster) -> list[Node]:
        """Return the server with the most recent state of each other side."""
        sides = (nodes for side, nodes in cluster.sides.items() if side != cluster.kept)
        return [max(nodes, key=authority) for nodes in sides]

    def _moves_keys(self, cluster: Cluster) -> bool:
        """Return whether the keys of one other side can be exported and imported."""
        tools, rivals = cluster.api.tools, self._rivals(cluster)
        both = [*rivals, cluster.leader]
        are_read = all(node and node.raft.is_leader and node.view.has_answered for node in both)
        return bool(tools and tools.export_data) and len(rivals) == 1 and are_read

    def losses(self, cluster: Cluster) -> Iterator[Loss]:
        template = "All data of {names} remains only in the backups."
        if self._moves_keys(cluster) and cluster.api.tools:
            template = (
                f"The {cluster.api.tools.not_exported} of {{names}} remain only in the backups. The"
                " keys of both sides are merged; where both have a key, the kept side's value wins."
                " Stop all writes first, and do not continue after an error."
            )
        yield Loss(template, self.keys, is_raft_data=True)

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        nodes, rivals = cluster.select(self.keys), self._rivals(cluster)
        # The directories are kept too. They are the only backup of a side without a leader, and of
        # merged sides, which refuse snapshots until they have applied a write.
        is_merged = any(node.key in cluster.seats for node in nodes)
        for node in () if is_merged else (cluster.leader, *rivals):
            if node and node.raft.is_leader and node.view.has_answered:
                path = shell.backup_path(node, "snapshot", ".snap")
                yield shell.run(shell.tools.save_snapshot, node, path)
        if self._moves_keys(cluster) and cluster.leader:
            yield from _merge_keys(shell, rivals[0], cluster.leader)
        yield from map(shell.stop, nodes)
        for node in nodes:
            yield shell.move_raft_data(node)
            if node.bootstrap_expect in (1, None):
                text = "Remove `bootstrap` or `bootstrap_expect = 1` from its configuration"
                yield shell.by_hand(
                    node, f"{text}{'' if node.bootstrap_expect else ', if it has that'}."
                )

    def advice(self, cluster: Cluster) -> Iterator[str]:
        if silent := _silent_rivals(cluster):
            names, emptied = [node.name for node in silent], named(cluster.select(self.keys))
            yield f"After emptying {emptied}, never start {either(names)} with old data."


def _silent_rivals(cluster: Cluster) -> list[Node]:
    others = (node for node in cluster.servers if node.side != cluster.kept)
    return [node for node in others if node.may_return and node.key not in cluster.seats]


def _merge_keys(shell: Shell, source: Node, target: Node) -> Steps:
    """Yield the steps that copy the keys of `source` to `target`, without changing existing keys.

    An import overwrites keys. So the target's keys are first imported into the source, which is
    about to be emptied anyway. The merged keys are then imported into the target.
    """
    kept, merged = (shell.backup_path(source, name, ".json") for name in ("kept", "merged"))
    yield shell.export_keys(source, target, kept)
    yield shell.import_keys(source, source, kept)
    yield shell.export_keys(source, source, merged)
    yield shell.import_keys(source, target, merged)


class Renew(Action):
    """Restarts the copy of a node with a new ID and, if it is a server, without its Raft data."""

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        return (cls((node.key,)) for node in scope if OBSTACLES["copy"].is_on(node))

    def apply(self, cluster: Cluster) -> Cluster:
        (copy,) = cluster.select(self.keys)
        renewed = replace(OBSTACLES["copy"].removed_from(cluster, copy), id=f"new-{copy.key}")
        changed = [restarted(replace(renewed, raft=EMPTY) if copy.is_server else renewed)]
        for original in (
            node for node in cluster.running if node.id == copy.id and node is not copy
        ):
            # The leader may swap two servers with one ID at any time, but never removes itself.
            may_be_swapped = copy.may_have_data and original is not cluster.leader
            if may_be_swapped or cluster.is_outside(original):
                changed.append(OBSTACLES["displaced"].placed_on(original))
        return cluster.with_nodes(changed)

    def restarts(self, cluster: Cluster) -> bool:
        return True

    def needs_leader(self, cluster: Cluster) -> bool:
        return True  # Without a leader, the emptied copy could vote for an outdated log.

    def needs_reading(self, cluster: Cluster) -> bool:
        return not cluster.nodes[self.keys[0]].is_up and relies_on_unread(cluster)

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        (copy,) = cluster.select(self.keys)
        if copy.is_up:
            yield shell.stop(copy)
        yield shell.move_node_id(copy)
        if copy.is_server:
            yield shell.move_raft_data(copy)
        yield shell.start(copy)
        if not copy.view.join:
            # A single `join` would fail while the copy's old entry is in the member lists.
            text = "Join another member, and repeat that for up to two minutes until it succeeds."
            yield shell.by_hand(copy, text)
