"""`swimnomad operator raft`: manage Raft peers and leadership."""

import click

from swimnomad.cli.common.options import agent_options, option, stale_option
from swimnomad.errors import OperationError
lazy from swimnomad.cli.common.client import AgentClient, Answers
lazy from swimnomad.cli.common.output import echo_table, go_text
lazy from swimnomad.nomad.api.operators import ConfiguredServer, RaftConfiguration
lazy from swimnomad.nomad.api.status import Members

CONFIGURATION = "/v1/operator/raft/configuration"


@click.group("raft")
def group() -> None:
    """Manage Raft peers and leadership."""


@group.command("list-peers")
@stale_option
@agent_options
def list_peers(*, agent: AgentClient, stale: bool) -> Answers:
    """List the servers in the Raft configuration."""
    answer = agent.get(CONFIGURATION, [("stale", "")] if stale else ())
    yield answer
    rows = [
        (
            server.node,
            server.id,
            server.address,
            "leader" if server.leader else "follower",
            go_text(server.voter),
            server.raft_protocol,
        )
        for server in answer.read(RaftConfiguration).servers or ()
    ]
    echo_table(("Node", "ID", "Address", "State", "Voter", "RaftProtocol"), rows)


@group.command("remove-peer")
@option("--peer-address", default="", metavar="IP:PORT", help="Address of the server to remove.")
@option("--peer-id", default="", metavar="ID", help="ID of the server to remove.")
@agent_options
def remove_peer(*, agent: AgentClient, peer_address: str, peer_id: str) -> Answers:
    """Remove a server from the Raft configuration.

    The leader normally removes servers that left, were forced to leave, or failed long ago. Use
    this command if that did not happen. A server that is still alive in the gossip pool is added
    back.
    """
    if bool(peer_address) == bool(peer_id):
        raise click.UsageError("exactly one of --peer-address and --peer-id is required")
    what, value = ("id", peer_id) if peer_id else ("address", peer_address)
    yield agent.write("/v1/operator/raft/peer", [(what, value)], method="DELETE")
    click.echo(f"Removed peer with {what} {value}")


@group.command("transfer-leadership")
@click.argument("peer", metavar="[ID]", default="")
@agent_options
def transfer_leadership(*, agent: AgentClient, peer: str) -> Answers:
    """Transfer leadership to another server.

    ID is a server ID or address from `list-peers`. The default is the first live voter other than
    the current leader.
    """
    peer = peer or _successor(agent)
    what = "address" if ":" in peer else "id"
    yield agent.write("/v1/operator/raft/transfer-leadership", [(what, peer)])
    click.echo(f"Transferred leadership to {peer}")


def _successor(agent: AgentClient) -> str:
    def is_fit(server: ConfiguredServer) -> bool:
        return server.voter and not server.leader and server.node in alive

    members = agent.get("/v1/agent/members").read(Members).members
    alive = {member.name for member in members if member.status == "alive"}
    servers = agent.get(CONFIGURATION).read(RaftConfiguration).servers or ()
    successor = next(filter(is_fit, servers), None)
    if successor is None:
        raise OperationError(
            "transfer-leadership: no other voter is alive",
            may_have_happened=False,
        )
    return successor.id
