"""The grid of a sweep: one scenario file with every combination of overridden values.

Values are substituted into the file's YAML tree before it is loaded, so they have the same syntax
and validation as values in the file.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from copy import copy
from functools import partial
from itertools import product
from math import prod
from pathlib import Path

import yaml
from msgspec.structs import replace

from swimnomad.base.suggestions import choices
from swimnomad.base.user_code import Reference
from swimnomad.errors import ConfigError, UsageError
from swimnomad.products.catalog import BY_NAME
from swimnomad.protocol.gossip_settings import gossip_settings
from swimnomad.scenario.files.errors import InvalidFile
from swimnomad.scenario.files.loader import load_tree, read_adaptation, read_tree
from swimnomad.scenario.files.validate_form import TOP_KEYS
from swimnomad.scenario.files.writing import written_value
from swimnomad.scenario.forecast import HINT_FRACTION, run_cost, show_estimate
from swimnomad.scenario.running.unsimulated import decides_as_much
from swimnomad.scenario.spec.capabilities import DEFAULT, approximate_backends, capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster, cluster_fields
from swimnomad.scenario.spec.initial_conditions import Adaptation
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.problem import fields_of
from swimnomad.scenario.spec.quantities import LARGE
from swimnomad.scenario.spec.settings import SETTING_KINDS
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.sim.model_limits import MEMBERS_MAX
from swimnomad.tools.sweep.settings import Setting, SettingError, key_parts
from swimnomad.tools.sweep.substitution import (
    SUBSTITUTED_LINE,
    value_at,
    with_value,
    without_timings,
)
lazy from swimnomad.scenario.files.adapting import AdaptedFile
lazy from swimnomad.scenario.files.like import Likeness

COMBINATIONS_MAX = 10_000
SEARCH_SECONDS = 120.0
"""Estimated CPU seconds up to which a search stays on the exact simulator."""
NODES_KEY, PRODUCT_KEY = "cluster.nodes", "cluster.product"


class Grid:
    """All combinations of settings for a scenario file. The last setting varies fastest.

    Args:
        path: The scenario file.
        settings: The settings to vary; at least one.
        on: The simulator to validate combinations for, or None to only parse them.
        skip_idle: Whether to set `skip-idle` in every combination.
        load: Loads the edited file, if `on` does not describe its backend.
        like: The running cluster that replaces the file's, before the settings apply.
        figures: A script's figures, which every combination has besides those of the file.

    Raises:
        UsageError: If a setting is repeated or there are too many combinations.
        ConfigError: If the file cannot be read.
    """

    def __init__(
        self,
        path: Path,
        settings: Sequence[Setting],
        on: str | None = DEFAULT,
        *,
        skip_idle: bool = False,
        load: Callable[[yaml.MappingNode], Scenario] | None = None,
        like: Likeness | None = None,
        figures: tuple[Reference, ...] = (),
    ) -> None:
        self.on = on or DEFAULT
        self._load = load or partial(load_tree, path=path, on=on, like=like, figures=figures)
        self.path = path
        self.adapt: Callable[[Scenario], Scenario] = lambda scenario: scenario
        """Changes each scenario after the settings have been applied."""
        self.settings = tuple(settings)
        keys = [setting.key for setting in settings]
        for key in keys:
            if keys.count(key) > 1:
                raise SettingError(key, "given twice; list all its values in one --set")
            _check_top(key)
        if len(self) > COMBINATIONS_MAX:
            raise SettingError(
                "", f"expected at most {COMBINATIONS_MAX:,} combinations, got {len(self):,}"
            )
        self._root = read_tree(path, like)
        # Load the plain file first, so that its errors are not blamed on the settings. The settings
        # may, however, replace values that the model does not support.
        self._written = load_tree(self._root, path, on if on == DEFAULT else None, like=like)
        self._adaptation = None if like else read_adaptation(self._root)
        if self._adaptation:  # Validation has resolved names such as `s3` for the file's own size.
            parsed = load_tree(self._root, path, None)
            self._written = replace(parsed, cluster=self._written.cluster)
        if {PRODUCT_KEY, "cluster.config"} & set(keys):
            self._root = without_timings(self._root)
        self._fixed = [("skip-idle", "true")] if skip_idle else []

    def __len__(self) -> int:
        return prod(len(setting.values) for setting in self.settings)

    def __iter__(self) -> Iterator[tuple[str, ...]]:
        """Iterate over the combinations, each a tuple of values in the order of the settings."""
        return product(*(setting.values for setting in self.settings))

    def scenario(self, values: Sequence[str]) -> Scenario:
        """Return the scenario for one combination of values.

        Raises:
            UsageError: If a value or the combination is invalid.
        """
        changes = dict(zip((setting.key for setting in self.settings), values, strict=True))
        if self._adaptation is None or not changes.keys() & {NODES_KEY, PRODUCT_KEY}:
            return self._changed(self._root, changes, values)
        remaining = dict(changes)
        try:
            root, notes = self._adapted(self._adaptation, remaining)
        except UsageError as error:
            raise UsageError(f"{self.path.stem} with {self.describe(values)}: {error}") from None
        return self._changed(root, remaining, values, notes)

    def _changed(
        self,
        root: yaml.Node,
        changes: Mapping[str, str],
        values: Sequence[str],
        notes: Sequence[str] = (),
    ) -> Scenario:
        """Apply changes to a file and load it. An error names the combination `values`."""
        root = self._edited(root, changes)
        assert isinstance(root, yaml.MappingNode)
        try:
            scenario = self._load(root)
            return self.adapt(replace(scenario, notes=(*scenario.notes, *notes)))
        except InvalidFile as error:
            # Errors are sorted by line, and the others usually follow from an invalid value.
            first = error.errors[0]
            if (first.source, first.line) == (str(self.path), SUBSTITUTED_LINE):
                raise SettingError(first.key, first.text) from None
            raise UsageError(f"with {self.describe(values)}: {first}") from None
        except ConfigError as error:
            raise UsageError(f"with {self.describe(values)}: {error}") from None

    def _edited(self, root: yaml.Node, changes: Mapping[str, str]) -> yaml.Node:
        for key, value in (*self._fixed, *changes.items()):
            root = with_value(root, key, value, self.path.parent)
        return root

    def _adapted(self, rules: Adaptation, changes: dict[str, str]) -> tuple[yaml.Node, list[str]]:
        """Return the file for a size and product, with notes. The size is removed from `changes`.

        Invalid values are left for the loader to reject.
        """
        file = AdaptedFile(self._root, self._written, rules)
        if changes.get(PRODUCT_KEY) in BY_NAME:
            file.set_product(changes[PRODUCT_KEY])
        if _is_size(changes.get(NODES_KEY, "")):
            file.resize(int(changes[NODES_KEY]))
            del changes[NODES_KEY]
            # All sizes of a sweep start alike, or only some would count the traffic of joins.
            sizes = next(setting.values for setting in self.settings if setting.key == NODES_KEY)
            largest = max(map(int, filter(_is_size, sizes)))
            if not changes.keys() & {"cluster.start", "cluster.app", "cluster.program"}:
                file.skip_joins(largest)
            if not any(key.startswith("steps") for key in changes):
                file.shorten_rollouts(largest)
        file.extend_times()
        return file.edited(), file.notes

    def with_last(self, setting: Setting) -> Grid:
        """Return a grid of the same file in which the last setting has other values."""
        grid = copy(self)
        grid.settings = (*self.settings[:-1], setting)
        return grid

    def own_value(self, key: str, choices: Sequence[str]) -> str | None:
        """Return the value of the last setting's key if only the others are set, to `choices`.

        For a gossip setting that the file omits, this is the default. For any other omitted key,
        it is None.
        """
        others = copy(self)
        others.settings = self.settings[:-1]
        changes = dict(zip((setting.key for setting in others.settings), choices, strict=True))
        written = value_at(self._edited(self._root, changes), key, self.path.parent)
        parts = key_parts(key)
        if written is not None or parts[:-1] != ["cluster", "overrides"]:
            return written
        try:
            return _gossip_value(others.scenario(choices).cluster, str(parts[-1]))
        except UsageError:  # The other settings are valid only with another value of this one.
            return None

    def describe(self, values: Sequence[str]) -> str:
        """Format a combination in command-line syntax."""
        pairs = zip(self.settings, values, strict=True)
        return ", ".join(Setting(setting.key, (value,)).argument for setting, value in pairs)

    @property
    def headings(self) -> tuple[str, ...]:
        """The shortest unambiguous form of each key."""
        keys = [setting.key for setting in self.settings]
        shortest = [key.rpartition(".")[2] for key in keys]
        return tuple(
            short if shortest.count(short) == 1 else key
            for key, short in zip(keys, shortest, strict=True)
        )


def _gossip_value(cluster: ScenarioCluster, name: str) -> str | None:
    """Return a cluster's value of a numeric gossip setting, as a file would have it."""
    value = getattr(gossip_settings(cluster.profile, cluster.scale, cluster.settings), name, None)
    if value is None:
        return None
    return str(written_value(value, SETTING_KINDS[name]))


def _is_size(text: str) -> bool:
    return re.fullmatch(r"[1-9][0-9]{0,8}", text) is not None and int(text) <= MEMBERS_MAX


def _check_top(key: str) -> None:
    """Reject an unknown top-level key, suggesting the full path of a nested one."""
    top = str(key_parts(key)[0])
    if top in TOP_KEYS:
        return
    below = {name: f"cluster.overrides.{name}" for name in SETTING_KINDS}
    below |= {name: f"network.{name}" for name in fields_of(NetworkSpec)}
    below |= {name: f"cluster.{name}" for name in cluster_fields()}
    if top in below:
        raise SettingError(key, f"unknown key; did you mean {below[top]!r}?")
    raise SettingError(key, f"unknown key; expected one of {choices(top, TOP_KEYS)}")


def choose_grid(
    path: Path,
    settings: Sequence[Setting],
    on: str,
    *,
    skip_idle: bool = False,
    like: Likeness | None = None,
    figures: tuple[Reference, ...] = (),
    search_runs: int = 0,
) -> tuple[Grid, str]:
    """Return the grid and a note naming its simulator; the note is empty for the default.

    `auto` selects the model if any combination is large and the model supports all of them. It
    also does so for a search that needs about `search_runs` runs of each combination, if the model
    saves most of a long time. Only the exact simulator supports `skip_idle`.

    Raises:
        UsageError: If the file or a combination is invalid.
    """
    make = partial(Grid, path, settings, like=like, figures=figures)
    if skip_idle:
        return make(DEFAULT if on == "auto" else on, skip_idle=True), ""
    if on != "auto":
        return make(on), "using the large-cluster model" if capabilities(on).is_approximate else ""
    unchecked = make(None)
    nodes = max(sum(unchecked.scenario(values).cluster.sizes.values()) for values in unchecked)
    if not approximate_backends():
        return make(), ""
    model = approximate_backends()[0]
    if nodes <= LARGE:
        return _for_search(make, model, search_runs) if search_runs else (make(), "")
    try:
        grid = _checked(make(model))
    except UsageError as refusal:
        try:
            grid = _checked(make())
        except UsageError as error:
            if str(error) == str(refusal):
                raise
            raise UsageError(
                f"cannot run on {DEFAULT}: {_reason(error)}\n"
                f"cannot run on {model}: {_reason(refusal)}"
            ) from None
        return (
            grid,
            f"using the exact simulator, because the model does not support this sweep: {refusal}",
        )
    return grid, f"using the large-cluster model for up to {nodes:,} nodes; --on sim is exact"


def _for_search(make: Callable[[str], Grid], model: str, runs: int) -> tuple[Grid, str]:
    """Return the grid of the simulator that is cheaper for a search, and a note on the model."""
    exact = make(DEFAULT)
    seconds = runs * sum(run_cost(exact.scenario(values), DEFAULT) for values in exact)
    if seconds < SEARCH_SECONDS:
        return exact, ""
    try:
        grid = _checked(make(model))
    except UsageError:
        return exact, ""
    scenarios = [grid.scenario(values) for values in grid]
    is_cheaper = runs * sum(run_cost(one, model) for one in scenarios) < seconds * HINT_FRACTION
    if not (is_cheaper and all(decides_as_much(one, model) for one in scenarios)):
        return exact, ""
    why = f"this search would take about {show_estimate(seconds)} of CPU time on {DEFAULT}"
    return grid, f"using the large-cluster model, because {why}; --on {DEFAULT} is exact"


def _reason(error: UsageError) -> str:
    return f"{error.key}: {error.problem}" if isinstance(error, SettingError) else str(error)


def _checked(grid: Grid) -> Grid:
    for values in grid:
        grid.scenario(values)
    return grid
