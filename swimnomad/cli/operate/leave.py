"""`swimnomad leave`: gracefully leave the cluster and stop the agent."""

import click

from swimnomad.cli.common.options import agent_options
from swimnomad.errors import OperationError
lazy from swimnomad.cli.common.client import AgentClient
lazy from swimnomad.nomad.api.answers import Left


@click.command("leave")
@agent_options
def command(*, agent: AgentClient, as_json: bool) -> None:
    """Gracefully leave the cluster and stop the agent.

    Other members mark the agent as left rather than failed. Nomad's HTTP API has no equivalent.
    """
    answer = agent.write("/v1/swimnomad/leave")
    heard = answer.read(Left).heard
    if as_json:
        click.echo(answer.text())
    if not heard:
        raise OperationError(
            f"leave: agent at {agent.address} has left, but its leave broadcast timed out; other"
            " members may mark it as failed",
            may_have_happened=True,
        )
    if not as_json:
        click.echo(f"Agent at {agent.address} has left and is shutting down")
