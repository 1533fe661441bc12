"""The root command and its table of lazily imported subcommands."""

import importlib
from collections.abc import Mapping

import click
lazy from click.shell_completion import CompletionItem

from swimnomad.base.version import __version__

SECTIONS: Mapping[str, Mapping[str, str]] = {
    "simulate": {
        "run": "Run a scenario and evaluate its checks.",
        "scenarios": "List, show and copy the built-in scenarios.",
        "lab": "Inject faults in the browser and watch the cluster react.",
        "sweep": "Run a scenario with every combination of the given settings.",
        "tune": "Find the smallest change of settings that meets your targets.",
        "compare": "Run a scenario on several backends and compare the results.",
        "explore": "Search random fault schedules for invariant violations.",
        "diagnose": "Find out what is wrong with a cluster, and how to repair it.",
        "probe": "Test every link of a live cluster from this machine.",
        "measure": "Measure the latency and packet loss of a real network.",
        "record": "Record the events of a running cluster.",
        "report": "Generate an HTML report from a recorded run.",
        "replay": "Replay a node from a journal, or decode a packet capture.",
        "demo": "Watch five real agents handle a crash, a leave and a rejoin.",
    },
    "agents": {
        "agent": "Run an agent in the foreground.",
        "cluster": "Manage a local cluster of agents.",
        "keygen": "Generate a gossip encryption key.",
        "tls": "Create a certificate authority and TLS certificates.",
    },
    "operate": {
        "members": "List the members of the gossip pool.",
        "join": "Join an agent to a cluster.",
        "force-leave": "Force a failed member into the left state.",
        "server": "Run members, join or force-leave, as in `nomad server`.",
        "leave": "Gracefully leave the cluster and stop the agent.",
        "rtt": "Estimate round-trip times between members.",
        "event": "Send a user event to all members.",
        "query": "Send a query to all members and show the responses.",
        "info": "Show an agent's statistics.",
        "health": "Check the health of an agent.",
        "monitor": "Stream the logs of an agent.",
        "servers": "Show or replace a client agent's list of servers.",
        "faults": "List, set and clear the link faults of an agent.",
        "nodes": "List the client nodes of a region.",
        "node": "Show one client node; `node status` lists all.",
        "operator": "Manage Raft, autopilot and snapshots.",
        "acl": "Manage ACL policies and tokens.",
        "keyring": "Manage the gossip encryption keys of a running cluster.",
    },
}
"""The commands of each subpackage, each with its summary. `force-leave` is the click command
`command` in `operate/force_leave.py`. Summaries are kept here so that `--help` imports nothing."""
FIRST_COMMANDS = ("demo", "lab", "scenarios", "run", "diagnose")
"""The commands for a newcomer, which `--help` lists first."""
HEADINGS = {
    "simulate": "Simulate and analyze",
    "agents": "Run agents",
    "operate": "Operate a cluster",
}

EXIT_STATUS = "Exit status: 0 on success, 1 on failure or an unknown outcome, 2 for invalid usage."
CONTEXT = {"help_option_names": ["-h", "--help"], "max_content_width": 100, "color": True}
"""Without `color`, Click would delete some escape codes in a pipe, before they can be escaped."""

LINES = {name: line for section in SECTIONS.values() for name, line in section.items()}


class LazyGroup(click.Group):
    """A command group that imports each subcommand on first use."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the command names in the order of `SECTIONS`."""
        return list(LINES)

    def get_command(self, ctx: click.Context, name: str) -> click.Command | None:
        """Import and return the named command, or return None if there is no such command."""
        if name not in LINES:
            return None
        package = next(package for package, commands in SECTIONS.items() if name in commands)
        module = importlib.import_module(f"swimnomad.cli.{package}.{name.replace('-', '_')}")
        command: click.Command = module.command
        return command

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        """Complete command names and root options without importing any command."""
        found = [
            CompletionItem(name, help=line)
            for name, line in LINES.items()
            if name.startswith(incomplete)
        ]
        return [*found, *click.Command.shell_complete(self, ctx, incomplete)]

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the command summaries, grouped by section."""
        width = max(map(len, LINES))
        sections = {"Start here": [name for name in FIRST_COMMANDS if name in LINES]}
        for package, commands in SECTIONS.items():
            sections[HEADINGS[package]] = [one for one in commands if one not in FIRST_COMMANDS]
        for heading, names in sections.items():
            with formatter.section(heading):
                formatter.write_dl([(name.ljust(width), LINES[name]) for name in names])

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the commands before the options."""
        self.format_commands(ctx, formatter)
        click.Command.format_options(self, ctx, formatter)


@click.group(cls=LazyGroup, context_settings=CONTEXT, epilog=EXIT_STATUS)
@click.version_option(__version__, "--version", "-version", message="swimnomad %(version)s")
def root() -> None:
    """A gossip-cluster simulator with the real SWIM protocol."""
