"""Status operations: a server's identity, its members and its region.

Source: nomad v1.0.4, nomad/status_endpoint.go, regions_endpoint.go. `Swimnomad.Identity` is an
extension, which Nomad servers reject as unknown.
"""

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
    """Check that a server is reachable."""


class Version(Answered, frozen=True):
    """A server's Nomad version, and its API and protocol versions by name."""

    build: str
    versions: Mapping[str, Int]


@operation("Status.Version", None)
class StatusVersion(Read[Version], frozen=True, kw_only=True):
    """Read the version of the region's servers."""


@operation("Status.Leader", None, http="GET /v1/status/leader")
class StatusLeader(Read[str], frozen=True, kw_only=True):
    """Read the leader's Raft address; a stale query returns "" if there is no leader."""


@operation("Status.Peers", None, http="GET /v1/status/peers")
class StatusPeers(Read[tuple[str, ...]], frozen=True, kw_only=True):
    """List the Raft addresses of the region's voters."""


_Byte = Annotated[int, As(U8, shown=int)]
_Port = Annotated[int, As(U16, shown=int)]
_Ip = Annotated[
    bytes | None,
    As(BYTES, lambda ip: host_of_ip(ip) if ip and len(ip) in (4, 16) else None, str | None),
]
_Status = Annotated[str, one_of(TEXT, [status.text for status in Status])]


class MemberRecord(ApiRecord, frozen=True):
    """A member of the gossip pool. A client agent reports itself without address or tags."""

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
        """Convert a Serf member, padding or truncating its versions to six bytes."""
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
    """A server's member list, with that server's name, region and datacenter."""

    server_name: str
    server_region: str
    server_dc: str
    members: tuple[MemberRecord, ...]


@operation("Status.Members", Right.NODE_READ, http="GET /v1/agent/members")
class StatusMembers(Read[Members], frozen=True, kw_only=True):
    """List the gossip members known to the receiving server; never forwarded."""


class RaftStats(ApiRecord, frozen=True):
    """A server's Raft log position; `last_contact` is a duration string, `never` or `0`."""

    last_contact: str
    last_index: int
    last_term: int


@operation("Status.RaftStats", None)
class StatusRaftStats(Request[RaftStats], frozen=True, kw_only=True):
    """Read a server's Raft log position."""


def _read_since(value: object) -> float | None:
    time: GoTime = TIME.read(value)
    return None if time.is_zero else time.unix


def _pack_since(since: float | None) -> bytes:
    return pack_time(NO_TIME if since is None else GoTime.from_unix(since))


class NodeConnection(Answered, frozen=True):
    """Whether a node is connected to a server, and the Unix time at which it connected."""

    connected: bool
    established: Annotated[float | None, As(Kind(_read_since, None, _pack_since))] = None


@operation("Status.HasNodeConn", None)
class StatusHasNodeConn(Read[NodeConnection], frozen=True, kw_only=True):
    """Check whether a node is connected to the receiving server; never forwarded."""

    node_id: str = ""
    secret_id: str = ""


@operation("Region.List", None, http="GET /v1/regions")
class RegionList(Read[tuple[str, ...]], frozen=True, kw_only=True):
    """List the regions that have a live server, sorted by name; never forwarded."""


PROGRAM: Final = "swimnomad"
RAFT_FORMAT: Final = 1
"""Version of the format that swimnomad writes to the Raft log."""


class ServerIdentity(ApiRecord, frozen=True):
    """The identity of a server, used to detect incompatible or cloned peers.

    `program` and `raft_format` identify the log format that it can read. `cluster_id` is empty
    until the server has learned it. `instance` is random for each start, and is the only difference
    between two servers with copies of one disk. Empty fields are unknown, except that a server with
    a known cloned disk omits `node_id`, which belongs to the original.

    `voters` is the number of Raft voters if this server is one of them at its current address, or
    else 0. `started` is the process start time in Unix milliseconds. `log_id` identifies the
    server's Raft log, and changes if that is lost.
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
    log_id: int = 0


@operation("Swimnomad.Identity", None)
class SwimnomadIdentity(Request[ServerIdentity], frozen=True, kw_only=True):
    """Read a server's identity."""


FIRST_RELEASE: Final = ServerIdentity(PROGRAM, 1)
"""The assumed identity of a first-release swimnomad server, which lacks this method."""
NOMAD: Final = ServerIdentity("nomad", 0)
"""The assumed identity of a HashiCorp Nomad server, which also lacks this method."""
