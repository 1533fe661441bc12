"""`swimnomad sweep`: run a scenario with every combination of the given settings."""

import shlex
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path
from time import monotonic

import click

from swimnomad.base.inputs import files_read
from swimnomad.base.output_kinds import OVERVIEW_PAGE
from swimnomad.base.outputs import check_outputs
from swimnomad.base.prose import plural
from swimnomad.cli.common.attaching import echo_notes, like_option, read_like
from swimnomad.cli.common.failures import OPERATION_FAILED, Unwritten
from swimnomad.cli.common.options import is_given, option, option_reader, positive_seconds
from swimnomad.cli.simulate.engine_options import (
    cache_option,
    engine_options,
    open_store,
    opened_engine,
)
from swimnomad.cli.simulate.hash_seed import fix_hash_seed
from swimnomad.cli.simulate.program_options import ProgramChoice, allow_commands_option, app_options
from swimnomad.cli.simulate.report_directory import INDEX, clear_report, report_file
from swimnomad.cli.simulate.run_options import (
    echo_model_limits,
    output_option,
    parse_settings,
    seeds_option,
    simulator_option,
    skip_idle_option,
)
from swimnomad.cli.simulate.scenario_file import ScenarioFile, ScenarioType
from swimnomad.errors import UsageError
lazy from swimnomad.cli.simulate.batch_progress import (
    SLOW_SECONDS,
    batch_progress,
    echo_estimate,
    is_slow,
    time_left,
)
lazy from swimnomad.cli.simulate.report import open_page
lazy from swimnomad.cli.simulate.sweep_output import SweepFiles, write_limit_report, write_report
lazy from swimnomad.scenario.forecast import show_estimate, speed_hints
lazy from swimnomad.scenario.spec.capabilities import capabilities
lazy from swimnomad.scenario.spec.units import write_duration
lazy from swimnomad.tools.batch.harm import harms_in
lazy from swimnomad.tools.engines import Engine, JobCrashed
lazy from swimnomad.tools.sweep.grid import choose_grid
lazy from swimnomad.tools.sweep.limit.runs import LimitSweep
lazy from swimnomad.tools.sweep.limit.text import brackets, limit_table
lazy from swimnomad.tools.sweep.limit.values import Range, parse_range
lazy from swimnomad.tools.sweep.settings import Setting, SettingError
lazy from swimnomad.tools.sweep.store import RunStore
lazy from swimnomad.tools.sweep.sweep import Sweep

SEEDS = "1..20"
LIMIT_SEEDS = range(1, 10_001)
"""The default seeds with `--limit`. A search uses only as many as it needs."""
LIMIT_RUNS_PER_END = 50
"""The typical number of runs of a search, divided between the ends of its range for estimates."""
TIME = "5m"
CONFIRM_MIN_RUNS = 100
"""Minimum number of uncached runs that triggers a confirmation prompt."""
FIRST_RESULTS_MAX = 50
"""Maximum number of combinations whose first result is always printed."""
CONFIRM_MIN_SECONDS = 600.0
"""Minimum estimated duration, in seconds, that triggers a confirmation prompt."""


@option_reader
def _parse_limit(text: str) -> Range:
    return parse_range(text)


@click.command("sweep")
@click.argument("file", metavar="SCENARIO", type=ScenarioType())
@option(
    "--set",
    "settings",
    multiple=True,
    callback=parse_settings,
    metavar="KEY=VALUE,...",
    help="Scenario key and the values to try, such as cluster.overrides.probe_interval=1s,3s or"
    " steps[0].loss.rate=1%,5%. Repeat to try every combination.",
)
@option(
    "--limit",
    "span",
    callback=_parse_limit,
    metavar="KEY=LOW..HIGH",
    help="Find the value of a scenario key up to which 95% of the runs pass, such as"
    " steps[0].pause.for=1s..2m. With --set, find it for every combination.",
)
@option(
    "--time",
    "time_limit",
    default=TIME,
    show_default=True,
    callback=positive_seconds,
    metavar="TIME",
    help="Time limit for the search of --limit.",
)
@seeds_option(
    default=SEEDS,
    show_default=True,
    help="Run every seed from A to B. With --limit, use as many of them as needed; the default is"
    f" then 1..{LIMIT_SEEDS[-1]}.",
)
@like_option
@simulator_option
@skip_idle_option
@allow_commands_option
@app_options
@engine_options
@output_option(
    "--json", "json_path", help="Write the table to FILE as JSON; use - for standard output."
)
@output_option(
    "--csv", "csv_path", help="Write the table to FILE as CSV; use - for standard output."
)
@output_option("--parquet", "parquet_path", help="Write the table to FILE as Parquet.")
@option("--each-run", is_flag=True, help="Write one row per run with --csv and --parquet.")
@option(
    "--report",
    type=click.Path(path_type=Path, file_okay=False),
    metavar="DIR",
    help="Write index.html to DIR, with the conclusion, charts and the report of each combination's"
    " slowest run.",
)
@option("--open", "open_browser", is_flag=True, help="Open the report in a browser.")
@cache_option
@option("--yes", is_flag=True, help="Do not ask for confirmation before a long sweep.")
def command(
    *,
    file: ScenarioFile,
    settings: tuple[Setting, ...],
    span: Range | None,
    time_limit: float,
    seeds: range,
    like: str | None,
    on: str,
    skip_idle: bool,
    allow_commands: bool,
    app: str,
    app_members: str,
    jobs: int | None,
    cluster: str | None,
    json_path: Path | None,
    csv_path: Path | None,
    parquet_path: Path | None,
    each_run: bool,
    report: Path | None,
    open_browser: bool,
    cache_dir: Path | None,
    yes: bool,
) -> int:
    """Run a scenario with every combination of the given settings.

    Each combination runs on the simulator with the same seeds, and is ranked by its worst harm. The
    table shows the median and the worst run for times, means for counts, and 95% confidence
    intervals.

    With --limit, the sweep bisects a range, and then runs new seeds at the last value that passed.
    It steps back if too many fail, until it has proved that 95% of the runs pass. If --time is
    reached first, it states the fraction that it has proved. With --on auto, a search that would
    take minutes on sim uses the model, if that is much faster and can decide the checks.

    Ctrl-C and SIGTERM print the results so far. They are cached, so a sweep that is resumed or
    extended runs only what is missing.

    Exit status: 0 if every run passes, 1 if a run fails, is unknown or does not finish, 2 for
    invalid usage or an invalid file. With --limit, 0 means that every search found a limit or
    passed over the whole range.
    """
    if span is None and not settings:
        raise click.UsageError("expected --set KEY=VALUE,... or --limit KEY=LOW..HIGH")
    if span is not None and any(setting.key == span.key for setting in settings):
        raise click.UsageError(f"{span.key} cannot be given to both --set and --limit")
    context = click.get_current_context()
    if span is None and is_given(context, "time_limit"):
        raise click.UsageError("--time requires --limit KEY=LOW..HIGH")
    if span is not None and not is_given(context, "seeds"):
        seeds = LIMIT_SEEDS
    files = SweepFiles(json_path, csv_path, parquet_path, each_run=each_run)
    if open_browser and report is None:
        raise click.UsageError("--open requires --report DIR")
    likeness = read_like(like)
    programs = ProgramChoice(allow_commands=allow_commands, app=app, app_members=app_members)
    if app:
        on = "sim" if on == "auto" else on
        programs.check_backends(on)
    with files_read(file.path) as inputs, _blaming_limit(span):
        varied = (*settings, span.ends) if span else settings
        runs_each = min(len(seeds), LIMIT_RUNS_PER_END) if span else len(seeds)
        grid, which = choose_grid(
            file.path,
            varied,
            on,
            skip_idle=skip_idle,
            like=likeness,
            search_runs=runs_each if span else 0,
        )
        if app:
            grid.adapt = programs.apply
        store = open_store(cache_dir, "sweep")
        remedy = "" if allow_commands or app else "add --allow-commands"
        # A search has a table of its own, so this one needs no cell for each seed.
        sweep = Sweep(grid, seeds[:1] if span else seeds, store, remedy)
        search = LimitSweep(sweep, span, seeds) if span else None
    fix_hash_seed(sweep.scenarios, inputs)
    check_outputs(inputs, files.outputs)
    echo_notes(max(sweep.scenarios, key=lambda scenario: len(scenario.notes)))
    echo_model_limits(sweep.scenarios)
    if which:
        click.echo(which, err=True)
    for hint in (
        speed_hints(sweep.scenarios, runs_each) if capabilities(grid.on).is_exact_simulator else ()
    ):
        click.echo(hint, err=True)
    if report is not None:
        index = report_file(report / INDEX, OVERVIEW_PAGE)
        clear_report(report, inputs, [index], keeps_single_run=True)
    is_complete, unwritten = False, Unwritten()
    try:
        with opened_engine(jobs, cluster, sweep.scenarios, grid.on) as engine:
            if search is None:
                is_complete = _run(sweep, engine, sweep.store, confirm=not yes)
            else:
                with _blaming_limit(span):
                    is_complete = _search(search, engine, sweep.store, time_limit)
    finally:  # Write even if a run crashed: the other results are still useful.
        limits = limit_table(search) if search else None
        files.write(search.outcomes() if search else sweep.outcomes, unwritten, limits)
    if report is not None:
        words = ["swimnomad", "sweep", file.word, "--seeds", f"{seeds[0]}..{seeds[-1]}"]
        words += ["--like", like] if like else []
        words += ["--on", on] if on != "auto" else []
        words += ["--skip-idle"] if skip_idle else []
        words += programs.arguments
        for setting in settings:
            words += ["--set", setting.argument]
        words += ["--limit", span.argument] if span else []
        words += ["--time", write_duration(time_limit)] if is_given(context, "time_limit") else []
        with unwritten.deferred(report):
            if search is not None and limits is not None:
                write = partial(write_limit_report, report, search, limits)
            else:
                write = partial(write_report, report, sweep)
            # The reports of single runs need extra runs, so skip them after Ctrl-C.
            page = write(jobs, shlex.join(words), has_pages=is_complete)
            _announce(page, open_browser=open_browser)
    unwritten.raise_any()
    if limits is not None:
        return 0 if all(limit.is_answered for limit in limits.limits) else OPERATION_FAILED
    return 0 if is_complete and sweep.outcomes.have_all_passed else OPERATION_FAILED


@contextmanager
def _blaming_limit(span: Range | None) -> Iterator[None]:
    """Name `--limit` in errors about its key. The grid treats that key as one more `--set`."""
    try:
        yield
    except SettingError as error:
        if span is None or not error.key or not span.key.startswith(error.key):
            raise
        raise UsageError(f"--limit {error.key}: {error.problem}") from None


def _announce(index: Path | None, *, open_browser: bool) -> None:
    if index is not None:
        click.echo(f"report: {index}", err=True)
        if open_browser:
            open_page(index)


def _search(search: LimitSweep, engine: Engine, store: RunStore | None, time_limit: float) -> bool:
    """Execute the runs of `--limit`, and return whether they were not interrupted."""
    deadline = monotonic() + time_limit

    def runs() -> str:
        finished = plural(search.finished, "run")
        return f"{finished}, {search.cached:,} of them cached" if search.cached else finished

    def status() -> str:
        seconds = min(search.seconds_left(engine.workers), deadline - monotonic())
        return f"searching: {brackets(search)}; {runs()}, about {show_estimate(seconds)} left"

    if store is not None:
        click.echo(f"cache: {store.path.parent}", err=True)
    try:
        # The number of runs is not known in advance, so the display is that of a single run.
        with (
            batch_progress(1, status) as progress,
            closing(search.run(engine, time_limit)) as results,
        ):
            for values, result in results:
                progress.bar.set_status(status())
                if result.wall_seconds >= SLOW_SECONDS:
                    progress.say(f"{values}, seed {result.seed}: {result.outcome} [{status()}]")
    except KeyboardInterrupt:
        click.echo(f"swimnomad sweep: interrupted after {runs()}", err=True)
        return False
    except JobCrashed:
        click.echo(f"swimnomad sweep: internal error while running {search.crashed}", err=True)
        raise
    click.echo(runs(), err=True)
    return True


def _run(sweep: Sweep, engine: Engine, store: RunStore | None, *, confirm: bool) -> bool:
    """Execute the runs that are not cached, and return whether all of them finished."""
    kept = sweep.find_kept()
    combinations, seeds = plural(len(sweep.grid), "combination"), plural(len(sweep.seeds), "seed")
    text = f"{combinations} × {seeds} = {plural(sweep.total, 'run')}"
    click.echo(f"{text}, {kept:,} of them cached" if kept else text, err=True)
    if store is not None:
        click.echo(f"cache: {store.path.parent}", err=True)
    forecast = sweep.forecast(engine.workers)
    if forecast.runs_left:
        echo_estimate(forecast)
    shows_first = is_slow(forecast) and len(sweep.grid) <= FIRST_RESULTS_MAX
    is_long = (
        forecast.runs_left >= CONFIRM_MIN_RUNS and forecast.seconds_left >= CONFIRM_MIN_SECONDS
    )
    try:
        asks = confirm and is_long and sys.stdin.isatty() and sys.stderr.isatty()
        if asks and not click.confirm("Continue?", default=True, err=True):
            return False
        with (
            batch_progress(forecast.runs_left, partial(time_left, forecast)) as progress,
            closing(sweep.run(engine)) as results,
        ):
            progress.is_long = is_slow(forecast)
            for place, result in results:
                forecast.add(place, result.wall_seconds)
                progress.bar.finish(result.outcome)
                if shows_first and result.seed == sweep.seeds[0]:
                    progress.say(_row_so_far(sweep, place))
                else:
                    progress.report(partial(_row_so_far, sweep, place))
    except KeyboardInterrupt, click.Abort:
        left = plural(forecast.runs_left, "run")
        click.echo(f"swimnomad sweep: interrupted with {left} left", err=True)
        return False
    except JobCrashed:
        click.echo(f"swimnomad sweep: internal error while running {sweep.crashed}", err=True)
        raise
    return True


def _row_so_far(sweep: Sweep, place: int) -> str:
    """Describe the worst harm in the finished runs of a combination."""
    sample = sweep.outcomes.sample(place)
    worst = next((harm.describe(sample) for harm in harms_in(sample)), "no harm was observed")
    return f"{sweep.outcomes.name(place)}, {plural(len(sample.seeds), 'run')}: {worst}"
