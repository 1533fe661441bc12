"""File names in a `--report` directory, and cleanup of earlier runs."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from urllib.parse import quote

from swimnomad.base.inputs import check_outputs
from swimnomad.cli.common.failures import writing
from swimnomad.cli.simulate.recording import PAGE_NAME, RECORD_NAME

INDEX, TEXT, RESULT, JOURNAL, AGENTS = (
    "index.html",
    "report.txt",
    "result.json",
    "journal",
    "agents",
)
RUN_FILES = (PAGE_NAME, RECORD_NAME, RESULT, TEXT, JOURNAL)
_SEED = re.compile(r"seed-\d+")
_AGENT_JOURNAL = re.compile(r".+\.journal(-\d+)?")


def journals_in(directory: Path) -> list[Path]:
    """Return the simulator or agent journals of one run."""
    found = [path for path in directory.glob(f"{AGENTS}/*") if _AGENT_JOURNAL.fullmatch(path.name)]
    return [path for path in (directory / JOURNAL, *found) if path.is_file()]


def clear_report(
    directory: Path,
    inputs: Collection[Path],
    written: Iterable[str],
    stems: Collection[str] = (),
    *,
    keeps_single_run: bool = False,
) -> None:
    """Remove the runs that an earlier command left in a report directory.

    Other files are kept, because the directory may be the user's own (`--report .`).

    Args:
        directory: The report directory, which need not exist.
        inputs: The files that the command has read.
        written: Names of the files that the command will write directly in the directory.
        stems: Names of the scenario subdirectories that the command will write.
        keeps_single_run: Whether to keep the files of a run directly in the directory.

    Raises:
        UsageError: If an input would be overwritten or removed. In that case, nothing is removed.
        FileNotWritten: If a file cannot be removed.
    """
    with writing(directory):
        stale = list(_earlier_seeds(directory, stems))
        if not keeps_single_run and _is_result(directory / RESULT):
            stale += _run_files(directory)
        for path in (*stale, *(directory / name for name in written)):
            check_outputs(inputs, {"--report": path})
        for path in stale:
            path.unlink(missing_ok=True)
    parents = {parent for path in stale for parent in path.parents if directory in parent.parents}
    for parent in sorted(parents, reverse=True):
        with suppress(OSError):  # The directory still contains the user's own files.
            parent.rmdir()


def _earlier_seeds(directory: Path, stems: Collection[str]) -> Iterator[Path]:
    if not directory.is_dir():
        return
    index = directory / INDEX
    links = index.read_text(encoding="utf-8", errors="replace") if index.is_file() else ""
    # A subdirectory that the overview does not link to is a separate report.
    scenarios = [
        path
        for path in _subdirectories(directory)
        if not _SEED.fullmatch(path.name)
        and (path.name in stems or f'href="{quote(path.name, errors="replace")}/' in links)
    ]
    has_runs = False
    for parent in (*scenarios, directory):
        seeds = [path for path in _subdirectories(parent) if _SEED.fullmatch(path.name)]
        has_runs |= bool(seeds)
        for seed in seeds:
            yield from _run_files(seed)
        if seeds or (has_runs and parent == directory):
            yield parent / INDEX


def _subdirectories(directory: Path) -> list[Path]:
    return [path for path in directory.iterdir() if path.is_dir() and not path.is_symlink()]


def _run_files(directory: Path) -> set[Path]:
    named = {directory / name for name in RUN_FILES}
    found = {*named, *journals_in(directory), *directory.glob(f"{AGENTS}/*.log")}
    return {path for path in found if path.is_file()}


def _is_result(path: Path) -> bool:
    if not path.is_file():
        return False
    with path.open("rb") as file:
        return file.read(12) == b'{"scenario":'
