"""What an operator has and wants: the network, and what its failure detection may cost.

Wishes come from a YAML file, from options, or both; then an option counts more. All are read as
scenario files are, so that errors look alike.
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
"""With two, nobody could confirm a suspicion; with more, an answer would take hours."""
HOUR: Final = 3600.0
PERIODS: Final[Mapping[str, float]] = {
    "hour": HOUR,
    "day": 24 * HOUR,
    "week": 7 * 24 * HOUR,
    "month": 365.25 / 12 * 24 * HOUR,
    "year": 365.25 * 24 * HOUR,
}
"""Name to seconds."""
MONTH: Final = PERIODS["month"]
WAN_LATENCY: Final = 0.05
"""Seconds on one way from which on the settings of a WAN are the better start."""
SAMPLES = 1000

_RATE = re.compile(r"(\d+(?:\.\d+)?)\s*/\s*([a-z]+)")
RATE_ALLOWED = f"a number per {', '.join(PERIODS)}, such as 1/month"
_STALLS = re.compile(r"([^/]+)/([^/]+)")


class Wishes(Value, frozen=True):
    """A cluster's network, and what is wanted of its settings; None: no wish.

    Attributes:
        members: How many there are.
        network: What the ways between them are like.
        detect_within: Seconds after which all members should know of a crash, in 99 of 100 cases.
        false_verdicts: How often living members may be declared failed, in times a second.
        bandwidth: Bytes that a member may send a second when nothing happens.
        profile: What all settings that are not searched are taken from.
    """

    members: int
    network: NetworkSpec = NetworkSpec()
    detect_within: float | None = None
    false_verdicts: float | None = None
    bandwidth: float | None = None
    profile: Base = "lan"


def parse_rate(text: str) -> float:
    """Times a second of a text such as `1/month`.

    Raises:
        UsageError: If it is none, or 0.
    """
    match = _RATE.fullmatch(text.strip())
    if match is None or match[2] not in PERIODS:
        close = did_you_mean(match[2], PERIODS) if match else ""
        raise UsageError(f"found {text!r}; allowed is {RATE_ALLOWED}{close}")
    if not float(match[1]):
        raise UsageError(f"found {text!r}; no settings can promise none, allowed is {RATE_ALLOWED}")
    return float(match[1]) / PERIODS[match[2]]


def parse_stalls(text: str) -> StallSpec:
    """Stalls of a text such as `5s/10m`: 5 seconds long, every 10 minutes on average.

    Raises:
        UsageError: If it is none.
    """
    match = _STALLS.fullmatch(text)
    if match is None:
        allowed = "a length and how often, such as 5s/10m, or {for: 5s, every: 10m, of: one}"
        raise UsageError(f"found {text!r}; allowed is {allowed}")
    lasting, every = parse_duration(match[1]), parse_duration(match[2])
    if not 0 < lasting < every:
        raise UsageError(f"found {text!r}; allowed is a length above 0 that is below the interval")
    return StallSpec(every=every, lasting=Latency("constant", lasting))


class _Source:
    """A file, or one option, whose values are read."""

    def __init__(self, reader: Reader, folder: Path) -> None:
        self.reader = reader
        self._folder = folder

    def text(self, node: yaml.Node, key: str, parse: Callable[[str], object]) -> object:
        """A value that is one word."""
        return self.reader.quantity(node, key, parse)

    def members(self, node: yaml.Node, key: str) -> object:
        """A whole number."""
        count = self.reader.read(node, int, key)
        if not MEMBERS_MIN <= count <= MEMBERS_MAX:
            text = f"found {count}; allowed are {MEMBERS_MIN} to {MEMBERS_MAX}"
            self.reader.fail(node, key, text)
        return count

    def network(self, node: yaml.Node, key: str) -> object:
        """A description, or the file that holds one."""
        if isinstance(node, yaml.ScalarNode) and not is_empty(node):
            return self.text(node, key, lambda name: read_network(self._folder / name))
        return self.reader.read(node, NetworkSpec, key)

    def stalls(self, node: yaml.Node, key: str) -> object:
        """`5s/10m`, or as in a description of a network."""
        if isinstance(node, yaml.ScalarNode) and not is_empty(node):
            return (self.text(node, key, parse_stalls),)
        return self.reader.read(node, tuple[StallSpec, ...], key)

    def wish(self, node: yaml.Node, key: str, parse: Callable[[str], float]) -> object:
        """A quantity above 0."""
        value = self.reader.quantity(node, key, parse)
        if not value:
            self.reader.fail(node, key, "found 0; allowed is more")
        return value


_KEYS: Mapping[str, Callable[[_Source, yaml.Node, str], object]] = {
    "members": _Source.members,
    "latency": lambda source, node, key: source.reader.read(node, Latency, key),
    "loss": lambda source, node, key: source.reader.read(node, Share, key),
    "stalls": _Source.stalls,
    "network": _Source.network,
    "detect-within": lambda source, node, key: source.wish(node, key, parse_duration),
    "false-verdicts": lambda source, node, key: source.wish(node, key, parse_rate),
    "bandwidth": lambda source, node, key: source.wish(node, key, parse_bytes),
    "profile": lambda source, node, key: source.reader.read(node, Base, key),
}
"""Key to how its value is read."""
KEYS = tuple(_KEYS)
OF_NETWORK = ("latency", "loss", "stalls")
"""The most common properties of a network, which need no description."""
WISHES = ("detect-within", "false-verdicts", "bandwidth")


def read_wishes(path: Path | None, options: Mapping[str, str]) -> Wishes:
    """Read wishes and check them; nothing runs.

    Args:
        path: A YAML file, or None.
        options: Key to text, as given on the command line without the dashes. They count more
            than the file.

    Raises:
        UsageError: One sentence that names the key, what was found and what is allowed.
    """
    found = {} if path is None else _from_file(path)
    if "network" in options:
        found = {key: value for key, value in found.items() if key not in OF_NETWORK}
    elif any(key in options for key in OF_NETWORK):
        found.pop("network", None)
    for key, text in options.items():
        found[key] = _from_option(key, text)
    if both := [key for key in OF_NETWORK if key in found and "network" in found]:
        raise UsageError(f"{both[0]} and network were both given: a network has its own {both[0]}")
    if "members" not in found:
        raise UsageError(f"members is missing: allowed are {MEMBERS_MIN} to {MEMBERS_MAX}")
    if not any(key in found for key in WISHES):
        raise UsageError(f"there is no wish: give at least one of {', '.join(WISHES)}")
    network = found.pop("network", None) or NetworkSpec()
    assert isinstance(network, NetworkSpec)
    given = {key: found.pop(key) for key in OF_NETWORK if key in found}
    network = msgspec.structs.replace(network, **given)
    found.setdefault("profile", base_for(network))
    wishes = Wishes(network=network, **{key.replace("-", "_"): one for key, one in found.items()})
    _check_possible(wishes)
    return wishes


def base_for(network: NetworkSpec) -> Base:
    """The profile that fits a network: by its longest usual way."""
    import random

    rng = random.Random("latency")
    ways = [network.latency, *(link.latency for link in network.links)]
    usual = [
        sorted(way.sample(rng, turn) for turn in range(SAMPLES))[SAMPLES // 2]
        for way in ways
        if way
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
        if key not in _KEYS:
            source.reader.fail(node, key, f"unknown key; allowed are {choices(key, _KEYS)}")
        found[key] = _KEYS[key](source, node, key)
    return found


def _from_option(key: str, text: str) -> object:
    name = "option"
    try:
        root = compose(f"{key}: {text}".encode(errors="surrogatepass"), name)
        source = _Source(Reader(name, Path()), Path())
        pairs = source.reader.pairs(root, "")
        if list(pairs) != [key]:
            raise UsageError(f"--{key}: found {printable(text)!r}; allowed is one value")
        return _KEYS[key](source, pairs[key], key)
    except ConfigError as error:
        # A line number says nothing about an option.
        problem = re.sub(rf"^{name}:\d+: ", "", str(error)).removeprefix(f"{key}: ")
        raise UsageError(f"--{key}: {problem}") from None


def _check_possible(wishes: Wishes) -> None:
    for problem in network_problems(wishes.network, None, "sim"):
        raise UsageError(f"{problem.key}: {problem.text}")
