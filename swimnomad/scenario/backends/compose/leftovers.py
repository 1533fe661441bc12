"""What runs in containers leave behind, and how to tell it from what belongs to others.

All that a run makes is marked with the run's name and the machine and process that it belongs to.
So a run ends by removing what has its mark, and begins with what has that of a dead process, which
could not do so.
"""

from __future__ import annotations

import logging
import os
import socket  # noqa: TID251 - for this machine's name: an engine may serve several

from swimnomad.live.runtime.processes import ProcessMark, mark_of
from swimnomad.scenario.backends.compose.engine import ContainerEngine

OWNER_LABEL = "swimnomad.run"
"""Label of all that a run makes, with its mark."""
_KINDS = (
    # What a container uses goes after it.
    (("ps", "--all", "--no-trunc"), ("rm", "--force", "--volumes")),
    (("network", "ls"), ("network", "rm")),
    (("volume", "ls"), ("volume", "rm")),
)

logger = logging.getLogger(__name__)


def own_mark(run: str) -> str:
    """The mark of a run of this process; no two have the same name."""
    mark = mark_of(os.getpid())
    assert mark is not None, "we are running"
    return f"{socket.gethostname()}/{run}/{mark.pid}/{mark.start}"


async def remove_marked(engine: ContainerEngine, mark: str) -> int:
    """Remove all containers, networks and volumes of a mark; return how many there were.

    Raises:
        OperationError: If the engine could not remove one of them.
    """
    count = 0
    for listing, removal in _KINDS:
        form = "{{.Name}}" if "volume" in listing else "{{.ID}}"
        found = await engine.run(
            *listing, "--filter", f"label={OWNER_LABEL}={mark}", "--format", form
        )
        if names := found.split():
            await engine.run(*removal, *names)
            count += len(names)
    return count


async def remove_leftovers(engine: ContainerEngine) -> None:
    """Remove what runs of this machine left that are dead by now, and say so."""
    marks: set[str] = set()
    for listing, _ in _KINDS:
        form = f'{{{{.Label "{OWNER_LABEL}"}}}}'
        found = await engine.run(*listing, "--filter", f"label={OWNER_LABEL}", "--format", form)
        marks.update(found.split())
    for mark in sorted(marks):
        if _is_dead(mark):
            count = await remove_marked(engine, mark)
            logger.warning("removed what the killed run %s left: %d things", mark, count)


def _is_dead(text: str) -> bool:
    """Whether a mark is one of this machine, of a process that has ended."""
    match text.split("/", 3):
        case [host, _, number, start] if host == socket.gethostname() and number.isdecimal():
            return mark_of(int(number)) != ProcessMark(int(number), start)
        case _:
            return False
