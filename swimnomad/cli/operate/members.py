"""`swimnomad members`: list the members of the gossip pool."""

from collections.abc import Mapping

import click
lazy from rich.text import Text

from swimnomad.cli.common.failures import ReadFailed
from swimnomad.cli.common.options import agent_options
lazy from swimnomad.cli.common.client import AgentClient, Answers
lazy from swimnomad.cli.common.output import echo_table, styled
lazy from swimnomad.nomad.api.status import MemberRecord, Members

HEADINGS = (
    "Name",
    "Address",
    "Port",
    "Status",
    "Protocol",
    "Build",
    "Datacenter",
    "Region",
    "Leader",
)
LEADER_TIMEOUT = 3.0
"""Timeout in seconds for looking up a region's leader; the region may be unreachable."""


@click.command("members")
@agent_options
def command(*, agent: AgentClient) -> Answers:
    """List the members of the gossip pool.

    Sorted by region, datacenter and name. Members that failed or left are listed until they are
    reaped. The last column marks the leader of each region.
    """
    answer = agent.get("/v1/agent/members")
    yield answer
    members = sorted(answer.read(Members).members, key=_order)
    regions = {_tag(member, "region") for member in members if member.status == "alive"} - {""}
    leaders = {region: _leader_of(agent, region) for region in sorted(regions)}
    echo_table(HEADINGS, [(*_row(member), _leader_cell(member, leaders)) for member in members])


def _leader_of(agent: AgentClient, region: str) -> str | None:
    """Return the Raft address of a region's leader: empty if there is none, None if unknown."""
    # Without `stale`, a region that has no leader would hold the request for seconds.
    params = [("region", region), ("stale", "")]
    try:
        return agent.get("/v1/status/leader", params, timeout=LEADER_TIMEOUT).read(str)
    except ReadFailed:
        return None


def _leader_cell(member: MemberRecord, leaders: Mapping[str, str | None]) -> str:
    leader = leaders.get(_tag(member, "region"), "")
    if leader is None:
        return "unknown"
    host, _, port = leader.rpartition(":")
    is_there = (host.strip("[]"), port) == (str(member.addr), _tag(member, "port"))
    # The leader may have reused the address of a member that failed or left.
    return "true" if is_there and member.status in ("alive", "leaving") else "false"


def _order(member: MemberRecord) -> tuple[str, str, str]:
    return _tag(member, "region"), _tag(member, "dc"), member.name


def _tag(member: MemberRecord, name: str) -> str:
    return (member.tags or {}).get(name, "")


def _row(member: MemberRecord) -> tuple[str | Text, ...]:
    return (
        member.name,
        str(member.addr or ""),
        str(member.port),
        styled(member.status),
        str(member.protocol_cur),
        _tag(member, "build"),
        _tag(member, "dc"),
        _tag(member, "region"),
    )
