"""The root command: a table of subcommands whose modules are imported when they are called."""

from __future__ import annotations

import importlib
from collections.abc import Mapping
from typing import TYPE_CHECKING

import click

from swimnomad import __version__

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem

SECTIONS: Mapping[str, Mapping[str, str]] = {
    "simulate": {
        "run": "Run a scenario file and judge it by its checks.",
        "scenarios": "List, show and copy the scenarios that come along.",
        "lab": "Inject faults in the browser and watch the cluster react.",
        "sweep": "Run a scenario with many settings and see what each does.",
        "tune": "Find the best gossip settings for a network.",
        "compare": "Run one scenario on several backends side by side.",
        "explore": "Search for a schedule of faults that breaks a promise.",
        "measure": "Describe a real network, for scenarios and for settings.",
        "record": "Record what a running cluster goes through.",
        "report": "Make a page that shows a run from its record.",
        "replay": "Replay a node from a journal and compare what it does.",
        "demo": "Watch five agents notice a crash, a leave and a return.",
    },
    "agents": {
        "agent": "Run one agent until it is told to stop.",
        "cluster": "Start, show and stop a cluster of agents on this machine.",
        "keygen": "Print a new gossip encryption key.",
        "tls": "Make an authority and certificates for TLS.",
    },
    "operate": {
        "members": "List the members an agent knows.",
        "join": "Make an agent join others.",
        "force-leave": "Move a failed member to left.",
        "server": "Run members, join or force-leave, as in `nomad server`.",
        "leave": "Make an agent leave its cluster and stop.",
        "rtt": "Estimate round-trip times between members.",
        "event": "Send a user event to all members.",
        "query": "Ask all members something and show who replies.",
        "info": "Show an agent's statistics.",
        "health": "Ask an agent whether it is healthy.",
        "monitor": "Show the log of an agent as it is written.",
        "servers": "Show or replace a client agent's list of servers.",
        "faults": "List, set and clear the link faults of an agent.",
        "nodes": "List the client nodes of a region.",
        "node": "Show one client node; `node status` lists all.",
        "operator": "See to the servers of a region: Raft, autopilot and backups.",
        "acl": "Keep ACL policies and tokens.",
        "keyring": "Change the gossip encryption keys of a running cluster.",
    },
}
"""The commands of each subpackage, each with its summary. `force-leave` is the click command
`command` in `operate/force_leave.py`. Summaries are kept here so that `--help` imports nothing."""
HEADINGS = {
    "simulate": "Simulate and analyze",
    "agents": "Run agents",
    "operate": "Operate a cluster",
}

CONTEXT = {"help_option_names": ["-h", "--help"], "max_content_width": 100}

LINES = {name: line for section in SECTIONS.values() for name, line in section.items()}


class LazyGroup(click.Group):
    """A group that knows its commands by name and imports one only when it is called."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Every command, in the order of the table."""
        return list(LINES)

    def get_command(self, ctx: click.Context, name: str) -> click.Command | None:
        """Import the module of one command; None if there is no such command."""
        if name not in LINES:
            return None
        package = next(package for package, commands in SECTIONS.items() if name in commands)
        module = importlib.import_module(f"swimnomad.cli.{package}.{name.replace('-', '_')}")
        command: click.Command = module.command
        return command

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        """Commands that begin so, and options of this one; imports no command, as Click would."""
        from click.shell_completion import CompletionItem

        found = [
            CompletionItem(name, help=line)
            for name, line in LINES.items()
            if name.startswith(incomplete)
        ]
        return [*found, *click.Command.shell_complete(self, ctx, incomplete)]

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the table of commands from the lines above."""
        width = max(map(len, LINES))
        for package, commands in SECTIONS.items():
            with formatter.section(HEADINGS[package]):
                formatter.write_dl([(name.ljust(width), line) for name, line in commands.items()])


@click.group(cls=LazyGroup, context_settings=CONTEXT)
@click.version_option(__version__, "--version", "-version", message="swimnomad %(version)s")
def root() -> None:
    """Clusters of Nomad-shaped agents that gossip for real.

    Exit status: 0 done, 1 failed or unknown (the message says which), 2 bad usage.
    """
