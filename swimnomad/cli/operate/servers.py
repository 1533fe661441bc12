"""`swimnomad servers`: show or replace a client agent's list of servers."""

import click

from swimnomad.cli.common.options import agent_options, option
lazy from swimnomad.cli.common.client import AgentClient, Answers
lazy from swimnomad.cli.common.output import echo_line

PATH = "/v1/agent/servers"


@click.command("servers")
@option("--set", "replace", is_flag=True, help="Replace the list with the given addresses.")
@click.argument("addresses", metavar="[ADDR...]", nargs=-1)
@agent_options
def command(*, agent: AgentClient, replace: bool, addresses: tuple[str, ...]) -> Answers:
    """Show or replace a client agent's list of servers.

    ADDR is a server's RPC address: HOST or HOST:PORT (default port 4647). The agent keeps the
    servers that respond, or its old list if none does. Only client agents have a server list.
    """
    if replace and not addresses:
        raise click.UsageError("--set requires at least one server address (HOST or HOST:PORT)")
    if addresses and not replace:
        raise click.UsageError(f"unexpected argument {addresses[0]}; use --set to replace the list")
    if replace:
        agent.write(PATH, [("address", address) for address in addresses])
    answer = agent.get(PATH)
    yield answer
    for server in answer.read(tuple[str, ...]):
        echo_line(server)
