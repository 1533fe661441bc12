"""`swimnomad acl policy`: rules under a name."""

from __future__ import annotations

from typing import IO, TYPE_CHECKING
from urllib.parse import quote

import click

from swimnomad.cli.common.options import agent_options, option

if TYPE_CHECKING:
    from swimnomad.cli.common.client import AgentClient, Answers


@click.group("policy")
def group() -> None:
    """Keep policies: rules under a name."""


def _path(name: str) -> str:
    if not name:
        raise click.UsageError("NAME is empty: allowed are letters, digits and -")
    return f"/v1/acl/policy/{quote(name, safe='')}"


@group.command("apply")
@click.argument("name")
@click.argument("rules", metavar="FILE", type=click.File("rb"))
@option("--description", default="", metavar="TEXT", help="What it is for.")
@agent_options
def apply(*, agent: AgentClient, name: str, rules: IO[bytes], description: str) -> Answers:
    """Write a policy, new or in place of the one of this name.

    FILE holds its rules in HCL or JSON; `-` reads them from standard input.
    """
    from swimnomad.base.texts import decode_text

    text = decode_text(rules.read(), getattr(rules, "name", "FILE"))
    body = {"Name": name, "Description": description, "Rules": text}
    yield agent.order(_path(name), body=body)
    click.echo(f"Wrote policy {name}")


@group.command("list")
@agent_options
def list_all(*, agent: AgentClient) -> Answers:
    """List all policies."""
    from swimnomad.cli.common.output import echo_table
    from swimnomad.nomad.api.acl import ListedPolicy

    answer = agent.ask("/v1/acl/policies")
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
    from swimnomad.cli.common.output import echo_pairs
    from swimnomad.nomad.api.acl import Policy

    answer = agent.ask(_path(name))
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
    """Delete a policy. Agents answer in the same way if there is none of this name."""
    yield agent.order(_path(name), method="DELETE")
    click.echo(f"Deleted policy {name}")
