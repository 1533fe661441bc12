"""`swimnomad measure`: measure the latency and packet loss of a real network."""

import os
from pathlib import Path

import click
lazy import trio

from swimnomad.base.output_kinds import NETWORK
from swimnomad.base.outputs import STDOUT, Output, check_outputs, write_output
from swimnomad.base.texts import printable
from swimnomad.cli.common.addresses import read_agent_url, read_serf_address
from swimnomad.cli.common.failures import ReadFailed, writing
from swimnomad.cli.common.options import (
    agent_options,
    check_token,
    option,
    option_reader,
    positive_seconds,
)
lazy from swimnomad.base.names import Address
lazy from swimnomad.cli.common.client import AgentClient
lazy from swimnomad.cli.common.output import json_text
lazy from swimnomad.clusters.observing.agent_tokens import AgentTokens
lazy from swimnomad.clusters.observing.source import Unavailable
lazy from swimnomad.scenario.files.writing import network_to_yaml
lazy from swimnomad.tools.measure.agents import (
    CoordinateSource,
    Estimates,
    SerfEstimates,
    describe_estimates,
)
lazy from swimnomad.tools.measure.capture import study_capture
lazy from swimnomad.tools.measure.consul import HttpEstimates
lazy from swimnomad.tools.measure.files import study_files
lazy from swimnomad.tools.measure.measurement import Measurement, combine

ANSWER_TIME = 10.0
"""Timeout in seconds for each request to an agent."""
FILE = click.Path(path_type=Path, allow_dash=True)


@option_reader
def _read_agents(values: tuple[str, ...]) -> tuple[str | Address | Path, ...]:
    """Parse each --from value as an agent's URL, a file or a Serf RPC address."""
    return tuple(map(_read_agent, values))


def _read_agent(value: str) -> str | Address | Path:
    if "://" not in value and (value == "-" or value.endswith(".json") or os.path.isfile(value)):
        return Path(value)
    if "/" not in value and value.endswith((":8500", ":4646")):  # as in CONSUL_HTTP_ADDR
        value = f"http://{value}"
    if "/" in value:
        return read_agent_url(value.removesuffix("/v1/coordinate/nodes"))
    return read_serf_address(value)


@click.command("measure")
@option(
    "--from",
    "agents",
    multiple=True,
    metavar="AGENT",
    callback=_read_agents,
    help="Read coordinates from http://HOST:8500 (Consul), http://HOST:4646 (swimnomad), "
    "HOST:7373 (Serf), or a file with Consul's /v1/coordinate/nodes.",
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
    help="Consul ACL token with node:read. [env: CONSUL_HTTP_TOKEN]",
)
@option(
    "--ping",
    "pings",
    multiple=True,
    type=FILE,
    metavar="FILE",
    help="Saved output of ping, fping or mtr.",
)
@option(
    "--interval",
    metavar="TIME",
    callback=positive_seconds,
    help="Time between pings, if the output has no timestamps. [default: 1s]",
)
@option(
    "--capture",
    "captures",
    multiple=True,
    type=FILE,
    metavar="FILE",
    help="Packet capture with TCP connections, in pcap or pcapng format.",
)
@option(
    "--output",
    "-o",
    "path",
    type=click.Path(path_type=Path, dir_okay=False, allow_dash=True),
    default="-",
    metavar="FILE",
    help="File to write the network description to. It must not exist. [default: standard output]",
)
@agent_options
def command(
    *,
    agent: AgentClient,
    agents: tuple[str | Address | Path, ...],
    serf_auth: str,
    consul_token: str,
    pings: tuple[Path, ...],
    interval: float | None,
    captures: tuple[Path, ...],
    path: Path,
    as_json: bool,
) -> None:
    """Measure the latency and packet loss of a real network.

    Writes a network description for scenarios and for `tune`. Agents provide the latency between
    all nodes; pings and packet captures also provide loss rates. Sources can be combined, and FILE
    can be - for standard input. The default source is the agent at --address.
    """
    files = [*(one for one in agents if isinstance(one, Path)), *pings]
    addresses = tuple(one for one in agents if not isinstance(one, Path))
    inputs = [Path("/dev/stdin") if one == STDOUT else one for one in (*files, *captures)]
    check_outputs(inputs, [Output("--output", path, NETWORK)])
    measurements = study_files(files, interval)
    measurements += map(study_capture, captures)
    if addresses or not inputs:
        measurements.insert(0, _ask(agent, addresses or (agent.address,), serf_auth, consul_token))
    found = combine(measurements)
    warnings = [printable(warning) for warning in found.warnings]
    for warning in warnings:
        click.echo(f"swimnomad measure: warning: {warning}", err=True)
    notes = [*map(printable, found.notes), *(f"Warning: {warning}." for warning in warnings)]
    if as_json:
        text = json_text({"network": found.network, "notes": notes}) + "\n"
    else:
        text = network_to_yaml(found.network, "Measured by swimnomad.\n\n" + "\n".join(notes))
    if path == STDOUT:
        click.echo(text, nl=False)
        return
    with writing(path):
        write_output(path, NETWORK, text)


def _ask(
    agent: AgentClient, addresses: tuple[str | Address, ...], serf_auth: str, consul_token: str
) -> Measurement:
    """Estimate the network's latency from the coordinates of the given agents."""

    async def ask_all() -> list[tuple[str, Estimates]]:
        async with agent.for_many(ANSWER_TIME) as http:
            sources: list[CoordinateSource] = [
                HttpEstimates(http, address, AgentTokens(agent.token, consul_token))
                if isinstance(address, str)
                else SerfEstimates(address, serf_auth)
                for address in addresses
            ]
            return [(source.address, await _estimate(source)) for source in sources]

    return describe_estimates(trio.run(ask_all))


async def _estimate(source: CoordinateSource) -> Estimates:
    try:
        return await source.estimate()
    except Unavailable as error:
        raise ReadFailed(f"cannot query {source.address}: {error}") from None
