"""`swimnomad measure`: measure the latency and packet loss of a real network."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import TYPE_CHECKING

import click

from swimnomad.cli.common.addresses import read_agent_url, read_serf_address
from swimnomad.cli.common.options import agent_options, option, option_reader, positive_seconds

if TYPE_CHECKING:
    from swimnomad.base.names import Address
    from swimnomad.cli.common.client import AgentClient
    from swimnomad.tools.measure.agents import CoordinateSource, Estimates
    from swimnomad.tools.measure.finding import Finding

TEXT_BYTES_MAX = 256 * 1024 * 1024
"""Maximum size of an input file, enough for a month of pings at one per second."""
ANSWER_TIME = 10.0
"""Timeout in seconds for each request to an agent."""
FILE = click.Path(path_type=Path, allow_dash=True)


@option_reader
def _read_agents(values: tuple[str, ...]) -> tuple[str | Address, ...]:
    """Parse each --from value as an agent's URL or a Serf RPC address."""
    return tuple(read_agent_url(one) if "/" in one else read_serf_address(one) for one in values)


@click.command("measure")
@option(
    "--from",
    "agents",
    multiple=True,
    metavar="AGENT",
    callback=_read_agents,
    help="Read coordinates from this agent: http://HOST:4646, or HOST:7373 for a Serf agent.",
)
@option(
    "--serf-auth",
    default="",
    envvar="SERF_RPC_AUTH",
    metavar="KEY",
    help="Serf RPC auth token (the agents' -rpc-auth). [env: SERF_RPC_AUTH]",
)
@option("--ping", "pings", multiple=True, type=FILE, metavar="FILE", help="Saved output of ping.")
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
    help="TCP segments from a packet capture, exported with tshark; see docs/how-to/measure.md.",
)
@option(
    "--output",
    "-o",
    "path",
    type=click.Path(path_type=Path, dir_okay=False, allow_dash=True),
    default="-",
    metavar="FILE",
    help="File to write the network description to. [default: standard output]",
)
@agent_options
def command(
    *,
    agent: AgentClient,
    agents: tuple[str | Address, ...],
    serf_auth: str,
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
    from swimnomad.base.inputs import check_outputs
    from swimnomad.base.texts import printable
    from swimnomad.cli.common.failures import STDOUT, writing
    from swimnomad.cli.common.output import json_text
    from swimnomad.scenario.files.writing import network_to_yaml
    from swimnomad.tools.measure.capture import study_capture
    from swimnomad.tools.measure.finding import combine
    from swimnomad.tools.measure.losses import study_pings
    from swimnomad.tools.measure.ping import read_pings

    inputs = [Path("/dev/stdin") if one == STDOUT else one for one in (*pings, *captures)]
    check_outputs(inputs, {"--output": path})
    findings: list[Finding] = []
    runs = [run for one in pings for run in read_pings(_read(one), _name(one))]
    if runs:
        findings.append(study_pings(runs, interval))
    findings += [study_capture(_read(one), _name(one)) for one in captures]
    if agents or not findings:
        findings.insert(0, _ask(agent, agents or (agent.address,), serf_auth))
    found = combine(findings)
    notes = [printable(note) for note in found.notes]
    if as_json:
        text = json_text({"network": found.network, "notes": notes}) + "\n"
    else:
        text = network_to_yaml(found.network, "Measured by swimnomad.\n\n" + "\n".join(notes))
    if path == STDOUT:
        click.echo(text, nl=False)
        return
    with writing(path):
        path.write_text(text, encoding="utf-8")


def _name(path: Path) -> str:
    """Return the name of an input for use in error messages."""
    return "standard input" if str(path) == "-" else str(path)


def _read(path: Path) -> str:
    """Return the text of a file, or of standard input if `path` is `-`."""
    from swimnomad.base.texts import decode_text, read_text
    from swimnomad.errors import UsageError

    if str(path) != "-":
        return read_text(path, TEXT_BYTES_MAX)
    data = sys.stdin.buffer.read(TEXT_BYTES_MAX + 1)
    if len(data) > TEXT_BYTES_MAX:
        text = f"input exceeds the limit of {TEXT_BYTES_MAX} bytes"
        raise UsageError(f"{_name(path)}: {text}")
    return decode_text(data, _name(path))


def _ask(agent: AgentClient, addresses: tuple[str | Address, ...], serf_auth: str) -> Finding:
    """Estimate the network's latency from the coordinates of the given agents."""
    import trio

    from swimnomad.tools.measure.agents import AgentEstimates, SerfEstimates, describe_estimates

    async def ask_all() -> list[tuple[str, Estimates]]:
        async with agent.for_many(ANSWER_TIME) as http:
            sources: list[CoordinateSource] = [
                AgentEstimates(http, address)
                if isinstance(address, str)
                else SerfEstimates(address, serf_auth)
                for address in addresses
            ]
            return [(source.address, await _estimate(source)) for source in sources]

    return describe_estimates(trio.run(ask_all))


async def _estimate(source: CoordinateSource) -> Estimates:
    from swimnomad.cli.common.failures import ReadFailed
    from swimnomad.tools.report.following import NotThere

    try:
        return await source.estimate()
    except NotThere as error:
        raise ReadFailed(f"cannot query {source.address}: {error}") from None
