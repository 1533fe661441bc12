"""`swimnomad acl token`: manage ACL tokens."""

from urllib.parse import quote

import click

from swimnomad.cli.common.options import agent_options, option, option_reader, option_seconds
lazy from swimnomad.base.durations import duration_text
lazy from swimnomad.cli.common.client import AgentAnswer, AgentClient, Answers
lazy from swimnomad.cli.common.output import echo_pairs, echo_table, go_text
lazy from swimnomad.nomad.api.acl import ListedToken, Token


@click.group("token")
def group() -> None:
    """Manage ACL tokens."""


def _path(accessor_id: str) -> str:
    if not accessor_id:
        raise click.UsageError("ACCESSOR is empty: expected an accessor ID (a 36-character UUID)")
    return f"/v1/acl/token/{quote(accessor_id, safe='')}"


def show(answer: AgentAnswer) -> Answers:
    """Print a token with its secret."""
    yield answer
    token = answer.read(Token)
    is_management = token.type == "management"
    echo_pairs(
        [
            ("Accessor ID", token.accessor_id),
            ("Secret ID", token.secret_id),
            ("Name", token.name),
            ("Type", token.type),
            ("Global", token.is_global),
            ("Policies", "n/a" if is_management else f"[{' '.join(token.policies or ())}]"),
            ("Create Time", token.create_time_ns),
            *([("Expiry Time", token.expiration_time_ns)] if token.expiration_time_ns else []),
            ("Create Index", token.create_index),
            ("Modify Index", token.modify_index),
        ]
    )


@option_reader
def _check_ttl(value: str) -> str:
    if value and option_seconds(value) <= 0:
        raise click.BadParameter(f"must be greater than 0s, got {value}")
    return value and duration_text(option_seconds(value))


@group.command("create")
@option("--name", default="", metavar="TEXT", help="Human-readable name of the token.")
@option(
    "--type",
    "kind",
    type=click.Choice(["client", "management"]),
    default="client",
    show_default=True,
    help="A client token is limited to its policies; a management token is unrestricted.",
)
@option("--policy", "policies", multiple=True, metavar="NAME", help="Attach a policy; repeatable.")
@option("--global", "is_global", is_flag=True, help="Make the token valid in all regions.")
@option(
    "--ttl",
    default="",
    metavar="TIME",
    callback=_check_ttl,
    help="Lifetime, such as 8h. By default the token never expires.",
)
@agent_options
def create(
    *,
    agent: AgentClient,
    name: str,
    kind: str,
    policies: tuple[str, ...],
    is_global: bool,
    ttl: str,
) -> Answers:
    """Create a token."""
    if kind == "client" and not policies:
        raise click.UsageError("a client token needs at least one --policy NAME")
    if kind == "management" and policies:
        raise click.UsageError("--policy is for client tokens; a management token is unrestricted")
    body = {"Name": name, "Type": kind, "Policies": policies or None, "Global": is_global}
    if ttl:
        body["ExpirationTTL"] = ttl
    yield from show(agent.write("/v1/acl/token", body=body))


@group.command("list")
@agent_options
def list_all(*, agent: AgentClient) -> Answers:
    """List all tokens, without their secrets."""
    answer = agent.get("/v1/acl/tokens")
    yield answer
    rows = [
        (token.name, token.type, go_text(token.is_global), token.accessor_id)
        for token in answer.read(tuple[ListedToken, ...])
    ]
    if rows:
        echo_table(("Name", "Type", "Global", "Accessor ID"), rows)
    else:
        click.echo("No tokens found")


@group.command("info")
@click.argument("accessor_id", metavar="ACCESSOR")
@agent_options
def info(*, agent: AgentClient, accessor_id: str) -> Answers:
    """Show one token with its secret."""
    yield from show(agent.get(_path(accessor_id)))


@group.command("self")
@agent_options
def own(*, agent: AgentClient) -> Answers:
    """Show the token given by --token or NOMAD_TOKEN."""
    if not click.get_current_context().params["token"]:
        raise click.UsageError("no token given; set --token or NOMAD_TOKEN")
    yield from show(agent.get("/v1/acl/token/self"))


@group.command("delete")
@click.argument("accessor_id", metavar="ACCESSOR")
@agent_options
def delete(*, agent: AgentClient, accessor_id: str) -> Answers:
    """Delete a token."""
    yield agent.write(_path(accessor_id), method="DELETE")
    click.echo(f"Deleted token {accessor_id}")
