"""Describes clusters by what is really the case, and derives what their APIs would answer."""

from dataclasses import dataclass, replace

from swimnomad.clusters.state.saved import ClusterState
from swimnomad.products.state.views import (
    Autopilot,
    CatalogNode,
    Member,
    NodeView,
    Peer,
    RaftState,
    Reading,
    RingEntry,
)

TIME = 1e9


@dataclass
class Server:
    """A server. `process` is `running`, `stopped` or `hung`, and `seat` is its place in Raft."""

    number: int
    process: str = "running"
    seat: str = "voter"  # or `non-voter`, or `none`
    index: int = 30
    """The index of its last log entry; 0 if its data directory was emptied."""
    has_moved: bool = False
    gossips: bool = True
    hears_leader: bool = True
    clone_of: int | None = None
    data: str = "ours"
    address_of: int | None = None
    """The server whose former address it has got."""

    @property
    def name(self):
        return f"n{self.number}"

    @property
    def is_running(self):
        return self.process == "running"

    @property
    def is_stranger(self):
        """Whether it hangs at a new address, of which no member has heard."""
        return self.process == "hung" and self.has_moved

    @property
    def host(self):
        return f"192.0.2.{self.address_of or self.number + (100 if self.has_moved else 0)}"

    @property
    def id(self):
        if self.clone_of is not None:
            return f"id{self.clone_of}"
        return f"id{self.number}" if self.index else f"new-id{self.number}"

    @property
    def peer(self):
        """Its entry from before it was moved or emptied."""
        return Peer(f"192.0.2.{self.number}:8300", f"id{self.number}", self.seat == "voter")

    def follows(self, leader):
        is_in_place = self.index and self.seat != "none" and not self.has_moved
        return self is leader or bool(leader and is_in_place and self.hears_leader)

    def last_index(self, leader):
        """Return the index of its last log entry, which for a follower is the leader's."""
        return leader.index if self.follows(leader) else self.index


def raft_state(product, servers, leader=None, *, expect=3, last_contact=100.0):
    """Return two equal readings of some servers, of which the one numbered `leader` leads."""
    known = [
        replace(server, process="stopped", has_moved=False) if server.is_stranger else server
        for server in servers
    ]
    views = tuple(_view(server, known, leader, expect, last_contact) for server in known)
    views += tuple(_stranger_view(server.host) for server in servers if server.is_stranger)
    return ClusterState(product, (Reading(TIME, views), Reading(TIME + 12, views)))


def _stranger_view(host):
    return NodeView(url=f"http://{host}:8500", name=host, host=host, contact="hung", problem="no")


def _member(server, observer):
    is_alive = server is observer or (server.is_running and server.gossips and observer.gossips)
    return Member(
        name=server.name,
        host=server.host,
        port=8301,
        status="alive" if is_alive else "failed",
        id=server.id,
        pool="dc1",
        raft_address=f"{server.host}:8300",
    )


def _view(server, servers, leader, expect, last_contact):
    url = f"http://{server.host}:8500"
    if not server.is_running:
        contact = "hung" if server.process == "hung" else "silent"
        return NodeView(url=url, name=server.name, host=server.host, contact=contact, problem="no")
    head = next((other for other in servers if other.number == leader), None)
    follows = server.follows(head)
    peers = tuple(other.peer for other in servers if other.seat != "none")
    unhealthy = {
        s.peer.address: TIME - 100 for s in servers if s.seat != "none" and not s.is_running
    }
    return NodeView(
        url=url,
        name=server.name,
        id=server.id,
        pool="dc1",
        host=server.host,
        gossip_port=8301,
        is_encrypted=False,
        join=tuple(f"{other.host}:8301" for other in servers),
        members=tuple(_member(other, server) for other in servers),
        raft_address=f"{server.host}:8300",
        raft_directory=f"/data/{server.name}/raft",
        bootstrap_expect=expect,
        raft=RaftState(
            is_leader=server is head,
            term=2 if follows else 40,
            last_log=(2, server.last_index(head)) if server.index else (0, 0),
            last_contact=0.1 if follows else last_contact,
            protocol=3,
        ),
        leader=f"{head.host}:8300" if follows else "",
        peers=peers if server.index else (),
        reaches_leader=True if follows else None,
        history=(server.data,) if follows else None,
        wan_join=(),
        autopilot=Autopilot(0, unhealthy) if server is head else None,
        catalog=tuple(CatalogNode(s.name, s.id, s.host) for s in servers)
        if server is head
        else None,
    )


def ring_state(instances, factor=3):
    """Return two readings of dskit instances, each `running`, `killed`, `apart` or `slow`."""
    views = tuple(
        _instance_view(number, instances, factor)
        for number, state in enumerate(instances)
        if state != "killed"
    )
    return ClusterState("dskit", (Reading(TIME, views), Reading(TIME + 8, views)))


def _instance_view(own, instances, factor):
    def is_seen(number):
        return number == own or {instances[number], instances[own]} <= {"running", "slow"}

    numbers = range(len(instances))
    entries = (
        RingEntry(
            ring="/ring",
            id=f"n{number}",
            address=f"192.0.2.{number}:9095",
            is_unhealthy=not is_seen(number) or instances[number] == "slow",
        )
        for number in numbers
    )
    members = (
        Member(name=f"n{n}", host=f"192.0.2.{n}", port=7946) for n in filter(is_seen, numbers)
    )
    return NodeView(
        url=f"http://192.0.2.{own}:3100",
        name=f"n{own}",
        host=f"192.0.2.{own}",
        members=tuple(members),
        ring_entries=tuple(entries),
        replication_factor=factor,
    )
