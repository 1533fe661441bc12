"""The one function that decides whether a plan is safe."""

import dataclasses
from collections.abc import Iterable
from typing import NamedTuple

from msgspec.structs import replace

from swimnomad.tools.diagnose.state.model.cluster import DEFAULT_REPLICATION_FACTOR, Cluster
from swimnomad.tools.diagnose.state.model.node import EMPTY, Key, Layer, Node, Process, keys_of
from swimnomad.tools.diagnose.state.planning.actions.action import (
    LOST_UNFLUSHED,
    OUTAGE,
    Action,
    Loss,
)
from swimnomad.tools.diagnose.state.planning.elections import at_risk_from_return
from swimnomad.tools.diagnose.state.planning.settling import settle

LOST_WRITES = "Writes that only {names} had are lost."
MISSED_WRITES = "Writes that {names} had missed can be lost."


class Move(NamedTuple):
    """An action in a plan, with all that it can lose there."""

    before: Cluster
    action: Action
    after: Cluster
    losses: tuple[Loss, ...]


def safe_move(cluster: Cluster, action: Action) -> Move | None:
    """Return the outcome of an action, or None if the action is not safe.

    A plan is safe if each of its moves is safe. A move is unsafe if:

    - it can lose the writes of a server that still exists, and the action does not declare that;
    - it can bring two sides with different data into contact;
    - on Kubernetes, it stops pods that a quorum or a ring needs;
    - on Kubernetes, it deletes what may be the only copy of some data.

    On Kubernetes, a move includes the reaction of the controllers. A safe move may still cause an
    outage, or lose the writes of servers that are gone. Both are added to its losses.
    """
    if _stops_needed_pods(cluster, action):
        return None
    changed = action.apply(cluster)
    if _lets_sides_meet(cluster, changed):
        return None
    if emptied := _emptied(cluster, changed):
        changed = dataclasses.replace(changed, emptied=cluster.emptied.union(keys_of(emptied)))
    after = settle(changed)
    losses = list(action.losses(cluster))
    if wiped := _wiped_without_notice(cluster, changed, losses):
        if _may_be_only_copy(changed, wiped):
            return None
        losses.append(Loss(LOST_UNFLUSHED, pods=tuple(sorted(wiped))))
    announced = {key for loss in losses if loss.is_raft_data for key in loss.keys}
    dropped = after.dropped | {n.key for n in emptied if not _has_copy(n, cluster, changed)}
    if cluster.leader is None:
        dropped |= _at_risk_if_guesses_fail(cluster, changed)
    dropped -= cluster.dropped | announced
    if any(cluster.nodes[key].process is not Process.GONE for key in dropped):
        return None
    if dropped and not cluster.is_new:
        losses.append(Loss(LOST_WRITES, tuple(sorted(dropped)), is_raft_data=True))
    if _exposes_log_to_double_voter(cluster, changed):
        losses.append(Loss(MISSED_WRITES, keys_of(cluster.double_voters)))
    if _has_leader(cluster) and (after.leader is None or _breaks_quorum(cluster, action)):
        losses.append(OUTAGE)
    return Move(cluster, action, after, tuple(losses))


def _exposes_log_to_double_voter(before: Cluster, after: Cluster) -> bool:
    """Return whether a double voter could overwrite the log of a server that runs after a move."""
    holders = {node.key for node in after.live_servers if node.may_have_data}
    return before.leader is None and any(holders - {node.key} for node in before.double_voters)


def _stops_needed_pods(cluster: Cluster, action: Action) -> bool:
    """Return whether a move stops running pods that the cluster cannot spare at once."""
    if (rollout := cluster.rollout) is None:
        return False
    pods, down = action.stopped_pods(cluster), rollout.down | rollout.starting
    if pods & rollout.servers and (down & rollout.servers or not action.waits_for_quorum):
        return True
    spare = max(_replicas(cluster) - _write_quorum(cluster), 1)
    return bool(rollout.zones_of(pods)) and len(rollout.zones_of(pods | down)) > spare


def _replicas(cluster: Cluster) -> int:
    return cluster.replication_factor or DEFAULT_REPLICATION_FACTOR


def _write_quorum(cluster: Cluster) -> int:
    """Return the number of zones or ingesters that are certain to have a write."""
    return _replicas(cluster) // 2 + 1


def _wiped_without_notice(
    before: Cluster, after: Cluster, losses: Iterable[Loss]
) -> frozenset[str]:
    """Return the pods whose data a move deletes, although its action does not say so."""
    if before.rollout is None or after.rollout is None:
        return frozenset()
    return after.rollout.wiped.difference(before.rollout.wiped, *(loss.pods for loss in losses))


def _may_be_only_copy(after: Cluster, wiped: frozenset[str]) -> bool:
    """Return whether some data may have been only in these pods, and in those wiped earlier."""
    rollout = after.rollout
    assert rollout is not None
    zones = rollout.zones_of([pod.name for pod in rollout.objects.pods])
    copies = min(_write_quorum(after), len(zones))
    # A server gets its data back only from a leader, and nothing shows when it has all of it.
    return bool(wiped & rollout.servers) or len(rollout.zones_of(rollout.wiped)) >= copies


def _at_risk_if_guesses_fail(before: Cluster, after: Cluster) -> set[Key]:
    """Return the servers whose writes may be lost if the plan's assumptions are wrong.

    A Raft port that is assumed to be blocked may be open, and a server that was not read may be
    empty, or have an old configuration.
    """

    def opened(node: Node) -> Node:
        others = {layer: kind for layer, kind in node.obstacles.items() if layer is not Layer.RAFT}
        return replace(node, obstacles=others)

    after = after.with_nodes(map(opened, after.live_servers))
    keys = set(settle(after).dropped)
    if set(keys_of(after.live_servers)) <= set(keys_of(before.live_servers)):
        return keys
    unread = [node for node in after.live_servers if node.raft.peers is None]
    for node in unread:
        keys |= at_risk_from_return(after, node)
    # Should they be empty after all, the logs that were read must still survive.
    emptied = settle(after.with_nodes(replace(node, raft=EMPTY) for node in unread))
    return keys | {key for key in emptied.dropped if after.nodes[key].view.raft is not None}


def _lets_sides_meet(before: Cluster, after: Cluster) -> bool:
    """Return whether a server starts or joins next to another side, whose leader may adopt it."""
    is_split = any(side != after.kept for side in after.sides)
    return is_split and any(node is not before.nodes.get(node.key) for node in after.live_servers)


def _emptied(before: Cluster, after: Cluster) -> list[Node]:
    """Return the servers whose Raft data a move removes."""
    return [n for n in before.servers if n.may_have_data and after.nodes[n.key].is_empty]


def _has_copy(node: Node, before: Cluster, after: Cluster) -> bool:
    """Return whether another server is known to have the log of `node`, which a move empties.

    This relies on the logs that were read, and not on predicted replication.
    """
    others = (one for one in after.live_servers if one.side == node.side and one.may_have_data)
    others = (one for one in others if one.key not in after.emptied)
    others = (one for one in others if before.leader is None or before.follows(one))
    if node.view.leader:
        # A server that followed no leader may have other entries at the same positions.
        others = (one for one in others if one.view.leader)
    logs = [other.view.raft.last_log for other in others if other.view.raft]
    return node.view.raft is not None and any(log >= node.view.raft.last_log for log in logs)


def _has_leader(cluster: Cluster) -> bool:
    """Return whether the kept side leads or follows a leader, even a leader of another side."""
    leaders = {node.raft_address for node in cluster.servers if node.is_up and node.raft.is_leader}
    return cluster.leader is not None or any(n.raft.leader in leaders for n in cluster.live_servers)


def _breaks_quorum(cluster: Cluster, action: Action) -> bool:
    """Return whether the cluster lacks a quorum while one of an action's nodes restarts."""
    if cluster.leader is None or not action.restarts(cluster):
        return False
    working = keys_of(filter(cluster.follows, cluster.voters))
    return len(working) <= cluster.quorum and any(key in working for key in action.keys)
