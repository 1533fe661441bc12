"""`swimnomad keyring`: gossip keys of a running cluster."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import click

from swimnomad.cli.common.options import agent_options

if TYPE_CHECKING:
    from swimnomad.cli.common.client import AgentAnswer, AgentClient, Answers

PATH = "/v1/agent/keyring"
NOBODY = re.compile(r"\b(\d+)/\1 nodes reported failure")
"""All members refused: nothing has changed. With any other failure some may have obeyed."""
WHY_NOBODY = {
    "list": "is gossip encrypted? Without --encrypt agents have no keys",
    "install": "is gossip encrypted? Without --encrypt agents take no keys",
    "use": "a key must be installed before it is used",
    "remove": "a key that is in use cannot be removed",
}
"""What to look at first then: agents give no reason."""


@click.group("keyring")
def command() -> None:
    """Change the gossip encryption keys of a running cluster.

    A new key is installed, then used, then the old one is removed. Each step reaches all members of
    all regions, and must have succeeded before the next: who lacks a key cannot read what others
    send with it.
    """


@command.command("list")
@agent_options
def list_keys(*, agent: AgentClient) -> Answers:
    """List the keys and how many members have each."""
    from swimnomad.cli.common.failures import QuestionFailed
    from swimnomad.cli.common.output import echo_line, echo_table
    from swimnomad.nomad.api.answers import Keys

    try:
        answer = agent.ask(f"{PATH}/list")
    except QuestionFailed as error:
        if NOBODY.search(str(error)):
            raise QuestionFailed(f"{error}: {WHY_NOBODY['list']}") from None
        raise
    yield answer
    found = answer.read(Keys)
    rows = [(key, f"{count}/{found.num_nodes}") for key, count in sorted(found.keys.items())]
    echo_table(("Key", "Members"), rows)
    for node, message in sorted(found.messages.items()):
        echo_line(f"{node}: {message}")


@command.command("install")
@click.argument("key")
@agent_options
def install(*, agent: AgentClient, key: str) -> Answers:
    """Give KEY to all members; nobody encrypts with it yet."""
    yield _change(agent, "install", key)
    click.echo("All members have the key")


@command.command("use")
@click.argument("key")
@agent_options
def use(*, agent: AgentClient, key: str) -> Answers:
    """Have all members encrypt with KEY, which they must have."""
    yield _change(agent, "use", key)
    click.echo("All members encrypt with the key")


@command.command("remove")
@click.argument("key")
@agent_options
def remove(*, agent: AgentClient, key: str) -> Answers:
    """Have all members forget KEY, which nobody may encrypt with."""
    yield _change(agent, "remove", key)
    click.echo("No member has the key any more")


def _change(agent: AgentClient, operation: str, key: str) -> AgentAnswer:
    from swimnomad.errors import KeyringError, OperationError
    from swimnomad.nomad.config.gossip_keys import decode_key

    try:
        decode_key(key)
    except KeyringError:
        allowed = "allowed is base64 of 16, 24 or 32 bytes, as `swimnomad keygen` prints it"
        raise click.UsageError(f"KEY is no gossip key: {allowed}") from None
    try:
        return agent.order(f"{PATH}/{operation}", body={"Key": key})
    except OperationError as error:
        if NOBODY.search(str(error)):
            text = f"{error}: {WHY_NOBODY[operation]}"
            raise OperationError(text, may_have_happened=False) from None
        raise
