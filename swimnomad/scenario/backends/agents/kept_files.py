"""What agent processes of this machine write, kept beyond the run: their logs and journals."""

from __future__ import annotations

import logging
import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from swimnomad.live.cluster.spec import JOURNAL

logger = logging.getLogger(__name__)


def number_journal(folder: Path) -> None:
    """Give a dead agent's journal a number, since the next life would write over it."""
    journal = folder / JOURNAL
    if journal.exists():
        life = len(list(folder.glob(f"{JOURNAL}*")))
        journal.rename(folder / f"{JOURNAL}-{life}")


def journals_in(folder: Path) -> list[Path]:
    """The journals of an agent's lives; one that was killed early has written down nothing yet."""
    return [path for path in sorted(folder.glob(f"{JOURNAL}*")) if path.stat().st_size]


@contextmanager
def run_folder(names: Sequence[str], keep_in: Path | None) -> Iterator[Path]:
    """A folder for a `LocalCluster`, for as long as the block takes; no agent may outlive that.

    Args:
        names: Of the nodes in the scenario, in the order of the cluster's.
        keep_in: Gets `NAME.log` and `NAME.journal` at the end, however the run ended; journals of
            earlier lives are `NAME.journal-1` and so on. None: they are not kept.
    """
    with TemporaryDirectory(prefix="swimnomad-") as folder:
        try:
            yield Path(folder)
        finally:
            if keep_in is not None:
                _keep(Path(folder), names, keep_in)


def _keep(directory: Path, names: Sequence[str], keep_in: Path) -> None:
    try:
        keep_in.mkdir(parents=True, exist_ok=True)
        for number, name in enumerate(names, 1):
            node = directory / "nodes" / f"s{number}"
            for path in (*node.glob("log"), *journals_in(node)):
                # With its mode: a journal is for its owner alone.
                shutil.copy(path, keep_in / f"{name}.{path.name}")
    except OSError as error:  # the run has a result all the same
        why = (error.strerror or str(error)).lower()
        logger.warning("not all logs of agents could be kept in %s: %s", keep_in, why)
