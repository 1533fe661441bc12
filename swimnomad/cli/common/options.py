"""Shared options: Nomad's single-dash spelling, --json, and the agent connection options."""

import functools
import inspect
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any

import click
from click.core import ParameterSource
lazy from click.parser import _OptionParser

from swimnomad.cli.common.addresses import read_agent_url
from swimnomad.errors import UsageError
lazy from swimnomad.base.durations import duration_text, parse_duration
lazy from swimnomad.cli.common.client import AgentClient
lazy from swimnomad.cli.common.output import json_text
lazy from swimnomad.clusters.trust import Trust
lazy from swimnomad.scenario.spec.units import comma_advice, duration_seconds

DEFAULT_ADDRESS = "http://127.0.0.1:4646"

Decorator = Callable[[Callable[..., object]], Callable[..., object]]


class NomadOption(click.Option):
    """An option that also accepts Nomad's single-dash spelling: `-node` as well as `--node`.

    The help shows only the double-dash form.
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


def option_reader[Given, Read](read: Callable[[Given], Read]) -> Callable[..., Read | None]:
    """Turn a parsing function into a Click callback that skips absent values.

    A `UsageError` from the function is reported with the option's name.
    """

    def callback(_ctx: click.Context, _param: click.Parameter, value: Given | None) -> Read | None:
        try:
            return None if value is None else read(value)
        except UsageError as error:
            raise click.BadParameter(str(error)) from None

    return callback


def option_seconds(text: str) -> float:
    """Parse a duration in Go syntax (`-1.5h`) or scenario syntax (`5min`) into seconds."""
    if advice := comma_advice(text):
        raise UsageError(f"a number cannot contain a comma, got {text!r}; {advice}")
    seconds = duration_seconds(text)
    # Go's parser enforces the upper limit and supplies the error message.
    return parse_duration(text if seconds is None else f"{seconds:.9f}s")


@option_reader
def go_duration(text: str) -> str:
    """Return a duration in the Go syntax that agents accept."""
    return text and duration_text(option_seconds(text))


@option_reader
def positive_seconds(text: str) -> float:
    """Parse a positive duration into seconds."""
    if (seconds := option_seconds(text)) <= 0:
        raise UsageError(f"must be greater than 0s, got {text}")
    return seconds


@option_reader
def check_token(value: str) -> str:
    """Return an ACL token as it is sent in an HTTP header."""
    if not (value.isascii() and (value.isprintable() or not value)):
        # The value itself stays out of the message: it may be a secret with a stray newline.
        raise click.BadParameter("a token must be printable ASCII (a 36-character UUID)")
    return value.strip()  # Headers cannot have surrounding spaces; `nomad` strips them too.


@option_reader
def _check_server_name(value: str) -> str:
    labels = value.removesuffix(".").split(".")
    if value and not (value.isascii() and all(0 < len(label) < 64 for label in labels)):
        raise click.BadParameter(f"expected a name such as server.global.nomad, got {value!r}")
    return value


def _shared(flag: str, variable: str, about: str, otherwise: str = "", **more: Any) -> Decorator:  # noqa: ANN401
    """Return an option backed by an environment variable; `otherwise` describes its default."""
    text = f"{about}. [env: {variable}]" + (f" [default: {otherwise}]" if otherwise else "")
    return option(flag, envvar=variable, help=text, **{"default": "", **more})


_AGENT_OPTIONS: tuple[Decorator, ...] = (
    _shared(
        "--address",
        "NOMAD_ADDR",
        "Address of the agent's HTTP API",
        default=DEFAULT_ADDRESS,
        show_default=True,
        metavar="URL",
        callback=option_reader(read_agent_url),
    ),
    _shared("--token", "NOMAD_TOKEN", "ACL token", metavar="UUID", callback=check_token),
    _shared(
        "--region",
        "NOMAD_REGION",
        "Region to forward the request to",
        "the agent's region",
        metavar="NAME",
    ),
    _shared(
        "--ca-cert",
        "NOMAD_CACERT",
        "CA certificates for verifying the agent",
        "the system CAs",
        metavar="FILE",
    ),
    _shared("--client-cert", "NOMAD_CLIENT_CERT", "TLS client certificate", metavar="FILE"),
    _shared("--client-key", "NOMAD_CLIENT_KEY", "Private key for --client-cert", metavar="FILE"),
    _shared(
        "--tls-server-name",
        "NOMAD_TLS_SERVER_NAME",
        "Server name for verifying the agent's certificate",
        "the host in --address",
        metavar="NAME",
        callback=_check_server_name,
    ),
    _shared(
        "--tls-skip-verify",
        "NOMAD_SKIP_VERIFY",
        "Skip TLS verification (insecure)",
        is_flag=True,
        default=False,
    ),
)

stale_option = option("--stale", is_flag=True, help="Allow a stale read from any server.")


def json_option(command: Callable[..., Any]) -> Callable[..., object]:
    """Add --json to a command, passed to the function as `as_json`.

    A generator function does not receive `as_json`. Instead it yields an agent's response or a
    dictionary. With --json, that value is printed and the generator is not resumed, so the code
    after the `yield` produces the text output.
    """
    run = _printing(command) if inspect.isgeneratorfunction(command) else command
    return option("--json", "as_json", is_flag=True, help="Print JSON instead of text.")(run)


def _printing(command: Callable[..., Iterator[Any]]) -> Callable[..., None]:
    @functools.wraps(command)
    def run(*, as_json: bool, **given: object) -> None:
        print_answers(command(**given), as_json=as_json)

    return run


def print_answers(answers: Iterator[Any], *, as_json: bool) -> None:
    """Run a command's generator. Print its first value as JSON, or let it print text."""
    for answer in answers:
        if as_json:
            click.echo(json_text(answer) if isinstance(answer, dict) else answer.text())
            break


def agent_options(command: Callable[..., object]) -> Callable[..., object]:
    """Add --address, --token, --region, the TLS options and --json to a command.

    The function receives `agent`, an `AgentClient` that is closed afterwards. See `json_option`
    for --json.

    The function of a group runs only if no subcommand is given. Otherwise the group's options
    apply to the subcommand.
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
        trust = Trust(ca_cert, client_cert, client_key, tls_skip_verify, tls_server_name)
        agent: AgentClient
        with closing(AgentClient(address, token=token, region=region, trust=trust)) as agent:
            return run(agent=agent, **rest)

    decorated: Callable[..., object] = json_option(_as_given_to_group(with_client))
    for add in reversed(_AGENT_OPTIONS):
        decorated = add(decorated)
    return decorated


def _as_given_to_group(command: Callable[..., object]) -> Callable[..., object]:
    """Apply options given before the subcommand's name, as in `faults --address URL clear`."""

    @functools.wraps(command)
    def merged(**given: object) -> object:
        ctx = click.get_current_context()
        if ctx.invoked_subcommand is not None:
            return None
        if ctx.parent is not None:
            for name, value in ctx.parent.params.items():
                if name in given and is_given(ctx.parent, name) and not is_given(ctx, name):
                    given[name] = value
        return command(**given)

    return merged


def is_given(ctx: click.Context, name: str) -> bool:
    """Return whether the parameter appears on the command line."""
    # click 8.2 reports the command line as the source of an omitted variadic argument.
    is_empty = ctx.params.get(name) == ()
    return ctx.get_parameter_source(name) is ParameterSource.COMMANDLINE and not is_empty
