"""`swimnomad monitor`: stream the logs of an agent."""

import codecs

import click

from swimnomad.cli.common.options import agent_options, option
from swimnomad.cli.operate.node import resolve_node_id
lazy from swimnomad.base.redaction import redact
lazy from swimnomad.cli.common.client import AgentClient

ID_CHARACTERS = 36
LEVELS = ("trace", "debug", "info", "warn", "error")


@click.command("monitor")
@option(
    "--level",
    "--log-level",
    "level",
    type=click.Choice(LEVELS, case_sensitive=False),
    default="info",
    show_default=True,
    help="Minimum log level to show, independent of the agent's own level.",
)
@option("--server-id", default="", metavar="ID", help="Server to monitor: name, ID or `leader`.")
@option(
    "--node-id",
    default="",
    metavar="ID",
    help="Client node to monitor: name, ID or ID prefix.",
)
@agent_options
def command(*, agent: AgentClient, as_json: bool, level: str, server_id: str, node_id: str) -> None:
    """Stream the logs of an agent.

    Runs until you press Ctrl-C. With --json, each line is a JSON object. If the agent logs faster
    than the output is read, a line reports how much was dropped.
    """
    if server_id and node_id:
        raise click.UsageError("--server-id and --node-id cannot be combined")
    if node_id and len(node_id) < ID_CHARACTERS:
        node_id = resolve_node_id(agent, node_id)
    given = {
        "log_level": level,
        "log_json": "true" if as_json else "",
        "server_id": server_id,
        "node_id": node_id,
    }
    params = [(name, value) for name, value in given.items() if value]
    try:
        decode = codecs.getincrementaldecoder("utf-8")("replace").decode
        for data in agent.log("/v1/agent/monitor", params):
            click.echo(redact(decode(data)), nl=False)
    except KeyboardInterrupt:
        return  # Ctrl-C is the normal way to stop.
