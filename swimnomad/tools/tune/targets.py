"""The input to `tune`: a product, its current settings, its network and the targets to meet.

Values come from a YAML file and from command-line options, which take precedence. Both go through
the scenario file reader, so that error messages are consistent.
"""

import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

import msgspec
import yaml

from swimnomad.base.latency import Latency
from swimnomad.base.suggestions import choices, did_you_mean
from swimnomad.base.texts import read_file
from swimnomad.base.values import Value
from swimnomad.base.yaml_nodes import TEXT_BYTES_MAX, compose, is_empty
from swimnomad.errors import ConfigError, UsageError
from swimnomad.products.catalog import product_named
from swimnomad.products.configuration.settings import ProductConfig, read_configuration
from swimnomad.products.product import Product, Profile
from swimnomad.protocol.swim.config import profile_settings
from swimnomad.scenario.files.like import Likeness
from swimnomad.scenario.files.loader import check_scenario, load_tree, read_tree
from swimnomad.scenario.files.masking import without_keys
from swimnomad.scenario.files.network_file import read_network
from swimnomad.scenario.files.reading import Reader
from swimnomad.scenario.files.real_programs import for_simulator
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec, StallSpec
from swimnomad.scenario.spec.placement import size_of
from swimnomad.scenario.spec.quantities import LARGE, Nodes, Share
from swimnomad.scenario.spec.units import parse_bytes, parse_duration
from swimnomad.scenario.spec.wiring import network_problems
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.tune.timings import TUNED, Timings

MEMBERS_MIN, MEMBERS_MAX = 3, 100_000
"""Cluster size limits: confirmations need over two members, and huge clusters take hours."""
HOUR: Final = 3600.0
PERIODS: Final[Mapping[str, float]] = {
    "hour": HOUR,
    "day": 24 * HOUR,
    "week": 7 * 24 * HOUR,
    "month": 365.25 / 12 * 24 * HOUR,
    "year": 365.25 * 24 * HOUR,
}
"""Length of each period, in seconds."""
MONTH: Final = PERIODS["month"]
WAN_LATENCY: Final = 0.05
"""One-way latency in seconds at or above which the WAN profile is the default."""
MEMBERS_ASSUMED = 10
"""Cluster size if the user names a product or a configuration, but no size."""
UNSEEN_FRACTION_MAX = 0.9
"""Fraction of the false positive target that unobserved stalls may use up."""

_RATE = re.compile(r"(\d+(?:\.\d+)?)\s*/\s*([a-z]+)")
RATE_ALLOWED = f"a rate such as 1/month (units: {', '.join(PERIODS)})"
_STALLS = re.compile(r"([^/]+)/([^/]+)")


class Targets(Value, frozen=True):
    """A cluster, its network and the targets to meet. A target of None is unconstrained.

    Attributes:
        members: Cluster size.
        network: The network description.
        detect_within: Target p99 time for all members to detect a crash, in seconds.
        false_positives: Maximum false positives per second.
        bandwidth: Maximum idle traffic per member, in bytes per second.
        profile: The product's current timing profile.
        product: The name of the product.
        settings: The current settings that replace the product's defaults.
        baseline: The name of the current settings in the answer: `current` if they come from a
            configuration, otherwise `defaults` or, if no product was named, the profile.
        assumptions: Sentences about what was assumed or ignored in the input.
        unsimulated: The keys of the configuration that are not simulated, and could matter.
        scenario: The scenario in which no live node may flap and the leader must stay, if any.
        scenario_file: Its file, if `run` can simulate that; otherwise empty.
    """

    members: int
    network: NetworkSpec = NetworkSpec()
    detect_within: float | None = None
    false_positives: float | None = None
    bandwidth: float | None = None
    profile: Profile = "lan"
    product: str = "consul"
    settings: dict[str, object] = msgspec.field(default_factory=dict)
    baseline: str = "defaults"
    assumptions: tuple[str, ...] = ()
    unsimulated: tuple[str, ...] = ()
    scenario: Scenario | None = None
    scenario_file: str = ""

    @property
    def definition(self) -> Product:
        """The product's defaults, settings and syntax."""
        return product_named(self.product)

    @property
    def values(self) -> dict[str, Any]:
        """The current value of every gossip setting."""
        return self.definition.values(self.settings, self.profile)

    @property
    def current(self) -> Timings:
        """The current timings."""
        return self.timings_of(self.profile)

    @property
    def has_servers(self) -> bool:
        """Whether the cluster elects a leader."""
        return self.scenario is not None and self.scenario.cluster.raft

    @property
    def has_clients(self) -> bool:
        """Whether the cluster has Nomad clients."""
        return self.scenario is not None and bool(self.scenario.cluster.clients)

    @property
    def tunable(self) -> tuple[str, ...]:
        """The names of the timings that the product lets users change."""
        product = self.definition
        known = product.changeable if self.has_servers else product.settings
        names = (name for name in TUNED if name in known)
        return tuple(name for name in names if self.has_clients or name != "heartbeat_grace")

    @property
    def has_target(self) -> bool:
        """Whether there is anything to search for."""
        return bool(self.detect_within or self.false_positives or self.bandwidth or self.scenario)

    @property
    def unseen_rate(self) -> float:
        """Stalls per second that may be longer than any in the measurement of the network."""
        observed = self.network.observed
        return 1 / observed.unseen_every if observed and observed.unseen_every else 0.0

    @property
    def is_observed_enough(self) -> bool:
        """Whether the measurement of the network, if any, can support the false positive target."""
        if self.network.observed is None:
            return True
        return 0 < self.unseen_rate <= UNSEEN_FRACTION_MAX * (self.false_positives or 1 / MONTH)

    @property
    def simulated_rate(self) -> float:
        """The false positives per second that the described disturbances may cause.

        Without a target, one a month determines how rare a disturbance is still simulated.
        """
        rate = self.false_positives or 1 / MONTH
        return rate - self.unseen_rate if self.is_observed_enough else rate

    def timings_of(self, profile: Profile) -> Timings:
        """Return the timings that result from the current settings with this profile."""
        return Timings.of(self.definition.values(self.settings, profile), profile)

    def cluster(self, timings: Timings, members: int) -> ScenarioCluster:
        """Return a converged cluster of the product with these timings."""
        cluster = ScenarioCluster(nodes=members, product=self.product, start="converged")
        if self.scenario is not None and members == self.members:
            cluster = self.scenario.cluster
        elif self.scenario is not None and (zones := self.scenario.cluster.zones):
            # The links of the network may name the zones.
            cluster = msgspec.structs.replace(cluster, zones=_resized(zones, members))
        overrides = {**self.settings, **timings.changes_from(self.timings_of(timings.profile))}
        return msgspec.structs.replace(cluster, profile=timings.profile, overrides=overrides)


def _resized(zones: Mapping[str, Nodes], members: int) -> dict[str, Nodes]:
    """Divide `members` among the zones in proportion to their sizes, with at least one in each."""
    sizes = {zone: size_of(nodes) for zone, nodes in zones.items()}
    spare, total = max(members - len(sizes), 0), sum(sizes.values())
    counts = {zone: 1 + spare * size // total for zone, size in sizes.items()}
    largest = max(sizes, key=sizes.__getitem__)
    counts[largest] += max(members - sum(counts.values()), 0)
    return dict(counts)


def parse_rate(text: str) -> float:
    """Parse a rate such as `1/month` into events per second.

    Raises:
        UsageError: If the rate is malformed or zero.
    """
    match = _RATE.fullmatch(text.strip())
    if match is None or match[2] not in PERIODS:
        close = did_you_mean(match[2], PERIODS) if match else ""
        raise UsageError(f"expected {RATE_ALLOWED}, got {text!r}{close}")
    if not float(match[1]):
        raise UsageError(f"expected a rate above 0, got {text!r}; no settings can guarantee zero")
    return float(match[1]) / PERIODS[match[2]]


def parse_stalls(text: str) -> StallSpec:
    """Parse a stall description such as `5s/10m`: 5 seconds long, every 10 minutes on average.

    Raises:
        UsageError: If the description is invalid.
    """
    match = _STALLS.fullmatch(text)
    if match is None:
        expected = "DURATION/INTERVAL, such as 5s/10m, or {for: 5s, every: 10m, of: one}"
        raise UsageError(f"expected {expected}, got {text!r}")
    lasting, every = parse_duration(match[1]), parse_duration(match[2])
    if not 0 < lasting < every:
        raise UsageError(
            f"duration must be greater than 0 and less than the interval, got {text!r}"
        )
    return StallSpec(every=every, lasting=Latency("constant", lasting))


class _Source:
    """A reader for the values in a YAML file or a single option."""

    def __init__(self, reader: Reader, folder: Path) -> None:
        self.reader = reader
        self._directory = folder

    def text(self, node: yaml.Node, key: str, parse: Callable[[str], object]) -> object:
        """Read a scalar with `parse`."""
        return self.reader.quantity(node, key, parse)

    def members(self, node: yaml.Node, key: str) -> object:
        """Read the cluster size and check its range."""
        count = self.reader.read(node, int, key)
        if not MEMBERS_MIN <= count <= MEMBERS_MAX:
            text = f"expected {MEMBERS_MIN} to {MEMBERS_MAX} members, got {count}"
            self.reader.fail(node, key, text)
        return count

    def network(self, node: yaml.Node, key: str) -> object:
        """Read a network description, given inline or as a file name."""
        if isinstance(node, yaml.ScalarNode) and not is_empty(node):
            return self.text(node, key, lambda name: read_network(self._directory / name))
        return self.reader.read(node, NetworkSpec, key)

    def path(self, node: yaml.Node, key: str) -> object:
        """Read a file name, which is relative to the file that contains it."""
        return self.text(node, key, self._directory.joinpath)

    def stalls(self, node: yaml.Node, key: str) -> object:
        """Read stalls, given as `5s/10m` or in the syntax of a network description."""
        if isinstance(node, yaml.ScalarNode) and not is_empty(node):
            return (self.text(node, key, parse_stalls),)
        return self.reader.read(node, tuple[StallSpec, ...], key)

    def target(self, node: yaml.Node, key: str, parse: Callable[[str], float]) -> object:
        """Read a target, which must be greater than 0."""
        value = self.reader.quantity(node, key, parse)
        if not value:
            self.reader.fail(node, key, "must be greater than 0")
        return value


_KEYS: Mapping[str, Callable[[_Source, yaml.Node, str], object]] = {
    "product": lambda source, node, key: source.text(node, key, product_named),
    "current": _Source.path,
    "members": _Source.members,
    "latency": lambda source, node, key: source.reader.read(node, Latency, key),
    "loss": lambda source, node, key: source.reader.read(node, Share, key),
    "stalls": _Source.stalls,
    "network": _Source.network,
    "detect-within": lambda source, node, key: source.target(node, key, parse_duration),
    "false-positives": lambda source, node, key: source.target(node, key, parse_rate),
    "bandwidth": lambda source, node, key: source.target(node, key, parse_bytes),
    "profile": lambda source, node, key: source.reader.read(node, Profile, key),
}
"""The reader function for each key."""
KEYS = tuple(_KEYS)
OF_NETWORK = ("latency", "loss", "stalls")
"""Common network properties that can be given without a full network description."""
TARGETS = ("detect-within", "false-positives", "bandwidth")
_SAVED_KEYS = {"false-verdicts": "false-positives"}
"""The keys that saved files may have in place of today's."""


def read_targets(
    path: Path | None,
    options: Mapping[str, str],
    scenario: Path | None = None,
    like: Likeness | None = None,
) -> Targets:
    """Read and validate the product, the network description and the targets.

    Args:
        path: A YAML file with the keys in `KEYS`, a product's configuration, or None.
        options: Command-line values by option name, without the dashes. They override the file.
        scenario: A scenario file with the product, the cluster, the network and the faults.
        like: The running cluster that replaces that of the scenario.

    Raises:
        UsageError: If a value is missing or invalid.
    """
    found: dict[str, Any] = {}
    if path is not None and _is_configuration(path):
        if "current" in options:
            raise UsageError(f"{path} is not a targets file, so it cannot be used with --current")
        found["current"] = path
    elif path is not None:
        found = _from_file(path)
    if "network" in options:
        found = {key: value for key, value in found.items() if key not in OF_NETWORK}
    elif any(key in options for key in OF_NETWORK):
        found.pop("network", None)
    for key, text in options.items():
        found[key] = Path(text) if key == "current" else _from_option(key, text)
    if scenario is not None:
        return _for_scenario(scenario, found, like)
    if both := [key for key in OF_NETWORK if key in found and "network" in found]:
        raise UsageError(f"{both[0]} and network cannot be combined; set {both[0]} under network")
    network = found.pop("network", None) or NetworkSpec()
    given = {key: found.pop(key) for key in OF_NETWORK if key in found}
    network = msgspec.structs.replace(network, **given)
    for problem in network_problems(network, None, "sim"):
        raise UsageError(f"{problem.key}: {problem.text}")
    product, file, profile = (found.pop(key, None) for key in ("product", "current", "profile"))
    if file is not None:
        baseline, current = "current", _configured(file, product, profile)
    elif product is not None:
        baseline, current = "defaults", _defaults(product, profile)
    else:
        if "members" not in found:
            raise UsageError(f"--members is required ({MEMBERS_MIN} to {MEMBERS_MAX})")
        if not any(key in found for key in TARGETS):
            flags = "--detect-within, --false-positives or --bandwidth"
            raise UsageError(f"no target given; use {flags}")
        current = _defaults(product_named("consul"), profile or base_for(network))
        baseline = f"profile {current.profile}"
    notes = list(current.notes)
    if "members" not in found:
        found["members"] = MEMBERS_ASSUMED
        notes.append(f"Assumed {MEMBERS_ASSUMED} members; set the size with --members.")
    if network == NetworkSpec():
        notes.append(
            "Assumed a network without loss or stalls; describe yours with --latency,"
            " --loss and --stalls, or --network."
        )
    targets = Targets(
        network=network,
        profile=current.profile,
        product=current.product.name,
        settings=current.settings,
        baseline=baseline,
        assumptions=tuple(notes),
        unsimulated=tuple(
            key for key, area in current.unsimulated.items() if area in ("gossip", "traffic")
        ),
        **{key.replace("-", "_"): one for key, one in found.items()},
    )
    return _with_probes(targets, file)


def _with_probes(targets: Targets, source: Path | None) -> Targets:
    if not targets.current.probe_interval:
        raise UsageError(f"{source}: the probe interval is 0, which disables failure detection")
    return targets


def _for_scenario(path: Path, found: dict[str, Any], like: Likeness | None) -> Targets:
    """Return the targets for a scenario; `found` has the values of the other options."""
    for key in sorted(found.keys() - {*TARGETS, "current"}):
        raise UsageError(f"--{key} cannot be combined with --scenario; set it in {path}")
    scenario, file = _load_scenario(path, like)
    scenario = without_keys(scenario)  # `--json` would copy them.
    cluster, notes = scenario.cluster, list(scenario.notes)
    members, profile = sum(cluster.sizes.values()), cluster.profile
    if not MEMBERS_MIN <= members <= MEMBERS_MAX:
        raise UsageError(f"{path}: expected {MEMBERS_MIN} to {MEMBERS_MAX} nodes, got {members}")
    plain, scaled = profile_settings(profile), profile_settings(profile, cluster.scale)
    settings = {name: one for name, one in scaled.items() if one != plain[name]} | cluster.overrides
    if "current" in found:
        current = _configured(found["current"], cluster.definition, None)
        settings, profile = settings | current.settings, current.profile
        notes += current.notes
        unsimulated = cluster.unsimulated | current.unsimulated
        cluster = msgspec.structs.replace(cluster, unsimulated=unsimulated)
    if "false-positives" in found:
        notes.append(
            "The false positive rate was not used, because a scenario does not say how often its"
            " faults occur. The target is no flap in any run."
        )
    targets = Targets(
        members=members,
        network=scenario.network,
        detect_within=found.get("detect-within"),
        bandwidth=found.get("bandwidth"),
        profile=profile,
        product=cluster.definition.name,
        settings=settings,
        baseline="current" if settings or "current" in found else "defaults",
        assumptions=tuple(notes),
        unsimulated=tuple(cluster.unsimulated),
        scenario_file=file,
        scenario=msgspec.structs.replace(
            scenario, cluster=msgspec.structs.replace(cluster, scale=1.0)
        ),
    )
    return _with_probes(targets, found.get("current", path))


def _load_scenario(path: Path, like: Likeness | None) -> tuple[Scenario, str]:
    """Return a scenario for the simulator, and its file if that describes the same cluster."""
    tree = read_tree(path, like)
    given = load_tree(tree, path, None, like=like)
    if given.cluster.runs_function:
        raise UsageError(f"{path}: tune does not run cluster.app; remove it, or use sweep")
    if given.cluster.policies:
        raise UsageError(f"{path}: tune does not run a policy; remove it, or use sweep")
    on = "model" if sum(given.cluster.sizes.values()) > LARGE else "sim"
    if (scenario := for_simulator(given)) == given:
        # Loading it again gives errors with line numbers.
        return load_tree(tree, path, on, like=like), "" if like else str(path)
    check_scenario(scenario, on)
    return scenario, ""


def _defaults(product: Product, profile: Profile | None) -> ProductConfig:
    """Return a product's default settings. Consul's profile selects its LAN or WAN pool."""
    product = _pool(product, profile)
    product.check_profile(profile or product.profile)
    own = profile if profile in product.profiles else None
    return ProductConfig(product, own or product.profile, {}, ())


def _pool(product: Product, profile: Profile | None) -> Product:
    return product_named("consul-wan") if (product.name, profile) == ("consul", "wan") else product


def _configured(path: Path, product: Product | None, profile: Profile | None) -> ProductConfig:
    """Read the current settings, and check that they agree with a profile given separately."""
    current = read_configuration(path, product)
    if (pool := _pool(current.product, profile)) is not current.product:
        current = read_configuration(path, pool)
    if profile not in (None, current.profile):
        raise UsageError(f"profile: {path} uses the {current.profile} profile, got {profile}")
    return current


def base_for(network: NetworkSpec) -> Profile:
    """Choose the base profile from the highest median latency in the network."""
    latencies = [network.latency, *(link.latency for link in network.links)]
    median = max((one.quantile(0.5) for one in latencies if one), default=0.0)
    return "wan" if median >= WAN_LATENCY else "lan"


def _is_configuration(path: Path) -> bool:
    """Return whether a path holds a product's configuration rather than targets."""
    if not path.is_file():
        return path.is_dir()  # A pipe can be read only once, so it must hold targets.
    data = read_file(path, TEXT_BYTES_MAX)
    try:
        keys = {str(key.value) for key, _ in compose(data, str(path)).value}
    except ConfigError:
        keys = set(re.findall(r"^([\w-]+):", data.decode(errors="replace"), re.MULTILINE))
    if keys == {"profile"}:
        return path.suffix == ".json"  # the Serf agent's configuration
    if "cluster" in keys and keys & {"steps", "expect", "duration"}:
        raise UsageError(f"{path} is a scenario; pass it with --scenario")
    if "observed" in keys:
        raise UsageError(f"{path} is a measured network; pass it with --network")
    return not {key.replace("_", "-") for key in keys - {"profile"}} & {*KEYS, *_SAVED_KEYS}


def _from_file(path: Path) -> dict[str, Any]:
    source = _Source(Reader(str(path), path.parent), path.parent)
    found: dict[str, Any] = {}
    for key, node in source.reader.pairs(read_tree(path), "").items():
        name = _SAVED_KEYS.get(key, key)
        if name not in _KEYS:
            source.reader.fail(node, key, f"unknown key; expected one of {choices(key, KEYS)}")
        if name in found:
            source.reader.fail(node, key, f"{name} is set twice")
        found[name] = _KEYS[name](source, node, key)
    return found


def _from_option(key: str, text: str) -> object:
    name, flag = "option", f"--{key}"
    try:
        root = compose(f"{key}: {text}".encode(errors="surrogatepass"), name)
        source = _Source(Reader(name, Path()), Path())
        pairs = source.reader.pairs(root, "")
        if list(pairs) != [key]:
            raise UsageError(f"{flag}: expected a single value, got {text!r}")
        return _KEYS[key](source, pairs[key], key)
    except ConfigError as error:
        # Line numbers are meaningless for an option.
        problem = re.sub(rf"^{name}[:\d]+: ", "", str(error)).removeprefix(f"{key}: ")
        raise UsageError(f"{flag}: {problem}") from None
