"""The files in a `--report` directory, and what becomes of those of an earlier command."""

import re
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from urllib.parse import quote

from swimnomad.base import output_kinds as kinds
from swimnomad.base.outputs import Output, check_outputs, is_replaceable, move_into, notify_kept
from swimnomad.base.seals import was_written_as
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
    """Return the logs and journals of real agents in the directory of a run."""
    if was_written_as(directory / RESULT, kinds.RUN_JSON):  # The run was simulated.
        return []
    patterns = ("*.log", "*.journal", "*.journal-[0-9]*")
    return [path for pattern in patterns for path in (directory / AGENTS).glob(pattern)]


def clear_report(
    directory: Path,
    inputs: Collection[Path],
    outputs: Collection[Output],
    stems: Collection[str] = (),
    *,
    keeps_single_run: bool = False,
) -> None:
    """Remove the runs that an earlier command left in a report directory.

    The files are found by their names. If one of them is not proved to be an unchanged output of a
    simulation, all are moved to `earlier-N` instead, so that the earlier report stays whole. Other
    files are left alone, because the directory may be the user's own (`--report .`).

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
        named = {one / INDEX: kinds.OVERVIEW_PAGE for one in overviews}
        named |= {output.path: output.kind for output in outputs if output.path}
        for run in runs:
            named |= {run / name: kind for name, kind in _RUN_FILES.items()}
            named |= dict.fromkeys(agent_files(run), kinds.AGENT_LOG)
        stale = {path: kind for path, kind in named.items() if _is_regular_file(path)}
        check_outputs(inputs, [report_file(path, kind) for path, kind in stale.items()])
        check_outputs(inputs, [output for output in outputs if output.path not in stale])
        if all(is_replaceable(path, kind) for path, kind in stale.items()):
            for path in stale:
                path.unlink()
        else:
            earlier = move_into(directory / "earlier", stale)
            notify_kept("the earlier files", earlier, kinds.OutputKind("report of a simulation"))
    parents = {parent for path in stale for parent in path.parents if directory in parent.parents}
    for parent in sorted(parents, reverse=True):
        with suppress(OSError):  # The directory still contains the user's own files.
            parent.rmdir()


def _is_regular_file(path: Path) -> bool:
    return path.is_file() and not path.is_symlink()


def _earlier_seeds(directory: Path, stems: Collection[str]) -> list[Path]:
    """Return the directories of an earlier command's runs, if it had several."""
    if not directory.is_dir():
        return []
    index = directory / INDEX
    links = index.read_text(encoding="utf-8", errors="replace") if index.is_file() else ""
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
    is_finished = (directory / TEXT).is_file() and (directory / RESULT).is_file()
    has_logs = any(was_written_as(path, kinds.AGENT_LOG) for path in agent_files(directory))
    return is_finished or has_logs or (directory / RECORD_NAME).is_file()
