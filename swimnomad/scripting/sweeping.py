"""`swimnomad.sweep`: the command of that name as a function."""

import os
import tempfile
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal, get_args

import yaml

from swimnomad.base.output_kinds import SCENARIO
from swimnomad.base.outputs import write_output
from swimnomad.base.user_code import Reference, code_permission, missing_permission
from swimnomad.base.user_code.modules import definition_of, objects_given
from swimnomad.errors import ConfigError, UsageError
from swimnomad.scenario.files.shipped import find_scenario, suggest_scenario
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.run import ALLOW_IN_PYTHON
from swimnomad.scripting.arguments import flow_text, yaml_node
from swimnomad.scripting.cluster import Cluster
from swimnomad.tools.engines import Engine, open_engine
from swimnomad.tools.sweep.grid import choose_grid
from swimnomad.tools.sweep.outcomes import CellValue, summary_rows
from swimnomad.tools.sweep.settings import SettingError, checked_setting
from swimnomad.tools.sweep.store import RunStore
from swimnomad.tools.sweep.sweep import Sweep

Simulator = Literal["auto", "sim", "model"]


@dataclass(frozen=True)
class SweepResult:
    """The results of a sweep. `pandas.DataFrame` accepts both lists of rows.

    Attributes:
        summary: One row per combination, with the columns of `sweep --csv`.
        runs: One row per run, with the columns of `sweep --csv --each-run`.
        conclusion: The sentences that the command prints.
    """

    summary: list[dict[str, Any]]
    runs: list[dict[str, Any]]
    conclusion: list[str]


def sweep(
    scenario: str | os.PathLike[str] | Cluster,
    settings: Mapping[str, Iterable[object]],
    *,
    seeds: int | range = 20,
    on: Simulator = "auto",
    skip_idle: bool = False,
    jobs: int | None = 1,
    cache_dir: str | os.PathLike[str] | None = None,
    allow_commands: bool = False,
    figures: Iterable[Callable[..., float | None]] = (),
) -> SweepResult:
    """Run a scenario with every combination of the given settings.

    Args:
        scenario: A scenario file, the name of a built-in scenario, or a simulation to repeat.
        settings: The values to try for each key of the scenario file, such as
            `{"cluster.nodes": [5, 50], "network.loss": ["1%", "5%"]}`. A value of
            `cluster.policy` can also be a `Policy`.
        seeds: The seeds for each combination, or their number.
        on: `sim`, `model` for the large-cluster model, or `auto` to choose by cluster size.
        skip_idle: Whether to skip the time in which nothing can change (`sim` only).
        jobs: Number of parallel runs; None for one per core. With more than one, the script needs
            an `if __name__ == "__main__":` guard, as with `multiprocessing`.
        cache_dir: Directory for caching results; by default nothing is cached.
        allow_commands: Whether to run the `app`, the modules and the commands that a file names.
        figures: Your own figures, besides those of the scenario. Each is a further column.

    Raises:
        UsageError: If the scenario, a setting or a combination is invalid.
    """
    chosen = range(1, seeds + 1) if isinstance(seeds, int) else seeds
    if not isinstance(chosen, range) or not chosen or chosen.step != 1:
        raise UsageError(f"seeds: expected a positive number or a range with step 1, got {seeds!r}")
    check_simulator(on)
    if not settings:
        raise UsageError("settings: expected at least one key to vary")
    is_allowed = allow_commands or isinstance(scenario, Cluster)
    with (
        objects_given(),
        code_permission(is_allowed=is_allowed, remedy=ALLOW_IN_PYTHON),
        _scenario_path(scenario) as path,
        workers(jobs, cache_dir) as (engine, store),
    ):
        varied = {key: _values(key, values) for key, values in settings.items()}
        parsed = [checked_setting(key, list(values)) for key, values in varied.items()]
        added = tuple(map(_figure_reference, figures))
        try:
            grid, _ = choose_grid(path, parsed, on, skip_idle=skip_idle, figures=added)
            running = Sweep(grid, chosen, store, missing_permission())
        except SettingError as error:
            raise UsageError(f"{error.key or 'settings'}: {error.problem}") from None
        running.find_kept()
        for _ in running.run(engine):
            pass
    table = running.outcomes.table()
    given = {
        setting.key: dict(zip(setting.values, varied[setting.key].values(), strict=True))
        for setting in table.settings
    }

    def with_values(rows: Iterable[Mapping[str, CellValue]]) -> list[dict[str, Any]]:
        return [{**row, **{key: given[key][str(row[key])] for key in given}} for row in rows]

    return SweepResult(
        summary=with_values(summary_rows(table)),
        runs=with_values(running.outcomes.rows()),
        conclusion=list(table.conclusion),
    )


def _figure_reference(function: object) -> Reference:
    definition = definition_of(function)
    if definition is None or definition.role != "figure":
        raise TypeError(f"figures: expected functions with @figure, got {function!r}")
    return definition.reference


def check_simulator(on: str) -> None:
    """Raise `UsageError` unless `on` is a `Simulator`."""
    if on not in get_args(Simulator):
        raise UsageError(f"on: expected auto, sim or model, got {on!r}")


@contextmanager
def workers(
    jobs: int | None, cache_dir: str | os.PathLike[str] | None
) -> Iterator[tuple[Engine, RunStore | None]]:
    """Open the engine and the cache that the arguments of `sweep` and `tune` select."""
    if jobs is not None and jobs < 1:
        raise UsageError(f"jobs: expected at least 1, got {jobs}")
    with ExitStack() as stack:
        store = None if cache_dir is None else stack.enter_context(RunStore(Path(cache_dir)))
        yield stack.enter_context(open_engine(jobs)), store


def _values(key: str, values: Iterable[object]) -> dict[str, object]:
    """Return each value by its text in a scenario file."""
    if isinstance(values, str | bytes | Mapping) or not isinstance(values, Iterable):
        raise TypeError(f"{key}: expected a list of values, such as [{values!r}]")
    found: dict[str, object] = {}
    for value in values:
        node = yaml_node(value)
        text = node.value if isinstance(node, yaml.ScalarNode) else flow_text(value)
        if text in found:
            raise UsageError(f"{key}: duplicate value {value!r}")
        found[text] = value
    return found


@contextmanager
def _scenario_path(scenario: str | os.PathLike[str] | Cluster) -> Iterator[Path]:
    if isinstance(scenario, Cluster):
        with tempfile.TemporaryDirectory() as directory:
            path = Path(directory, "simulation.yaml")
            # Unlike `save`, this keeps the secrets, which the programs may need.
            write_output(path, SCENARIO, to_yaml(*scenario._commented_scenario()))
            yield path
    elif os.path.lexists(scenario):
        yield Path(scenario)
    elif shipped := find_scenario(os.fspath(scenario)):
        yield shipped
    else:
        hint = suggest_scenario(os.fspath(scenario))
        raise ConfigError(f"{os.fspath(scenario)}: no such file or built-in scenario{hint}")
