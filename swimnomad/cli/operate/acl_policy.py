"""`swimnomad acl policy`: manage ACL policies."""

from typing import IO
from urllib.parse import quote

import click

from swimnomad.base.texts import decode_text
from swimnomad.cli.common.options import agent_options, option
lazy from swimnomad.cli.common.client import AgentClient, Answers
lazy from swimnomad.cli.common.output import echo_pairs, echo_table
lazy from swimnomad.nomad.api.acl import ListedPolicy, Policy


@click.group("policy")
def group() -> None:
    """Manage ACL policies."""


def _path(name: str) -> str:
    if not name:
        raise click.UsageError("NAME is empty: expected letters, digits and hyphens")
    return f"/v1/acl/policy/{quote(name, safe='')}"


@group.command("apply")
@click.argument("name")
@click.argument("rules", metavar="FILE", type=click.File("rb"))
@option("--description", default="", metavar="TEXT", help="Description of the policy.")
@agent_options
def apply(*, agent: AgentClient, name: str, rules: IO[bytes], description: str) -> Answers:
    """Create or update a policy.

    FILE contains the rules in HCL or JSON. Use `-` to read them from standard input.
    """
    text = decode_text(rules.read(), getattr(rules, "name", "FILE"))
    body = {"Name": name, "Description": description, "Rules": text}
    yield agent.write(_path(name), body=body)
    click.echo(f"Wrote policy {name}")


@group.command("list")
@agent_options
def list_all(*, agent: AgentClient) -> Answers:
    """List all policies."""
    answer = agent.get("/v1/acl/policies")
    yield answer
    rows = [(policy.name, policy.description) for policy in answer.read(tuple[ListedPolicy, ...])]
    if rows:
        echo_table(("Name", "Description"), rows)
    else:
        click.echo("No policies found")


@group.command("info")
@click.argument("name")
@agent_options
def info(*, agent: AgentClient, name: str) -> Answers:
    """Show one policy."""
    answer = agent.get(_path(name))
    yield answer
    policy = answer.read(Policy)
    echo_pairs(
        [
            ("Name", policy.name),
            ("Description", policy.description),
            ("Rules", policy.rules.rstrip("\n")),
            ("CreateIndex", policy.create_index),
            ("ModifyIndex", policy.modify_index),
        ]
    )


@group.command("delete")
@click.argument("name")
@agent_options
def delete(*, agent: AgentClient, name: str) -> Answers:
    """Delete a policy. Succeeds even if the policy does not exist."""
    yield agent.write(_path(name), method="DELETE")
    click.echo(f"Deleted policy {name}")
