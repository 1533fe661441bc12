"""Rules for reconciling one server's Raft membership with its gossip status.

A server that changes its address keeps its vote. If Raft identifies servers by UUID, the entry is
updated in a single change. If it identifies them by address, the old entry is removed first:
removing a dead voter never makes a quorum harder to reach, but adding a new one next to it can.

Servers that have traded addresses, or have changed their Raft protocol, keep their votes too.

Only servers that passed `Admission` are added, and only existing peers can block an addition.

Source: Nomad v1.0.4, nomad/leader.go: reconcileMember, addRaftPeer, removeRaftPeer. Nomad removes a
moved server and re-adds it as a non-voter, and never updates the leader's own entry in a small
region.
"""

from typing import Final, Literal, NamedTuple

from swimnomad.base.names import Address
from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.duties.messages import Log
from swimnomad.nomad.duties.view import Moment, uses_uuids
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.nomad.server_core.identity import (
    Relation,
    are_copies,
    entry_at,
    entry_of,
    former_entry,
    is_address_id,
    raft_id,
    relation,
)
from swimnomad.nomad.server_core.quorum import breaks_quorum
from swimnomad.protocol.serf.events import Status

SELF_REMOVAL_PEERS_MIN: Final = 3
"""Minimum number of peers for Nomad's leader to remove its own outdated entry."""


class Step(NamedTuple):
    """One Raft configuration change. If `more` is set, reconcile the server again afterwards."""

    action: Literal["add", "remove"]
    peer: RaftPeer
    log: Log
    more: bool = False


def next_step(
    server: Server, view: Moment, *, is_reaped: bool = False, former: Address | None = None
) -> Step | Log | None:
    """Return the next change for a server, or None if it needs none.

    Args:
        server: The server's current or last known gossip record.
        view: The current cluster state.
        is_reaped: Whether the server has been removed from the member list.
        former: The server's previous address as a peer, if known.
    """
    if server.name == view.own_name:
        # A leaving leader transfers leadership first, and its successor removes it.
        return _own_address(server, view) if server.status is Status.ALIVE else None
    if is_reaped or server.status is Status.LEFT:
        return _removal(server, view)
    return _addition(server, view, former) if server.status is Status.ALIVE else None


def _own_address(server: Server, view: Moment) -> Step | None:
    """Update the leader's own entry if it restarted at a new address."""
    if (peer := former_entry(server, view.peers)) is None:
        return None
    if not view.updates_addresses:
        return _duplicate(peer) if len(view.peers) >= SELF_REMOVAL_PEERS_MIN else None
    return _moved(server, peer, view)


def _addition(server: Server, view: Moment, former: Address | None) -> Step | Log | None:
    others = [
        other
        for peer in view.peers
        for other in view.servers_matching(peer)
        if other.name != server.name
    ]
    if server.is_bootstrap and any(other.is_bootstrap for other in others):
        return Log(
            "error",
            "skipping adding Raft peer because an existing peer is in bootstrap mode "
            f"and only one server should be in bootstrap mode: adding_peer={server.name}",
        )
    live = [other for other in others if other.status is Status.ALIVE]
    wanted = RaftPeer(raft_id(server), server.address, not uses_uuids((server, *live)))
    old = entry_at(former, view.peers)
    if old is not None and is_address_id(old) and not _is_taken(old, server, view):
        text = f"removing the old address of {server.name}: {_shown(old)}"
        return Step("remove", old, Log("info", text), more=True)
    peer = entry_of(server, view.peers) or entry_at(server.address, view.peers)
    # Raft protocol 2 has no stabilization time, but a voter without the log could block elections.
    is_staged = wanted.is_voter and not server.is_nonvoter and not view.is_upstream
    if peer is None:
        added = RaftPeer(wanted.id, wanted.address, wanted.is_voter and not is_staged)
        text = f"adding server to Raft: {_shown(added)}"
        return Step("add", added, Log("info", text), more=is_staged)
    match relation(server, peer):
        case Relation.SAME:
            return promotion(peer) if is_staged else None
        case Relation.RENAMED if not view.is_upstream:
            text = f"server has a new Raft ID: {_shown(wanted)} former={peer.id}"
            return Step("add", wanted, Log("info", text))
        case Relation.RENAMED if is_address_id(wanted):
            return None
        case Relation.MOVED if view.updates_addresses and peer.id == wanted.id:
            is_copy = any(are_copies(server, other) for other in view.called(server.id))
            return _duplicate(peer) if is_copy else _moved(server, peer, view)
        case _:  # Keeping both entries would count the server twice.
            return _duplicate(peer)


def promotion(peer: RaftPeer) -> Step | None:
    """Return the change that makes a peer a voter, or None if it is one."""
    if peer.is_voter:
        return None
    log = Log("info", f"promoting server to voter: id={peer.id}")
    return Step("add", RaftPeer(peer.id, peer.address, True), log)


def _is_taken(peer: RaftPeer, server: Server, view: Moment) -> bool:
    """Return whether a different live server has this peer's address."""
    return any(
        other.name != server.name and other.status is Status.ALIVE
        for other in view.at(peer.address)
    )


def _moved(server: Server, peer: RaftPeer, view: Moment) -> Step:
    """Update a server's address. An entry that has it gets the old one, unless it is obsolete."""
    other = entry_at(server.address, view.peers)
    if other is not None and (view.is_upstream or not view.called(other.id)):
        return _duplicate(other)
    changed = RaftPeer(peer.id, server.address, peer.is_voter)
    text = f"server has a new address: {_shown(changed)} former={peer.address}"
    return Step("add", changed, Log("info", text))


def _duplicate(peer: RaftPeer) -> Step:
    text = f"removed server with duplicate: {_shown(peer)}"
    return Step("remove", peer, Log("info", text), more=True)


def _removal(server: Server, view: Moment) -> Step | None:
    for peer in view.peers:
        if not relation(server, peer):
            continue
        others = [other for other in view.servers_matching(peer) if other.name != server.name]
        if any(other.status is Status.ALIVE for other in others):
            continue  # A live server has taken its place.
        if relation(server, peer) is Relation.MOVED and any(
            are_copies(server, one) for one in others
        ):
            continue  # The departed server was only a copy of this peer.
        how = "address" if is_address_id(peer) else "ID"
        return Step("remove", peer, Log("info", f"removing server by {how}: {_shown(peer)}"))
    return None


def _shown(peer: RaftPeer) -> str:
    return f"id={peer.id} address={peer.address}"


def must_wait(step: Step, view: Moment) -> bool:
    """Return whether a change would make the quorum depend on a server that cannot vote."""
    lagging = () if view.is_upstream else view.raft.lagging
    if step.action == "add":
        is_promotion = RaftPeer(step.peer.id, step.peer.address, False) in view.peers
        return is_promotion and step.peer.id in lagging
    own = view.servers.get(view.own_name)
    leader = entry_of(own, view.peers) if own else None
    if view.is_upstream and step.peer == leader:
        return False
    return breaks_quorum(step.peer, leader, view.peers, view.raft, lagging)
