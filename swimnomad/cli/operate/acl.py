"""`swimnomad acl`: policies and tokens that the servers of a region keep."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from swimnomad.cli.common.options import agent_options
from swimnomad.cli.operate import acl_policy, acl_token

if TYPE_CHECKING:
    from swimnomad.cli.common.client import AgentClient, Answers


@click.group("acl")
def command() -> None:
    """Keep ACL policies and tokens.

    With `acl { enabled = true }` an agent serves a request only if its token allows that. Every
    command takes a token by `--token` or NOMAD_TOKEN. Without one a client may do what the policy
    named `anonymous` allows, if there is one.
    """


@command.command("bootstrap")
@agent_options
def bootstrap(*, agent: AgentClient) -> Answers:
    """Make the first token, once.

    It is of type management and may do everything. Its secret is shown here and to itself.
    """
    yield from acl_token.show(agent.order("/v1/acl/bootstrap"))


command.add_command(acl_policy.group)
command.add_command(acl_token.group)
