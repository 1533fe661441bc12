"""`swimnomad info`: show an agent's statistics."""

import click
lazy from rich.text import Text

from swimnomad.base.texts import printable
from swimnomad.cli.common.options import agent_options
lazy from swimnomad.cli.common.client import AgentClient, Answers
lazy from swimnomad.cli.common.output import console, echo_line
lazy from swimnomad.nomad.api.answers import Self


@click.command("info")
@agent_options
def command(*, agent: AgentClient) -> Answers:
    """Show an agent's statistics.

    With --json, prints the agent's full response: its configuration, member record and statistics.
    """
    answer = agent.get("/v1/agent/self")
    yield answer
    screen = console()
    for block, numbers in sorted(answer.read(Self).stats.items()):
        screen.print(Text(printable(block), "bold"))
        for key, value in sorted(numbers.items()):
            # Bypass Rich, which would wrap the line and turn `:a:` in an address into an emoji.
            echo_line(f"  {key} = {value}")
