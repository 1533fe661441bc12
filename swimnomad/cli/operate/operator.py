"""`swimnomad operator`: manage Raft, autopilot and snapshots."""

import click

from swimnomad.cli.operate import operator_autopilot, operator_raft, operator_rpc, operator_snapshot


@click.group("operator")
def command() -> None:
    """Manage Raft, autopilot and snapshots.

    You can address any agent in the region; requests are forwarded to the leader.
    """


command.add_command(operator_raft.group)
command.add_command(operator_autopilot.group)
command.add_command(operator_snapshot.group)
command.add_command(operator_rpc.command)
