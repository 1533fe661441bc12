"""`swimnomad rtt`: estimate round-trip times from network coordinates."""

import click

from swimnomad.cli.common.options import agent_options
lazy from swimnomad.cli.common.client import AgentClient, Answers
lazy from swimnomad.cli.common.output import echo_table
lazy from swimnomad.nomad.api.answers import RoundTrips


@click.command("rtt")
@click.argument("node", default="")
@agent_options
def command(*, agent: AgentClient, node: str) -> Answers:
    """Estimate round-trip times between members.

    Shows the estimate from NODE (by default, the agent itself) to every member with a known network
    coordinate. Estimates improve with every probe. Agents maintain coordinates unless their
    `gossip` block sets `coordinates = false`.
    """
    answer = agent.get("/v1/swimnomad/rtt", [("node", node)] if node else [])
    yield answer
    found = answer.read(RoundTrips)
    nearest = sorted(found.rtt_ms.items(), key=lambda item: (item[1], item[0]))
    rows = [(name, f"{rtt:.3f} ms") for name, rtt in nearest]
    echo_table((f"From {found.node} to", "Round trip"), rows)
