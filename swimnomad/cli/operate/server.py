"""`swimnomad server`: the gossip commands under the names that Nomad uses."""

import click

from swimnomad.cli.operate import force_leave, join, members


@click.group("server", commands=[members.command, join.command, force_leave.command])
def command() -> None:
    """Run members, join or force-leave, as in `nomad server`."""
