"""`swimnomad scenarios`: list, show and copy the built-in scenarios."""

import shlex
import sys
from pathlib import Path

import click

from swimnomad.base.output_kinds import SCENARIO
from swimnomad.base.outputs import Output, check_outputs, has_content, write_output
from swimnomad.cli.common.failures import writing
from swimnomad.cli.common.options import json_option
from swimnomad.cli.simulate.scenario_file import complete_name
from swimnomad.errors import UsageError
lazy from swimnomad.cli.common.output import json_text
lazy from swimnomad.scenario.files.shipped import (
    SCHEMA_NAME,
    ShippedScenario,
    find_network,
    find_scenario,
    schema_path,
    shipped_scenarios,
    suggest_scenario,
    traces_of,
)

_BACKENDS = {
    "all": "",
    "sim": " (meant for sim)",
    "model": " (meant for --on model)",
    "hosts": " (meant for --on hosts)",
}
PIPE_WIDTH = 10_000
"""Line width used to disable wrapping in pipes."""


def _file_of(ctx: click.Context, _param: click.Parameter, name: str) -> Path:
    """Return the path of a built-in scenario or, for `show`, of a built-in network."""
    path = find_scenario(name)
    if path is None and ctx.info_name == "show":
        path = find_network(name)
    if path is None:
        text = f"unknown scenario {name!r}: `swimnomad scenarios` lists the built-in ones"
        raise UsageError(text + suggest_scenario(name))
    return path


name_argument = click.argument(
    "shipped",
    metavar="NAME",
    callback=_file_of,
    shell_complete=lambda *given: complete_name(given[2]),
)


@click.group("scenarios", invoke_without_command=True, subcommand_metavar="[COMMAND] [ARGS]...")
@json_option
@click.pass_context
def command(ctx: click.Context, *, as_json: bool) -> None:
    """List, show and copy the built-in scenarios.

    Each scenario is listed with the question it answers. Run one with `swimnomad run NAME`.
    """
    if ctx.invoked_subcommand is not None:
        return
    scenarios = shipped_scenarios()
    if as_json:
        click.echo(json_text([{**vars(one), "path": str(one.path)} for one in scenarios]))
        return
    click.echo(_listing(scenarios))


def _listing(scenarios: list[ShippedScenario]) -> str:
    topics: dict[str, list[tuple[str, str]]] = {}
    for one in scenarios:
        row = one.name, one.lesson + _BACKENDS[one.backends]
        topics.setdefault(one.topic, []).append(row)
    width = max(len(one.name) for one in scenarios)
    formatter = click.HelpFormatter(width=None if sys.stdout.isatty() else PIPE_WIDTH)
    for topic, rows in topics.items():
        with formatter.section(topic.capitalize()):
            formatter.write_dl([(name.ljust(width), text) for name, text in rows], col_max=width)
    formatter.write_paragraph()
    formatter.write("Start with: swimnomad run kill-one")
    return formatter.getvalue().strip("\n")


@command.command("show")
@name_argument
def show(shipped: Path) -> None:
    """Print a built-in scenario or network description."""
    click.echo(shipped.read_bytes(), nl=False)


@command.command("copy")
@name_argument
@click.argument("file", type=click.Path(path_type=Path), required=False)
def copy(shipped: Path, file: Path | None) -> None:
    """Copy a built-in scenario to FILE for editing.

    FILE defaults to the scenario's name in the current directory. Any traces that the scenario uses
    are copied too, along with the JSON Schema for editor completion and validation. Existing files
    are never overwritten.
    """
    file = file or Path(shipped.name)
    if file.is_dir():
        file /= shipped.name
    head = f"# yaml-language-server: $schema={SCHEMA_NAME}\n".encode()
    wanted = {file: head + shipped.read_bytes()}
    beside = {SCHEMA_NAME: schema_path(), **traces_of(shipped)}
    wanted |= {file.parent / name: path.read_bytes() for name, path in beside.items()}
    missing = {
        path: data for path, data in wanted.items() if path == file or not has_content(path, data)
    }
    check_outputs([], [Output("FILE", path, SCENARIO, makes_directory=True) for path in missing])
    for path, data in missing.items():
        with writing(path):
            path.parent.mkdir(parents=True, exist_ok=True)
            write_output(path, SCENARIO, data)
    click.echo(f"written: {', '.join(map(str, missing))}")
    click.echo(f"run it:  swimnomad run {shlex.quote(str(file))}")
