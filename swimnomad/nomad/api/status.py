"""What a server is asked about itself, its members and its region.

Facts: nomad v1.0.4, nomad/status_endpoint.go, regions_endpoint.go. `Swimnomad.Identity` is ours: a
Nomad server answers that it does not know the method.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Final

from swimnomad.base.names import host_of_ip
from swimnomad.nomad.api.fields import ApiRecord, As, Int, one_of
from swimnomad.nomad.api.operations import Answered, Done, Read, Request, Right, operation
from swimnomad.protocol.serf.events import Member, Status
from swimnomad.protocol.wire.dialect import BYTES, TEXT, U8, U16, Kind
from swimnomad.protocol.wire.go_dialect import NO_TIME, TIME, GoTime, pack_time


@operation("Status.Ping", None)
class StatusPing(Request[Done], frozen=True, kw_only=True):
    """Are you there?"""


class Version(Answered, frozen=True):
    """The version of Nomad that a server speaks, and those of its interfaces by name."""

    build: str
    versions: Mapping[str, Int]


@operation("Status.Version", None)
class StatusVersion(Read[Version], frozen=True, kw_only=True):
    """Which version does the region speak?"""


@operation("Status.Leader", None, http="GET /v1/status/leader")
class StatusLeader(Read[str], frozen=True, kw_only=True):
    """Raft address of the region's leader; empty if it has none and the question was stale."""


@operation("Status.Peers", None, http="GET /v1/status/peers")
class StatusPeers(Read[tuple[str, ...]], frozen=True, kw_only=True):
    """Raft addresses of the region's voters."""


_Byte = Annotated[int, As(U8, shown=int)]
_Port = Annotated[int, As(U16, shown=int)]
_Ip = Annotated[
    bytes | None,
    As(BYTES, lambda ip: host_of_ip(ip) if ip and len(ip) in (4, 16) else None, str | None),
]
_Status = Annotated[str, one_of(TEXT, [status.text for status in Status])]


class MemberRecord(ApiRecord, frozen=True):
    """A member of the gossip pool; a client shows itself without address and tags."""

    name: str = ""
    addr: _Ip = None
    port: _Port = 0
    tags: Mapping[str, str] | None = None
    status: _Status = Status.NONE.text
    protocol_min: _Byte = 0
    protocol_max: _Byte = 0
    protocol_cur: _Byte = 0
    delegate_min: _Byte = 0
    delegate_max: _Byte = 0
    delegate_cur: _Byte = 0

    @classmethod
    def of(cls, member: Member) -> MemberRecord:
        """A member as Serf knows it. Versions that are not six bytes count as far as they go."""
        versions = member.versions[:6].ljust(6, b"\0")
        return cls(
            member.name,
            member.ip or None,
            member.port,
            dict(member.tags),
            member.status.text,
            *versions,
        )


class Members(ApiRecord, frozen=True):
    """Every member that a server remembers, and which server says so."""

    server_name: str
    server_region: str
    server_dc: str
    members: tuple[MemberRecord, ...]


@operation("Status.Members", Right.NODE_READ, http="GET /v1/agent/members")
class StatusMembers(Read[Members], frozen=True, kw_only=True):
    """Everybody that a server remembers. Answered where it arrives, whatever the region."""


class RaftStats(ApiRecord, frozen=True):
    """How far a server's log is; `last_contact` is a duration as text, or `never`, or `0`."""

    last_contact: str
    last_index: int
    last_term: int


@operation("Status.RaftStats", None)
class StatusRaftStats(Request[RaftStats], frozen=True, kw_only=True):
    """How far is this server's log?"""


def _read_since(value: object) -> float | None:
    time: GoTime = TIME.read(value)
    return None if time.is_zero else time.unix


def _pack_since(since: float | None) -> bytes:
    return pack_time(NO_TIME if since is None else GoTime.from_unix(since))


class NodeConnection(Answered, frozen=True):
    """Whether a server holds a connection of a node, and since when (seconds since the epoch)."""

    connected: bool
    established: Annotated[float | None, As(Kind(_read_since, None, _pack_since))] = None


@operation("Status.HasNodeConn", None)
class StatusHasNodeConn(Read[NodeConnection], frozen=True, kw_only=True):
    """Does this server hold a connection of that node? Answered where it arrives."""

    node_id: str = ""
    secret_id: str = ""


@operation("Region.List", None, http="GET /v1/regions")
class RegionList(Read[tuple[str, ...]], frozen=True, kw_only=True):
    """Regions with a live server, sorted. Answered where it arrives."""


PROGRAM: Final = "swimnomad"
RAFT_FORMAT: Final = 1
"""Version of what this program writes into Raft's log."""


class ServerIdentity(ApiRecord, frozen=True):
    """Who a server is.

    `program` and `raft_format` say whose entries it can read, `cluster_id` which cluster it belongs
    to; empty if it has not learnt that yet. `instance` is drawn at each start: two servers with a
    copy of one disk differ in nothing else. What is empty is not known, but for the `node_id` of a
    server that knows its disk to be a copy: it is that of the original.

    `voters` are those of the Raft configuration if this server is one of them, at its present
    address; else 0. `started` is when its process did, in milliseconds of the epoch.
    """

    program: str
    raft_format: int
    name: str = ""
    region: str = ""
    node_id: str = ""
    cluster_id: str = ""
    instance: str = ""
    voters: int = 0
    started: int = 0


@operation("Swimnomad.Identity", None)
class SwimnomadIdentity(Request[ServerIdentity], frozen=True, kw_only=True):
    """Who are you?"""


FIRST_RELEASE: Final = ServerIdentity(PROGRAM, 1)
"""A server of the first released version, which does not know the question."""
NOMAD: Final = ServerIdentity("nomad", 0)
"""HashiCorp's own, which does not know it either."""
