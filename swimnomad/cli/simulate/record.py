"""`swimnomad record`: record the events of a running cluster."""

import math
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple
lazy from collections.abc import Awaitable, Callable
lazy from datetime import datetime

import click
lazy import httpx
lazy import trio

from swimnomad.base.output_kinds import REAL_RECORD
from swimnomad.base.outputs import Output, check_outputs
from swimnomad.cli.common.addresses import read_serf_address
from swimnomad.cli.common.attaching import (
    attach_options,
    attached,
    refuse_with_attach,
    trust_members_option,
)
from swimnomad.cli.common.failures import ReadFailed, writing
from swimnomad.cli.common.options import (
    agent_options,
    check_token,
    option,
    option_reader,
    positive_seconds,
)
from swimnomad.cli.simulate.run_options import refuse_stdout
lazy from swimnomad.base.names import Address
lazy from swimnomad.base.platforms import IS_WINDOWS
lazy from swimnomad.cli.common.client import AgentClient, Answers
lazy from swimnomad.cli.common.interrupts import cancelled_by_signals
lazy from swimnomad.cli.common.output import echo_line
lazy from swimnomad.clusters.cluster import RunningCluster
lazy from swimnomad.clusters.observing.agent_tokens import AgentTokens, authorize
lazy from swimnomad.clusters.observing.discovery import Discovery
lazy from swimnomad.clusters.observing.http_sources import AgentSource, ConsulSource, NomadSource
lazy from swimnomad.clusters.observing.serf_source import SerfSource, serf_url
lazy from swimnomad.clusters.observing.source import Unavailable
lazy from swimnomad.clusters.places.local.base import ledger_of
lazy from swimnomad.clusters.places.place import AttachOptions
lazy from swimnomad.clusters.recipients import WITHHELD, Recipients
lazy from swimnomad.live.cluster.registry import find_by_url
lazy from swimnomad.live.runtime.nurseries import plain_nursery
lazy from swimnomad.products.consul import CONSUL
lazy from swimnomad.products.nomad import NOMAD
lazy from swimnomad.tools.report.live_clusters import follow_faults, record_attached
lazy from swimnomad.tools.report.recorder import Recorder, describe_recording

if TYPE_CHECKING:
    from swimnomad.clusters.observing.source import Snapshot, Source

ANSWER_TIME = 10.0
"""Timeout in seconds for each status request to an agent."""


class _FirstAgent(NamedTuple):
    """The agent that the user has named."""

    source: Source
    snapshot: Snapshot
    is_token_withheld: bool
    """Whether there is a token that the other members do not get."""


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
@attach_options("program", "allow_commands", "key_file", shared=("trust_members",))
@trust_members_option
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
    trust_members: bool,
) -> Answers:
    """Record the events of a running cluster.

    The agent at --address can be swimnomad's, a Nomad server or a Consul agent. The command
    discovers the other agents through it, and connects to each on the same port. The record also
    shows when an agent stops responding, exits or returns. Press Ctrl-C to stop, then run
    `swimnomad report` to generate an HTML report.

    With --attach, and for the cluster of `cluster up`, the record also has the faults that
    `cluster` commands, a run or the lab inject meanwhile.
    """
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
            if serf is None:
                find = partial(_find_agent, agent, consul_token, trust_members)
            else:
                find = partial(_find_serf_agent, serf, serf_auth, trust_members)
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
    find: Callable[[httpx.AsyncClient], Awaitable[_FirstAgent]],
    length: float,
) -> None:
    """Record the agents until a signal arrives or `length` seconds have passed.

    Raises:
        ReadFailed: The first agent is unreachable.
        OSError: The record cannot be written.
    """
    async with agent.for_many(ANSWER_TIME) as http:
        source, snapshot, is_token_withheld = await find(http)
        advice = f"{WITHHELD}; add --trust-members" if is_token_withheld else ""
        count = sum(member.status == "alive" for member in snapshot.members)
        recorder.start(describe_recording(source.address, count))
        try:
            async with cancelled_by_signals():
                with trio.move_on_after(length):
                    async with plain_nursery() as nursery:
                        nursery.start_soon(discovery.run, source, advice)
                        await _follow_local_faults(source.address, recorder, discovery)
            recorder.stop(discovery.now)
        finally:
            recorder.close()


async def _follow_local_faults(address: str, recorder: Recorder, discovery: Discovery) -> None:
    """If the agent is one of `cluster up`, record the faults that other commands inject."""
    if not IS_WINDOWS and (cluster := find_by_url(address)):
        await follow_faults(ledger_of(cluster), recorder, lambda: discovery.now, ".global")


async def _record_attached(running: RunningCluster, recorder: Recorder, length: float) -> float:
    """Record a cluster until a signal arrives or `length` seconds have passed; return the time."""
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


async def _find_agent(
    agent: AgentClient, consul_token: str, trusts_members: bool, http: httpx.AsyncClient
) -> _FirstAgent:
    """Identify the product of the agent at --address, and read its state.

    Raises:
        ReadFailed: The agent is unreachable or refuses the requests.
    """
    address, tokens = agent.address, AgentTokens(agent.token, consul_token)
    recipients = Recipients(lambda: [address], agent.trust, trusts_members)
    product = None
    try:
        product = await authorize(http, address, tokens, recipients)
        kind = {CONSUL: ConsulSource, NOMAD: NomadSource}.get(product, AgentSource)
        source = kind(http, address)
        snapshot = await source.snapshot()
    except Unavailable as error:
        text = f"cannot record {address}: {error}"
        if product is CONSUL and error.status == HTTPStatus.FORBIDDEN:
            text += "; pass a token with agent:read and node:read as --consul-token"
        raise ReadFailed(text) from None
    is_withheld = bool(tokens.of(product)) and not recipients.include_members(address)
    return _FirstAgent(source, snapshot, is_withheld)


async def _find_serf_agent(
    address: Address, token: str, trusts_members: bool, _: httpx.AsyncClient
) -> _FirstAgent:
    """Read the state of the agent at --serf, or raise `ReadFailed`."""
    url = serf_url(address)
    recipients = Recipients(lambda: [url], trusts_members=trusts_members)
    source = SerfSource(address, token, recipients)
    try:
        snapshot = await source.snapshot()
    except Unavailable as error:
        raise ReadFailed(f"cannot record {source.address}: {error}") from None
    return _FirstAgent(source, snapshot, bool(token) and not recipients.include_members(url))
