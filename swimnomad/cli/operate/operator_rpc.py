"""`swimnomad operator rpc`: make one call on a server's RPC port."""

import click
lazy import msgspec

from swimnomad.cli.common.options import agent_options, option
lazy from swimnomad.cli.common.client import AgentClient
lazy from swimnomad.cli.common.output import json_text
lazy from swimnomad.cli.operate.rpc_call import call


@click.command("rpc")
@click.argument("method")
@click.argument("arguments", metavar="[JSON]", default="{}")
@option("--port", type=click.IntRange(1, 65535), default=4647, show_default=True, help="RPC port.")
@agent_options
def command(*, agent: AgentClient, method: str, arguments: str, port: int, as_json: bool) -> None:
    """Call an RPC method, such as Status.Peers, and print the reply as JSON.

    The call goes to the RPC port of the host in --address, with TLS if that is an https URL. JSON
    is an object with the method's arguments. The region defaults to global.
    """
    try:
        given = msgspec.json.decode(arguments, type=dict[str, object])
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        raise click.UsageError(f"expected a JSON object with the arguments: {error}") from None
    defaults = {"Region": agent.region or "global", "AuthToken": agent.token}
    click.echo(json_text(call(agent, port, method, defaults | given)))
