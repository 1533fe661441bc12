"""`swimnomad node`: show one client node."""

from collections.abc import Sequence

import click

from swimnomad.base.suggestions import did_you_mean
from swimnomad.cli.common.failures import ReadFailed
from swimnomad.cli.common.options import agent_options, option, stale_option
from swimnomad.cli.operate.nodes import list_nodes
lazy from swimnomad.cli.common.client import AgentClient, Answers, Params
lazy from swimnomad.cli.common.output import echo_line, echo_pairs, echo_table
lazy from swimnomad.nomad.api.nodes import Node, NodeStub

CANDIDATES_MAX = 10
"""Maximum number of nodes to list when a name or prefix is ambiguous."""


@click.command("node")
@click.argument("words", metavar="[status] NODE", nargs=-1)
@option("--verbose", is_flag=True, help="List full IDs, addresses and versions.")
@stale_option
@agent_options
def command(*, agent: AgentClient, words: tuple[str, ...], verbose: bool, stale: bool) -> Answers:
    """Show one client node; `node status` lists all.

    NODE is a name, an ID, or an ID prefix of at least two characters. Events are listed newest
    first. As in Nomad, `node status NODE` shows one node too; use that form for a node named
    "status".
    """
    if words == ("status",):
        yield from list_nodes(agent, verbose=verbose, stale=stale)
        return
    if not words:
        raise click.UsageError("NODE is missing; `node status` lists all nodes")
    given, *extra = words[1:] if words[0] == "status" else words
    if extra:
        raise click.UsageError(f"expected NODE or status [NODE], got {' '.join(words)}")
    params = [("stale", "")] if stale else []
    answer = agent.get(f"/v1/node/{resolve_node_id(agent, given, params)}", params)
    yield answer
    node = answer.read(Node)
    _describe(node)
    if node.events:
        click.echo("\nNode Events")
        rows = [(str(event.time_ns), event.subsystem, event.message) for event in node.events]
        echo_table(("Time", "Subsystem", "Message"), reversed(rows))


def resolve_node_id(agent: AgentClient, given: str, params: Params = ()) -> str:
    """Resolve a node's ID, name or ID prefix to its full ID.

    If several nodes have the name and only one of them is not down, choose that one and print a
    note on standard error.

    Raises:
        ReadFailed: No node matches, or the match is ambiguous.
        click.UsageError: `given` is empty.
    """
    if not given:
        raise click.UsageError("NODE is empty")
    nodes = agent.get("/v1/nodes", params).read(tuple[NodeStub, ...])
    prefix = given.lower()
    if any(node.id == prefix for node in nodes):
        return prefix
    # Try names before prefixes: with hundreds of nodes, some ID will start with `c1`.
    if named := [node for node in nodes if node.name == given]:
        return _one_of_name(given, named)
    found = [node for node in nodes if node.id.startswith(prefix)]
    if found and len(prefix) < 2:
        raise ReadFailed(f"no node named {given!r}; an ID prefix needs 2 or more characters")
    if not found:
        hint = did_you_mean(given, (node.name for node in nodes))
        raise ReadFailed(
            f"agent at {agent.address} has no node with the name or ID prefix {given!r}{hint}"
        )
    if len(found) > 1:
        raise ReadFailed(f"prefix {given!r} matches several nodes: {_listed(found)}")
    return found[0].id


def _one_of_name(name: str, nodes: Sequence[NodeStub]) -> str:
    live = [node for node in nodes if node.status != "down"]
    if len(nodes) > 1 and len(live) != 1:
        raise ReadFailed(f"several nodes are named {name!r}: {_listed(nodes)}")
    if len(nodes) == 1:
        return nodes[0].id
    others = [node for node in nodes if node.status == "down"]
    text = f"{len(nodes)} nodes are named {name!r}; showing the {live[0].status} one, omitting "
    echo_line(text + _listed(others), err=True)
    return live[0].id


def _listed(nodes: Sequence[NodeStub]) -> str:
    """Format nodes on one line, each with its ID, name and status."""
    shown = [f"{node.id} ({node.name!r}, {node.status})" for node in nodes[:CANDIDATES_MAX]]
    more = len(nodes) - len(shown)
    return ", ".join(shown) + (f" and {more} more" if more else "")


def _describe(node: Node) -> None:
    pairs = [
        ("ID", node.id),
        ("Name", node.name),
        ("Class", node.node_class),
        ("DC", node.datacenter),
        ("Address", node.http_addr),
        ("Version", (node.attributes or {}).get("nomad.version", "")),
        ("Drain", node.drain),
        ("Eligibility", node.eligibility),
        ("Status", node.status),
    ]
    if node.status_description:
        pairs.append(("Description", node.status_description))
    echo_pairs(pairs)
