"""`swimnomad nodes`: list the client nodes of a region."""

import click
lazy from rich.text import Text

from swimnomad.cli.common.options import agent_options, option, stale_option
lazy from swimnomad.cli.common.client import AgentClient, Answers
lazy from swimnomad.cli.common.output import echo_table, go_text, styled
lazy from swimnomad.nomad.api.nodes import NodeStub

SHORT_ID = 8
"""Length of the abbreviated node IDs in listings."""


@click.command("nodes")
@option("--verbose", is_flag=True, help="List full IDs, addresses and versions.")
@stale_option
@agent_options
def command(*, agent: AgentClient, verbose: bool, stale: bool) -> Answers:
    """List the client nodes of a region.

    A node is ready while the servers receive its heartbeats, and is marked down when they stop.
    """
    yield from list_nodes(agent, verbose=verbose, stale=stale)


def list_nodes(agent: AgentClient, *, verbose: bool, stale: bool) -> Answers:
    """Yield the agent's list of client nodes, then print it as a table."""
    answer = agent.get("/v1/nodes", [("stale", "")] if stale else ())
    yield answer
    more = ("Address", "Version") if verbose else ()
    headings = ("ID", "DC", "Name", "Class", *more, "Drain", "Eligibility", "Status")
    nodes = sorted(answer.read(tuple[NodeStub, ...]), key=lambda node: (node.datacenter, node.name))
    if nodes:
        echo_table(headings, [_row(node, verbose=verbose) for node in nodes])
    else:
        click.echo("No nodes registered")


def _row(node: NodeStub, *, verbose: bool) -> tuple[str | Text, ...]:
    return (
        node.id if verbose else node.id[:SHORT_ID],
        node.datacenter,
        node.name,
        node.node_class or "<none>",
        *((node.address, node.version) if verbose else ()),
        go_text(node.drain),
        node.eligibility,
        styled(node.status),
    )
