"""`swimnomad operator`: commands for the operator of a region's servers."""

from __future__ import annotations

import click

from swimnomad.cli.operate import operator_autopilot, operator_raft, operator_snapshot


@click.group("operator")
def command() -> None:
    """See to the servers of a region: Raft, autopilot and backups.

    Any agent of the region may be asked; the leader answers.
    """


command.add_command(operator_raft.group)
command.add_command(operator_autopilot.group)
command.add_command(operator_snapshot.group)
