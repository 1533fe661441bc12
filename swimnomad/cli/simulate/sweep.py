"""`swimnomad sweep`: run one scenario with every combination of some settings."""

from __future__ import annotations

import shlex
import sys
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

import click

from swimnomad.base.inputs import check_outputs, files_read
from swimnomad.cli.common.failures import OPERATION_FAILED
from swimnomad.cli.common.options import option, option_reader
from swimnomad.cli.simulate.engine_options import engine_options, opened_engine
from swimnomad.cli.simulate.kept_runs import keep_option, open_store
from swimnomad.cli.simulate.report_directory import INDEX, clear_report
from swimnomad.cli.simulate.run import FILE, check_parent, seeds_option, simulator_option
from swimnomad.cli.simulate.scenario_file import ScenarioFile, ScenarioType
from swimnomad.scenario.spec.capabilities import capabilities

if TYPE_CHECKING:
    from swimnomad.tools.engines import Engine
    from swimnomad.tools.sweep.grid import Setting
    from swimnomad.tools.sweep.store import RunStore
    from swimnomad.tools.sweep.sweep import Sweep

SEEDS = "1..20"
TRIED_FROM = 100
"""Missing runs from which on some are timed first."""
ASKED_FROM = 600.0
"""Seconds from which on somebody at a terminal is asked."""


@option_reader
def _settings(texts: tuple[str, ...]) -> tuple[Setting, ...]:
    from swimnomad.tools.sweep.grid import parse_setting

    return tuple(map(parse_setting, texts))


@click.command("sweep")
@click.argument("file", metavar="SCENARIO", type=ScenarioType())
@option(
    "--set",
    "settings",
    multiple=True,
    required=True,
    callback=_settings,
    metavar="KEY=VALUE,...",
    help="Values of a key of the scenario, as cluster.overrides.probe_interval=1s,3s or"
    " steps[0].loss.rate=1%,5%. Several --set: every combination.",
)
@seeds_option(default=SEEDS, show_default=True)
@simulator_option
@engine_options
@option(
    "--json",
    "json_path",
    type=FILE,
    metavar="FILE",
    callback=check_parent,
    help="Write the table as one JSON object; - prints it instead.",
)
@option(
    "--csv",
    "csv_path",
    type=FILE,
    metavar="FILE",
    callback=check_parent,
    help="Write the table as CSV; - prints it instead.",
)
@option(
    "--parquet",
    "parquet_path",
    type=FILE,
    metavar="FILE",
    callback=check_parent,
    help="Write the table as Parquet.",
)
@option("--each-run", is_flag=True, help="A row for each run in --csv and --parquet.")
@option(
    "--report",
    type=click.Path(path_type=Path, file_okay=False),
    metavar="DIR",
    help="Write index.html to DIR, with the conclusion, charts and the report of each combination's"
    " slowest run.",
)
@option("--open", "is_opened", is_flag=True, help="Show what --report has written in a browser.")
@keep_option
@option("--yes", is_flag=True, help="Do not ask before a long sweep.")
def command(
    *,
    file: ScenarioFile,
    settings: tuple[Setting, ...],
    seeds: range,
    on: str,
    jobs: int | None,
    cluster: str | None,
    json_path: Path | None,
    csv_path: Path | None,
    parquet_path: Path | None,
    each_run: bool,
    report: Path | None,
    is_opened: bool,
    keep: Path | None,
    yes: bool,
) -> int:
    """Run a scenario with many settings and see what each does.

    Every combination of the values runs on the simulator, with the same seeds. The table has the
    median of times and rates over the seeds, the mean of counts, and 95 % intervals.

    Results are kept: a sweep that was interrupted, or gets more values or seeds, does what is
    missing.

    Exit status: 0 all runs were done, 1 not so, 2 the file or the usage is wrong.
    """
    from swimnomad.cli.simulate.sweep_output import SweepFiles
    from swimnomad.tools.sweep.simulator import choose_grid
    from swimnomad.tools.sweep.sweep import Sweep

    files = SweepFiles(json_path, csv_path, parquet_path, each_run=each_run)
    if is_opened and report is None:
        raise click.UsageError("--open shows what --report writes: add --report DIR")
    with files_read(file.path) as inputs:
        grid, which = choose_grid(file.path, settings, on)
        store = open_store(keep, "sweep")
        sweep = Sweep(grid, seeds, store)
    check_outputs(inputs, {"--json": json_path, "--csv": csv_path, "--parquet": parquet_path})
    if which:
        click.echo(which, err=True)
    if report is not None:
        from swimnomad.cli.simulate.sweep_report import make_folder

        make_folder(report)
        clear_report(report, inputs, [INDEX], keeps_single_run=True)
    is_complete = False
    try:
        with opened_engine(jobs, cluster) as engine:
            is_complete = _run(sweep, engine, store, is_asked=not yes)
    finally:  # also when a run crashed: the others have something to say
        if store is not None:
            store.close()
        files.write(sweep.outcomes)
    if report is not None:
        words = ["swimnomad", "sweep", file.word, "--seeds", f"{seeds[0]}..{seeds[-1]}"]
        words += ["--on", on] if on != "auto" else []
        _report(sweep, report, jobs, words, is_complete=is_complete, is_opened=is_opened)
    return 0 if is_complete else OPERATION_FAILED


def _report(
    sweep: Sweep,
    folder: Path,
    jobs: int | None,
    words: list[str],
    *,
    is_complete: bool,
    is_opened: bool,
) -> None:
    from swimnomad.cli.simulate.report import open_page
    from swimnomad.cli.simulate.sweep_report import write_report

    for setting in sweep.grid.settings:
        words += ["--set", f"{setting.key}={','.join(setting.values)}"]
    # Who has pressed Ctrl-C does not wait for more runs, and the model records none.
    has_pages = is_complete and capabilities(sweep.grid.on).runs_protocol
    index = write_report(folder, sweep, jobs, shlex.join(words), has_pages=has_pages)
    if index is not None:
        click.echo(f"report: {index}", err=True)
        if is_opened:
            open_page(index)


def _run(sweep: Sweep, engine: Engine, store: RunStore | None, *, is_asked: bool) -> bool:
    """Do what is missing; return whether all of it was done."""
    from swimnomad.cli.common.progress import run_progress
    from swimnomad.tools.engines import JobCrashed

    kept = sweep.find_kept()
    missing = sweep.total - kept
    combinations, seeds = len(sweep.grid), len(sweep.seeds)
    text = f"{combinations:,} combinations × {seeds:,} seeds = {sweep.total:,} runs"
    click.echo(f"{text}, {kept:,} of them cached" if kept else text, err=True)
    if store is not None:
        click.echo(f"cache: {store.path.parent}", err=True)
    done = 0
    try:
        if missing >= TRIED_FROM:
            seconds = sweep.time_some(engine) * missing / engine.workers
            click.echo(f"{missing:,} to do, about {_about(seconds)}", err=True)
            missing = sum(1 for _ in sweep.missing())
            is_long = seconds >= ASKED_FROM and sys.stdin.isatty() and sys.stderr.isatty()
            if is_asked and is_long and not click.confirm("Go on?", default=True, err=True):
                return False
        with run_progress(missing) as progress, closing(sweep.run(engine)) as results:
            for result in results:
                done += 1
                progress.finish(result.passed)
    except (KeyboardInterrupt, click.Abort):
        click.echo(f"swimnomad sweep: interrupted with {missing - done:,} runs to do", err=True)
        return False
    except JobCrashed:
        click.echo(f"swimnomad sweep: stopped by a bug, with {sweep.crashed}", err=True)
        raise
    return True


def _about(seconds: float) -> str:
    if seconds < 90:
        return f"{max(round(seconds), 1)} s"
    return f"{round(seconds / 60)} min" if seconds < 5400 else f"{seconds / 3600:.1f} h"
