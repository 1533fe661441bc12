"""`swimnomad query`: send a query to all members and show the responses."""

import os

import click

from swimnomad.cli.common.options import agent_options, option, option_reader, option_seconds
lazy from swimnomad.base.durations import duration_text
lazy from swimnomad.cli.common.client import AgentClient, Answers
lazy from swimnomad.cli.common.output import echo_table
lazy from swimnomad.nomad.api.answers import QueryReplies

TIMEOUT_MAX = 50.0
"""Maximum query timeout in seconds, a little shorter than the HTTP client's timeout."""


@option_reader
def _check_timeout(value: str) -> str:
    if value and not 0 <= option_seconds(value) <= TIMEOUT_MAX:
        raise click.BadParameter(f"must be between 0s and {TIMEOUT_MAX:g}s, got {value}")
    return value and duration_text(option_seconds(value))


@click.command("query")
@click.argument("name")
@click.argument("payload", default="")
@option("--node", "nodes", multiple=True, metavar="NAME", help="Query this member; repeatable.")
@option(
    "--tag",
    "tags",
    multiple=True,
    metavar="TAG=RE2",
    help="Query only members whose tag matches the regular expression; repeatable.",
)
@option(
    "--relay",
    type=click.IntRange(0, 255),
    default=0,
    metavar="N",
    help="Also relay each response through N other members.",
)
@option(
    "--timeout",
    default="",
    metavar="TIME",
    callback=_check_timeout,
    help="Time to wait for responses, such as 2s. [default: depends on the cluster size]",
)
@agent_options
def command(
    *,
    agent: AgentClient,
    name: str,
    payload: str,
    nodes: tuple[str, ...],
    tags: tuple[str, ...],
    relay: int,
    timeout: str,
) -> Answers:
    """Send a query to all members and show the responses.

    Every targeted member acknowledges the query. Programs subscribed to a member's events can also
    respond, as `serf agent` does through its event handlers. The query `_serf_ping` collects only
    acknowledgements.
    """
    parameters = [("name", name), *(("node", node) for node in nodes)]
    parameters += [("tag", tag) for tag in tags]
    parameters += [("relay", str(relay))] if relay else []
    parameters += [("timeout", timeout)] if timeout else []
    answer = agent.write("/v1/swimnomad/query", parameters, body=os.fsencode(payload))
    yield answer
    replies = answer.read(QueryReplies)
    said = {one.node: one.payload.decode(errors="replace") for one in replies.answers}
    listed = sorted({*replies.acks, *said})
    if listed:
        rows = [
            (node, "yes" if node in replies.acks else "", said.get(node, "")) for node in listed
        ]
        echo_table(("Node", "Acknowledged", "Answer"), rows)
    click.echo(f"{len(replies.acks)} acknowledged, {len(said)} answered")
