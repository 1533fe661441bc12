"""The files in a `--report` directory, and what becomes of those of an earlier command."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from urllib.parse import quote

import click

from swimnomad.base import output_kinds as kinds
from swimnomad.base.outputs import Output, check_outputs, is_output, numbered, unused_path
from swimnomad.cli.common.failures import writing
from swimnomad.cli.simulate.recording import PAGE_NAME, RECORD_NAME

INDEX, TEXT, RESULT, JOURNAL, AGENTS = (
    "index.html",
    "report.txt",
    "result.json",
    "journal",
    "agents",
)
_RUN_FILES = {
    PAGE_NAME: kinds.RUN_PAGE,
    RECORD_NAME: kinds.SIMULATED_RECORD,
    RESULT: kinds.RUN_JSON,
    TEXT: kinds.RUN_TEXT,
    JOURNAL: kinds.SIMULATED_JOURNAL,
}
_SEED = re.compile(r"seed-\d+")
_REAL_RESULT = kinds.RUN_JSON._replace(
    pattern=rb'\{"scenario":"[^\n]*?","backend":"(?:live|hosts|compose|attach)","seed":\d'
)


def seed_name(seed: int | str) -> str:
    """Return the name of the directory of one of several runs."""
    return f"seed-{seed}"


def run_files(directory: Path, agents: Iterable[str], *, has_journal: bool) -> Iterator[Output]:
    """Yield the files of a run. `agents` has the names of its real agents."""
    for name, kind in _RUN_FILES.items():
        if has_journal or name != JOURNAL:
            yield report_file(directory / name, kind)
    for name in agents:
        yield report_file(directory / AGENTS / f"{name}.log", kinds.AGENT_LOG)


def report_file(path: Path | None, kind: kinds.OutputKind) -> Output:
    """Return an output in the directory of `--report`."""
    return Output("--report", path, kind, makes_directory=True)


def agent_files(directory: Path) -> list[Path]:
    """Return the logs and journals of real agents that the run in a directory has saved."""
    if not (directory / AGENTS).is_dir():
        return []
    from swimnomad.scenario.backends.agents.kept_files import saved_files

    if listed := saved_files(directory / AGENTS):
        return listed
    if not _is_real_run(directory):
        return []
    # Up to version 0.9.0, a run did not list them.
    patterns = ("*.log", "*.journal", "*.journal-[0-9]*")
    return [path for pattern in patterns for path in (directory / AGENTS).glob(pattern)]


def clear_report(
    directory: Path,
    inputs: Collection[Path],
    outputs: Iterable[Output],
    stems: Collection[str] = (),
    *,
    keeps_single_run: bool = False,
) -> None:
    """Remove the runs that an earlier command left in a report directory.

    Other files are kept, because the directory may be the user's own (`--report .`). Runs on real
    agents cannot be repeated exactly, so they are moved to `earlier-N` instead.

    Args:
        directory: The report directory, which need not exist.
        inputs: The files that the command has read.
        outputs: The files that the command will write in the directory.
        stems: Names of the scenario subdirectories that the command will write.
        keeps_single_run: Whether to keep the files of a run directly in the directory.

    Raises:
        UsageError: If an output cannot be written, or an input would be removed. In that case,
            nothing is removed.
        FileNotWritten: If a file cannot be removed.
    """
    with writing(directory):
        runs = _earlier_seeds(directory, stems)
        overviews = {directory, *(run.parent for run in runs)} if runs else set()
        if not keeps_single_run and _has_run(directory):
            runs.append(directory)
        stale = {path for run in runs for path in _own_files(run)}
        stale |= {one / INDEX for one in overviews if is_output(one / INDEX, kinds.OVERVIEW_PAGE)}
        # Each stale file is known to be ours, so only the check for inputs applies to it.
        any_content = kinds.OutputKind("file", b"")
        check_outputs(inputs, [report_file(path, any_content) for path in stale])
        check_outputs(inputs, [output for output in outputs if output.path not in stale])
        if any(_is_real_run(run) or agent_files(run) for run in runs):
            _move_aside(directory, stale)
        else:
            for path in stale:
                path.unlink()
    parents = {parent for path in stale for parent in path.parents if directory in parent.parents}
    for parent in sorted(parents, reverse=True):
        with suppress(OSError):  # The directory still contains the user's own files.
            parent.rmdir()


def _move_aside(directory: Path, files: Iterable[Path]) -> None:
    earlier = unused_path(numbered(directory / "earlier"))
    for path in files:
        target = earlier / path.relative_to(directory)
        target.parent.mkdir(parents=True, exist_ok=True)
        path.rename(target)
    click.echo(f"moved the earlier report on real agents to {earlier}", err=True)


def _earlier_seeds(directory: Path, stems: Collection[str]) -> list[Path]:
    """Return the directories of an earlier command's runs, if it had several."""
    if not directory.is_dir():
        return []
    index = directory / INDEX
    has_overview = is_output(index, kinds.OVERVIEW_PAGE)
    links = index.read_text(encoding="utf-8", errors="replace") if has_overview else ""
    # A subdirectory that the overview does not link to is a separate report.
    scenarios = [
        path
        for path in _subdirectories(directory)
        if not _SEED.fullmatch(path.name)
        and (path.name in stems or f'href="{quote(path.name, errors="replace")}/' in links)
    ]
    return [
        path
        for parent in (*scenarios, directory)
        for path in _subdirectories(parent)
        if _SEED.fullmatch(path.name) and _has_run(path)
    ]


def _subdirectories(directory: Path) -> list[Path]:
    return [path for path in directory.iterdir() if path.is_dir() and not path.is_symlink()]


def _has_run(directory: Path) -> bool:
    """Return whether `--report` has used a directory. A lone result may be that of `--json`."""
    is_finished = is_output(directory / TEXT, kinds.RUN_TEXT)
    return is_finished or _has_record(directory) or bool(agent_files(directory))


def _has_record(directory: Path) -> bool:
    """Return whether there is the record of a run. It is empty if the run never started."""
    record = directory / RECORD_NAME
    if record.is_file() and not record.stat().st_size:
        return True
    return is_output(record, kinds.SIMULATED_RECORD) or is_output(record, kinds.REAL_RECORD)


def _is_real_run(directory: Path) -> bool:
    has_record = is_output(directory / RECORD_NAME, kinds.REAL_RECORD)
    return has_record or is_output(directory / RESULT, _REAL_RESULT)


def _own_files(directory: Path) -> Iterator[Path]:
    """Yield the files that a run has written to its directory."""
    for name, kind in _RUN_FILES.items():
        if _has_record(directory) if name == RECORD_NAME else is_output(directory / name, kind):
            yield directory / name
    yield from agent_files(directory)
