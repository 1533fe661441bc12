"""`swimnomad event`: send a user event to all members."""

import os

import click

from swimnomad.cli.common.options import agent_options, option
lazy from swimnomad.cli.common.client import AgentClient, Answers


@click.command("event")
@click.argument("name")
@click.argument("payload", default="")
@option("--coalesce", is_flag=True, help="Allow Serf agents to coalesce events with the same name.")
@agent_options
def command(*, agent: AgentClient, name: str, payload: str, coalesce: bool) -> Answers:
    """Send a user event to all members.

    NAME and PAYLOAD together are limited to 512 bytes. Events are not acknowledged; use `query` if
    you need to know which members received a message.
    """
    parameters = [("name", name), *([("coalesce", "1")] if coalesce else [])]
    yield agent.write("/v1/swimnomad/event", parameters, body=os.fsencode(payload))
    click.echo(f"Sent event {name}")
