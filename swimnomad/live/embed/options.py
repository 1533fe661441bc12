"""Validation of the application's arguments, before they reach the gossip thread."""

import ipaddress
import math
import re
from collections.abc import Mapping

import msgspec

from swimnomad.base.names import Address
from swimnomad.base.suggestions import did_you_mean
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.nomad.gossip.joining import BadAddress, split_address
from swimnomad.protocol.gossip_settings import (
    SERF_TYPES,
    SWIM_TYPES,
    check_for_agents,
    gossip_settings,
    serf_settings,
)
from swimnomad.protocol.serf.config import SerfConfig

SERF_PORT = 7946


class MemberOptions(Value, frozen=True):
    """The validated arguments of `join`."""

    config: SerfConfig
    seeds: tuple[str, ...]
    bind: Address | None
    advertise: Address | None
    """Port 0 stands for the bound port."""
    wait: bool
    timeout: float
    event_buffer: int
    keys: tuple[bytes, ...] = ()
    allow_unencrypted: bool = False


def checked[T](name: str, value: object, kind: type[T]) -> T:
    """Return an argument as `kind`. A wrong type would otherwise stop the member's core.

    Raises:
        UsageError: If it has another type.
    """
    try:
        # Declaring bytes as built in stops msgspec from decoding a string as base64.
        return msgspec.convert(value, kind, builtin_types=(bytes,))
    except msgspec.ValidationError as error:
        problem, is_inside, _ = str(error).replace("Expected", "expected").partition(" - at ")
        raise UsageError(f"{name}: {problem}{f' in {value!r:.80}' if is_inside else ''}") from None


def checked_seconds(name: str, value: object) -> float:
    """Return a positive, finite number of seconds, or raise `UsageError`."""
    if not isinstance(value, int | float) or not 0 < value < math.inf:
        raise UsageError(f"{name}: expected a positive number of seconds, got {value!r}")
    return float(value)


def checked_count(name: str, value: object) -> int:
    """Return a positive integer, or raise `UsageError`."""
    if not isinstance(value, int) or value < 1:
        raise UsageError(f"{name}: expected a whole number of at least 1, got {value!r}")
    return value


def checked_strings(name: str, value: object) -> tuple[str, ...]:
    """Return a sequence of strings, of which a single string is the short form."""
    return checked(name, (value,) if isinstance(value, str) else value, tuple[str, ...])


def checked_seeds(value: object) -> tuple[str, ...]:
    """Return the addresses to join, or raise `UsageError`."""
    seeds = checked_strings("seeds", value)
    for seed in seeds:
        try:
            is_valid = bool(split_address(seed, SERF_PORT).host)
        except BadAddress:
            is_valid = False
        if not is_valid or re.search(r"://|[,\s]", seed):
            raise UsageError(f"seeds: expected HOST or HOST:PORT, got {seed!r}")
    return seeds


def checked_address(name: str, text: str | None, default_port: int) -> Address | None:
    """Parse `IP` or `IP:PORT`, or raise `UsageError`."""
    if text is None:
        return None
    try:
        written = split_address(checked(name, text, str), default_port)
        return Address(str(ipaddress.ip_address(written.host)), written.port)
    except BadAddress, ValueError:
        raise UsageError(f"{name}: expected IP or IP:PORT, got {text!r}") from None


def serf_config(
    name: str, tags: Mapping[str, str], label: str, profile: str, settings: Mapping[str, object]
) -> SerfConfig:
    """Return the member's configuration, or raise `UsageError`."""
    kinds, overrides = {**SWIM_TYPES, **SERF_TYPES}, {}
    for key, value in checked("settings", settings, dict[str, object]).items():
        if key not in kinds:
            raise UsageError(f"settings: unknown setting {key!r}{did_you_mean(key, kinds)}")
        overrides[key] = checked(f"settings[{key!r}]", value, kinds[key])
    check_for_agents(overrides)
    swim = msgspec.structs.replace(
        gossip_settings(checked("profile", profile, str)),
        name=checked("name", name, str),
        label=checked("label", label, str),
    )
    tags = checked("tags", tags, dict[str, str])
    base = SerfConfig(swim, tags, coordinates=True, name_conflict_vote=True)
    config = serf_settings(overrides, base)
    config.validate()
    return config
