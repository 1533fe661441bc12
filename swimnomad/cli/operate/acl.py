"""`swimnomad acl`: manage the ACL policies and tokens of a region."""

import click

from swimnomad.cli.common.options import agent_options
from swimnomad.cli.operate import acl_policy, acl_token
lazy from swimnomad.cli.common.client import AgentClient, Answers


@click.group("acl")
def command() -> None:
    """Manage ACL policies and tokens.

    With `acl { enabled = true }`, an agent serves a request only if its token permits it. Pass a
    token with `--token` or NOMAD_TOKEN. Requests without a token use the policy named `anonymous`,
    if it exists.
    """


@command.command("bootstrap")
@agent_options
def bootstrap(*, agent: AgentClient) -> Answers:
    """Create the initial management token.

    This works only once. The token has every permission, so store its secret ID safely.
    """
    yield from acl_token.show(agent.write("/v1/acl/bootstrap"))


command.add_command(acl_policy.group)
command.add_command(acl_token.group)
