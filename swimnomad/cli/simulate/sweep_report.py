"""The `sweep --report` directory: an overview page and reports of the slowest runs."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

from swimnomad.cli.common.failures import writing
from swimnomad.cli.common.progress import run_progress
from swimnomad.cli.simulate.report_directory import INDEX
from swimnomad.tools.engines import open_engine
from swimnomad.tools.sweep.page import sweep_page
from swimnomad.tools.sweep.slowest import PAGES_MAX, SlowestRuns

if TYPE_CHECKING:
    from swimnomad.tools.sweep.grid import Grid
    from swimnomad.tools.sweep.outcomes import SweepTable
    from swimnomad.tools.sweep.sweep import Sweep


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
    index = directory / INDEX
    pages: Mapping[int, str] = {}
    try:
        if has_pages:
            slowest = SlowestRuns(directory)
            pages = slowest.pages
            _write_pages(slowest, table, grid, jobs)
    finally:
        headings = dict(zip((one.key for one in grid.settings), grid.headings, strict=True))
        with writing(index):
            text = sweep_page(table, headings, pages, command, sweep.scenarios[0].description)
            index.write_text(text, encoding="utf-8")
    return index


def _write_pages(slowest: SlowestRuns, table: SweepTable, grid: Grid, jobs: int | None) -> None:
    runs = {}
    for number, one in enumerate(table.combinations[:PAGES_MAX]):
        values = tuple(one.settings.values())
        about = f"{grid.describe(values)}\nslowest of {one.runs} runs: --seed {one.slowest_seed}"
        runs[number] = grid.scenario(values), one.slowest_seed, about
    with (
        open_engine(jobs) as engine,
        run_progress(len(runs)) as progress,
        closing(slowest.write(engine, runs)) as done,
    ):
        for _ in done:
            progress.finish(passed=True)
