"""`swimnomad cluster start`, `kill`, `pause`, `resume` and `logs`: control individual agents."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from typing import TYPE_CHECKING

import click

from swimnomad.cli.common.options import option

if TYPE_CHECKING:
    from swimnomad.live.cluster.local import Condition, LocalCluster
    from swimnomad.live.logs.log_tail import LogReader

LINES = 20
FOLLOW_INTERVAL = 0.1
REGISTRATION_TIME = 5.0
"""Seconds to wait for the servers to mark a restarted client as ready."""

base_option = option(
    "--base",
    metavar="IP",
    help="Address of the cluster's first agent. Required if several clusters are running.",
)
NO_REASONS: Mapping[Condition, str] = {}
_names = click.argument("names", metavar="NAME...", nargs=-1, required=True)


@click.command("start")
@_names
@base_option
def start(*, names: Sequence[str], base: str | None) -> None:
    """Restart agents that were killed or have stopped.

    Each agent keeps its name, address, data and flags. The command waits until they respond.
    """
    import trio

    cluster, chosen = _choose(
        base, names, {"running": "already running", "paused": "paused; use `cluster resume`"}
    )
    with _refusals():
        cluster.check_free(chosen)
        for name in chosen:
            trio.run(_start, cluster, name)
            click.echo(f"Started {name} (process {cluster.pid(name)})")


@click.command("kill")
@_names
@base_option
def kill(*, names: Sequence[str], base: str | None) -> None:
    """Kill agents to simulate a crash (SIGKILL).

    The other agents have to detect the failure. Use `cluster start` to restart a killed agent.
    """
    import trio

    cluster, chosen = _choose(base, names, {"stopped": "already stopped"})
    for name in chosen:
        pid = cluster.pid(name)
        trio.run(cluster.kill, name)
        click.echo(f"Killed {name} (process {pid})")


@click.command("pause")
@_names
@base_option
def pause(*, names: Sequence[str], base: str | None) -> None:
    """Pause agents so that they stop responding (SIGSTOP)."""
    cluster, chosen = _choose(base, names, {"stopped": "stopped", "paused": "already paused"})
    for name in chosen:
        cluster.pause(name)
        click.echo(f"Paused {name} (process {cluster.pid(name)})")


@click.command("resume")
@_names
@base_option
def resume(*, names: Sequence[str], base: str | None) -> None:
    """Resume paused agents (SIGCONT)."""
    cluster, chosen = _choose(base, names, {"stopped": "stopped", "running": "not paused"})
    for name in chosen:
        cluster.resume(name)
        click.echo(f"Resumed {name} (process {cluster.pid(name)})")


@click.command("logs")
@click.argument("names", metavar="[NAME...]", nargs=-1)
@option("-f", "--follow", is_flag=True, help="Follow the logs until you press Ctrl-C.")
@option(
    "-n",
    "--lines",
    type=click.IntRange(min=0),
    default=LINES,
    show_default=True,
    metavar="N",
    help="Number of lines to show from the end of each log.",
)
@base_option
def logs(*, names: Sequence[str], follow: bool, lines: int, base: str | None) -> None:
    """Show the last lines of the agents' logs.

    Without NAME, shows the logs of all agents, including those that have stopped.
    """
    cluster, chosen = _choose(base, names)
    chosen = chosen or list(cluster.nodes)
    width = max(map(len, chosen))
    with ExitStack() as stack, suppress(KeyboardInterrupt):  # Ctrl-C is the normal end of -f.
        readers = {}
        for name in chosen:
            prefix = f"{name.ljust(width)} | " if len(chosen) > 1 else ""
            readers[prefix] = stack.enter_context(_open_log(cluster, name, lines))
        _echo_logs(readers)
        if follow:
            _follow(cluster, readers)
        for prefix, reader in readers.items():
            for line in reader.last_line():
                click.echo(prefix + line)


COMMANDS = (start, kill, pause, resume, logs)


async def _start(cluster: LocalCluster, name: str) -> None:
    from swimnomad.errors import OperationError
    from swimnomad.live.cluster.state import Role

    await cluster.start(name)
    if cluster.nodes[name].role is Role.CLIENT:
        with suppress(OperationError):  # A client cannot register while there is no leader.
            await cluster.wait_registered(REGISTRATION_TIME, [name])


def _open_log(cluster: LocalCluster, name: str, lines: int) -> LogReader:
    from swimnomad.errors import error_text
    from swimnomad.live.cluster.registry import ClusterRefusal
    from swimnomad.live.logs.log_tail import LogReader

    path = cluster.log_path(name)
    try:
        return LogReader(path, lines)
    except OSError as error:
        raise ClusterRefusal(f"cannot read {path}: {error_text(error)}") from None


def _echo_logs(readers: dict[str, LogReader]) -> None:
    for prefix, reader in readers.items():
        for line in reader.new_lines():
            click.echo(prefix + line)


def _follow(cluster: LocalCluster, readers: dict[str, LogReader]) -> None:
    """Print new log lines until the cluster is stopped."""
    import time

    while cluster.is_remembered():
        time.sleep(FOLLOW_INTERVAL)
        _echo_logs(readers)


def _choose(
    base: str | None, names: Sequence[str], reasons: Mapping[Condition, str] = NO_REASONS
) -> tuple[LocalCluster, list[str]]:
    """Return the cluster and the named nodes without duplicates. `s3.global` means `s3`.

    Raises:
        click.UsageError: The cluster has no such node.
        ClusterRefusal: A node is in one of the states listed in `reasons`.
    """
    from swimnomad.base.suggestions import did_you_mean
    from swimnomad.live.cluster import registry as clusters

    cluster = clusters.find(base)
    chosen = list(dict.fromkeys(name.removesuffix(".global") for name in names))
    for name in chosen:
        if name not in cluster.nodes:
            hint = did_you_mean(name, cluster.nodes) or f"; agents: {', '.join(cluster.nodes)}"
            raise click.UsageError(f"unknown agent {name!r}{hint}")
    conditions = {name: cluster.condition(name) for name in chosen}
    wrong = [f"{name} is {reasons[one]}" for name, one in conditions.items() if one in reasons]
    if wrong:
        raise clusters.ClusterRefusal(", ".join(wrong))
    return cluster, chosen


@contextmanager
def _refusals() -> Iterator[None]:
    """Convert errors to `ClusterRefusal`, so they are not reported as misuse or partial changes."""
    from swimnomad.errors import OperationError, UsageError
    from swimnomad.live.cluster.registry import ClusterRefusal

    try:
        yield
    except (OperationError, UsageError) as error:
        raise ClusterRefusal(str(error)) from None
