"""Removes the Docker resources of finished or killed runs without touching any others.

Every resource of a run is labelled with the run's name, host and process. A run removes its own
resources when it ends, and its cleaner does if it is killed. A reboot ends the cleaner too, so a
run that starts also removes the resources whose owning process has died.
"""

import logging
import os
import shutil
import socket  # noqa: TID251 - for this machine's name: an engine may serve several
from contextlib import suppress

import trio  # noqa: TID251 - real containers run in real time

from swimnomad.clusters.docker import engine
from swimnomad.errors import OperationError
from swimnomad.live.runtime.processes import ProcessMark, mark_of

OWNER_LABEL = "swimnomad.run"
"""Docker label that holds the owner mark on every resource of a run."""
QUIET_TIME = 3.0
"""Seconds without a new resource after which a killed run's Compose command counts as ended."""

logger = logging.getLogger(__name__)


def own_mark(run: str) -> str:
    """Return the label value that identifies a run of this process."""
    mark = mark_of(os.getpid())
    assert mark is not None, "the current process must exist"
    return f"{socket.gethostname()}/{run}/{mark.pid}/{mark.start}"


async def remove_marked(mark: str) -> int:
    """Remove all containers, networks and volumes with this mark, and return their count.

    Raises:
        OperationError: If the engine could not remove one of them.
    """
    return await engine.remove_labelled(f"{OWNER_LABEL}={mark}")


def remove_killed_run(mark: str, directory: str) -> None:
    """Remove the resources and the directory of a run that has just been killed."""

    async def remove() -> None:
        # Its last Compose command may still be creating resources, or using a network.
        with suppress(OperationError):
            await remove_marked(mark)
        await trio.sleep(QUIET_TIME)
        while await remove_marked(mark):  # noqa: ASYNC110 - that command is not our child
            await trio.sleep(QUIET_TIME)

    shutil.rmtree(directory, ignore_errors=True)
    trio.run(remove)


async def remove_leftovers() -> None:
    """Remove and log the resources left behind by killed runs on this machine."""
    for mark in sorted(await engine.label_values(OWNER_LABEL)):
        if not _is_dead(mark):
            continue
        with suppress(OperationError):  # Its cleaner or another run may be removing them too.
            count = await remove_marked(mark)
            logger.warning(
                "removed the Docker resources of killed run %s (%d in total)", mark, count
            )


def _is_dead(text: str) -> bool:
    """Return whether a mark belongs to a process on this machine that has exited."""
    match text.split("/", 3):
        case [host, _, number, start] if host == socket.gethostname() and number.isdecimal():
            return mark_of(int(number)) != ProcessMark(int(number), start)
        case _:
            return False
