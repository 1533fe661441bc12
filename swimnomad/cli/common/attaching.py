"""`--attach` and the options that go with it."""

import functools
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import click

from swimnomad.base.platforms import require_unix
from swimnomad.cli.common.options import is_given, option
from swimnomad.clusters.places.catalog import PLACES
from swimnomad.errors import ClusterRefusal
lazy from swimnomad.base.prose import abbreviated, plural
lazy from swimnomad.cli.common.output import echo_line, echo_wrapped
lazy from swimnomad.clusters.cluster import RunningCluster
lazy from swimnomad.clusters.places.place import AttachOptions, Use
lazy from swimnomad.scenario.backends.attach.describe import attach, describe
lazy from swimnomad.scenario.backends.attach.like import read_likeness
lazy from swimnomad.scenario.files.like import Likeness
lazy from swimnomad.scenario.spec.initial_conditions import AttachedCluster
lazy from swimnomad.scenario.steps.base.scenario import Scenario

Command = Callable[..., Any]
trust_members_option = option(
    "--trust-members",
    is_flag=True,
    help="Send the ACL token to every member. [default: only to the given addresses or workload,"
    " and to members whose certificate your CA has signed]",
)
_OPTIONS = {
    "trust_members": trust_members_option,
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
    "datacenter": option(
        "--datacenter",
        default="",
        metavar="NAME",
        help="With --attach, the Consul datacenter or Nomad region, if there are several.",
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
    names = (*added, "datacenter", "allow_remote_engine")

    def decorate(command: Command) -> Command:
        @functools.wraps(command)
        def run(*, attach: str | None, **given: Any) -> object:  # noqa: ANN401
            values = {name: given.pop(name) for name in names}
            if attach is None:
                if name := next(filter(values.get, names), None):
                    raise click.UsageError(f"--{name.replace('_', '-')} requires --attach")
                return command(attach=None, **given)
            require_unix("--attach")
            if not attach:
                raise click.BadParameter("expected a target, got nothing", param_hint="--attach")
            values |= {name: given[name] for name in shared}
            return command(attach=AttachOptions(attach, **values), **given)

        for name in reversed(names):
            _OPTIONS[name](run)
        targets = "; ".join(dict.fromkeys(kind.targets for kind in PLACES.values()))
        text = f"Use a running cluster: {targets}."
        return option("--attach", metavar="TARGET", help=text)(run)

    return decorate


like_option = option(
    "--like",
    metavar="TARGET",
    help="Simulate a running cluster in place of the scenario's own. TARGET is any of --attach,"
    " such as k8s:NAMESPACE or a URL. The cluster is only read.",
)


def read_like(target: str | None) -> Likeness | None:
    """Read the cluster of `--like`, if there is one; see `read_likeness`."""
    if target is None:
        return None
    if not target:
        raise click.BadParameter("expected a target, got nothing", param_hint="--like")
    require_unix("--like")
    return read_likeness(target)


def echo_notes(scenario: Scenario) -> None:
    """Print the notes of `--like` to standard error."""
    for note in scenario.notes:
        echo_wrapped(note, err=True)


def refuse_with_attach(*names: str) -> None:
    """Raise a usage error if one of these parameters was given on the command line."""
    context = click.get_current_context()
    for parameter in context.command.params:
        if parameter.name in names and is_given(context, parameter.name):
            is_option = isinstance(parameter, click.Option)
            name = parameter.opts[-1] if is_option else parameter.human_readable_name.upper()
            raise click.UsageError(f"{name} cannot be combined with --attach")


@contextmanager
def attached(
    options: AttachOptions | None,
    use: Use,
    scenario: Path | None = None,
) -> Iterator[RunningCluster | None]:
    """Attach to the cluster that `--attach` selects, if it was given; see `open_cluster`.

    The command fails if a run has not left the cluster as it was.
    """
    if options is None:
        yield None
        return
    with attach(options, use, scenario) as running:
        try:
            yield running
        except KeyboardInterrupt:
            if running.comparison is None:
                raise
            raise ClusterRefusal(f"interrupted; {running.comparison.text}") from None
        if running.comparison and not running.comparison.is_same:
            raise ClusterRefusal(running.comparison.text)


def described(running: RunningCluster | None) -> AttachedCluster | None:
    """Describe a cluster for a scenario, if there is one; see `describe`."""
    if running is None:
        return None
    return describe(running)


def echo_cluster(backend: str, attached: AttachedCluster | None) -> None:
    """Say on standard error which real cluster is about to get faults."""
    text = f"Starting a new cluster on {backend}; --attach uses one that is already running."
    if attached is not None:
        count, program = plural(len(attached.members), "node"), attached.cluster.main_program.title
        names = abbreviated(attached.members, 50)
        text = f"Attached to {attached.title}: {count} running {program} ({names})."
    echo_line(text, err=True)
