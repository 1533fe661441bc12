"""The grid of a sweep: one scenario file with every combination of overridden values.

Values are substituted into the file's YAML tree before it is loaded, so they have the same syntax
and validation as values in the file.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from copy import copy
from functools import partial
from itertools import pairwise, product
from math import prod
from pathlib import Path

import yaml
from msgspec.structs import replace

from swimnomad.base.redaction import KnownSecrets, redact_variable
from swimnomad.base.suggestions import choices
from swimnomad.base.values import Value
from swimnomad.base.yaml_nodes import compose, is_empty, plain_bool
from swimnomad.errors import ConfigError, UsageError
from swimnomad.products.catalog import BY_NAME
from swimnomad.protocol.gossip_settings import gossip_settings
from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.files.loader import load_tree, read_adaptation, read_tree
from swimnomad.scenario.files.network_file import network_tree
from swimnomad.scenario.files.reading import TRACES, show
from swimnomad.scenario.files.validate_form import TOP_KEYS, accepts_true
from swimnomad.scenario.files.writing import written_value
from swimnomad.scenario.spec.capabilities import DEFAULT, approximate_backends, capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster, cluster_fields
from swimnomad.scenario.spec.initial_conditions import Adaptation
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.problem import fields_of
from swimnomad.scenario.spec.quantities import LARGE
from swimnomad.scenario.spec.settings import SETTING_KINDS
from swimnomad.scenario.spec.units import comma_advice, duration_seconds
from swimnomad.scenario.steps import STEPS
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.sim.model_limits import MEMBERS_MAX
lazy from swimnomad.scenario.files.adapting import AdaptedFile
lazy from swimnomad.scenario.files.like import Likeness

COMBINATIONS_MAX = 10_000
NODES_KEY, PRODUCT_KEY = "cluster.nodes", "cluster.product"
_KEY = re.compile(r"[^\s.\[\]]+(\[\d{1,6}\])*(\.[^\s.\[\]]+(\[\d{1,6}\])*)*")
_PART = re.compile(r"\[(\d+)\]|([^.\[\]]+)")
_CONDITION = re.compile(r"cluster\.(nodes|clients)|.*\.loss(\.rate)?")
_OPENING, _CLOSING = "[{", "]}"
_MARK = yaml.Mark("", 0, -1, 0, None, 0)
"""Source position of substituted values: line 0, which cannot occur in a file."""


class Setting(Value, frozen=True):
    """A key of the scenario file, such as `cluster.overrides.probe_interval`, and its values."""

    key: str
    values: tuple[str, ...]

    @property
    def masked(self) -> Setting:
        """The setting as it is shown and saved. A number distinguishes values with a secret."""
        values = []
        for number, value in enumerate(self.values, 1):
            with KnownSecrets({"": value} if ".env." in self.key else {}):
                shown = redact_variable(self.key, value)
            values.append(f"{shown}#{number}" if shown != value and len(self.values) > 1 else shown)
        return type(self)(self.key, tuple(values))

    @property
    def argument(self) -> str:
        """The value of `--set` in a command that is shown or saved."""
        return f"{self.key}={','.join(self.masked.values)}"

    @property
    def numbers(self) -> list[float] | None:
        """The values as numbers, if all are counts, rates or durations."""
        numbers = [number for value in self.values if (number := _number(value)) is not None]
        return numbers if len(numbers) == len(self.values) else None

    @property
    def is_condition(self) -> bool:
        """Whether it is a size or a loss rate, which a cluster has rather than chooses."""
        return _CONDITION.fullmatch(self.key) is not None and self.numbers is not None


def _number(text: str) -> float | None:
    if match := re.fullmatch(r"(\d{1,12}(?:\.\d+)?) ?(%?)", text):
        return float(match[1]) / (100 if match[2] else 1)
    return duration_seconds(text)


class Grid:
    """All combinations of settings for a scenario file. The last setting varies fastest.

    Args:
        path: The scenario file.
        settings: The settings to vary; at least one.
        on: The simulator to validate combinations for, or None to only parse them.
        skip_idle: Whether to set `skip-idle` in every combination.
        load: Loads the edited file, if `on` does not describe its backend.
        like: The running cluster that replaces the file's, before the settings apply.

    Raises:
        UsageError: If a setting is repeated or there are too many combinations.
        ConfigError: If the file cannot be read.
    """

    def __init__(
        self,
        path: Path,
        settings: Sequence[Setting],
        on: str | None = "sim",
        *,
        skip_idle: bool = False,
        load: Callable[[yaml.MappingNode], Scenario] | None = None,
        like: Likeness | None = None,
    ) -> None:
        self.on = on or "sim"
        self._load = load or partial(load_tree, path=path, on=on, like=like)
        self.path = path
        self.adapt: Callable[[Scenario], Scenario] = lambda scenario: scenario
        """Changes each scenario after the settings have been applied."""
        self.settings = tuple(settings)
        keys = [setting.key for setting in settings]
        for key in keys:
            if keys.count(key) > 1:
                raise UsageError(f"--set {key}: given twice; list all its values in one --set")
            _check_top(key)
        if len(self) > COMBINATIONS_MAX:
            raise UsageError(
                f"--set: expected at most {COMBINATIONS_MAX:,} combinations, got {len(self):,}"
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
            self._root = _without_timings(self._root)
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
        except ConfigError as error:
            own = f"{self.path}:{_MARK.line + 1}: "
            # Errors are sorted by line, and the others usually follow from an invalid value.
            first = str(error).partition("\n")[0]
            if first.startswith(own):
                raise UsageError(f"--set {first.removeprefix(own)}") from None
            raise UsageError(f"with {self.describe(values)}: {first}") from None

    def _edited(self, root: yaml.Node, changes: Mapping[str, str]) -> yaml.Node:
        for key, value in (*self._fixed, *changes.items()):
            parts = _parts(key)
            if parts[0] == "network" and len(parts) > 1:
                root = _with_network(root, self.path.parent)
            root = _replaced(root, parts, _value_node(key, value), "")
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
        node: yaml.Node | None = self._edited(self._root, changes)
        parts, at = _parts(key), ""
        if parts[0] == "network":
            node = _with_network(self._edited(self._root, changes), self.path.parent)
        for part in parts:
            if isinstance(part, int):
                node = next(iter(_items(node)[part:]), None)
            else:
                pairs = _pairs(node, part, at)
                node = next((value for name, value in pairs if name.value == part), None)
                at = f"{at}.{part}"
        if isinstance(node, yaml.ScalarNode):
            return str(node.value)
        if parts[:-1] != ["cluster", "overrides"]:
            return None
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
    top = str(_parts(key)[0])
    if top in TOP_KEYS:
        return
    below = {name: f"cluster.overrides.{name}" for name in SETTING_KINDS}
    below |= {name: f"network.{name}" for name in fields_of(NetworkSpec)}
    below |= {name: f"cluster.{name}" for name in cluster_fields()}
    if top in below:
        raise UsageError(f"--set {key}: unknown key; did you mean {below[top]!r}?")
    raise UsageError(f"--set {key}: unknown key; expected one of {choices(top, TOP_KEYS)}")


def parse_setting(text: str) -> Setting:
    """Parse `KEY=VALUE,VALUE,…`, ignoring commas inside brackets or quotes.

    Raises:
        UsageError: If the text is malformed.
    """
    key, equals, rest = text.partition("=")
    key = key.strip()
    if not equals or _KEY.fullmatch(key) is None:
        raise UsageError(
            "expected KEY=VALUE,VALUE,…, such as cluster.nodes=5,50 or steps[0].loss.rate=1%,5%,"
            f" got {text[:80]!r}"
        )
    parts = list(_split(key, rest))
    _check_decimal_comma(key, parts)
    values = [value.strip() for value in parts]
    if not all(values):
        raise UsageError(f"{key}: empty value in {rest[:80]!r}")
    if again := next((value for value in values if values.count(value) > 1), None):
        raise UsageError(f"{key}: duplicate value {again[:80]!r}")
    return Setting(key, tuple(values))


def checked_setting(key: str, values: Sequence[str]) -> Setting:
    """Return a setting whose values are already separate.

    Raises:
        UsageError: If the key is malformed or a value is missing.
    """
    if _KEY.fullmatch(key) is None:
        raise UsageError(f"expected a key such as cluster.nodes or steps[0].loss.rate, got {key!r}")
    if not values or not all(values):
        raise UsageError(f"{key}: expected at least one value, and no empty one")
    return Setting(key, tuple(values))


def _check_decimal_comma(key: str, values: Sequence[str]) -> None:
    """Reject likely decimal commas, such as `1,5%` and `0,05`; `0,5%` means 0% and 5%."""
    for first, second in pairwise(values):
        # Keep leading spaces in `digits`: `1, 5s` is clearly two values.
        whole, digits = first.strip(), second.rstrip()
        unit = digits.lstrip("0123456789").strip()
        has_leading_zero = re.match(r"0\d", digits) is not None
        advice = comma_advice(f"{whole},{digits}")
        if advice and (has_leading_zero or (unit and int(whole))):
            two = f"`{whole}{unit},{digits}`" if unit else f"`{whole}, {digits}`"
            raise UsageError(
                f"{key}: '{whole},{digits}' is ambiguous; {advice} for one value, {two} for two"
            )
    stripped = [value.strip() for value in values]
    if "1" in stripped and any(value.endswith("%") for value in stripped):
        raise UsageError(f"{key}: 1 is ambiguous in a list of percentages; write `1%` or `100%`")


def _split(key: str, text: str) -> Iterator[str]:
    """Split `text` at commas that are outside brackets and quotes."""
    depth, quote, start = 0, "", 0
    for place, letter in enumerate(text):
        if quote:
            quote = "" if letter == quote else quote
        elif letter in "\"'":
            quote = letter
        elif letter in _OPENING:
            depth += 1
        elif letter in _CLOSING:
            depth -= 1
        elif letter == "," and depth == 0:
            yield text[start:place]
            start = place + 1
    if depth or quote:
        raise UsageError(f"{key}: unclosed bracket or quote in {text[:80]!r}")
    yield text[start:]


def _parts(key: str) -> list[str | int]:
    return [int(found[1]) if found[1] else found[2] for found in _PART.finditer(key)]


def _value_node(key: str, text: str) -> yaml.Node:
    """Parse a value as YAML if it has brackets or quotes, and as a plain scalar otherwise."""
    if text[0] not in "\"'" + _OPENING:
        if key == "cluster.config":  # Relative to the working directory, not to the scenario.
            text = str(Path(text).absolute())
        return yaml.ScalarNode("tag:yaml.org,2002:str", text, _MARK, _MARK)
    try:
        node = compose(f"value: {text}".encode(errors="surrogatepass"), key).value[0][1]
    except ConfigError as error:
        raise UsageError(f"--set {error}") from None
    _mark(node)
    return node  # type: ignore[no-any-return]  # types-PyYAML leaves mapping values untyped


def _mark(node: yaml.Node, directory: Path = Path()) -> None:
    """Mark a node tree as substituted, and set the directory in which to find trace files."""
    node.start_mark = _MARK
    if isinstance(node, yaml.MappingNode):
        for name, value in node.value:
            if name.value in TRACES and isinstance(value, yaml.ScalarNode):
                value.value = str(directory / value.value)
            _mark(name, directory)
            _mark(value, directory)
    elif isinstance(node, yaml.SequenceNode):
        for one in node.value:
            _mark(one, directory)


def _replaced(
    node: yaml.Node | None, parts: Sequence[str | int], value: yaml.Node, at: str
) -> yaml.Node:
    """Return a copy of a YAML node with one nested value replaced.

    Args:
        node: The original node, or None if the file omits it.
        parts: Path from the node to the value.
        value: The replacement.
        at: Dotted name of the node, for error messages.
    """
    if not parts:
        return value
    part, *rest = parts
    if isinstance(part, int):
        items = _items(node)
        if part >= len(items):
            raise UsageError(
                f"--set {at}[{part}]: index out of range for a list of length {len(items)}"
            )
        items[part] = _replaced(items[part], rest, value, f"{at}[{part}]")
        return yaml.SequenceNode("tag:yaml.org,2002:seq", items, _mark_of(node), None)
    below = f"{at}.{part}" if at else part
    pairs = _pairs(node, part, at)
    for place, (name, old) in enumerate(pairs):
        if isinstance(name, yaml.ScalarNode) and name.value == part:
            pairs[place] = name, _replaced(old, rest, value, below)
            break
    else:
        pairs.append((_key_node(part), _replaced(None, rest, value, below)))
    return yaml.MappingNode("tag:yaml.org,2002:map", pairs, _mark_of(node), None)


def _without_timings(root: yaml.MappingNode) -> yaml.MappingNode:
    """Remove the file's profile and scale, so that those of a product apply."""
    cluster = next((value for name, value in root.value if name.value == "cluster"), None)
    kept = [pair for pair in _pairs(cluster, "", "") if pair[0].value not in ("profile", "scale")]
    section = yaml.MappingNode("tag:yaml.org,2002:map", kept, _mark_of(cluster), None)
    changed = _replaced(root, ["cluster"], section, "")
    assert isinstance(changed, yaml.MappingNode)
    return changed


def _with_network(root: yaml.Node, directory: Path) -> yaml.Node:
    """Inline the network description if the scenario refers to one by name."""
    for name, named in _pairs(root, "network", ""):
        is_network = isinstance(name, yaml.ScalarNode) and name.value == "network"
        if is_network and isinstance(named, yaml.ScalarNode) and not is_empty(named):
            path, network = network_tree(directory / named.value)
            _mark(network, path.parent.absolute())
            return _replaced(root, ["network"], network, "")
    return root


def _items(node: yaml.Node | None) -> list[yaml.Node]:
    """Return the items of a list node, treating any other node as a single item."""
    if isinstance(node, yaml.SequenceNode):
        return list(node.value)
    return [] if node is None or is_empty(node) else [node]


def _pairs(node: yaml.Node | None, part: str, at: str) -> list[tuple[yaml.Node, yaml.Node]]:
    """Return the key-value pairs of a node, expanding shorthand forms."""
    if isinstance(node, yaml.MappingNode):
        return list(node.value)
    if node is None or is_empty(node):
        return []
    if isinstance(node, yaml.ScalarNode) and node.value == part:  # a bare word, as `- heal`
        return [(node, yaml.ScalarNode("", "", _MARK, _MARK))]
    word = at.rpartition(".")[2]
    kind = STEPS.get(word) or CHECKS.get(word)
    if kind is not None and accepts_true(kind) and plain_bool(node):
        return []
    if kind is None or not kind.SHORT:
        raise UsageError(
            f"--set {at}.{part}: {at} is {show(node)}, not a mapping; set {at} instead"
        )
    return [(_key_node(kind.SHORT), node)]


def _key_node(name: str) -> yaml.ScalarNode:
    return yaml.ScalarNode("tag:yaml.org,2002:str", name, _MARK, _MARK)


def _mark_of(node: yaml.Node | None) -> yaml.Mark:
    return _MARK if node is None else node.start_mark


def choose_grid(
    path: Path,
    settings: Sequence[Setting],
    on: str,
    *,
    skip_idle: bool = False,
    like: Likeness | None = None,
) -> tuple[Grid, str]:
    """Return the grid and a note naming its simulator; the note is empty for the default.

    `auto` selects the model if any combination is large and the model supports all of them. Only
    the exact simulator supports `skip_idle`.

    Raises:
        UsageError: If the file or a combination is invalid.
    """
    make = partial(Grid, path, settings, like=like)
    if skip_idle:
        return make("sim" if on == "auto" else on, skip_idle=True), ""
    if on != "auto":
        return make(on), "using the large-cluster model" if capabilities(on).is_approximate else ""
    unchecked = make(None)
    nodes = max(sum(unchecked.scenario(values).cluster.sizes.values()) for values in unchecked)
    if nodes <= LARGE or not approximate_backends():
        return make(), ""
    try:
        grid = _checked(make("model"))
    except UsageError as refusal:
        try:
            grid = _checked(make())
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
