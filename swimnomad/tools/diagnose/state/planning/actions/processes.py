"""Actions that start, stop and reconfigure processes."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Self

from msgspec.structs import replace

from swimnomad.base.prose import plural
from swimnomad.tools.diagnose.state.commands import Shell, Steps
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import EMPTY, Key, Node, Process, keys_of
from swimnomad.tools.diagnose.state.planning.actions.action import Action, Loss
from swimnomad.tools.diagnose.state.planning.assumptions import SEPARATE_MAX
from swimnomad.tools.diagnose.state.planning.obstacles.obstacle import OBSTACLES, Obstacle
from swimnomad.tools.diagnose.state.wording import named, subject


def restarted(node: Node) -> Node:
    """Return a node after its start. It has forgotten the members that had failed."""
    raft = replace(node.raft, is_leader=False)
    return replace(node, process=Process.RUNNING, sees=node.sees and {}, raft=raft)


def _at_new_address(node: Node) -> Node:
    """Return a node with a placeholder address, which is in no Raft configuration."""
    raft_address = f"new-{node.key}:{node.raft_port}" if node.raft_address else ""
    return replace(node, raft_address=raft_address, has_new_address=True)


def relies_on_unread(cluster: Cluster) -> bool:
    """Return whether a predicted election involves a server that the plan has started.

    That server was not read. Its configuration may differ from the assumed one, so the election may
    not happen.
    """
    running = (node for node in cluster.voters if node.process is Process.RUNNING)
    return any(not node.view.has_answered for node in running)


def _in_groups(nodes: Sequence[Node]) -> list[tuple[Key, ...]]:
    """Return one group per node, or a single group if there are many, to keep the search small."""
    return [(node.key,) for node in nodes] if len(nodes) <= SEPARATE_MAX else [keys_of(nodes)]


def _holders_in_groups(stopped: Sequence[Node]) -> list[tuple[Key, ...]]:
    """Group the stopped servers that may have data, as `_in_groups` does.

    The servers that the plan itself has stopped are kept apart from those that never answered.
    """
    holders = [node for node in stopped if node.may_have_data]
    silent = [node for node in holders if not node.view.has_answered]
    return _in_groups(silent) + _in_groups([node for node in holders if node not in silent])


class Start(Action):
    """Starts stopped nodes."""

    order = 0

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        stopped = [node for node in scope if node.process is Process.STOPPED]
        # Empty servers that meet before they have joined would elect a leader of their own.
        is_joining = any(node.is_empty and node.obstacles for node in cluster.live_servers)
        if (
            (empty := [node for node in stopped if node.is_empty])
            and cluster.leader
            and not is_joining
        ):
            yield cls((empty[0].key,))
        yield from map(cls, _holders_in_groups(stopped))
        if others := [node for node in stopped if not node.is_server]:
            yield cls(keys_of(others))

    def apply(self, cluster: Cluster) -> Cluster:
        nodes = cluster.select(self.keys)
        placed = (_at_new_address(node) if cluster.successor_of(node) else node for node in nodes)
        return cluster.with_nodes(map(restarted, placed))

    def _kept_from_voting(self, cluster: Cluster) -> list[Node]:
        """Return its nodes that were stopped only to keep them out of an election."""
        stopped = (node for node in cluster.select(self.keys) if node.view.has_answered)
        return [node for node in stopped if not OBSTACLES["not-joined"].is_on(node)]

    def needs_leader(self, cluster: Cluster) -> bool:
        return bool(self._kept_from_voting(cluster))

    def needs_reading(self, cluster: Cluster) -> bool:
        has_empty = any(node.is_empty for node in self._kept_from_voting(cluster))
        return has_empty and relies_on_unread(cluster)

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        nodes = cluster.select(self.keys)
        if nodes[0].is_empty or nodes[0].view.has_answered:  # An earlier action has stopped it.
            yield from map(shell.start, nodes)
        else:
            yield from shell.bring_back(nodes)

    def advice(self, cluster: Cluster) -> Iterator[str]:
        nodes = cluster.select(self.keys)
        if displaced := [node for node in nodes if cluster.successor_of(node)]:
            successors = {one.key: one for one in map(cluster.successor_of, displaced) if one}
            yield (
                f"{subject(displaced, 'needs a new address', 'need new addresses')}, to avoid a"
                f" conflict with {named(list(successors.values()))}."
            )
        if (strangers := cluster.hung_strangers) and not nodes[0].view.has_answered:
            yield (
                f"{subject(strangers, 'may be a silent node', 'may be silent nodes')} at a new"
                " address. If a step starts such a node, resume its process instead."
            )


class Resume(Action):
    """Lets nodes continue that hang."""

    order = 0

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        return map(cls, _in_groups([node for node in scope if node.process is Process.HUNG]))

    def apply(self, cluster: Cluster) -> Cluster:
        return cluster.with_nodes(
            self._resumed(cluster, node) for node in cluster.select(self.keys)
        )

    @staticmethod
    def _resumed(cluster: Cluster, node: Node) -> Node:
        # A node that was forced to leave while it hung may never learn of that, and so never refute
        # it.
        if cluster.product.serf and any(other.status_of(node) == "left" for other in cluster.core):
            node = OBSTACLES["not-joined"].placed_on(node)
        return replace(node, process=Process.RUNNING)

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        text = "Resume the process, or free the CPU or disk that it waits for, or else restart it."
        return (shell.by_hand(node, text) for node in cluster.select(self.keys))


class StopOutdated(Action):
    """Stops the servers that could spoil an election: empty ones, outdated ones or copies."""

    order = 2

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        if cluster.leader is not None:
            return
        running = [n for n in scope if n.process is Process.RUNNING and n.side == cluster.kept]
        logs = {node.key: node.raft.last_log for node in running if node.raft.last_log}
        empty = keys_of(node for node in running if node.is_empty)
        outdated = tuple(key for key, log in logs.items() if log < max(logs.values()))
        copies = keys_of(
            node for node in running if node.is_server and OBSTACLES["copy"].is_on(node)
        )
        yield from map(cls, filter(None, dict.fromkeys((empty, outdated, copies))))

    def apply(self, cluster: Cluster) -> Cluster:
        nodes = cluster.select(self.keys)
        return cluster.with_nodes(replace(node, process=Process.STOPPED) for node in nodes)

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        return map(shell.stop, cluster.select(self.keys))

    def advice(self, cluster: Cluster) -> Iterator[str]:
        yield (
            f"Start {named(cluster.select(self.keys))} again only once there is a leader: an empty"
            " server votes for any log, so an outdated one could win."
        )


class Restart(Action):
    """Restarts a node that needs a new start in order to join, or to bootstrap a cluster."""

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        return (cls((node.key,)) for node in scope if cls._obstacle_of(cluster, node))

    @staticmethod
    def _obstacle_of(cluster: Cluster, node: Node) -> Obstacle | None:
        kinds = ["displaced", "bootstrap-disabled"]
        kinds += [] if cluster.product.has_raft else ["not-joined"]
        return next((OBSTACLES[kind] for kind in kinds if OBSTACLES[kind].is_on(node)), None)

    def apply(self, cluster: Cluster) -> Cluster:
        (node,) = cluster.select(self.keys)
        obstacle = self._obstacle_of(cluster, node)
        assert obstacle is not None
        return cluster.with_nodes([restarted(obstacle.removed_from(cluster, node))])

    def restarts(self, cluster: Cluster) -> bool:
        return True

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        (node,) = cluster.select(self.keys)
        yield from shell.restart(node)

    def advice(self, cluster: Cluster) -> Iterator[str]:
        if any(node.entries for node in cluster.select(self.keys)):
            yield "Stop an instance gracefully and keep its disk, or it loses its unflushed data."


@dataclass(frozen=True)
class Correct(Action):
    """Has the user remove one kind of obstacle from all nodes that have it."""

    kind: str
    order = 0

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        for kind in dict.fromkeys(kind for node in scope for kind in node.obstacles.values()):
            if kind in OBSTACLES and OBSTACLES[kind].is_manual:
                yield cls(keys_of(filter(OBSTACLES[kind].is_on, scope)), kind)

    def apply(self, cluster: Cluster) -> Cluster:
        obstacle = OBSTACLES[self.kind]
        nodes = (obstacle.removed_from(cluster, node) for node in cluster.select(self.keys))
        return cluster.with_nodes(nodes)

    def losses(self, cluster: Cluster) -> Iterable[Loss]:
        return [Loss(risk)] if (risk := OBSTACLES[self.kind].risk) else []

    def restarts(self, cluster: Cluster) -> bool:
        return OBSTACLES[self.kind].needs_restart

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        obstacle, nodes = OBSTACLES[self.kind], cluster.select(self.keys)
        for group in [nodes] if obstacle.is_shared else [[node] for node in nodes]:
            yield shell.by_hand(group[0], obstacle.instruction(cluster, group))


@dataclass(frozen=True)
class AddServers(Action):
    """Asks the user to start the empty servers that are missing to reach `bootstrap_expect`."""

    count: int
    order = 3
    condition = "the cluster should have that many servers"

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        is_waiting = any(node.may_return for node in scope)
        if cluster.missing_servers and (cluster.leader or cluster.is_new) and not is_waiting:
            yield cls((), cluster.missing_servers)

    def apply(self, cluster: Cluster) -> Cluster:
        first = max(cluster.nodes) + 1
        return cluster.with_nodes(
            _new_server(cluster, key) for key in range(first, first + self.count)
        )

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        seed = cluster.leader or cluster.live_servers[0]
        yield shell.by_hand(
            seed,
            f"Start {plural(self.count, 'more server')} with `bootstrap_expect ="
            f" {cluster.expected_servers}`, joined to {seed.host}. Use empty data directories.",
        )


def _new_server(cluster: Cluster, key: int) -> Node:
    name = f"new-{key}"
    return Node(
        key=key,
        name=name,
        host=name,
        port=cluster.product.joining.port,
        process=Process.UNREAD,
        is_server=True,
        raft_address=name,
        raft=EMPTY,
        side=cluster.kept,
        bootstrap_expect=cluster.expected_servers,
    )
