"""`swimnomad health`: check the health of an agent."""

import click
lazy from rich.text import Text

from swimnomad.cli.common.failures import CheckFailed
from swimnomad.cli.common.options import agent_options
lazy from swimnomad.cli.common.client import AgentClient
lazy from swimnomad.cli.common.output import echo_table
lazy from swimnomad.nomad.api.answers import RoleHealth


@click.command("health")
@agent_options
def command(*, agent: AgentClient, as_json: bool) -> None:
    """Check the health of an agent.

    Exit status: 0 if every enabled role (server, client) is healthy, 1 otherwise.
    """
    answer = agent.get("/v1/agent/health", accept=(500,))
    roles = sorted(answer.read(dict[str, RoleHealth]).items())
    if as_json:
        click.echo(answer.text())
    else:
        words = {True: Text("healthy", "green"), False: Text("unhealthy", "bold red")}
        rows = [(role, words[part.ok], part.message) for role, part in roles]
        echo_table(("Role", "Health", "Message"), rows)
    unhealthy = [f"{role}: {part.message}" for role, part in roles if not part.ok]
    if unhealthy:
        raise CheckFailed(f"agent at {agent.address} is not healthy: {'; '.join(unhealthy)}")
