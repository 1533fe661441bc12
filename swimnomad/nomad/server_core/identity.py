"""Decides whether two servers are the same, for elections, admission and reconciliation.

A vote belongs to a disk. Raft protocol 3 names the disk by its node ID, and protocol 2 only by the
address of its server. Neither a name nor an address proves anything: a container engine gives the
address of a stopped server to whichever container starts next.

Raft sends to addresses, so each request names its recipient. Otherwise a vote could count twice,
or a server could accept the log of another region. HashiCorp's raft and early versions of swimnomad
neither send nor read these fields.
"""

import enum
import uuid
from collections.abc import Iterable
from typing import Final, NamedTuple

from msgspec.structs import replace

from swimnomad.base.names import Address
from swimnomad.nomad.config.tags import NO_ID, Server
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.protocol.raft.effects import Send
from swimnomad.protocol.raft.messages import Mark
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.raft.servers import Configuration, ServerAddress, ServerId, split_address
from swimnomad.protocol.raft.stored import Standing, Stored

UUID_PROTOCOL: Final = 3
"""The first Raft protocol version that identifies servers by UUID."""

# --- a server and an entry of the Raft configuration ----------------------------------------------


class Relation(enum.IntEnum):
    """What a server is to an entry. A higher value is a stronger claim to the entry."""

    NONE = 0
    SUCCESSOR = 1
    """Another server, which has taken the entry's address."""
    RENAMED = 2
    """The same voter, after a change of its Raft protocol."""
    MOVED = 3
    """The same voter at another address, unless it is a copy."""
    SAME = 4


def raft_id(server: Server) -> ServerId:
    """Return the ID under which a server looks for itself in the configuration."""
    return server.id if server.raft_version >= UUID_PROTOCOL else str(server.address)


def relation(server: Server, peer: RaftPeer) -> Relation:
    """Return what a server is to an entry."""
    if peer.address != server.address:
        return Relation.MOVED if peer.id == server.id else Relation.NONE
    if peer.id == (own := raft_id(server)):
        return Relation.SAME
    is_renamed = is_address_id(peer) or peer.id in (server.id, migrated_id(server.region, own))
    return Relation.RENAMED if is_renamed else Relation.SUCCESSOR


def is_owner(server: Server, peer: RaftPeer) -> bool:
    """Return whether an entry stands for this server, and not for its predecessor."""
    return relation(server, peer) > Relation.SUCCESSOR


def entry_of(server: Server, peers: Iterable[RaftPeer]) -> RaftPeer | None:
    """Return the entry that stands for a server, if there is one."""
    owned = (peer for peer in peers if is_owner(server, peer))
    return max(owned, key=lambda peer: relation(server, peer), default=None)


def former_entry(server: Server, peers: Iterable[RaftPeer]) -> RaftPeer | None:
    """Return a server's entry if that has another address."""
    return next((peer for peer in peers if relation(server, peer) is Relation.MOVED), None)


def entry_at(address: Address | None, peers: Iterable[RaftPeer]) -> RaftPeer | None:
    """Return the entry with this address, whichever server it stands for."""
    return next((peer for peer in peers if peer.address == address), None)


def is_address_id(peer: RaftPeer) -> bool:
    """Return whether an entry is one of Raft protocol 2."""
    return peer.id == str(peer.address)


def are_copies(one: Server, other: Server) -> bool:
    """Return whether two members have the same node ID, as after a disk was copied."""
    return one.id == other.id != NO_ID and one.name != other.name


# --- a server and a request -----------------------------------------------------------------------


class Recipient(NamedTuple):
    """The server that a request is meant for. An empty field matches any server."""

    region: str = ""
    node_id: str = ""


ANY_SERVER: Final = Recipient()


def recipient_of(send: Send, node: RaftNode, region: str) -> Recipient:
    """Return the server that must answer a request. Raft protocol 2 knows no node ID."""
    server = node.configuration.by_address(send.to)
    is_named = server is not None and server.id != server.address
    return Recipient(region, server.id if server and is_named else "")


def recipient_problem(wanted: Recipient, own: Recipient, node: RaftNode) -> str:
    """Return why this server, `own`, must refuse a request for `wanted`, or "" if it may answer."""
    if wanted.region not in ("", own.region):
        return f"the address now belongs to a server of region {own.region}"
    if wanted.node_id:
        is_meant = wanted.node_id in (own.node_id, migrated_id(own.region, node.config.id))
    else:
        # A server that has moved here is not the voter whose Raft ID is this address.
        entry = node.configuration.by_id(node.config.id)
        is_meant = not wanted.region or entry is None or entry.address == node.config.address
    return "" if is_meant else f"the address now belongs to server {own.node_id}"


# --- a server before and after `migrate_raft_ids` -------------------------------------------------


def migrated_id(region: str, server_id: ServerId) -> ServerId:
    """Return the UUID for an ID that is an address. Any other ID is returned unchanged."""
    if split_address(server_id) is None:
        return server_id
    # Servers of different versions must agree on this formula.
    return str(uuid.uuid5(uuid.NAMESPACE_URL, f"raft://{server_id}/{region}"))


def migrated_peers(region: str, peers: Configuration) -> Configuration:
    """Return a configuration with the `migrated_id` of each server, where that is free."""
    servers = (replace(one, id=_free_id(region, peers, one.id)) for one in peers.servers)
    return Configuration(tuple(servers))


def migrated_marks(region: str, peers: Configuration, marks: Iterable[Mark]) -> tuple[Mark, ...]:
    """Return what the peers have acknowledged, under their IDs in `migrated_peers`."""
    return tuple(replace(mark, server=_free_id(region, peers, mark.server)) for mark in marks)


def migrated_own_id(
    region: str, stored: Stored, node_id: str, addresses: Iterable[ServerAddress]
) -> ServerId | None:
    """Return the ID of a server with these earlier addresses, or None if it is not a peer."""
    migrated = migrated_peers(region, stored.configuration)
    if migrated.by_id(node_id):
        return node_id
    # A server that has only moved was never the voter at its later addresses.
    home = stored.standing.home if stored.standing else ""
    entries = filter(None, map(migrated.by_address, [home] if home else addresses))
    return next((one.id for one in entries if one.id == migrated_id(region, one.address)), None)


def migrated_standing(region: str, standing: Standing, own_id: ServerId | None) -> Standing:
    """Let a server vote again that had only moved, if its new ID stands for its former address."""
    is_back = bool(standing.home) and own_id == migrated_id(region, standing.home)
    return replace(standing, is_admitted=True, home="") if is_back else standing


def _free_id(region: str, peers: Configuration, server_id: ServerId) -> ServerId:
    """Return the `migrated_id`, unless the previous owner of the address has moved with it."""
    wanted = migrated_id(region, server_id)
    owner = peers.by_id(wanted)
    return server_id if owner and owner.address != server_id else wanted
