"""The input to `tune`: a network description and targets for failure detection.

Values come from a YAML file and from command-line options, which take precedence. Both go through
the scenario file reader, so that error messages are consistent.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

import msgspec
import yaml

from swimnomad.base.faults import Latency
from swimnomad.base.names import Value
from swimnomad.base.suggestions import choices, did_you_mean
from swimnomad.base.texts import printable
from swimnomad.errors import ConfigError, UsageError
from swimnomad.scenario.files.network_file import read_network
from swimnomad.scenario.files.reading import Reader, is_empty
from swimnomad.scenario.files.yaml_nodes import TEXT_BYTES_MAX, compose
from swimnomad.scenario.spec.cluster import NetworkSpec, StallSpec
from swimnomad.scenario.spec.quantities import Share
from swimnomad.scenario.spec.units import parse_bytes, parse_duration
from swimnomad.scenario.spec.wiring import network_problems
from swimnomad.tools.tune.timings import Base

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
SAMPLES = 1000

_RATE = re.compile(r"(\d+(?:\.\d+)?)\s*/\s*([a-z]+)")
RATE_ALLOWED = f"a rate such as 1/month (units: {', '.join(PERIODS)})"
_STALLS = re.compile(r"([^/]+)/([^/]+)")


class Targets(Value, frozen=True):
    """A cluster, its network and the targets to meet. A target of None is unconstrained.

    Attributes:
        members: Cluster size.
        network: The network description.
        detect_within: Target p99 time for all members to detect a crash, in seconds.
        false_verdicts: Maximum false positives per second.
        bandwidth: Maximum idle traffic per member, in bytes per second.
        profile: Base profile for the settings that are not searched.
    """

    members: int
    network: NetworkSpec = NetworkSpec()
    detect_within: float | None = None
    false_verdicts: float | None = None
    bandwidth: float | None = None
    profile: Base = "lan"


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
    "members": _Source.members,
    "latency": lambda source, node, key: source.reader.read(node, Latency, key),
    "loss": lambda source, node, key: source.reader.read(node, Share, key),
    "stalls": _Source.stalls,
    "network": _Source.network,
    "detect-within": lambda source, node, key: source.target(node, key, parse_duration),
    "false-verdicts": lambda source, node, key: source.target(node, key, parse_rate),
    "bandwidth": lambda source, node, key: source.target(node, key, parse_bytes),
    "profile": lambda source, node, key: source.reader.read(node, Base, key),
}
"""The reader function for each key."""
KEYS = tuple(_KEYS)
OF_NETWORK = ("latency", "loss", "stalls")
"""Common network properties that can be given without a full network description."""
TARGETS = ("detect-within", "false-verdicts", "bandwidth")

_RELEASED_KEY, _STANDARD_KEY = "false-verdicts", "false-positives"


def display_name(key: str) -> str:
    """Return a key's display name. JSON output keeps the original name for compatibility."""
    return _STANDARD_KEY if key == _RELEASED_KEY else key


def read_targets(path: Path | None, options: Mapping[str, str]) -> Targets:
    """Read and validate the network description and targets.

    Args:
        path: A YAML file, or None.
        options: Command-line values by option name, without the dashes. They override the file.

    Raises:
        UsageError: If a value is missing or invalid.
    """
    found = {} if path is None else _from_file(path)
    if "network" in options:
        found = {key: value for key, value in found.items() if key not in OF_NETWORK}
    elif any(key in options for key in OF_NETWORK):
        found.pop("network", None)
    for key, text in options.items():
        found[key] = _from_option(key, text)
    if both := [key for key in OF_NETWORK if key in found and "network" in found]:
        raise UsageError(f"{both[0]} and network cannot be combined; set {both[0]} under network")
    if "members" not in found:
        raise UsageError(f"--members is required ({MEMBERS_MIN} to {MEMBERS_MAX})")
    if not any(key in found for key in TARGETS):
        raise UsageError("no target given; use --detect-within, --false-positives or --bandwidth")
    network = found.pop("network", None) or NetworkSpec()
    assert isinstance(network, NetworkSpec)
    given = {key: found.pop(key) for key in OF_NETWORK if key in found}
    network = msgspec.structs.replace(network, **given)
    found.setdefault("profile", base_for(network))
    targets = Targets(network=network, **{key.replace("-", "_"): one for key, one in found.items()})
    _check_possible(targets)
    return targets


def base_for(network: NetworkSpec) -> Base:
    """Choose the base profile from the highest median latency in the network."""
    import random

    rng = random.Random("latency")
    latencies = [network.latency, *(link.latency for link in network.links)]
    usual = [
        sorted(latency.sample(rng, turn) for turn in range(SAMPLES))[SAMPLES // 2]
        for latency in latencies
        if latency
    ]
    return "wan" if max(usual, default=0.0) >= WAN_LATENCY else "lan"


def _from_file(path: Path) -> dict[str, Any]:
    try:
        with path.open("rb") as file:
            data = file.read(TEXT_BYTES_MAX + 1)
    except OSError as error:
        raise UsageError(f"{path}: {error.strerror or error}") from None
    source = _Source(Reader(str(path), path.parent), path.parent)
    found: dict[str, Any] = {}
    for key, node in source.reader.pairs(compose(data, str(path)), "").items():
        name = _RELEASED_KEY if key == _STANDARD_KEY else key
        if name not in _KEYS:
            known = [display_name(one) for one in _KEYS]
            source.reader.fail(node, key, f"unknown key; expected one of {choices(key, known)}")
        if name in found:
            source.reader.fail(node, key, f"{_RELEASED_KEY} is an alias of {_STANDARD_KEY}")
        found[name] = _KEYS[name](source, node, key)
    return found


def _from_option(key: str, text: str) -> object:
    name, flag = "option", f"--{display_name(key)}"
    try:
        root = compose(f"{key}: {text}".encode(errors="surrogatepass"), name)
        source = _Source(Reader(name, Path()), Path())
        pairs = source.reader.pairs(root, "")
        if list(pairs) != [key]:
            raise UsageError(f"{flag}: expected a single value, got {printable(text)!r}")
        return _KEYS[key](source, pairs[key], key)
    except ConfigError as error:
        # Line numbers are meaningless for an option.
        problem = re.sub(rf"^{name}:\d+: ", "", str(error)).removeprefix(f"{key}: ")
        raise UsageError(f"{flag}: {problem}") from None


def _check_possible(targets: Targets) -> None:
    for problem in network_problems(targets.network, None, "sim"):
        raise UsageError(f"{problem.key}: {problem.text}")
