"""Chooses the simulator of a sweep. All rows get the same one, so that they can be compared."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from swimnomad.errors import UsageError
from swimnomad.scenario.spec.quantities import LARGE
from swimnomad.tools.sweep.grid import Grid, Setting


def choose_grid(path: Path, settings: Sequence[Setting], on: str) -> tuple[Grid, str]:
    """The grid on `sim`, `model` or `auto`, and a line that says which; empty for the usual case.

    `auto` takes the model if a combination is large and the model knows all their words.

    Raises:
        UsageError: If the file or a combination is refused.
    """
    if on != "auto":
        return Grid(path, settings, on), "on the model of large clusters" if on == "model" else ""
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
            raise UsageError(f"sim refuses: {error}\nmodel refuses: {refusal}") from None
        return grid, f"on the exact simulator, since the model refuses: {refusal}"
    return grid, f"on the model of large clusters, for up to {nodes:,} nodes; --on sim is exact"


def _checked(grid: Grid) -> Grid:
    for values in grid:
        grid.scenario(values)
    return grid
