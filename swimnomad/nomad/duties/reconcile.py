"""What has to be done in Raft so that it has the servers that gossip has: one step at a time.

A server that moved keeps its vote. Where Raft calls servers by their UUIDs its entry gets the new
address, in one change. Where it calls them by their addresses the old entry goes first: without a
dead voter no majority is harder to reach, with a new one beside it some are.

Only servers that passed `Admission` are added, and only peers count as reasons against others.

Source: Nomad v1.0.4, nomad/leader.go: reconcileMember, addRaftPeer, removeRaftPeer. It removes a
server that moved and adds it without a vote, and leaves the leader's own entry of a small region
alone.
"""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

from swimnomad.base.names import Address
from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.duties.messages import Log
from swimnomad.nomad.duties.view import Moment, peer_of, stands_for, uses_uuids
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.protocol.serf.events import Status

CONTACT_TIME: Final = 1.0
"""Seconds since a voter answered after which it may be dead."""


class Step(NamedTuple):
    """One change of Raft's configuration; if `more`, look at the same server again afterwards."""

    action: Literal["add", "remove"]
    peer: RaftPeer
    log: Log
    more: bool = False


def next_step(
    server: Server, view: Moment, *, is_reaped: bool = False, former: Address | None = None
) -> Step | Log | None:
    """What is to be done about one server; None for nothing.

    Args:
        server: As gossip knows it, or knew it last.
        view: The rest.
        is_reaped: Gossip has forgotten it.
        former: Where it was a peer before it moved, if that is known.
    """
    if server.name == view.own_name:
        # A leader that leaves hands over first, and is then removed by the next.
        return _own_address(server, view) if server.status is Status.ALIVE else None
    if is_reaped or server.status is Status.LEFT:
        return _removal(server, view)
    return _addition(server, view, former) if server.status is Status.ALIVE else None


def _own_address(server: Server, view: Moment) -> Step | None:
    """The leader itself may have come back elsewhere; it knows best where it is."""
    for peer in view.peers:
        if peer.id == server.id and peer.address != server.address:
            return _make_way(server, peer, view) or _moved(server, peer)
    return None


def _addition(server: Server, view: Moment, former: Address | None) -> Step | Log | None:
    others = [
        other
        for peer in view.peers
        for other in view.standing_for(peer)
        if other.name != server.name
    ]
    if server.is_bootstrap and any(other.is_bootstrap for other in others):
        return Log(
            "error",
            "skipping adding Raft peer because an existing peer is in bootstrap mode "
            f"and only one server should be in bootstrap mode: adding_peer={server.name}",
        )
    living = [other for other in others if other.status is Status.ALIVE]
    by_uuid = uses_uuids((server, *living))
    wanted = peer_of(server, by_uuid=by_uuid, is_voter=not by_uuid)
    for peer in view.peers:
        if not by_uuid and peer.address == former and not _is_taken(peer, server, view):
            text = f"removing the former address of {server.name}: {_shown(peer)}"
            return Step("remove", peer, Log("info", text), more=True)
        if not stands_for(peer, server):
            continue
        if not by_uuid and peer.address == server.address:
            return None
        if by_uuid and (peer.id, peer.address) == (wanted.id, wanted.address):
            return None
        if by_uuid and peer.id == server.id and not _has_namesake(server, view):
            return _make_way(server, peer, view) or _moved(server, peer)
        # The same server under another id, or another one with its id: two would count twice.
        return _duplicate(peer)
    return Step("add", wanted, Log("info", f"adding server to Raft: {_shown(wanted)}"))


def _is_taken(peer: RaftPeer, server: Server, view: Moment) -> bool:
    """Whether somebody else is alive at a peer's address."""
    return any(
        other.name != server.name and other.status is Status.ALIVE
        for other in view.at(peer.address)
    )


def _has_namesake(server: Server, view: Moment) -> bool:
    """Whether another member had this server's id: then its log may be an older copy."""
    return any(other.name != server.name for other in view.called(server.id))


def _moved(server: Server, peer: RaftPeer) -> Step:
    changed = RaftPeer(peer.id, server.address, peer.is_voter)
    text = f"server has a new address: {_shown(changed)} former={peer.address}"
    return Step("add", changed, Log("info", text))


def _make_way(server: Server, peer: RaftPeer, view: Moment) -> Step | None:
    """Whose entry has the address that this server has now: that one is elsewhere, or gone."""
    for other in view.peers:
        if other.address == server.address and other.id != peer.id:
            return _duplicate(other)
    return None


def _duplicate(peer: RaftPeer) -> Step:
    text = f"removed server with duplicate: {_shown(peer)}"
    return Step("remove", peer, Log("info", text), more=True)


def _removal(server: Server, view: Moment) -> Step | None:
    for peer in view.peers:
        if not stands_for(peer, server):
            continue
        others = [other for other in view.standing_for(peer) if other.name != server.name]
        if any(other.status is Status.ALIVE for other in others):
            continue  # somebody else took its place, and is alive
        if peer.address != server.address and any(other.id == server.id for other in others):
            continue  # a copy of that server's disk was elsewhere, and is gone
        how = "address" if peer.id == str(peer.address) else "ID"
        return Step("remove", peer, Log("info", f"removing server by {how}: {_shown(peer)}"))
    return None


def _shown(peer: RaftPeer) -> str:
    return f"id={peer.id} address={peer.address}"


def costs_the_quorum(peer: RaftPeer, view: Moment) -> bool:
    """Whether too few voters would answer if this one were no peer.

    Gossip may take a server for dead that Raft depends on, because another one is: then the
    configuration without it would never be committed, nor anything after it.
    """
    own = view.servers.get(view.own_name)
    voters = [each for each in view.peers if each.is_voter]
    others = [each for each in voters if own is None or not stands_for(each, own)]
    contacts = view.raft.voter_contacts
    if not peer.is_voter or len(contacts) != len(others):
        return False
    answering = sum(
        contact <= CONTACT_TIME
        for other, contact in zip(others, contacts, strict=True)
        if other.id != peer.id
    )
    return answering + 1 < (len(voters) - 1) // 2 + 1
