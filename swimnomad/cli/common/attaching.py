"""`--attach` and the options that go with it."""

from __future__ import annotations

import functools
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

import click

from swimnomad.cli.common.options import option

if TYPE_CHECKING:
    from swimnomad.scenario.backends.attach.fleet import AttachedFleet
    from swimnomad.scenario.backends.attach.target import AttachOptions
    from swimnomad.scenario.spec.cluster import AttachedCluster

Command = Callable[..., Any]
_OPTIONS = {
    "program": option(
        "--program",
        default="",
        metavar="NAME",
        help="With --attach, the members' product, or a YAML file that describes your own program."
        " [default: detected]",
    ),
    "allow_commands": option(
        "--allow-commands", is_flag=True, help="Run the commands that the program file names."
    ),
    "key_file": option(
        "--key-file",
        type=click.Path(path_type=Path, readable=False),
        metavar="FILE",
        help="With --attach, a file with the gossip key. [default: the key in"
        " SWIMNOMAD_GOSSIP_KEY, or that of the containers' configuration]",
    ),
    "keep_faults": option(
        "--keep-faults", is_flag=True, help="With --attach, leave the faults in place at the end."
    ),
    "allow_remote_engine": option(
        "--allow-remote-engine",
        is_flag=True,
        help="With --attach, allow a Docker engine on another machine.",
    ),
}


def attach_options(*added: str, shared: tuple[str, ...] = ()) -> Callable[[Command], Command]:
    """Add `--attach` to a command, which receives `attach`: `AttachOptions`, or None.

    Args:
        added: The fields of `AttachOptions` for which to add an option.
        shared: Those for which the command has its own option, and receives the value too.
    """
    names = (*added, "allow_remote_engine")

    def decorate(command: Command) -> Command:
        @functools.wraps(command)
        def run(*, attach: str | None, **given: Any) -> object:  # noqa: ANN401
            values = {name: given.pop(name) for name in names}
            if attach is None:
                for name in filter(values.get, names):
                    raise click.UsageError(f"--{name.replace('_', '-')} requires --attach")
                return command(attach=None, **given)
            from swimnomad.scenario.backends.attach.target import AttachOptions

            if not attach:
                raise click.BadParameter("expected a target, got nothing", param_hint="--attach")
            values |= {name: given[name] for name in shared}
            return command(attach=AttachOptions(attach, **values), **given)

        for name in reversed(names):
            _OPTIONS[name](run)
        text = (
            "Use a running cluster: local for that of `cluster up`, or a Compose directory, file or"
            " project name."
        )
        return option("--attach", metavar="TARGET", help=text)(run)

    return decorate


def refuse_with_attach(*names: str) -> None:
    """Raise a usage error if one of these parameters was given on the command line."""
    context = click.get_current_context()
    for one in context.command.params:
        source = context.get_parameter_source(one.name or "")
        if one.name in names and source is click.core.ParameterSource.COMMANDLINE:
            name = (
                one.opts[-1] if isinstance(one, click.Option) else one.human_readable_name.upper()
            )
            raise click.UsageError(f"{name} cannot be combined with --attach")


def attached(
    options: AttachOptions | None,
    use: Literal["run", "change", "read"],
    scenario: Path | None = None,
) -> AbstractContextManager[AttachedFleet | None]:
    """Attach to a cluster, if there are options; see `target.attach`."""
    if options is None:
        return nullcontext()
    from swimnomad.scenario.backends.attach.target import attach

    return attach(options, use, scenario)


def described(fleet: AttachedFleet | None) -> AttachedCluster | None:
    """Describe a fleet for a scenario, if there is one; see `target.describe`."""
    if fleet is None:
        return None
    from swimnomad.scenario.backends.attach.target import describe

    return describe(fleet)


def echo_cluster(backend: str, found: AttachedCluster | None) -> None:
    """Say on standard error which real cluster is about to get faults."""
    from swimnomad.base.prose import abbreviated, plural
    from swimnomad.cli.common.output import echo_line

    text = f"Starting a new cluster on {backend}; --attach uses one that is already running."
    if found is not None:
        count, program = plural(len(found.members), "node"), found.cluster.main_program.title
        names = abbreviated(found.members, 50)
        text = f"Attached to {found.title}: {count} running {program} ({names})."
    echo_line(text, err=True)
