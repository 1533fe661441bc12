"""Parsing of the Serf tags that identify Nomad servers; `AgentConfig` generates them.

Source: Nomad v1.0.4, nomad/util.go: isNomadServer.
"""

import re
from collections.abc import Mapping

from swimnomad.base.names import MEMBERS_CACHED, Address, host_of_ip, ip_of_host
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.protocol.serf.events import Member, Status

NOMAD_VERSION = "1.0.4"
"""The Nomad version that this agent emulates, advertised in the `build` tag."""
NO_ID = "unknown"
"""Node ID used for a server with no `id` tag."""


class Server(Value, frozen=True):
    """A Nomad server, as described by its Serf tags.

    `address` is where servers reach it: its gossip address with the RPC port. `rpc_address` is
    where client agents reach it.
    """

    name: str
    id: str
    region: str
    datacenter: str
    address: Address
    rpc_address: Address
    status: Status
    build: str
    major_version: int
    minor_version: int
    raft_version: int
    expect: int
    is_bootstrap: bool
    is_nonvoter: bool


def parse_server(member: Member) -> Server | None:
    """Parse a member's tags, or return None if it is not a Nomad server.

    Tags are untrusted input, so malformed ones never raise.
    """
    if len(member.name) > _CACHED_NAME_MAX:
        return _parse(member)
    key = member.name, member.ip, member.status
    known = _parsed.get(key)
    if known is None or known[0] is not member.tags:
        if len(_parsed) >= MEMBERS_CACHED:
            _parsed.clear()
        known = _parsed[key] = member.tags, _parse(member)
    return known[1]


_CACHED_NAME_MAX = 256
_parsed: dict[tuple[str, bytes, Status], tuple[Mapping[str, str], Server | None]] = {}
"""Cache of the last result per member; all nodes in a simulation parse the same tags."""


def _parse(member: Member) -> Server | None:
    tags = member.tags
    port, major = _integer(tags.get("port")), _integer(tags.get("vsn"))
    expect, raft = _integer(tags.get("expect", "0")), _integer(tags.get("raft_vsn", "0"))
    build = tags.get("build", "")
    if tags.get("role") != "nomad" or not _VERSION.fullmatch(build):
        return None
    if port is None or major is None or expect is None or raft is None:
        return None
    host = host_of_ip(member.ip) if len(member.ip) in (4, 16) else ""
    return Server(
        name=member.name,
        id=tags.get("id", NO_ID),
        region=tags.get("region", ""),
        datacenter=tags.get("dc", ""),
        address=Address(host, port),
        rpc_address=Address(_ip_text(tags.get("rpc_addr", "")) or host, port),
        status=member.status,
        build=build,
        major_version=major,
        minor_version=_integer(tags.get("mvn")) or 0,
        raft_version=raft,
        expect=expect,
        # As in Nomad, only the presence of these tags matters, not their value.
        is_bootstrap="bootstrap" in tags,
        is_nonvoter="nonvoter" in tags,
    )


# The syntax of Go's version library: numbers, then a prerelease and metadata, both optional.
_VERSION = re.compile(
    r"v?[0-9]+(\.[0-9]+)*"
    r"(-[0-9]+[0-9A-Za-z~-]*(\.[0-9A-Za-z~-]+)*|-?[A-Za-z~-]+[0-9A-Za-z~-]*(\.[0-9A-Za-z~-]+)*)?"
    r"(\+[0-9A-Za-z~-]+(\.[0-9A-Za-z~-]+)*)?"
)
_INTEGER = re.compile(r"[+-]?[0-9]{1,19}")


def _integer(text: str | None) -> int | None:
    """Parse a 64-bit decimal integer as Go does, or return None."""
    if text is None or not _INTEGER.fullmatch(text):
        return None
    value = int(text)
    return value if -(2**63) <= value < 2**63 else None


def _ip_text(text: str) -> str:
    """Return the canonical form of an IP address, or "" if it is invalid."""
    try:
        return host_of_ip(ip_of_host(text))
    except UsageError:
        return ""
