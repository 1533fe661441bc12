"""Choose one simulator for a whole sweep, so that its rows are comparable."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from swimnomad.errors import UsageError
from swimnomad.scenario.spec.quantities import LARGE
from swimnomad.tools.sweep.grid import Grid, Setting


def choose_grid(
    path: Path, settings: Sequence[Setting], on: str, *, skip_idle: bool = False
) -> tuple[Grid, str]:
    """Return the grid and a note naming its simulator; the note is empty for the default.

    `auto` selects the model if any combination is large and the model supports all of them. Only
    the exact simulator supports `skip_idle`.

    Raises:
        UsageError: If the file or a combination is invalid.
    """
    if skip_idle:
        return Grid(path, settings, "sim" if on == "auto" else on, skip_idle=True), ""
    if on != "auto":
        return Grid(path, settings, on), "using the large-cluster model" if on == "model" else ""
    unchecked = Grid(path, settings, None)
    nodes = max(sum(unchecked.scenario(values).cluster.sizes.values()) for values in unchecked)
    if nodes <= LARGE:
        return Grid(path, settings), ""
    try:
        grid = _checked(Grid(path, settings, "model"))
    except UsageError as refusal:
        try:
            grid = _checked(Grid(path, settings))
        except UsageError as error:
            if str(error) == str(refusal):
                raise
            raise UsageError(
                f"cannot run on sim: {error}\ncannot run on model: {refusal}"
            ) from None
        return (
            grid,
            f"using the exact simulator, because the model does not support this sweep: {refusal}",
        )
    return grid, f"using the large-cluster model for up to {nodes:,} nodes; --on sim is exact"


def _checked(grid: Grid) -> Grid:
    for values in grid:
        grid.scenario(values)
    return grid
