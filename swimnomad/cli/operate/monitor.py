"""`swimnomad monitor`: the log of an agent as it is written."""

from __future__ import annotations

import codecs
from typing import TYPE_CHECKING

import click

from swimnomad.cli.common.options import agent_options, option
from swimnomad.cli.operate.node import whole_id

if TYPE_CHECKING:
    from swimnomad.cli.common.client import AgentClient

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
    help="Least important lines to show, whatever the agent itself logs.",
)
@option("--server-id", default="", metavar="ID", help="A server: its name, its id, or `leader`.")
@option(
    "--node-id",
    default="",
    metavar="ID",
    help="A client node by its name, its id, or how that begins.",
)
@agent_options
def command(*, agent: AgentClient, as_json: bool, level: str, server_id: str, node_id: str) -> None:
    """Show the log of an agent as it is written.

    It goes on until Ctrl-C. With --json each line is an object. Where the agent wrote more than
    this reader took, a line says how much is missing.
    """
    from swimnomad.base.texts import printable
    from swimnomad.cli.common.output import harmless_json

    if server_id and node_id:
        raise click.UsageError("--server-id and --node-id name two agents: give one of them")
    if node_id and len(node_id) < ID_CHARACTERS:
        node_id = whole_id(agent, node_id)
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
            text = decode(data)
            text = harmless_json(text) if as_json else text
            click.echo(printable(text, keep="\n\t"), nl=False)
    except KeyboardInterrupt:
        return  # how it is meant to end
