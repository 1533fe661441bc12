"""`swimnomad cluster start`, `kill`, `pause`, `resume` and `logs`: single agents of a cluster."""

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
"""Seconds that a started client may take until the servers call it ready."""

base_option = option(
    "--base",
    metavar="IP",
    help="Address of the cluster's first agent, if several clusters are up.",
)
NO_REASONS: Mapping[Condition, str] = {}
_names = click.argument("names", metavar="NAME...", nargs=-1, required=True)


@click.command("start")
@_names
@base_option
def start(*, names: Sequence[str], base: str | None) -> None:
    """Start agents that were killed or have stopped.

    Each has its name, address, data and flags as before. Returns when they answer.
    """
    import trio

    cluster, chosen = _choose(
        base, names, {"running": "running already", "paused": "paused: resume it"}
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
    """Kill agents, as a crash would (SIGKILL).

    The others notice by themselves. `start` brings them back.
    """
    import trio

    cluster, chosen = _choose(base, names, {"stopped": "stopped already"})
    for name in chosen:
        pid = cluster.pid(name)
        trio.run(cluster.kill, name)
        click.echo(f"Killed {name} (process {pid})")


@click.command("pause")
@_names
@base_option
def pause(*, names: Sequence[str], base: str | None) -> None:
    """Freeze agents: they answer nobody (SIGSTOP)."""
    cluster, chosen = _choose(base, names, {"stopped": "stopped", "paused": "paused already"})
    for name in chosen:
        cluster.pause(name)
        click.echo(f"Paused {name} (process {cluster.pid(name)})")


@click.command("resume")
@_names
@base_option
def resume(*, names: Sequence[str], base: str | None) -> None:
    """Let paused agents go on (SIGCONT)."""
    cluster, chosen = _choose(base, names, {"stopped": "stopped", "running": "not paused"})
    for name in chosen:
        cluster.resume(name)
        click.echo(f"Resumed {name} (process {cluster.pid(name)})")


@click.command("logs")
@click.argument("names", metavar="[NAME...]", nargs=-1)
@option("-f", "--follow", is_flag=True, help="Go on with new lines until Ctrl-C.")
@option(
    "-n",
    "--lines",
    type=click.IntRange(min=0),
    default=LINES,
    show_default=True,
    metavar="N",
    help="How many of the last lines to show.",
)
@base_option
def logs(*, names: Sequence[str], follow: bool, lines: int, base: str | None) -> None:
    """Show the end of agents' logs; without a name those of all.

    Also of agents that have stopped: the last lines say why.
    """
    cluster, chosen = _choose(base, names)
    chosen = chosen or list(cluster.nodes)
    width = max(map(len, chosen))
    with ExitStack() as stack, suppress(KeyboardInterrupt):  # Ctrl-C is how following ends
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
        with suppress(OperationError):  # without a leader nobody can register it now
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
    """Print what comes until the cluster is taken down."""
    import time

    while cluster.is_remembered():
        time.sleep(FOLLOW_INTERVAL)
        _echo_logs(readers)


def _choose(
    base: str | None, names: Sequence[str], reasons: Mapping[Condition, str] = NO_REASONS
) -> tuple[LocalCluster, list[str]]:
    """The cluster, and the nodes that are named, each once; `s3.global` is s3.

    Raises:
        click.UsageError: The cluster has no such node.
        ClusterRefusal: One is in a condition that has a reason against it; none was touched.
    """
    from swimnomad.base.suggestions import did_you_mean
    from swimnomad.live.cluster import registry as clusters

    cluster = clusters.find(base)
    chosen = list(dict.fromkeys(name.removesuffix(".global") for name in names))
    for name in chosen:
        if name not in cluster.nodes:
            hint = did_you_mean(name, cluster.nodes) or f": there are {', '.join(cluster.nodes)}"
            raise click.UsageError(f"no agent is called {name!r}{hint}")
    conditions = {name: cluster.condition(name) for name in chosen}
    wrong = [f"{name} is {reasons[one]}" for name, one in conditions.items() if one in reasons]
    if wrong:
        raise clusters.ClusterRefusal(", ".join(wrong))
    return cluster, chosen


@contextmanager
def _refusals() -> Iterator[None]:
    """Report failures without a word on the command line or on what may have happened."""
    from swimnomad.errors import OperationError, UsageError
    from swimnomad.live.cluster.registry import ClusterRefusal

    try:
        yield
    except (OperationError, UsageError) as error:
        raise ClusterRefusal(str(error)) from None
