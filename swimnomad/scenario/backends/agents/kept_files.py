"""Preserves the logs and journals of local agent processes after a run."""

from __future__ import annotations

import logging
import shutil
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from swimnomad.live.cluster.spec import JOURNAL
from swimnomad.live.runtime.interrupts import interrupts_deferred
from swimnomad.live.runtime.lifeline import cleaned_up_if_killed

logger = logging.getLogger(__name__)
_ADDED = "added"


def node_folder(directory: Path, number: int) -> Path:
    """Return the directory of a run's node, numbered from 0."""
    return directory / "nodes" / f"s{number + 1}"


def note_added(directory: Path, name: str) -> None:
    """Record the name of a run's next node, for the process that keeps the files."""
    with (directory / _ADDED).open("a", encoding="utf-8") as names:
        names.write(f"{name}\n")


def number_journal(folder: Path) -> None:
    """Add a numeric suffix to a dead agent's journal, so that a restart does not overwrite it."""
    journal = folder / JOURNAL
    if journal.exists():
        life = len(list(folder.glob(f"{JOURNAL}*")))
        journal.rename(folder / f"{JOURNAL}-{life}")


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
    try:
        keep_in.mkdir(parents=True, exist_ok=True)
        if (added := directory / _ADDED).exists():
            names = [*names, *added.read_text(encoding="utf-8").splitlines()]
        for number, name in enumerate(names):
            node = node_folder(directory, number)
            for path in (*node.glob("log"), *journals_in(node)):
                # `copy` preserves the mode, which keeps a journal private to its owner.
                shutil.copy(path, keep_in / f"{name}.{path.name}")
    except OSError as error:  # The run's result is still valid.
        why = (error.strerror or str(error)).lower()
        logger.warning("cannot save all agent logs in %s: %s", keep_in, why)
