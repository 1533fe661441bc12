"""`swimnomad cluster`: manage a cluster of real or simulated agents on this machine."""

from collections import Counter
from pathlib import Path
from typing import Any
lazy from collections.abc import Mapping, Sequence

import click
from click.core import ParameterSource
lazy import httpx
lazy import trio
lazy from rich.text import Text

from swimnomad.base.platforms import require_unix
from swimnomad.cli.agents import cluster_nodes
from swimnomad.cli.agents.cluster_nodes import (
    base_option,
    cluster_options,
    echo_faults,
    fault_lines,
)
from swimnomad.cli.common.failures import OPERATION_FAILED
from swimnomad.cli.common.options import (
    json_option,
    option,
    option_reader,
    positive_seconds,
    print_answers,
)
from swimnomad.errors import ClusterRefusal, OperationError, UsageError
lazy from swimnomad.cli.agents.cluster_flags import SHORTHANDS_WITH_DEFAULT, UpFlags
lazy from swimnomad.cli.agents.cluster_simulated import (
    echo_lag,
    echo_ports,
    echo_simulator,
    warn_of_lag,
)
lazy from swimnomad.cli.agents.cluster_state import address_status, check_safe_to_stop
lazy from swimnomad.cli.common.client import Answers
lazy from swimnomad.cli.common.interrupts import cancelled_by_signals
lazy from swimnomad.cli.common.output import echo_line, echo_table, styled
lazy from swimnomad.clusters.api import open_client
lazy from swimnomad.clusters.attached_node import AttachedNode
lazy from swimnomad.clusters.cluster import RunningCluster, bind
lazy from swimnomad.clusters.places.local.base import LocalPlace, NodeStatus
lazy from swimnomad.clusters.places.local.opening import place_of
lazy from swimnomad.clusters.places.local.simulated import SimulatedPlace
lazy from swimnomad.live.cluster import registry as clusters
lazy from swimnomad.live.cluster.registry import base_of, register, size_of
lazy from swimnomad.live.cluster.spec import ClusterSpec
lazy from swimnomad.live.cluster.state import Role
lazy from swimnomad.live.cluster.stored import StoredCluster
lazy from swimnomad.protocol.swim.config import PROFILES

NODES_MAX = {"live": 250, "sim": 10_000}
ROWS_MAX = 20
"""Rows of a simulated cluster's table beyond which the rest are summarized."""
SERVER_HEADINGS = ("Node", "Process", "State", "HTTP API", "Gossip", "Sees alive")
CONTAINER_HEADINGS = ("Node", "Role", "Container", "State", "Gossip", "Sees alive")
CLIENT_HEADINGS = ("Client", "Process", "State", "HTTP API", "Node status")


@click.group("cluster")
def command() -> None:
    """Manage a local cluster of agents.

    Several clusters can run at once. Use --base to select one by the address of its first agent.
    With --attach, the commands that show status and inject faults act on a Compose project instead.
    `status` also takes the URL of any cluster.
    """
    require_unix("a local cluster")


for subcommand in cluster_nodes.COMMANDS:
    command.add_command(subcommand)


@option_reader
def _check_profile(name: str) -> str:
    if name not in PROFILES:
        raise click.BadParameter(f"expected one of {', '.join(PROFILES)}, got {name!r}")
    return name


@command.command("up")
@click.argument("file", required=False, type=click.Path(path_type=Path, readable=False))
@option(
    "--on",
    type=click.Choice(list(NODES_MAX)),
    default="live",
    show_default=True,
    help="Run up to {live} agent processes, or simulate up to {sim:,} nodes in one.".format(
        **NODES_MAX
    ),
)
@option(
    "--speed",
    type=float,
    metavar="FACTOR",
    help="With --on sim, the simulated seconds per real second, 0.01 to 1000. [default: 1]",
)
@option(
    "-n",
    "--nodes",
    type=click.IntRange(1, NODES_MAX["sim"]),
    default=5,
    show_default=True,
    metavar="N",
    help="Number of servers. More than 64 only gossip, without a leader.",
)
@option(
    "--clients",
    type=click.IntRange(0, NODES_MAX["sim"] - 1),
    default=0,
    show_default=True,
    metavar="N",
    help="Number of client nodes. They use the addresses after those of the servers.",
)
@option(
    "--profile",
    metavar="NAME",
    callback=_check_profile,
    help="Timing profile: lan, wan, local, nomad or paper. [default: the product's, or local]",
)
@option(
    "--product",
    metavar="NAME",
    help="Use the defaults of nomad. With --on sim, also serf, memberlist or consul (clients).",
)
@option(
    "--join",
    multiple=True,
    metavar="IP[:PORT]",
    help="With --on sim, a real member on loopback to join. Can be repeated.",
)
@option(
    "--tag",
    multiple=True,
    metavar="KEY=VALUE",
    help="With --on sim, a tag for all nodes, such as Consul's dc. Can be repeated.",
)
@option(
    "--key-file",
    type=click.Path(path_type=Path, readable=False),
    metavar="FILE",
    help="With --on sim, a file with the gossip key. [default: the key in SWIMNOMAD_GOSSIP_KEY]",
)
@option("--label", metavar="LABEL", help="With --on sim, the cluster label.")
@option(
    "--base",
    default="127.0.0.1",
    show_default=True,
    metavar="IP",
    help="Address of the first agent. The others use consecutive addresses.",
)
@option(
    "--raft-protocol",
    type=click.IntRange(2, 3),
    default=3,
    show_default=True,
    metavar="N",
    help="Raft protocol version, 2 or 3. `operator autopilot health` needs 3.",
)
@option(
    "--allow-faults/--no-allow-faults",
    default=True,
    help="Allow link faults on every agent, as `cluster partition` needs. [default: allow]",
)
@option(
    "--no-acl",
    is_flag=True,
    help="Turn ACLs off, as --serf-rpc does. [default: on but not enforced, for `write` steps]",
)
@option("--serf-rpc", is_flag=True, help="Serve RPC for the `serf` CLI on each server (port 7373).")
@option("--fake-jobs", is_flag=True, help="With --on live, accept jobs without running tasks.")
@option("--detach", is_flag=True, help="Exit once the cluster is ready and leave it running.")
def up(*, detach: bool, **given: Any) -> int:  # noqa: ANN401
    """Start a cluster and wait until it elects a leader.

    Servers are named s1, s2, ... and client nodes c1, c2, ... The command also waits for every
    client node to be ready. Except with Nomad's profile or `cleanup: true`, failed servers remain
    Raft peers until `force-leave`.

    FILE is a scenario file. Its `cluster` and `network` describe and name the nodes, and flags
    replace its values. Its steps do not run.

    With --on sim, the nodes serve the HTTP API on port 4646 and the servers RPC on port 4647. Real
    programs on this machine can join them on port 4648. Products other than Nomad only gossip.

    Without --detach, the cluster runs until you press Ctrl-C. To start a second cluster, choose a
    free address range with --base, such as 127.0.1.1.
    """
    for name in SHORTHANDS_WITH_DEFAULT:
        if click.get_current_context().get_parameter_source(name) is ParameterSource.DEFAULT:
            given[name] = None
    return trio.run(_up, UpFlags(**given).spec(), detach)


@command.command("status")
@option(
    "--safe-to-stop",
    "stopping",
    metavar="NODE",
    help="Only check that the cluster keeps its quorum without NODE, a name or an IP address.",
)
@option(
    "--wait",
    metavar="TIME",
    callback=positive_seconds,
    help="With --safe-to-stop, wait this long for it to become safe.",
)
@option(
    "--link-check",
    metavar="COMMAND",
    help="With --safe-to-stop, a command that succeeds if the server {node} can connect to {host}"
    " and {port}. Required for the leader of Consul.",
)
@cluster_options("read", "trust_members", shared=("wait",))
@json_option
def status(
    *,
    cluster: RunningCluster,
    stopping: str | None,
    wait: float | None,
    link_check: str | None,
    as_json: bool,
) -> None:
    """Show the status of every agent in a cluster.

    Lists each agent's process, state and addresses, the number of members that each server
    considers alive, the status of each client node, the leader and all active faults.

    With --safe-to-stop, every voter is asked, and the exit status is 0 if it is safe to stop the
    node, and 1 if that is unsafe or unknown. Use it to pace a rolling restart.
    """
    if stopping is not None:
        check_safe_to_stop(cluster, stopping, wait or 0.0, link_check, as_json=as_json)
    elif wait is not None or link_check is not None:
        raise click.UsageError(f"{'--wait' if wait else '--link-check'} requires --safe-to-stop")
    elif cluster.place.reads_views:
        print_answers(address_status(cluster), as_json=as_json)
    else:
        print_answers(_process_status(cluster), as_json=as_json)


def _process_status(cluster: RunningCluster) -> Answers:
    """Show the nodes of a place that knows their processes."""

    async def read_status() -> tuple[dict[str, list[str]], list[str], list[str]]:
        survey = cluster.survey
        return await survey.examine(), await survey.leaders(), await fault_lines(cluster)

    seen, leaders, faults = cluster.run(read_status)
    members, raft_problem = cluster.roster.members, cluster.survey.raft_problem
    pools = {
        pool: [name for name in members if members[name].pool == pool] for pool in cluster.pools
    }
    common: dict[str, object] = {"leaders": leaders, "faults": faults}
    if len(pools) > 1:
        common["datacenters"] = pools
    if raft_problem:
        common["raft_problem"] = raft_problem
    simulator = None
    if isinstance(place := cluster.place, LocalPlace):
        nodes = cluster.run(place.status)
        location = {"base": base_of(place.stored), "directory": str(place.stored.directory)}
        if isinstance(place, SimulatedPlace):
            simulator = place.read_status()
            common |= {"simulated_time": simulator.time, "outside": simulator.outside}
            common |= {"crashes": simulator.crashes, "shed_requests": simulator.shed_requests}
        yield {**location, "nodes": [_node_json(node) for node in nodes], **common}
        if simulator is not None:
            echo_lag(simulator)
        _echo_nodes(nodes, is_brief=simulator is not None)
    else:
        rows = [_container_json(node, seen) for node in cluster.roster.nodes.values()]
        yield {"project": cluster.place.target, "nodes": rows, **common}
        cells = [["-" if cell is None else str(cell) for cell in row.values()] for row in rows]
        echo_table(CONTAINER_HEADINGS, cells)
    click.echo()
    for node in cluster.roster.members.values():
        if node.problem and node.condition == "running":
            echo_line(f"Cannot read the member list of {node.name}: {node.problem}")
    if raft_problem:
        echo_line(f"Note: {raft_problem}")
    no_leader = "unknown" if raft_problem else "none"
    if len(pools) > 1:
        for pool, names in pools.items():
            leader = next((name for name in leaders if name in names), no_leader)
            echo_line(f"Leader of {pool} ({', '.join(names)}): {leader}")
    elif any(node.is_server for node in members.values()):
        echo_line(f"Leader: {', '.join(leaders) or no_leader}")
    echo_faults("Fault", faults)
    if not faults:
        click.echo("Faults: none")
    if simulator is not None:
        echo_simulator(simulator)


@command.command("down")
@base_option
def down(*, base: str | None) -> None:
    """Stop every agent in a cluster.

    Agents stop without leaving, and are killed if they take more than 5 s. Simulated nodes first
    leave the pool of their outside members. Logs and data are kept until another cluster starts.
    """
    cluster = clusters.find(base)
    trio.run(cluster.down)
    _echo_down(cluster)


async def _up(spec: ClusterSpec, detach: bool) -> int:
    cluster: StoredCluster | None = None
    async with cancelled_by_signals() as interruption, open_client() as (client, nursery):
        place = await _start_place(spec, client, nursery)
        cluster = place.stored
        _echo_nodes(await place.status(), is_brief=spec.speed is not None)
        click.echo(f"{'Logs' if spec.speed else 'Logs and data'}: {cluster.directory / 'nodes'}")
        click.echo("Open an agent's HTTP address in a browser to see its view of the cluster")
        if isinstance(place, SimulatedPlace):
            echo_ports(place)
        if detach:
            click.echo(f"Run `swimnomad cluster down --base {spec.base}` to stop the cluster")
        else:
            click.echo("Press Ctrl-C to stop the cluster")
            if isinstance(place, SimulatedPlace):
                await warn_of_lag(place)
            await cluster.wait_until_forgotten()
    if not interruption.cancelled_caught:
        if not detach:
            click.echo("The cluster was stopped by another command")
        return 0
    if cluster is None:
        click.echo("swimnomad cluster up: interrupted; nothing is left running", err=True)
        return OPERATION_FAILED
    await cluster.down()
    _echo_down(cluster)
    return 0


async def _start_place(
    spec: ClusterSpec, client: httpx.AsyncClient, nursery: trio.Nursery
) -> LocalPlace:
    try:
        place = place_of(register(spec))
        bind(place, client, nursery)
        await place.up()
    except (OperationError, UsageError) as error:
        # This is neither a usage error nor an unknown outcome: nothing is left running.
        raise ClusterRefusal(str(error)) from None
    return place


def _echo_down(cluster: StoredCluster) -> None:
    click.echo(f"Stopped {size_of(cluster)}")


def _echo_nodes(nodes: Sequence[NodeStatus], *, is_brief: bool) -> None:
    def echo(headings: Sequence[str], group: Sequence[NodeStatus]) -> None:
        shown = _representatives(group) if is_brief else group
        echo_table(headings, [(*_process_cells(node), *role_cells(node)) for node in shown])
        if len(shown) < len(group):
            counts = Counter(map(_state_text, group))
            states = "; ".join(f"{count:,} {state}" for state, count in counts.most_common())
            click.echo(f"{len(shown)} of {len(group):,} shown ({states}); `status --json` has all")

    def role_cells(node: NodeStatus) -> tuple[str | Text, ...]:
        if node.role is Role.CLIENT:
            return (styled(node.registered or "-"),)
        return str(node.place.serf), "-" if node.alive_seen is None else str(node.alive_seen)

    echo(SERVER_HEADINGS, [node for node in nodes if node.role is Role.SERVER])
    if clients := [node for node in nodes if node.role is Role.CLIENT]:
        click.echo()
        echo(CLIENT_HEADINGS, clients)


def _representatives(nodes: Sequence[NodeStatus]) -> Sequence[NodeStatus]:
    """Return all nodes if they are few, or else the first three in each state."""
    if len(nodes) <= ROWS_MAX:
        return nodes
    groups: dict[object, list[NodeStatus]] = {}
    for node in nodes:
        groups.setdefault((_state_text(node), node.alive_seen), []).append(node)
    return [node for group in groups.values() for node in group[:3]][:ROWS_MAX]


def _state_text(node: NodeStatus) -> str:
    return f"{node.condition} and {node.registered}" if node.registered else node.condition


def _process_cells(node: NodeStatus) -> tuple[str | Text, ...]:
    styles = {"running": "green", "paused": "yellow", "stopped": "bold red"}
    return (
        node.name,
        "-" if node.pid is None else str(node.pid),
        Text(node.condition, style=styles[node.condition]),
        f"http://{node.place.http}",
    )


def _node_json(node: NodeStatus) -> dict[str, object]:
    return {
        "name": node.name,
        "role": node.role.value,
        "pid": node.pid,
        "state": node.condition,
        "http": f"http://{node.place.http}",
        "gossip": str(node.place.serf) if node.role is Role.SERVER else None,
        "alive_seen": node.alive_seen,
        "node_status": node.registered,
    }


def _container_json(node: AttachedNode, seen: Mapping[str, Sequence[str]]) -> dict[str, object]:
    return {
        "name": node.name,
        "role": "client" if node.is_client else "server" if node.is_server else "member",
        "container": node.container,
        "state": node.condition,
        "gossip": f"{node.host}:{node.port}" if node.host and not node.is_client else None,
        "alive_seen": len({node.name, *seen[node.name]}) if node.name in seen else None,
    }
