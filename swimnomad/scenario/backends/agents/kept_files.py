"""Preserves the logs and journals of real agents after a run, with the logs' secrets masked."""

import json
import logging
import shutil
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from swimnomad.base.output_kinds import AGENT_JOURNAL, AGENT_LOG
from swimnomad.base.outputs import OutputFile
from swimnomad.base.redaction import KnownSecrets, redact_bytes
from swimnomad.errors import error_text
from swimnomad.live.cluster.spec import JOURNAL
from swimnomad.live.runtime.interrupts import interrupts_deferred
from swimnomad.live.runtime.lifeline import cleaned_up_if_killed

logger = logging.getLogger(__name__)
_ADDED, _VARIABLES = "added", "variables"


def node_folder(directory: Path, number: int) -> Path:
    """Return the directory of a run's node, numbered from 0."""
    return directory / "nodes" / f"s{number + 1}"


def note_added(directory: Path, name: str) -> None:
    """Record the name of a run's next node, for the process that keeps the files."""
    with (directory / _ADDED).open("a", encoding="utf-8") as names:
        names.write(f"{name}\n")


def note_variables(folder: Path, variables: Mapping[str, str]) -> None:
    """Record the variables of a node's program, so that their secrets are masked in its log."""
    with (folder / _VARIABLES).open("a", encoding="ascii") as lines:
        lines.write(f"{json.dumps(variables)}\n")


def journals_in(folder: Path) -> list[Path]:
    """Return an agent's journals, skipping those left empty by an early kill."""
    return [path for path in sorted(folder.glob(f"{JOURNAL}*")) if path.stat().st_size]


@contextmanager
def run_folder(
    names: Sequence[str], keep_in: Path | None, stop_agents: Callable[[Path], object]
) -> Iterator[Path]:
    """Yield a temporary directory for the nodes' files. Stop all agents before exiting it.

    Args:
        names: Scenario node names, in the order of the cluster's agents.
        keep_in: Directory that receives `NAME.log` and `NAME.journal` however the run ends, or None
            to discard them. Journals from before a restart are `NAME.journal-1` and so on.
        stop_agents: Stops the agents of that directory. If this process is killed, another one
            calls it, and then keeps the files and removes the directory.
    """
    temporary = TemporaryDirectory(prefix="swimnomad-")
    directory = Path(temporary.name)
    with cleaned_up_if_killed(partial(_clean_up, directory, names, keep_in, stop_agents)):
        try:
            yield directory
        finally:
            with interrupts_deferred(), temporary:
                if keep_in is not None:
                    _keep(directory, names, keep_in)


def _clean_up(
    directory: Path,
    names: Sequence[str],
    keep_in: Path | None,
    stop_agents: Callable[[Path], object],
) -> None:
    stop_agents(directory)
    if keep_in is not None:
        _keep(directory, names, keep_in)
    shutil.rmtree(directory, ignore_errors=True)


def _keep(directory: Path, names: Sequence[str], keep_in: Path) -> None:
    if (added := directory / _ADDED).exists():
        names = [*names, *added.read_text(encoding="utf-8").splitlines()]
    files: dict[str, Path] = {}
    variables: list[bytes] = []
    for number, name in enumerate(names):
        node = node_folder(directory, number)
        files |= {f"{name}.{path.name}": path for path in (*node.glob("log"), *journals_in(node))}
        if (node / _VARIABLES).exists():
            variables += (node / _VARIABLES).read_bytes().splitlines()
    with ExitStack() as known:
        for line in set(variables):
            known.enter_context(KnownSecrets(json.loads(line)))
        keep_files(files, keep_in)


def keep_files(files: Mapping[str, Path], keep_in: Path) -> None:
    """Copy logs and journals to a directory. A failure is logged, as the result is still valid.

    Args:
        files: The source of each file, by its new name. The names of logs end in `.log`.
        keep_in: The directory, which is created if it is missing.
    """
    problems = []
    try:
        keep_in.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        problems.append(error)
    for name, source in files.items():
        try:
            _copy(source, keep_in / name)
        except OSError as error:
            problems.append(error)
    if problems:
        logger.warning("cannot save all agent logs in %s: %s", keep_in, error_text(problems[0]))


def _copy(source: Path, target: Path) -> None:
    is_log = target.suffix == ".log"
    kind = AGENT_LOG if is_log else AGENT_JOURNAL
    with source.open("rb") as lines, OutputFile(target, kind) as file:
        for line in lines:
            file.write(redact_bytes(line) if is_log else line)
