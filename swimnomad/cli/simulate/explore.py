"""`swimnomad explore`: search random fault schedules for invariant violations."""

from __future__ import annotations

import re
import shlex
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from time import perf_counter
from typing import TYPE_CHECKING

import click

from swimnomad.cli.common.failures import OPERATION_FAILED, Unwritten
from swimnomad.cli.common.options import option
from swimnomad.cli.simulate.engine_options import engine_options, opened_engine
from swimnomad.cli.simulate.hash_seed import fix_hash_seed
from swimnomad.cli.simulate.program_options import ProgramChoice, allow_commands_option, app_options
from swimnomad.cli.simulate.run_options import check_parent
from swimnomad.cli.simulate.scenario_file import ScenarioFile, ScenarioType

if TYPE_CHECKING:
    from rich.progress import TaskID

    from swimnomad.tools.explore.search import Found, OnProgress, OnShrink
    from swimnomad.tools.explore.shrink import Shrunk

RUNS_MAX = 1_000_000


@click.command("explore")
@click.argument("file", metavar="SCENARIO", type=ScenarioType())
@option(
    "--runs",
    type=click.IntRange(1, RUNS_MAX),
    default=200,
    show_default=True,
    metavar="N",
    help="Number of random schedules to try.",
)
@option(
    "--seed",
    type=click.IntRange(0, 2**63 - 1),
    default=1,
    show_default=True,
    metavar="S",
    help="Random seed.",
)
@allow_commands_option
@app_options
@engine_options
@option(
    "--out",
    type=click.Path(path_type=Path),
    callback=check_parent,
    metavar="FILE",
    help="Scenario file to write if a violation is found. [default: SCENARIO-found.yaml]",
)
@option(
    "--compat",
    type=click.Choice(["safe", "upstream"]),
    help="Protocol rules that the nodes follow. [default: the scenario's setting]",
)
def command(
    *,
    file: ScenarioFile,
    runs: int,
    seed: int,
    allow_commands: bool,
    app: str,
    app_members: str,
    jobs: int | None,
    cluster: str | None,
    out: Path | None,
    compat: str | None,
) -> int:
    """Search random fault schedules for invariant violations.

    Appends random faults to the steps of SCENARIO, using its cluster and network but ignoring its
    checks. Invariants are checked after every step of every node. The first run that violates an
    invariant is shrunk and saved as a scenario that `run` reproduces. A second violated invariant
    is saved as FILE-2, and so on.

    With cluster.app or a Python program, it searches for exceptions in your code instead. If that
    has a member list, it also searches for lists that do not converge.

    Ctrl-C stops the search and saves the violations found so far.

    Exit status: 0 if no violation was found, 1 after a violation or an interruption, 2 for invalid
    usage or an invalid file.
    """
    import msgspec

    from swimnomad.base.inputs import check_outputs, files_read
    from swimnomad.tools.explore.search import search

    with files_read(file.path) as inputs:
        programs = ProgramChoice(allow_commands=allow_commands, app=app, app_members=app_members)
        scenario = programs.load(file.path, "sim")
    fix_hash_seed([scenario], inputs)
    if compat is not None:
        nodes = msgspec.structs.replace(scenario.cluster, compat=compat)
        scenario = msgspec.structs.replace(scenario, cluster=nodes)
    out = out or Path(f"{file.stem}-found.yaml")
    numbered = re.compile(rf"{re.escape(out.stem)}-\d+{re.escape(out.suffix)}")
    for target in (
        out,
        *(out.with_name(one.name) for one in inputs if numbered.fullmatch(one.name)),
    ):
        check_outputs(inputs, {"--out": target})
    start = perf_counter()
    with opened_engine(jobs, cluster) as engine, _progress(runs) as (on_progress, on_shrink):
        report = search(scenario, runs, seed, engine, on_progress, on_shrink)
    took = perf_counter() - start
    if report.was_interrupted:
        text = f"swimnomad explore: interrupted after {report.runs} of {runs} runs"
        click.echo(text, err=True)
    click.echo(
        f"{report.runs} runs, {report.cluster_seconds:.0f} s of simulated time in {took:.1f} s; "
        f"{report.cut_short} ended early because a step could not be applied"
    )
    if not report.found:
        click.echo("no violations found")
        return OPERATION_FAILED if report.was_interrupted else 0
    unwritten = Unwritten()
    for place, found in enumerate(report.found, 1):
        target = out if place == 1 else out.with_stem(f"{out.stem}-{place}")
        for line in _lines(target, found):
            click.echo(line)
        with unwritten.deferred(target):
            _write(target, found, _command_of(file, runs, seed, compat, programs))
    unwritten.raise_any()
    return OPERATION_FAILED


def _command_of(
    file: ScenarioFile, runs: int, seed: int, compat: str | None, programs: ProgramChoice
) -> str:
    words = ["swimnomad", "explore", file.word, "--runs", str(runs), "--seed", str(seed)]
    return shlex.join([*words, *(["--compat", compat] if compat else []), *programs.arguments])


def _run_command(file: Path, shrunk: Shrunk) -> str:
    """Return the command that reproduces a violation."""
    words = ["swimnomad", "run", str(file), "--on", "sim", "--seed", str(shrunk.seed)]
    return shlex.join(words) + _permission(shrunk)


def _permission(shrunk: Shrunk) -> str:
    return " --allow-commands" if shrunk.scenario.cluster.runs_own_code else ""


def _write(file: Path, found: Found, search_command: str) -> None:
    import msgspec

    from swimnomad.scenario.files.writing import to_yaml

    shrunk = found.shrunk
    verb = "Violates the invariant" if shrunk.scenario.expect else "Raises"
    comment = (
        f"{verb} `{found.invariant}`. Found by\n  {search_command}\n"
        f"in run {found.runs[0]}. To reproduce it, run\n  {_run_command(file, shrunk)}\n\n"
        f"{_folded(shrunk.failure.text)}"
    )
    scenario = msgspec.structs.replace(shrunk.scenario, name=file.stem)
    file.write_text(to_yaml(scenario, comment), encoding="utf-8")


def _folded(text: str) -> str:
    import textwrap

    printable = "".join(one if one.isprintable() else "?" for one in text)
    return "\n".join(textwrap.wrap(printable, 96))


def _lines(file: Path, found: Found) -> Iterator[str]:
    from swimnomad.base.prose import plural
    from swimnomad.scenario.files.writing import step_text

    shrunk, steps = found.shrunk, found.shrunk.scenario.steps
    verb, runs = "violated" if shrunk.scenario.expect else "raised", len(found.runs)
    yield f"{found.invariant}: {verb} in {plural(runs, 'run')}, first in run {found.runs[0]}"
    yield f"  {shrunk.failure.text}"
    yield f"  shrunk to {plural(len(steps), 'step')} in {shrunk.runs} runs, saved as {file}"
    yield from (f"    - {step_text(step)}" for step in steps)
    yield f"  repeat: {_run_command(file, shrunk)}"


@contextmanager
def _progress(runs: int) -> Iterator[tuple[OnProgress, OnShrink]]:
    """Yield callbacks that update a progress bar, or do nothing if there is no terminal."""
    if not sys.stderr.isatty():
        yield lambda done: None, lambda invariant, runs: None
        return
    from rich.progress import BarColumn, MofNCompleteColumn, TextColumn
    from rich.progress import TimeRemainingColumn as TimeLeft

    from swimnomad.cli.common.progress import progress_bar

    columns = (TextColumn("{task.description}"), BarColumn(), MofNCompleteColumn(), TimeLeft())
    with progress_bar(*columns) as bar:
        task = bar.add_task("runs", total=runs)
        tasks: dict[str, TaskID] = {}

        def on_shrink(invariant: str, done: int) -> None:
            from swimnomad.tools.explore.shrink import RUNS_MAX as SHRINK_RUNS_MAX

            if invariant not in tasks:
                tasks[invariant] = bar.add_task(f"shrinking {invariant}", total=SHRINK_RUNS_MAX)
            bar.update(tasks[invariant], completed=done)

        yield lambda done: bar.update(task, completed=done), on_shrink
