"""`swimnomad faults`: list, set and clear the link faults of a live agent."""

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import IO, Any
from urllib.parse import quote

import click

from swimnomad.base.suggestions import did_you_mean
from swimnomad.base.texts import decode_text
from swimnomad.cli.common.options import agent_options, option, option_reader
from swimnomad.errors import OperationError, UsageError
lazy from swimnomad.base.fault_json import fault_from_json, fault_to_json
lazy from swimnomad.base.faults import LinkFault
lazy from swimnomad.base.latency import Latency
lazy from swimnomad.base.names import ip_of_host
lazy from swimnomad.cli.common.client import AgentClient, Answers
lazy from swimnomad.cli.common.output import echo_table
lazy from swimnomad.cli.operate.fault_text import effects_of, hosts_of
lazy from swimnomad.nomad.api.answers import Removed
lazy from swimnomad.nomad.api.status import Members
lazy from swimnomad.scenario.spec.units import parse_duration, parse_share

PATH = "/v1/swimnomad/faults"
EXAMPLE = "swimnomad faults set slow --loss 20% --delay 50ms --to 127.0.0.2"
RATES = ("loss", "duplicate", "reorder", "corrupt")
HEADINGS = ("Name", "Links to", "Direction", "Transport", "Effect")


@click.group("faults", invoke_without_command=True, subcommand_metavar="[COMMAND]")
@agent_options
def command(*, agent: AgentClient) -> Answers:
    """List, set and clear the link faults of an agent.

    Without a subcommand, lists the faults. A fault drops, delays or corrupts the traffic that the
    agent sends or receives, so that you can test a live cluster. The agent must be started with
    --allow-faults.
    """
    answer = agent.get(PATH)
    yield answer
    rows = [
        (name, hosts_of(fault), fault.direction, fault.transport, effects_of(fault))
        for name, fault in answer.read(dict[str, LinkFault]).items()
    ]
    if rows:
        click.echo(f"Faults on {agent.address}:")
        echo_table(HEADINGS, rows)
    else:
        click.echo(f"No faults on {agent.address}; `swimnomad cluster status` asks every agent")


@option_reader
def _read_rate(text: str) -> float:
    return parse_share(text)


@option_reader
def _read_duration(text: str) -> float:
    return parse_duration(text)


_rate = partial(option, metavar="RATE", callback=_read_rate)
_duration = partial(option, metavar="DURATION", callback=_read_duration)


@command.command("set")
@click.argument("name")
@option("--block", is_flag=True, help="Drop all traffic.")
@_rate("--loss", help="Fraction of UDP packets to drop, such as 20%.")
@_duration("--delay", help="Latency to add, such as 50ms.")
@_duration("--jitter", help="Maximum random deviation from --delay, in either direction.")
@_rate("--duplicate", help="Fraction of UDP packets to deliver twice.")
@_rate("--reorder", help="Fraction of UDP packets to reorder by delaying them up to 50ms.")
@_rate("--corrupt", help="Fraction of UDP packets to corrupt by flipping a bit.")
@option(
    "--to",
    "others",
    multiple=True,
    metavar="IP|MEMBER",
    help="Affect only the link to this host; repeatable. [default: all hosts]",
)
@option(
    "--direction",
    type=click.Choice(["in", "out", "both"]),
    default="both",
    show_default=True,
    help="Affect incoming traffic, outgoing traffic or both.",
)
@option(
    "--transport",
    type=click.Choice(["udp", "tcp", "both"]),
    default="both",
    show_default=True,
    help="Protocol to affect. TCP supports only --block, --delay and --jitter.",
)
@option("--file", type=click.File("rb"), help="Read the fault from JSON in the HTTP API's format.")
@agent_options
def set_fault(
    *,
    agent: AgentClient,
    name: str,
    file: IO[bytes] | None,
    **given: Any,  # noqa: ANN401
) -> Answers:
    """Add a fault, or replace the fault with the same name.

    For example: swimnomad faults set slow --loss 20% --delay 50ms --to 127.0.0.2
    """
    path = _path(name)
    if file is None:
        fault = _from_options(agent, given)
    elif any(value not in (None, False, (), "both") for value in given.values()):
        raise click.UsageError("--file cannot be combined with other fault options")
    else:
        fault = _from_file(file)
    yield agent.write(path, body=fault_to_json(fault))
    click.echo(f"Set fault {name}: {effects_of(fault)}, on links to {hosts_of(fault)}")


@command.command("clear")
@click.argument("names", metavar="[NAME...]", nargs=-1)
@agent_options
def clear(*, agent: AgentClient, names: tuple[str, ...]) -> Answers:
    """Remove the named faults, or all faults if no name is given."""
    paths = [_path(name) for name in dict.fromkeys(names)] or [PATH]
    if names:
        known = agent.get(PATH).read(dict[str, Any])
        for name in names:
            if name not in known:
                listed = ", ".join(map(repr, known)) or "none"
                text = f"faults clear: unknown fault {name!r}; active faults: {listed}"
                raise OperationError(text + did_you_mean(name, known), may_have_happened=False)
    answers = [agent.write(path, method="DELETE").read(Removed) for path in paths]
    removed = sum(answer.removed for answer in answers)
    yield {"removed": removed}
    click.echo(f"Cleared {removed} fault{'s' * (removed != 1)}")


def _path(name: str) -> str:
    # URL normalization removes dot segments, so `clear .` would clear every fault.
    if name in ("", ".", "..") or "/" in name:
        raise click.UsageError(f"NAME: expected 1 to 128 characters without a slash, got {name!r}")
    return f"{PATH}/{quote(name, safe='')}"


def _from_file(file: IO[bytes]) -> LinkFault:
    text = decode_text(file.read(), file.name)
    try:
        return fault_from_json(text.encode())
    except UsageError as error:
        raise UsageError(f"{file.name}: {error}") from None


def _from_options(agent: AgentClient, given: Mapping[str, Any]) -> LinkFault:
    latency = _latency(given["delay"], given["jitter"])
    udp_rates = {word: rate for word in RATES if (rate := given[word])}
    if not (given["block"] or latency or udp_rates):
        raise click.UsageError(f"the fault has no effect; for example, try: {EXAMPLE}")
    if udp_rates and given["transport"] == "tcp":
        first = next(iter(udp_rates))
        raise click.UsageError(f"--{first} applies only to UDP; use --transport udp or both")
    return LinkFault(
        hosts=tuple(_addresses(agent, given["others"])),
        direction=given["direction"],
        transport=given["transport"],
        blocked=given["block"],
        latency=latency,
        **udp_rates,
    )


def _latency(delay: float | None, jitter: float | None) -> Latency | None:
    if not jitter:
        return Latency("constant", delay) if delay else None
    if delay is None or jitter > delay:
        raise click.UsageError("--jitter must not exceed --delay")
    return Latency("uniform", round(delay - jitter, 9), round(delay + jitter, 9))


def _addresses(agent: AgentClient, others: Sequence[str]) -> Iterator[str]:
    """Yield the IP address for each --to value, resolving names such as `s2` or `s2.global`."""
    for other in others:
        try:
            ip_of_host(other)
        except UsageError:
            members = agent.get("/v1/agent/members").read(Members).members
            found = {
                str(member.addr or "")
                for member in members
                if other and other in (member.name, member.name.rpartition(".")[0])
            }
            if len(found) != 1 or "" in found:
                known = [member.name for member in members]
                text = f"--to: {other!r} is not an IP address or a unique member name; members:"
                close = did_you_mean(other, known)
                raise click.UsageError(f"{text} {', '.join(known)}{close}") from None
            yield from found
        else:
            yield other
