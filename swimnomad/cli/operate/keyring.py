"""`swimnomad keyring`: manage the gossip encryption keys of a running cluster."""

import re

import click

from swimnomad.cli.common.failures import ReadFailed
from swimnomad.cli.common.options import agent_options
from swimnomad.errors import KeyringError, OperationError
lazy from swimnomad.cli.common.client import AgentAnswer, AgentClient, Answers
lazy from swimnomad.cli.common.output import echo_line, echo_table
lazy from swimnomad.nomad.api.answers import Keys
lazy from swimnomad.protocol.gossip_keys import decode_key

PATH = "/v1/agent/keyring"
ALL_FAILED = re.compile(r"\b(\d+)/\1 nodes reported failure")
"""Pattern for an operation that failed on every member, leaving all keyrings unchanged."""
LIKELY_CAUSES = {
    "list": "is gossip encryption enabled? Agents started without --encrypt have no keyring",
    "install": "is gossip encryption enabled? Agents started without --encrypt have no keyring",
    "use": "a key must be installed before it is used",
    "remove": "the primary key cannot be removed",
}
"""The most likely cause when an operation fails on every member, since agents give no reason."""


@click.group("keyring")
def command() -> None:
    """Manage the gossip encryption keys of a running cluster.

    To rotate keys, install the new key, use it, then remove the old one. Each step applies to all
    members in all regions and must succeed before the next, because a member cannot decrypt
    messages without the key.
    """


@command.command("list")
@agent_options
def list_keys(*, agent: AgentClient) -> Answers:
    """List the keys and how many members have each."""
    try:
        answer = agent.get(f"{PATH}/list")
    except ReadFailed as error:
        if ALL_FAILED.search(str(error)):
            raise ReadFailed(f"{error}: {LIKELY_CAUSES['list']}") from None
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
    """Install KEY on all members without using it for encryption yet."""
    yield _change(agent, "install", key)
    click.echo("Installed the key on all members")


@command.command("use")
@click.argument("key")
@agent_options
def use(*, agent: AgentClient, key: str) -> Answers:
    """Make KEY the primary key on all members. It must already be installed."""
    yield _change(agent, "use", key)
    click.echo("All members now use the key for encryption")


@command.command("remove")
@click.argument("key")
@agent_options
def remove(*, agent: AgentClient, key: str) -> Answers:
    """Remove KEY from all members. The primary key cannot be removed."""
    yield _change(agent, "remove", key)
    click.echo("Removed the key from all members")


def _change(agent: AgentClient, operation: str, key: str) -> AgentAnswer:
    try:
        decode_key(key)
    except KeyringError:
        expected = "expected 16, 24 or 32 bytes in base64, as printed by `swimnomad keygen`"
        raise click.UsageError(f"KEY is not a valid gossip key: {expected}") from None
    try:
        return agent.write(f"{PATH}/{operation}", body={"Key": key})
    except OperationError as error:
        if ALL_FAILED.search(str(error)):
            text = f"{error}: {LIKELY_CAUSES[operation]}"
            raise OperationError(text, may_have_happened=False) from None
        raise
