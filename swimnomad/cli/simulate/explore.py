"""`swimnomad explore`: search random fault schedules for invariant violations."""

import shlex
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from time import perf_counter
lazy import textwrap

import click
lazy import msgspec
lazy from rich.progress import BarColumn, MofNCompleteColumn, TaskID, TextColumn
lazy from rich.progress import TimeRemainingColumn as TimeLeft

from swimnomad.base.inputs import files_read
from swimnomad.base.output_kinds import JUNIT, SCENARIO
from swimnomad.base.outputs import Output, check_outputs, unused_path
from swimnomad.cli.common.failures import OPERATION_FAILED, Unwritten
from swimnomad.cli.common.options import option
from swimnomad.cli.simulate.engine_options import engine_options, opened_engine
from swimnomad.cli.simulate.hash_seed import fix_hash_seed
from swimnomad.cli.simulate.program_options import ProgramChoice, allow_commands_option, app_options
from swimnomad.cli.simulate.run_options import junit_option, refuse_stdout
from swimnomad.cli.simulate.scenario_file import ScenarioFile, ScenarioType
lazy from swimnomad.base.junit import Case, Suite, junit_xml
lazy from swimnomad.base.prose import plural
lazy from swimnomad.cli.common.progress import progress_bar
lazy from swimnomad.cli.simulate.batch_progress import batch_progress
lazy from swimnomad.scenario.files.masking import shareable_yaml
lazy from swimnomad.scenario.files.programs import permission_option
lazy from swimnomad.scenario.files.writing import step_text
lazy from swimnomad.scenario.steps.base.scenario import Scenario
lazy from swimnomad.tools.explore.search import Found, OnProgress, OnShrink, SearchReport, search
lazy from swimnomad.tools.explore.shrink import Shrunk, runs_max
lazy from swimnomad.tools.explore.verdict import checked_claims, closing_lines, doubts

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
@option(
    "--include",
    multiple=True,
    metavar="FAULT",
    help="Also inject this fault, such as start, empty-data or new-address. Repeatable.",
)
@option("--exclude", multiple=True, metavar="FAULT", help="Never inject this fault. Repeatable.")
@option(
    "--first/--keep-going",
    "stops_at_first",
    default=None,
    help="Stop at the first violation, or do all runs. [default: --first with programs]",
)
@allow_commands_option
@app_options
@engine_options
@option(
    "--out",
    type=click.Path(path_type=Path),
    callback=refuse_stdout,
    metavar="FILE",
    help="Scenario file to write if a violation is found. It must not exist. [default:"
    " SCENARIO-found.yaml, with a number if that exists]",
)
@junit_option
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
    include: tuple[str, ...],
    exclude: tuple[str, ...],
    stops_at_first: bool | None,
    allow_commands: bool,
    app: str,
    app_members: str,
    jobs: int | None,
    cluster: str | None,
    out: Path | None,
    junit: Path | None,
    compat: str | None,
) -> int:
    """Search random fault schedules for invariant violations.

    Appends random faults to the steps of SCENARIO, using its cluster and network. Invariants are
    checked after every step of every node. The first run that violates an invariant is replayed,
    shrunk, and saved as a scenario that `run` reproduces. A second violated invariant is saved as
    FILE-2, and so on. Numbers that are in use are skipped.

    With cluster.app or a Python program, it searches for failed assertions and uncaught exceptions
    in your code instead, for test programs that do not finish, and for member lists that do not
    converge.

    Of the scenario's checks, it keeps only `finished`, and your own checks that have `always`.

    Ctrl-C stops the search and saves the violations found so far.

    Exit status: 0 if every invariant was evaluated and none was violated, 1 after a violation or
    if the outcome is unknown, 2 for invalid usage or an invalid file.
    """
    with files_read(file.path) as inputs:
        programs = ProgramChoice(allow_commands=allow_commands, app=app, app_members=app_members)
        scenario = programs.load(file.path, "sim")
    fix_hash_seed([scenario], inputs)
    if compat is not None:
        nodes = msgspec.structs.replace(scenario.cluster, compat=compat)
        scenario = msgspec.structs.replace(scenario, cluster=nodes)
    base = out or Path(f"{file.stem}-found.yaml")
    first = out or unused_path(_found_paths(base))
    check_outputs(inputs, [Output("--out", first, SCENARIO), Output("--junit", junit, JUNIT)])
    stops = scenario.cluster.runs_commands if stops_at_first is None else stops_at_first
    start = perf_counter()
    progress = _progress(runs, runs_max(scenario.cluster))
    with opened_engine(jobs, cluster, [scenario]) as engine, progress as (on_progress, on_shrink):
        report = search(
            scenario,
            runs,
            seed,
            engine,
            on_progress,
            on_shrink,
            include=include,
            exclude=exclude,
            stops_at_first=stops,
        )
    took = perf_counter() - start
    words = ["swimnomad", "explore", file.word, "--runs", str(runs), "--seed", str(seed)]
    words += ["--compat", compat] if compat else []
    words += [f"--include={name}" for name in include] + [f"--exclude={name}" for name in exclude]
    words += ["--keep-going"] if stops_at_first is False else []
    unwritten, failures = Unwritten(), []
    for place, found in enumerate(report.found):
        target = out if out and not place else unused_path(_found_paths(base))
        text = _scenario_text(target, found, shlex.join([*words, *programs.arguments]))
        unwritten.write(target, SCENARIO, text)
        details = "\n".join(_lines(target, found))
        failures.append(Case(found.invariant, "failure", found.shrunk.failure.text, details))
    # The findings are saved first, because standard output can fail.
    if report.was_interrupted:
        text = f"swimnomad explore: interrupted after {report.runs} of {runs} runs"
        click.echo(text, err=True)
    click.echo(
        f"{plural(report.runs, 'run')}, {report.cluster_seconds:.0f} s of simulated time in "
        f"{took:.1f} s; {report.cut_short} ended early"
    )
    for failure in failures:
        click.echo(failure.details)
    closing = list(closing_lines(report, scenario))
    for line in closing:
        click.echo(line)
    if junit is not None:
        cases = [*failures, *_other_cases(report, scenario)]
        suite = Suite(
            name=f"explore {file.word}",
            classname=f"{file.word}.explore",
            cases=cases,
            seconds=took,
            output="\n".join(closing),
            file=file.own_path,
        )
        unwritten.write(junit, JUNIT, junit_xml([suite]))
    unwritten.raise_any()
    return OPERATION_FAILED if report.found or doubts(report) else 0


def _found_paths(first: Path) -> Iterator[Path]:
    """Yield the possible paths of the scenarios that a search saves."""
    yield first
    yield from (first.with_stem(f"{first.stem}-{number}") for number in count(2))


def _other_cases(report: SearchReport, scenario: Scenario) -> Iterator[Case]:
    """Yield a test case for each claim that was not violated. It passes only if that is proved."""
    violated = {found.invariant for found in report.found}
    for claim in checked_claims(report, scenario):
        if claim in violated:
            continue
        if violated:
            yield Case(claim, "skipped", "unknown, because a run reports only its first violation")
        elif reasons := doubts(report, claim):
            yield Case(claim, "error", f"outcome unknown: {'; '.join(reasons)}")
        else:
            yield Case(claim, "passed", f"no violation in {plural(report.runs, 'run')}")


def _run_command(file: Path, shrunk: Shrunk) -> str:
    """Return the command that reproduces a violation."""
    words = ["swimnomad", "run", str(file), "--on", "sim", "--seed", str(shrunk.seed)]
    return shlex.join(words) + permission_option(shrunk.scenario)


def _scenario_text(file: Path, found: Found, search_command: str) -> str:
    shrunk = found.shrunk
    verb = "Raises" if shrunk.failure.is_exception else "Violates the invariant"
    comment = (
        f"{verb} `{found.invariant}`. Found by\n  {search_command}\n"
        f"in run {found.runs[0]}. To reproduce it, run\n  {_run_command(file, shrunk)}\n\n"
        f"{_folded(shrunk.failure.text)}"
    )
    scenario = msgspec.structs.replace(shrunk.scenario, name=file.stem)
    return shareable_yaml(scenario, comment)


def _folded(text: str) -> str:
    printable = "".join(one if one.isprintable() else "?" for one in text)
    return "\n".join(textwrap.wrap(printable, 96))


def _lines(file: Path, found: Found) -> Iterator[str]:
    shrunk, steps = found.shrunk, found.shrunk.scenario.steps
    verb, runs = "raised" if shrunk.failure.is_exception else "violated", len(found.runs)
    first = f"first in run {found.runs[0]}" if found.runs[0] else "first without random faults"
    yield f"{found.invariant}: {verb} in {plural(runs, 'run')}, {first}"
    yield f"  {shrunk.failure.text}"
    how = f"shrunk to {plural(len(steps), 'step')} in {plural(shrunk.runs, 'run')}"
    yield f"  {how if found.is_confirmed else 'not yet replayed or shrunk'}, saved as {file}"
    yield from (f"    - {step_text(step)}" for step in steps)
    yield f"  repeat: {_run_command(file, shrunk)}"


@contextmanager
def _progress(runs: int, shrink_runs: int) -> Iterator[tuple[OnProgress, OnShrink]]:
    """Yield callbacks that update a progress bar, or print lines if there is no terminal."""
    if not sys.stderr.isatty():
        with _progress_lines(runs) as callbacks:
            yield callbacks
        return
    columns = (TextColumn("{task.description}"), BarColumn(), MofNCompleteColumn(), TimeLeft())
    with progress_bar(*columns) as bar:
        task = bar.add_task("runs", total=runs)
        tasks: dict[str, TaskID] = {}

        def on_shrink(invariant: str, done: int) -> None:
            if invariant not in tasks:
                tasks[invariant] = bar.add_task(f"shrinking {invariant}", total=shrink_runs)
            bar.update(tasks[invariant], completed=done)

        yield lambda done: bar.update(task, completed=done), on_shrink


@contextmanager
def _progress_lines(runs: int) -> Iterator[tuple[OnProgress, OnShrink]]:
    finished = 0

    def on_progress(done: int) -> None:
        nonlocal finished
        finished = done
        progress.report(lambda: "searching")

    def on_shrink(invariant: str, done: int) -> None:
        progress.report(lambda: f"shrinking {invariant}, attempt {done:,}")

    with batch_progress(runs, lambda: f"{finished:,} of {runs:,} runs") as progress:
        progress.is_long = True
        yield on_progress, on_shrink
