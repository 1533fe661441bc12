"""Actions on the Raft configuration."""

import json
from collections.abc import Iterator, Sequence
from typing import Self

from msgspec.structs import replace

from swimnomad.tools.diagnose.state.commands import Shell, Steps
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import Node, Process, keys_of
from swimnomad.tools.diagnose.state.planning.actions.action import Action
from swimnomad.tools.diagnose.state.planning.actions.processes import restarted
from swimnomad.tools.diagnose.state.planning.obstacles.obstacle import OBSTACLES
from swimnomad.tools.diagnose.state.wording import named, subject


def without_peers(cluster: Cluster, nodes: Sequence[Node]) -> Cluster:
    """Return a model in which the leader has removed some nodes from its configuration."""
    leader = cluster.leader
    assert leader is not None
    removed = {cluster.seats.get(node.key) for node in nodes}
    peers = tuple(peer for peer in cluster.peers if peer not in removed)
    return cluster.with_nodes([replace(leader, raft=replace(leader.raft, peers=peers))])


def leader_contact(cluster: Cluster) -> Node | None:
    """Return a server that can take a request for the leader; if possible, the leader itself."""
    servers = [node for node in cluster.live_servers if node.view.url and cluster.follows(node)]
    servers.sort(key=lambda node: (not node.view.has_answered, node is not cluster.leader))
    return next(iter(servers), None)


class RemovePeer(Action):
    """Removes a server that is gone from the configuration."""

    order = 2

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        gone = (node for node in scope if node.process is Process.GONE)
        seated = (node for node in gone if node.key in cluster.seats)
        return (cls((node.key,)) for node in seated if leader_contact(cluster))

    def apply(self, cluster: Cluster) -> Cluster:
        return without_peers(cluster, cluster.select(self.keys))

    def needs_leader(self, cluster: Cluster) -> bool:
        return True

    def needs_reading(self, cluster: Cluster) -> bool:
        was_read = any(node.view.peers for node in cluster.nodes.values())
        # Only with Raft protocol 2 is a peer removed by its address.
        can_be_named = bool(cluster.seats[self.keys[0]].id) or cluster.has_old_protocol
        return not (was_read and can_be_named)

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        peer, via = cluster.seats[self.keys[0]], leader_contact(cluster)
        assert via is not None
        if peer.id:
            yield shell.run(shell.tools.remove_peer_by_id, via, peer.id)
        else:
            yield shell.run(shell.tools.remove_peer_by_address, via, peer.address)

    def advice(self, cluster: Cluster) -> Iterator[str]:
        yield "If remove-peer does not find a server, Autopilot has removed it in the meantime."


class Recover(Action):
    """Writes a `peers.json` that makes some running servers the only voters."""

    order = 4
    is_drastic = True
    condition = "the servers should keep their present IDs and addresses"

    @classmethod
    def possible(cls, cluster: Cluster, scope: Sequence[Node]) -> Iterator[Self]:
        # Raft finds a peer by its ID in gossip, so a running copy may get the original's requests.
        if any(map(OBSTACLES["copy"].is_on, cluster.live_servers)):
            return
        survivors = _survivors(cluster) if cluster.leader is None else []
        can_be_stopped = all(node.process is Process.RUNNING for node in survivors)
        if survivors and can_be_stopped and set(keys_of(survivors)) <= set(keys_of(scope)):
            yield cls(keys_of(survivors))

    def apply(self, cluster: Cluster) -> Cluster:
        servers = cluster.select(self.keys)
        peers = tuple(node.peer for node in servers)
        newest = max(node.raft.last_log or (1, 1) for node in servers)

        def recovered(node: Node) -> Node:
            raft = replace(node.raft, peers=peers, is_forced=True, is_newcomer=False)
            if self.needs_reading(cluster):  # The next diagnosis selects them by their logs.
                raft = replace(raft, last_log=newest)
            return restarted(replace(node, raft=raft))

        return cluster.with_nodes(map(recovered, servers))

    def needs_reading(self, cluster: Cluster) -> bool:
        return any(_was_started(node) for node in cluster.select(self.keys))

    def steps(self, cluster: Cluster, shell: Shell) -> Steps:
        servers = cluster.select(self.keys)
        content, note = json.dumps(list(map(_entry, servers))), ""
        if not all(node.id for node in servers):
            note = f"Each server's ID is in its file `{shell.id_file}` in `data_dir`."
        yield from shell.recover(servers, content, note)

    def advice(self, cluster: Cluster) -> Iterator[str]:
        if gone := [node for node in cluster.voters if node.process is Process.GONE]:
            yield (
                f"Before you write peers.json, make sure that {subject(gone, 'is', 'are')} stopped,"
                " and not only unreachable. Afterwards, add only servers without old data."
            )
        logs = {node.raft.last_log for node in cluster.live_servers if node.may_have_data}
        if len(logs) > 1 and cluster.reference and not cluster.double_voters:
            yield (
                f"Do not write a peers.json without {named([cluster.reference])}, which has the"
                " newest log: it would elect a leader, and lose writes."
            )


def _was_started(node: Node) -> bool:
    return node.process is Process.RUNNING and not (node.view.has_answered and node.view.peers)


def _survivors(cluster: Cluster) -> list[Node]:
    """Return the servers for `peers.json`, so that only the newest log can win the election."""
    holders = [node for node in cluster.live_servers if node.may_have_data]
    logs = [node.raft.last_log for node in holders if node.raft.last_log is not None]
    if len(logs) < len(holders):
        return holders
    newest = [node for node in holders if node.raft.last_log == max(logs)]
    behind = [node for node in holders if node not in newest and node in cluster.voters]
    return [node for node in holders if node in newest or node in behind[: len(newest)]]


def _entry(node: Node) -> object:
    if node.id and not node.peer.id:  # Raft protocol 2
        return node.raft_address
    return {"id": node.id or f"ID OF {node.name}", "address": node.raft_address, "non_voter": False}
