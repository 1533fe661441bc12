"""Options as all commands share them: Nomad's single-dash spelling, and how to reach an agent."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import TYPE_CHECKING, Any, TypeVar

import click
from click.core import ParameterSource

from swimnomad.cli.common.addresses import read_agent_url
from swimnomad.errors import UsageError

if TYPE_CHECKING:
    from click.parser import _OptionParser

    from swimnomad.cli.common.client import AgentClient

DEFAULT_ADDRESS = "http://127.0.0.1:4646"

Given = TypeVar("Given")
Read = TypeVar("Read")
Decorator = Callable[[Callable[..., object]], Callable[..., object]]


class NomadOption(click.Option):
    """An option that also answers to one dash (`-node` beside `--node`), as Nomad's flags do.

    The single-dash form stays out of help texts: one spelling is enough to learn.
    """

    def add_to_parser(self, parser: _OptionParser, ctx: click.Context) -> None:
        """Register both spellings."""
        shown = self.opts
        self.opts = [*shown, *(name[1:] for name in shown if name.startswith("--"))]
        try:
            super().add_to_parser(parser, ctx)
        finally:
            self.opts = shown


option = functools.partial(click.option, cls=NomadOption)


def option_reader(read: Callable[[Given], Read]) -> Callable[..., Read | None]:
    """Make a `callback` for an option out of what reads its value, if it is given.

    A `UsageError` becomes one that names the option.
    """

    def callback(_ctx: click.Context, _param: click.Parameter, value: Given | None) -> Read | None:
        try:
            return None if value is None else read(value)
        except UsageError as error:
            raise click.BadParameter(str(error)) from None

    return callback


def option_seconds(text: str) -> float:
    """Return the seconds in a duration written as in Go (`-1.5h`) or in a scenario (`5min`)."""
    from swimnomad.base.durations import parse_duration
    from swimnomad.scenario.spec.units import comma_advice, duration_seconds

    if advice := comma_advice(text):
        raise UsageError(f"a number cannot contain a comma, got {text!r}; {advice}")
    seconds = duration_seconds(text)
    # Go's parser applies its upper limit and words the error.
    return parse_duration(text if seconds is None else f"{seconds:.9f}s")


@option_reader
def go_duration(text: str) -> str:
    """Return a duration in the Go syntax that agents accept."""
    from swimnomad.base.durations import duration_text

    return text and duration_text(option_seconds(text))


@option_reader
def positive_seconds(text: str) -> float:
    """A duration above 0."""
    if (seconds := option_seconds(text)) <= 0:
        raise UsageError(f"{text!r} must be above 0, as 30s")
    return seconds


@option_reader
def _check_token(value: str) -> str:
    if not (value.isascii() and (value.isprintable() or not value)):
        # The value itself stays out of the message: it may be a secret with a stray newline.
        raise click.BadParameter("a token is printable ASCII text (a UUID of 36 characters)")
    return value.strip()  # blanks around it are no part of a header, and `nomad` drops them, too


@option_reader
def _check_server_name(value: str) -> str:
    labels = value.removesuffix(".").split(".")
    if value and not (value.isascii() and all(0 < len(label) < 64 for label in labels)):
        raise click.BadParameter(f"{value!r} is not a name such as server.global.nomad")
    return value


def _shared(flag: str, variable: str, about: str, otherwise: str = "", **more: Any) -> Decorator:  # noqa: ANN401
    """An option that an environment variable of Nomad sets, too; `otherwise` is for people."""
    text = f"{about}; also {variable}." + (f" [default: {otherwise}]" if otherwise else "")
    return option(flag, envvar=variable, help=text, **{"default": "", **more})


_AGENT_OPTIONS: tuple[Decorator, ...] = (
    _shared(
        "--address",
        "NOMAD_ADDR",
        "HTTP API of the agent to ask",
        default=DEFAULT_ADDRESS,
        show_default=True,
        metavar="URL",
        callback=option_reader(read_agent_url),
    ),
    _shared("--token", "NOMAD_TOKEN", "ACL token to send", metavar="UUID", callback=_check_token),
    _shared(
        "--region",
        "NOMAD_REGION",
        "Region to pass the request on to",
        "the agent's",
        metavar="NAME",
    ),
    _shared(
        "--ca-cert",
        "NOMAD_CACERT",
        "Authorities to trust for https",
        "the system's",
        metavar="FILE",
    ),
    _shared("--client-cert", "NOMAD_CLIENT_CERT", "Certificate to show for https", metavar="FILE"),
    _shared("--client-key", "NOMAD_CLIENT_KEY", "Key of that certificate", metavar="FILE"),
    _shared(
        "--tls-server-name",
        "NOMAD_TLS_SERVER_NAME",
        "Name in the agent's certificate",
        "the host",
        metavar="NAME",
        callback=_check_server_name,
    ),
    _shared(
        "--tls-skip-verify",
        "NOMAD_SKIP_VERIFY",
        "Believe any certificate",
        is_flag=True,
        default=False,
    ),
)

stale_option = option("--stale", is_flag=True, help="Any server may answer, leader or not.")


def json_option(command: Callable[..., Any]) -> Callable[..., object]:
    """Give a command --json; the function gets it as `as_json`.

    If it yields an agent's answer, or a dictionary, it gets no `as_json`: with --json that is
    printed and the function ends there, so what follows the `yield` prints text.
    """
    run = _printing(command) if inspect.isgeneratorfunction(command) else command
    return option("--json", "as_json", is_flag=True, help="Print JSON instead of text.")(run)


def _printing(command: Callable[..., Iterator[Any]]) -> Callable[..., None]:
    @functools.wraps(command)
    def run(*, as_json: bool, **given: object) -> None:
        for answer in command(**given):
            if as_json:
                from swimnomad.cli.common.output import json_text

                click.echo(json_text(answer) if isinstance(answer, dict) else answer.text())
                break

    return run


def agent_options(command: Callable[..., object]) -> Callable[..., object]:
    """Give a command --address, --token, --region, the options for TLS, and --json.

    The function gets them as `agent` (an open `AgentClient`, closed afterwards) and `as_json`, or
    yields what --json prints; see `json_option`.

    A group with these options does its own work if none of its commands is named; else they are
    for that command, as if they stood behind its name.
    """
    run = _printing(command) if inspect.isgeneratorfunction(command) else command

    @functools.wraps(command)
    def with_client(
        *,
        address: str,
        token: str,
        region: str,
        ca_cert: str,
        client_cert: str,
        client_key: str,
        tls_server_name: str,
        tls_skip_verify: bool,
        **rest: object,
    ) -> object:
        from swimnomad.cli.common.client import AgentClient
        from swimnomad.cli.common.https import Trust

        trust = Trust(ca_cert, client_cert, client_key, tls_skip_verify, tls_server_name)
        agent: AgentClient
        with closing(AgentClient(address, token=token, region=region, trust=trust)) as agent:
            return run(agent=agent, **rest)

    decorated: Callable[..., object] = json_option(_as_given_to_group(with_client))
    for add in reversed(_AGENT_OPTIONS):
        decorated = add(decorated)
    return decorated


def _as_given_to_group(command: Callable[..., object]) -> Callable[..., object]:
    """Let options count that stand before a command's name: `faults --address URL clear`."""

    @functools.wraps(command)
    def merged(**given: object) -> object:
        ctx = click.get_current_context()
        if ctx.invoked_subcommand is not None:
            return None
        if ctx.parent is not None:
            for name, value in ctx.parent.params.items():
                if name in given and _is_typed(ctx.parent, name) and not _is_typed(ctx, name):
                    given[name] = value
        return command(**given)

    return merged


def _is_typed(ctx: click.Context, name: str) -> bool:
    return ctx.get_parameter_source(name) is ParameterSource.COMMANDLINE
