"""`swimnomad faults`: list, set and clear the link faults of a live agent."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import IO, TYPE_CHECKING, Any
from urllib.parse import quote

import click

from swimnomad.cli.common.options import agent_options, option, option_reader

if TYPE_CHECKING:
    from swimnomad.base.faults import Latency, LinkFault
    from swimnomad.cli.common.client import AgentClient, Answers

PATH = "/v1/swimnomad/faults"
EXAMPLE = "swimnomad faults set slow --loss 20% --delay 50ms --to 127.0.0.2"
SHARES = ("loss", "duplicate", "reorder", "corrupt")
HEADINGS = ("Name", "Links to", "Direction", "Transport", "Effect")


@click.group("faults", invoke_without_command=True, subcommand_metavar="[COMMAND]")
@agent_options
def command(*, agent: AgentClient) -> Answers:
    """List, set and clear the link faults of an agent.

    Without a command they are listed. A fault loses, delays or damages what the agent sends to
    others or receives from them, for tests of a live cluster. The agent must run with
    --allow-faults.
    """
    from swimnomad.base.faults import LinkFault
    from swimnomad.cli.common.output import echo_table
    from swimnomad.cli.operate.fault_text import effects_of, hosts_of

    answer = agent.ask(PATH)
    yield answer
    rows = [
        (name, hosts_of(fault), fault.direction, fault.transport, effects_of(fault))
        for name, fault in answer.read(dict[str, LinkFault]).items()
    ]
    if rows:
        echo_table(HEADINGS, rows)
    else:
        click.echo("No faults")


@option_reader
def _read_share(text: str) -> float:
    from swimnomad.scenario.spec.units import parse_share

    return parse_share(text)


@option_reader
def _read_duration(text: str) -> float:
    from swimnomad.scenario.spec.units import parse_duration

    return parse_duration(text)


_share = partial(option, metavar="SHARE", callback=_read_share)
_duration = partial(option, metavar="DURATION", callback=_read_duration)


@command.command("set")
@click.argument("name")
@option("--block", is_flag=True, help="Let nothing through.")
@_share("--loss", help="Lose so many datagrams, as 20%.")
@_duration("--delay", help="Delay everything, as 50ms.")
@_duration("--jitter", help="Delay by up to so much more or less than --delay.")
@_share("--duplicate", help="Deliver so many datagrams twice.")
@_share(
    "--reorder", help="Hold so many datagrams back by up to 50ms, so that others overtake them."
)
@_share("--corrupt", help="Flip a bit in so many datagrams.")
@option(
    "--to",
    "others",
    multiple=True,
    metavar="IP|MEMBER",
    help="Only on links to this one; repeatable. [default: everybody]",
)
@option(
    "--direction",
    type=click.Choice(["in", "out", "both"]),
    default="both",
    show_default=True,
    help="Only what the agent receives, or sends.",
)
@option(
    "--transport",
    type=click.Choice(["udp", "tcp", "both"]),
    default="both",
    show_default=True,
    help="TCP can be blocked and delayed; the rest is about datagrams.",
)
@option("--file", type=click.File("rb"), help="Read all of it from JSON, as the HTTP API takes it.")
@agent_options
def set_fault(
    *,
    agent: AgentClient,
    name: str,
    file: IO[bytes] | None,
    **given: Any,  # noqa: ANN401
) -> Answers:
    """Add a fault, or replace the one of this name.

    For example: swimnomad faults set slow --loss 20% --delay 50ms --to 127.0.0.2
    """
    from swimnomad.base.faults import fault_to_json
    from swimnomad.cli.operate.fault_text import effects_of, hosts_of

    path = _path(name)
    if file is None:
        fault = _from_options(agent, given)
    elif any(value not in (None, False, (), "both") for value in given.values()):
        raise click.UsageError("--file says all about a fault: allowed are no other options of it")
    else:
        fault = _from_file(file)
    yield agent.order(path, body=fault_to_json(fault))
    click.echo(f"Set fault {name}: {effects_of(fault)}, on links to {hosts_of(fault)}")


@command.command("clear")
@click.argument("names", metavar="[NAME...]", nargs=-1)
@agent_options
def clear(*, agent: AgentClient, names: tuple[str, ...]) -> Answers:
    """Remove the faults of these names, or all."""
    from swimnomad.base.suggestions import did_you_mean
    from swimnomad.errors import OperationError
    from swimnomad.nomad.api.answers import Removed

    paths = [_path(name) for name in dict.fromkeys(names)] or [PATH]
    if names:
        known = agent.ask(PATH).read(dict[str, Any])
        for name in names:
            if name not in known:
                listed = ", ".join(map(repr, known)) or "none"
                text = f"faults clear: no fault is named {name!r}: there are {listed}"
                raise OperationError(text + did_you_mean(name, known), may_have_happened=False)
    answers = [agent.order(path, method="DELETE").read(Removed) for path in paths]
    removed = sum(answer.removed for answer in answers)
    yield {"removed": removed}
    click.echo(f"Cleared {removed} fault{'s' * (removed != 1)}")


def _path(name: str) -> str:
    # A dot would be taken for a part of the path: `clear .` would clear all.
    if name in ("", ".", "..") or "/" in name:
        raise click.UsageError(f"NAME is {name!r}; allowed are 1 to 128 characters without /")
    return f"{PATH}/{quote(name, safe='')}"


def _from_file(file: IO[bytes]) -> LinkFault:
    from swimnomad.base.fault_json import fault_from_json
    from swimnomad.base.texts import decode_text
    from swimnomad.errors import UsageError

    text = decode_text(file.read(), file.name)
    try:
        return fault_from_json(text.encode())
    except UsageError as error:
        raise UsageError(f"{file.name}: {error}") from None


def _from_options(agent: AgentClient, given: Mapping[str, Any]) -> LinkFault:
    from swimnomad.base.faults import LinkFault

    latency = _latency(given["delay"], given["jitter"])
    of_datagrams = {word: share for word in SHARES if (share := given[word])}
    if not (given["block"] or latency or of_datagrams):
        raise click.UsageError(f"what the fault does is missing; for example {EXAMPLE}")
    if of_datagrams and given["transport"] == "tcp":
        first = next(iter(of_datagrams))
        text = f"--{first} is about datagrams: allowed are --transport udp and both"
        raise click.UsageError(text)
    return LinkFault(
        hosts=tuple(_addresses(agent, given["others"])),
        direction=given["direction"],
        transport=given["transport"],
        blocked=given["block"],
        latency=latency,
        **of_datagrams,
    )


def _latency(delay: float | None, jitter: float | None) -> Latency | None:
    from swimnomad.base.faults import Latency

    if not jitter:
        return Latency("constant", delay) if delay else None
    if delay is None or jitter > delay:
        raise click.UsageError("--jitter is more than --delay: allowed is up to as much")
    return Latency("uniform", round(delay - jitter, 9), round(delay + jitter, 9))


def _addresses(agent: AgentClient, others: Sequence[str]) -> Iterator[str]:
    """The IP address of each; members are looked up at the agent, `s2` for `s2.global`, too."""
    from swimnomad.base.names import ip_of_host
    from swimnomad.base.suggestions import did_you_mean
    from swimnomad.errors import UsageError
    from swimnomad.nomad.api.status import Members

    for other in others:
        try:
            ip_of_host(other)
        except UsageError:
            members = agent.ask("/v1/agent/members").read(Members).members
            found = {
                str(member.addr or "")
                for member in members
                if other and other in (member.name, member.name.rpartition(".")[0])
            }
            if len(found) != 1 or "" in found:
                known = [member.name for member in members]
                text = f"--to: {other!r} is neither an IP address nor one member; the agent knows"
                close = did_you_mean(other, known)
                raise click.UsageError(f"{text} {', '.join(known)}{close}") from None
            yield from found
        else:
            yield other
