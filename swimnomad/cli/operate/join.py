"""`swimnomad join`: join an agent to a cluster."""

import click

from swimnomad.cli.common.options import agent_options
from swimnomad.errors import OperationError
lazy from swimnomad.cli.common.client import AgentClient, one_line
lazy from swimnomad.nomad.api.answers import Joined

NOT_REACHED = (
    "Failed to resolve",
    "connection refused",
    "network is unreachable",
    "no route to host",
    "after Leave or Shutdown",
)
"""Error message fragments indicating that the remote agent was never reached. After any other
error, such as a timeout or a rejection, the remote agent may already have learned of the joining
one."""


@click.command("join")
@click.argument("addresses", metavar="ADDR...", nargs=-1, required=True)
@agent_options
def command(*, agent: AgentClient, as_json: bool, addresses: tuple[str, ...]) -> None:
    """Join an agent to a cluster.

    ADDR is the gossip address of another agent: HOST, HOST:PORT or [IPV6]:PORT (default port 4648).
    The join succeeds if at least one address responds.
    """
    if "" in addresses:
        raise click.UsageError("ADDR is empty: expected HOST, HOST:PORT or [IPV6]:PORT")
    answer = agent.write("/v1/agent/join", [("address", address) for address in addresses])
    result = answer.read(Joined)
    if as_json:
        click.echo(answer.text())
    if result.error:
        raise OperationError(
            f"join: {one_line(result.error)}", may_have_happened=not _is_certain(result.error)
        )
    if not as_json:
        click.echo(_summary(result.num_joined, len(addresses)))


def _is_certain(error: str) -> bool:
    """Return whether the error shows that no address was reached."""
    causes = [line for line in error.splitlines() if line.startswith("\t* ")] or [error]
    return all(any(words in cause for words in NOT_REACHED) for cause in causes)


def _summary(joined: int, asked: int) -> str:
    """Summarize a join. A hostname counts as one contact for each address it resolves to."""
    contacts = f"{joined} contact{'' if joined == 1 else 's'} answered"
    if joined < asked:
        return f"Joined: {contacts}; {asked - joined} of the {asked} addresses did not"
    return f"Joined: {contacts}"
