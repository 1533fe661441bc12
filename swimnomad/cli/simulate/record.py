"""`swimnomad record`: record the events of a running cluster."""

from __future__ import annotations

import math
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import TYPE_CHECKING

import click

from swimnomad.base.output_kinds import REAL_RECORD
from swimnomad.base.outputs import Output, check_outputs
from swimnomad.cli.common.addresses import read_serf_address
from swimnomad.cli.common.attaching import attach_options, attached, refuse_with_attach
from swimnomad.cli.common.failures import ReadFailed, writing
from swimnomad.cli.common.options import (
    agent_options,
    check_token,
    option,
    option_reader,
    positive_seconds,
)
from swimnomad.cli.simulate.run_options import refuse_stdout

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    import httpx

    from swimnomad.base.names import Address
    from swimnomad.cli.common.client import AgentClient, Answers
    from swimnomad.clusters.cluster import RunningCluster
    from swimnomad.clusters.observing.discovery import Discovery
    from swimnomad.clusters.observing.source import Snapshot, Source
    from swimnomad.clusters.places.place import AttachOptions
    from swimnomad.tools.report.recorder import Recorder

ANSWER_TIME = 10.0
"""Timeout in seconds for each status request to an agent."""


@option_reader
def _read_place(value: str) -> Address | None:
    """Parse the address of a Serf agent, or return None if it is empty."""
    return read_serf_address(value) if value else None


@click.command("record")
@option(
    "--output",
    "-o",
    "path",
    type=click.Path(path_type=Path, dir_okay=False),
    callback=refuse_stdout,
    metavar="FILE",
    help="File to write the record to. It must not exist. [default: record-DATE-TIME.jsonl]",
)
@option(
    "--serf",
    default="",
    metavar="HOST:PORT",
    callback=_read_place,
    help="Record a Serf cluster, starting from the agent at this RPC address.",
)
@option(
    "--serf-auth",
    default="",
    envvar="SERF_RPC_AUTH",
    metavar="KEY",
    help="Serf RPC auth token (the agents' -rpc-auth). [env: SERF_RPC_AUTH]",
)
@option(
    "--consul-token",
    default="",
    envvar="CONSUL_HTTP_TOKEN",
    metavar="TOKEN",
    callback=check_token,
    help="Consul ACL token, with agent:read and node:read. [env: CONSUL_HTTP_TOKEN]",
)
@option("--alone", is_flag=True, help="Record only the given agent, without discovering others.")
@option(
    "--for", "length", metavar="TIME", callback=positive_seconds, help="Stop after this duration."
)
@attach_options("program", "allow_commands", "key_file", "trust_members")
@agent_options
def command(
    *,
    agent: AgentClient,
    attach: AttachOptions | None,
    path: Path | None,
    serf: Address | None,
    serf_auth: str,
    consul_token: str,
    alone: bool,
    length: float | None,
) -> Answers:
    """Record the events of a running cluster.

    The agent at --address can be swimnomad's, a Nomad server or a Consul agent. The command
    discovers the other agents through it, and connects to each on the same port. The record also
    shows when an agent stops responding, exits or returns. Press Ctrl-C to stop, then run
    `swimnomad report` to generate an HTML report.

    With --attach, and for the cluster of `cluster up`, the record also has the faults that
    `cluster` commands, a run or the lab inject meanwhile.
    """
    from datetime import datetime

    import trio

    from swimnomad.cli.common.output import echo_line
    from swimnomad.clusters.observing.discovery import Discovery
    from swimnomad.tools.report.recorder import Recorder

    if path is None:
        path = Path(f"record-{datetime.now().astimezone():%Y%m%d-%H%M%S}.jsonl")
    check_outputs([], [Output("--output", path, REAL_RECORD)])
    recorder = Recorder(path)
    if attach is not None:
        refuse_with_attach("address", "serf", "serf_auth", "consul_token", "token", "alone")
    with attached(attach, "read") as running, writing(path):
        if running is None:
            discovery = Discovery(recorder, partial(echo_line, err=True), finds_others=not alone)
            first = f"serf at {serf}" if serf else agent.address
            find = partial(_find_source, agent.address, serf, serf_auth, consul_token)
            trio.run(_record, discovery, recorder, agent, find, length or math.inf)
            seconds, names = round(discovery.now, 1), discovery.followed
        else:
            echo_line(f"recording {running.place.title}", err=True)
            seconds = round(trio.run(_record_attached, running, recorder, length or math.inf), 1)
            first, names = running.place.title, list(running.roster.members)
        if recorder.problem is not None:
            raise recorder.problem
    yield {"record": str(path), "seconds": seconds, "agents": names, "first": first}
    agents = "1 agent" if len(names) == 1 else f"{len(names)} agents"
    click.echo(f"recorded {agents} for {seconds:g} s: {path}")
    click.echo(f"to view it: swimnomad report {path} --open")


async def _record(
    discovery: Discovery,
    recorder: Recorder,
    agent: AgentClient,
    find: Callable[[httpx.AsyncClient], Awaitable[tuple[Source, Snapshot]]],
    length: float,
) -> None:
    """Record the agents until a signal arrives or `length` seconds have passed.

    Raises:
        ReadFailed: The first agent is unreachable.
        OSError: The record cannot be written.
    """
    import trio

    from swimnomad.cli.common.interrupts import cancelled_by_signals
    from swimnomad.live.runtime.nurseries import plain_nursery
    from swimnomad.tools.report.recorder import describe_recording

    async with agent.for_many(ANSWER_TIME) as http:
        source, snapshot = await find(http)
        count = sum(member.status == "alive" for member in snapshot.members)
        recorder.start(describe_recording(source.address, count))
        try:
            async with cancelled_by_signals():
                with trio.move_on_after(length):
                    async with plain_nursery() as nursery:
                        nursery.start_soon(discovery.run, source)
                        await _follow_local_faults(source.address, recorder, discovery)
            recorder.stop(discovery.now)
        finally:
            recorder.close()


async def _follow_local_faults(address: str, recorder: Recorder, discovery: Discovery) -> None:
    """If the agent is one of `cluster up`, record the faults that other commands inject."""
    from swimnomad.base.platforms import IS_WINDOWS

    if not IS_WINDOWS:
        from swimnomad.clusters.places.local import LocalPlace
        from swimnomad.live.cluster.registry import find_by_url
        from swimnomad.tools.report.live_clusters import follow_faults

        if cluster := find_by_url(address):
            ledger = LocalPlace(cluster).ledger
            await follow_faults(ledger, recorder, lambda: discovery.now, ".global")


async def _record_attached(running: RunningCluster, recorder: Recorder, length: float) -> float:
    """Record a cluster until a signal arrives or `length` seconds have passed; return the time."""
    import trio

    from swimnomad.cli.common.interrupts import cancelled_by_signals
    from swimnomad.cli.common.output import echo_line
    from swimnomad.tools.report.live_clusters import record_attached

    async with running.bound():
        await running.survey.drop_non_members()
    for name, node in running.roster.members.items():
        if node.problem:
            echo_line(f"cannot follow {name}: {node.problem}", err=True)
    start = trio.current_time()
    async with cancelled_by_signals():
        with trio.move_on_after(length):
            await record_attached(running, recorder)
    return trio.current_time() - start


async def _find_source(
    address: str, serf: Address | None, serf_auth: str, consul_token: str, http: httpx.AsyncClient
) -> tuple[Source, Snapshot]:
    """Identify the product of the first agent; return its source and its current state.

    Raises:
        ReadFailed: The agent is unreachable or refuses the requests.
    """
    from swimnomad.clusters.observing.http_sources import (
        AgentSource,
        ConsulSource,
        NomadSource,
        is_consul,
    )
    from swimnomad.clusters.observing.serf_source import SerfSource
    from swimnomad.clusters.observing.source import Unavailable

    source: Source = AgentSource(http, address) if serf is None else SerfSource(serf, serf_auth)
    try:
        try:
            return source, await source.snapshot()
        except Unavailable as error:
            if error.status != HTTPStatus.NOT_FOUND:
                raise
        source = NomadSource(http, address)
        if await is_consul(http, address):
            source = ConsulSource(http, address)
            http.headers.pop("X-Nomad-Token", None)
            if consul_token:
                http.headers["X-Consul-Token"] = consul_token
        return source, await source.snapshot()
    except Unavailable as error:
        text = f"cannot record {source.address}: {error}"
        if isinstance(source, ConsulSource) and error.status == HTTPStatus.FORBIDDEN:
            text += "; pass a token with agent:read and node:read as --consul-token"
        raise ReadFailed(text) from None
