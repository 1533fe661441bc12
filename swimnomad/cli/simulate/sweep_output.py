"""Output of sweep results: the terminal, JSON, CSV and Parquet files, and `--report`."""

import csv
import io
import re
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from itertools import product
from pathlib import Path

import click
lazy import pyarrow
lazy from pyarrow import parquet
lazy from rich.text import Text

from swimnomad.base.output_kinds import OVERVIEW_PAGE, SWEEP_CSV, SWEEP_JSON, SWEEP_PARQUET
from swimnomad.base.outputs import STDOUT, Output, write_output
from swimnomad.base.texts import printable
from swimnomad.cli.common.failures import Unwritten, writing
from swimnomad.cli.common.progress import run_progress
from swimnomad.cli.simulate.report_directory import INDEX
from swimnomad.errors import UsageError
from swimnomad.tools.batch.statistics import Estimate
from swimnomad.tools.engines import open_engine
from swimnomad.tools.sweep.limit.page import limit_page, linked_runs
from swimnomad.tools.sweep.limit.text import LEGEND as LIMIT_LEGEND
from swimnomad.tools.sweep.limit.text import limit_rows
from swimnomad.tools.sweep.outcomes import (
    CellValue,
    Outcomes,
    SweepTable,
    summary_rows,
)
from swimnomad.tools.sweep.page import sweep_page
from swimnomad.tools.sweep.run_reports import PAGES_MAX, RunReports
lazy from swimnomad.cli.common.output import echo_table, echo_wrapped, result_width
lazy from swimnomad.scenario.spec.capabilities import DEFAULT
lazy from swimnomad.tools.sweep.grid import Grid
lazy from swimnomad.tools.sweep.limit.results import LimitTable
lazy from swimnomad.tools.sweep.limit.runs import LimitSweep
lazy from swimnomad.tools.sweep.sweep import Sweep

GAP = 2
"""Spaces between two columns."""
Row = Mapping[str, CellValue]
ReportedRun = tuple[tuple[str, ...], int, str]
"""The values and the seed of a run that gets a report, and why it was chosen."""


class SweepFiles:
    """The output files of a sweep.

    Args:
        json: The JSON file, or `-` to print JSON instead of the table.
        csv: The CSV file, or `-` to print CSV instead of the table.
        parquet: The Parquet file.
        each_run: Whether CSV and Parquet get one row per run instead of one per combination.

    Raises:
        UsageError: If the outputs conflict or pyarrow is missing.
    """

    def __init__(
        self, json: Path | None, csv: Path | None, parquet: Path | None, *, each_run: bool
    ) -> None:
        if json == csv == STDOUT:
            raise UsageError("--json and --csv cannot both write to standard output")
        if parquet is not None:
            _check_parquet(parquet)
        self._json, self._csv, self._parquet = json, csv, parquet
        self._has_runs = each_run

    @property
    def outputs(self) -> list[Output]:
        """The files, to be checked before the sweep starts."""
        return [
            Output("--json", self._json, SWEEP_JSON),
            Output("--csv", self._csv, SWEEP_CSV),
            Output("--parquet", self._parquet, SWEEP_PARQUET),
        ]

    def write(
        self, outcomes: Outcomes, unwritten: Unwritten, limits: LimitTable | None = None
    ) -> None:
        """Print the results so far and write them to the output files.

        The `limits` of a search take the place of the table in the terminal and in JSON.
        """
        table = outcomes.table()
        if STDOUT not in (self._json, self._csv) and table.combinations:
            if limits is None:
                _print_table(table, outcomes.grid, outcomes.checked_measures)
            else:
                _print_limits(limits, outcomes.grid)
        if self._json is not None:
            unwritten.write(self._json, SWEEP_JSON, (limits or table).to_json() + b"\n")
        if self._csv is not None:
            unwritten.write(self._csv, SWEEP_CSV, _csv(self._rows(outcomes, table)))
        if self._parquet is not None:
            unwritten.write(self._parquet, SWEEP_PARQUET, _parquet(self._rows(outcomes, table)))

    def _rows(self, outcomes: Outcomes, table: SweepTable) -> Iterator[Row]:
        return outcomes.rows() if self._has_runs else summary_rows(table)


def _print_limits(limits: LimitTable, grid: Grid) -> None:
    """Print the conclusion and, if there are settings, one row per combination."""
    for sentence in limits.conclusion:
        echo_wrapped(sentence)
    if limits.settings:
        rows = limit_rows(limits, _headings(grid))
        click.echo()
        echo_table(list(rows[0]), [list(row.values()) for row in rows], folds=True)
        click.echo()
        echo_wrapped(LIMIT_LEGEND)


def _headings(grid: Grid) -> dict[str, str]:
    return dict(zip((setting.key for setting in grid.settings), grid.headings, strict=True))


def _print_table(table: SweepTable, grid: Grid, checked: Container[str]) -> None:
    """Print the conclusion, then one row per combination with its confidence intervals.

    Measures that are equal in all rows, or do not fit the terminal, are listed below the table.
    The `checked` measures, which the file's checks judge, are always shown if they differ.
    """
    for sentence in table.conclusion:
        echo_wrapped(sentence)
    found = table.combinations
    settings = [
        _Column(heading, [[one.settings[setting.key]] for one in found])
        for heading, setting in zip(grid.headings, table.settings, strict=True)
    ]
    constants = [column for column in settings if len(set(column.values)) == 1]
    settings = [column for column in settings if column not in constants]
    if table.is_ranked:
        settings.append(_Column("rank", [[str(one.rank)] for one in found]))
    measured = list(_columns(table, checked))
    # A single row has nothing to differ from.
    differing = [column for column in measured if len(set(column.values)) > 1 or len(found) == 1]
    shown = _fitting(differing, result_width() + GAP - sum(column.width for column in settings))
    columns = [*settings, *shown]
    rows = zip(*(map(_cell, column.cells) for column in columns), strict=True)
    click.echo()
    if constants:
        values = ", ".join(f"{column.title}={column.values[0]}" for column in constants)
        echo_wrapped(f"With {values}:")
    echo_table([column.title for column in columns], rows, folds=True)
    click.echo()
    if equal := [f"{one.title} {one.values[0]}" for one in measured if one not in differing]:
        echo_wrapped(f"In every row: {', '.join(equal)}.")
    if omitted := [column.title for column in differing if column not in shown]:
        echo_wrapped(f"Too wide for the terminal: {', '.join(omitted)}; use --csv or --report.")
    echo_wrapped(table.legend)


@dataclass(frozen=True)
class _Column:
    title: str
    cells: Sequence[Sequence[str]]
    """The lines of each cell."""
    is_significant: bool = True
    """Whether it decides a rank, or a row differs significantly from the first."""
    is_checked: bool = False
    """Whether it shows the outcome of the file's checks, or a figure that they judge."""

    @property
    def values(self) -> list[str]:
        """The value of each cell, without its interval."""
        return [cell[0] for cell in self.cells]

    @property
    def width(self) -> int:
        """The width in characters, including the gap to the next column."""
        return max(len(self.title), *(len(line) for cell in self.cells for line in cell)) + GAP


def _fitting(columns: Sequence[_Column], width: int) -> list[_Column]:
    """Return the columns of the checks, and the others that fit, but at least one.

    Those with significant differences are preferred.
    """
    chosen = [column for column in columns if column.is_checked]
    width -= sum(column.width for column in chosen)
    others = [column for column in columns if not column.is_checked]
    for column in sorted(others, key=lambda column: not column.is_significant):
        if column.width <= width or not chosen:
            chosen.append(column)
            width -= column.width
    return [column for column in columns if column in chosen]


def _columns(table: SweepTable, checked: Container[str]) -> Iterator[_Column]:
    found = table.combinations
    passed = ([f"{one.runs_passed} of {one.runs}", _percent(one.passed)] for one in found)
    yield _Column("passed", list(passed), is_checked=True)
    for name in table.shown:
        is_significant = any(one.changes.get(name) or one.worse_in == name for one in found)
        cells = [one.cell(name) for one in found]
        is_checked = name in checked or name in found[0].figure_definitions
        yield _Column(table.measure(name).title, cells, is_significant, is_checked=is_checked)


def _cell(lines: Sequence[str]) -> Text:
    """Return a table cell that shows a value with its confidence interval dimmed below it."""
    value, *below = map(printable, lines)
    return Text("\n").join([Text(value), *(Text(line, style="dim") for line in below)])


def _percent(found: Estimate) -> str:
    return f"{found.low or 0:.0%} … {found.high or 0:.0%}"


def _csv(rows: Iterator[Row]) -> str:
    file = io.StringIO(newline="")
    writer = None
    for row in rows:
        if writer is None:
            writer = csv.DictWriter(file, list(row), lineterminator="\n")
            writer.writerow({name: _escape_formula(name) for name in row})
        writer.writerow({name: _escape_formula(value) for name, value in row.items()})
    return file.getvalue()


def _escape_formula(value: CellValue) -> CellValue:
    """Put an apostrophe before text that a spreadsheet would run, but not before `-5s` or `+1`."""
    if not isinstance(value, str) or not value.lstrip().startswith(("=", "+", "-", "@")):
        return value
    is_quantity = re.fullmatch(r"[+-][\d.][\w.% ]*(?:e[+-]\d+)?", value)
    return value if is_quantity else f"'{value}"


def _check_parquet(path: Path) -> None:
    """Raise `UsageError` if Parquet cannot be written to `path`."""
    if path == STDOUT:
        raise UsageError("--parquet cannot write to standard output; specify a file")
    try:
        import pyarrow.parquet  # noqa: F401 - only checks that it is installed
    except ImportError:
        text = "--parquet needs pyarrow; run pip install '.[parquet]' in a clone of swimnomad"
        raise UsageError(text) from None


def _parquet(rows: Iterator[Row]) -> bytes:
    listed = list(rows)
    # Declare the types: pyarrow cannot infer one for a column that has only nulls.
    types = {str: pyarrow.string(), int: pyarrow.int64(), bool: pyarrow.bool_()}
    first = listed[0] if listed else {}
    schema = pyarrow.schema(
        [(name, types.get(type(value), pyarrow.float64())) for name, value in first.items()]
    )
    file = io.BytesIO()
    parquet.write_table(pyarrow.Table.from_pylist(listed, schema), file)
    return file.getvalue()


def write_report(
    directory: Path, sweep: Sweep, jobs: int | None, command: str, *, has_pages: bool
) -> Path | None:
    """Write the report of a sweep and return its path, or return None if no run has finished.

    Args:
        directory: The report directory.
        sweep: The sweep and its results.
        jobs: The number of parallel runs, or None for one per core.
        command: The command that reproduces the sweep.
        has_pages: Whether to repeat the slowest run of each combination to generate its report.
    """
    table, grid = sweep.outcomes.table(), sweep.grid
    if not table.combinations:
        return None
    directory.mkdir(parents=True, exist_ok=True)
    index, reports = directory / INDEX, RunReports(directory, grid.on)
    try:
        if has_pages:
            _write_pages(reports, _slowest_runs(table, grid), grid, jobs)
    finally:
        with writing(index):
            description = sweep.scenarios[0].description
            text = sweep_page(table, _headings(grid), reports.pages, command, description)
            write_output(index, OVERVIEW_PAGE, text)
    return index


def write_limit_report(
    directory: Path,
    search: LimitSweep,
    limits: LimitTable,
    jobs: int | None,
    command: str,
    *,
    has_pages: bool,
) -> Path | None:
    """Write the report of `--limit`, like `write_report`."""
    combinations, grid = search.outcomes().table().combinations, search.grid
    if not combinations:
        return None
    directory.mkdir(parents=True, exist_ok=True)
    index, reports = directory / INDEX, RunReports(directory, grid.on)
    linked = list(linked_runs(limits, search))[:PAGES_MAX]
    runs = [
        ((*search.questions[run.limit].choices, run.value), run.seed, run.outcome) for run in linked
    ]
    try:
        if has_pages:
            _write_pages(reports, runs, grid, jobs)
    finally:
        with writing(index):
            pages = {linked[number]: page for number, page in sorted(reports.pages.items())}
            headings = _headings(grid)
            text = limit_page(limits, combinations, headings, command, search.description, pages)
            write_output(index, OVERVIEW_PAGE, text)
    return index


def _slowest_runs(table: SweepTable, grid: Grid) -> Iterator[ReportedRun]:
    shown = product(*(setting.values for setting in table.settings))
    unmasked = dict(zip(shown, grid, strict=True))
    for one in table.combinations[:PAGES_MAX]:
        yield (
            unmasked[tuple(one.settings.values())],
            one.slowest_seed,
            f"slowest of {one.runs} runs",
        )


def _write_pages(
    reports: RunReports, runs: Iterable[ReportedRun], grid: Grid, jobs: int | None
) -> None:
    on = "" if grid.on == DEFAULT else f" --on {grid.on}"
    described = {
        number: (grid.scenario(values), seed, f"{grid.describe(values)}\n{why}: --seed {seed}{on}")
        for number, (values, seed, why) in enumerate(runs)
    }
    with (
        open_engine(jobs) as engine,
        run_progress(len(described)) as progress,
        closing(reports.write(engine, described)) as done,
    ):
        for _ in done:
            progress.finish("passed")
