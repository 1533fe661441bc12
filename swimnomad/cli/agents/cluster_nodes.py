"""The `swimnomad cluster` commands that inject and undo faults, and that show logs."""

import functools
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from typing import Any, Literal
lazy import time

import click

from swimnomad.base.prose import abbreviated
from swimnomad.cli.agents.cluster_targets import partition_sides, select_nodes
from swimnomad.cli.common.attaching import attach_options, attached
from swimnomad.cli.common.options import option
from swimnomad.errors import ClusterRefusal, OperationError, SwimnomadError, UsageError, error_text
lazy from swimnomad.cli.common.interrupts import endings_as_interrupts
lazy from swimnomad.cli.common.output import echo_line
lazy from swimnomad.cli.operate.fault_text import effects_of, hosts_of
lazy from swimnomad.clusters.baseline import compare_with_baseline
lazy from swimnomad.clusters.cluster import RunningCluster
lazy from swimnomad.clusters.places.local.base import LocalPlace
lazy from swimnomad.clusters.places.place import AttachOptions
lazy from swimnomad.live.cluster import registry
lazy from swimnomad.live.cluster.stored import StoredCluster
lazy from swimnomad.live.logs.log_tail import LogReader
lazy from swimnomad.live.runtime.open_files import allow_open_files

LINES = 20
FOLLOW_INTERVAL = 0.1
ADDED_MAX = 10_000
LISTED_MAX = 20
"""Number of nodes or faults beyond which they do not get a line each."""

base_option = option(
    "--base",
    metavar="IP",
    help="Address of the cluster's first agent. Required if several clusters are running.",
)
_names = click.argument("names", metavar="NAME...", nargs=-1, required=True)


_Command = Callable[..., Any]


def cluster_options(
    use: Literal["change", "read"], *added: str, shared: tuple[str, ...] = ()
) -> Callable[[_Command], _Command]:
    """Add `--base` and `--attach` to a command, which receives a `RunningCluster`.

    The other arguments are those of `attach_options`.
    """

    def decorate(command: _Command) -> _Command:
        @functools.wraps(command)
        def run(*, base: str | None, attach: AttachOptions | None, **given: object) -> object:
            if attach is not None and base is not None:
                raise click.UsageError("--base cannot be combined with --attach")
            options = attach or AttachOptions(f"local:{base or ''}")
            with endings_as_interrupts(), attached(options, use) as cluster:
                return command(cluster=cluster, **given)

        names = ("program", "allow_commands", "key_file", *added)
        return base_option(attach_options(*names, shared=shared)(run))

    return decorate


@click.command("restart")
@_names
@cluster_options("change")
def restart(*, names: Sequence[str], cluster: RunningCluster) -> None:
    """Restart agents. One that is running or paused is killed first.

    NAME is as for `cluster kill`. Each agent keeps its name, address, data and flags. The command
    waits until the agents respond.
    """
    chosen, nodes = select_nodes(cluster, names), cluster.roster.nodes
    alive = [name for name in chosen if nodes[name].condition != "stopped"]
    cluster.faults.announce_sidecars(alive)
    _signal(cluster, alive, cluster.faults.kill, "Killed")
    _start(cluster, chosen, "Started")


@click.command("add")
@option(
    "-n",
    "--nodes",
    type=click.IntRange(0, ADDED_MAX),
    metavar="N",
    help="Number of servers to add. [default: 1, or 0 with --clients]",
)
@option(
    "--clients",
    type=click.IntRange(0, ADDED_MAX),
    default=0,
    metavar="N",
    help="Number of client nodes to add.",
)
@base_option
def add(*, nodes: int | None, clients: int, base: str | None) -> None:
    """Add servers or client nodes to a running local cluster.

    They get the next names and addresses, and the settings of `cluster up`. They stay until
    `cluster down`. To grow a Compose project, use `docker compose up --scale`.
    """
    servers = int(not clients) if nodes is None else nodes
    if not servers + clients:
        raise click.UsageError("--nodes or --clients must be at least 1")
    with endings_as_interrupts(), _local(base, "change") as cluster, _refusals():
        assert isinstance(cluster.place, LocalPlace)
        names = cluster.run(functools.partial(cluster.place.add_numbered, servers, clients))
        _start(cluster, names, "Added")
        if any(cluster.faults.ledger.read().links.values()):
            click.echo("note: new nodes are on neither side of an existing partition", err=True)


@click.command("kill")
@_names
@cluster_options("change")
def kill(*, names: Sequence[str], cluster: RunningCluster) -> None:
    """Kill agents to simulate a crash (SIGKILL).

    NAME is an agent, `leader`, `follower`, a glob, or a random pick such as "random 30%". The other
    agents have to detect the failure. Use `cluster restart` to bring a killed agent back.
    """
    chosen = select_nodes(cluster, names, stopped="already stopped")
    cluster.faults.announce_sidecars(chosen)
    _signal(cluster, chosen, cluster.faults.kill, "Killed")


@click.command("pause")
@_names
@cluster_options("change")
def pause(*, names: Sequence[str], cluster: RunningCluster) -> None:
    """Pause agents so that they stop responding (SIGSTOP)."""
    chosen = select_nodes(cluster, names, stopped="stopped", paused="already paused")
    _signal(cluster, chosen, cluster.faults.pause, "Paused")


@click.command("resume")
@_names
@cluster_options("change")
def resume(*, names: Sequence[str], cluster: RunningCluster) -> None:
    """Resume paused agents (SIGCONT)."""
    chosen = select_nodes(cluster, names, stopped="stopped", running="not paused")
    _signal(cluster, chosen, cluster.faults.resume, "Resumed")


@click.command("partition")
@_names
@cluster_options("change")
def partition(*, names: Sequence[str], cluster: RunningCluster) -> None:
    """Partition agents from all others, until `cluster heal`.

    NAME is as for `cluster kill`. On a simulated cluster, `outside` stands for all real programs
    that have joined it. You can still reach the HTTP API of every agent.
    """
    side, others = partition_sides(cluster, names)

    async def inject() -> None:
        await cluster.survey.examine()
        await cluster.faults.partition(side, others)

    cluster.run(inject)
    click.echo(f"Partitioned {abbreviated(side)} from {abbreviated(others)}")


@click.command("heal")
@cluster_options("change")
def heal(*, cluster: RunningCluster) -> None:
    """Undo all faults: remove link faults, resume agents, and restart killed ones.

    This also cleans up after a run with --attach that was killed, or that had --keep-faults. It
    then waits until the cluster is as it was before that run, and fails if a difference remains.
    """
    if cluster.selected:
        raise click.UsageError("heal undoes the faults of all datacenters; omit --datacenter")

    async def undo() -> list[str]:
        await cluster.survey.examine()
        faults = await fault_lines(cluster)
        await cluster.faults.restore(is_thorough=True)
        return faults

    faults = cluster.run(undo)
    echo_faults("Undone", faults)
    if not faults:
        click.echo("No faults to undo")
    for name, node in cluster.roster.nodes.items():
        if node.condition != "running":
            click.echo(f"Left {name} {node.condition}, since no swimnomad command did that")
    cluster.comparison = cluster.run(functools.partial(compare_with_baseline, cluster.faults.place))
    if cluster.comparison and cluster.comparison.is_same:
        echo_line(f"Found {cluster.comparison.text}")


def echo_faults(label: str, faults: Sequence[str]) -> None:
    """Print a line for each fault, or one line for many."""
    for line in faults if len(faults) <= LISTED_MAX else [abbreviated(faults)]:
        echo_line(f"{label}: {line}")


async def fault_lines(cluster: RunningCluster) -> list[str]:
    """Describe all active faults, including those of `faults set`."""
    if cluster.is_read_only:
        return []
    return cluster.faults.describe() + [
        f"fault {key} of {name}: {effects_of(fault)}, on links to {hosts_of(fault)}"
        for name, faults in (await cluster.faults.unrecorded()).items()
        for key, fault in faults.items()
    ]


@contextmanager
def _local(base: str | None, use: Literal["change", "read"]) -> Iterator[RunningCluster]:
    with attached(AttachOptions(f"local:{base or ''}"), use) as cluster:
        assert cluster is not None
        yield cluster


def _start(cluster: RunningCluster, names: Sequence[str], done: str) -> None:
    with _refusals():
        cluster.faults.place.check_startable(names)
        cluster.run(cluster.survey.examine)  # This finds out how to tell that an agent is ready.
        with _reporting(cluster, names, done):
            cluster.run(functools.partial(cluster.faults.start, *names))


def _signal(
    cluster: RunningCluster,
    names: Sequence[str],
    action: Callable[[str], Awaitable[None]],
    done: str,
) -> None:
    async def act_on_each() -> None:
        for name in names:
            await action(name)

    with _reporting(cluster, names, done), cluster.faults.place.simultaneously():
        cluster.run(act_on_each)


@contextmanager
def _reporting(cluster: RunningCluster, names: Sequence[str], done: str) -> Iterator[None]:
    """List the agents after the block. If it fails, list only those that it has changed."""
    nodes, changed = cluster.roster.nodes, list[str]()
    before = {name: nodes[name].condition for name in names}
    try:
        yield
        changed = list(names)
    except SwimnomadError:
        with suppress(SwimnomadError):
            cluster.run(cluster.place.refresh)
            changed = [name for name in names if nodes[name].condition != before[name]]
        raise
    finally:
        if len(changed) > LISTED_MAX:
            click.echo(f"{done} {len(changed):,} agents: {abbreviated(changed)}")
        else:
            for name in changed:
                click.echo(f"{done} {name} ({cluster.faults.place.describe_process(nodes[name])})")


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
    cluster = registry.find(base)
    chosen = list(dict.fromkeys(names or cluster.nodes))
    if not cluster.nodes.keys() >= set(chosen):  # Plain names also work if the simulator is gone.
        with _local(base, "read") as running:
            chosen = select_nodes(running, names)
    allow_open_files(len(chosen))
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


COMMANDS = (add, restart, kill, pause, resume, partition, heal, logs)


def _open_log(cluster: StoredCluster, name: str, lines: int) -> LogReader:
    path = cluster.log_path(name)
    try:
        return LogReader(path, lines)
    except OSError as error:
        raise ClusterRefusal(f"cannot read {path}: {error_text(error)}") from None


def _echo_logs(readers: dict[str, LogReader]) -> None:
    for prefix, reader in readers.items():
        for line in reader.new_lines():
            click.echo(prefix + line)


def _follow(cluster: StoredCluster, readers: dict[str, LogReader]) -> None:
    """Print new log lines until the cluster is stopped."""
    while cluster.is_remembered():
        time.sleep(FOLLOW_INTERVAL)
        _echo_logs(readers)


@contextmanager
def _refusals() -> Iterator[None]:
    """Convert errors to `ClusterRefusal`, so they are not reported as misuse or partial changes."""
    try:
        yield
    except (OperationError, UsageError) as error:
        raise ClusterRefusal(str(error)) from None
