"""`swimnomad rtt`: estimated round trips between members."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from swimnomad.cli.common.options import agent_options

if TYPE_CHECKING:
    from swimnomad.cli.common.client import AgentClient, Answers


@click.command("rtt")
@click.argument("node", default="")
@agent_options
def command(*, agent: AgentClient, node: str) -> Answers:
    """Estimate round-trip times between members.

    They are from NODE (the agent itself if absent) to every member it has a coordinate of. Agents
    keep coordinates unless `coordinates = false` stands in their `gossip` block; estimates get
    better with every probe.
    """
    from swimnomad.cli.common.output import echo_table
    from swimnomad.nomad.api.answers import RoundTrips

    answer = agent.ask("/v1/swimnomad/rtt", [("node", node)] if node else [])
    yield answer
    found = answer.read(RoundTrips)
    nearest = sorted(found.rtt_ms.items(), key=lambda item: (item[1], item[0]))
    rows = [(name, f"{rtt:.3f} ms") for name, rtt in nearest]
    echo_table((f"From {found.node} to", "Round trip"), rows)
