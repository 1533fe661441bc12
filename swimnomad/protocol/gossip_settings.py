"""Named gossip settings, shared by agent configurations and scenarios.

A setting overrides one value of a profile. Every cluster-wide field of `SwimConfig` and
`SerfConfig` can be set, either in the `gossip` block of a configuration file or in
`cluster.overrides` of a scenario. Names match Consul's `gossip_lan` block where both exist.
"""

import typing
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final

import msgspec

from swimnomad.base.durations import duration_text
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.swim.config import SwimConfig, profile_settings

_OF_ONE_NODE = ("name", "versions", "meta", "swim", "tags", "updates")
SET_ELSEWHERE: Mapping[str, str] = frozendict(
    {
        "compat": "cluster.compat",
        "label": "cluster.labels",
        "policy": "cluster.policy",
        "leave_timeout": "broadcast_timeout, from which the Serf layer derives it",
    }
)
"""Settings that cannot be overridden directly, and the scenario key to use instead."""

SECONDS_MIN: Final = 0.001
SECONDS_MAX: Final = 365 * 24 * 3600.0
MULTIPLE_MAX: Final = 1000
COUNT_MAX: Final = 2**31 - 1
_MULTIPLES = (
    *("indirect_checks", "retransmit_mult", "suspicion_mult", "suspicion_max_timeout_mult"),
    *("awareness_max_multiplier", "gossip_nodes", "suspicion_confirmations", "query_timeout_mult"),
)


def _types(config: type[msgspec.Struct]) -> dict[str, Any]:
    return {
        name: kind
        for name, kind in typing.get_type_hints(config).items()
        if name not in _OF_ONE_NODE and name not in SET_ELSEWHERE
    }


SWIM_TYPES: Final[Mapping[str, Any]] = frozendict(_types(SwimConfig))
SERF_TYPES: Final[Mapping[str, Any]] = frozendict(_types(SerfConfig))
"""The type of each Serf setting, by name."""
SHARES: Final = ("nack_fraction",)
"""Float settings that are fractions rather than durations."""
LIFEGUARD: Final = "lifeguard"
"""The setting of scenarios that stands for all of `LIFEGUARD_PARTS`."""
LIFEGUARD_PARTS: Final = ("lha_probe", "lha_suspicion", "buddy")
_OTHER_KEYS = ("coordinates", "name_conflict_vote")
AGENT_SETTINGS: Final[Mapping[str, Any]] = frozendict(
    {name: kind for name, kind in {**SWIM_TYPES, **SERF_TYPES}.items() if name not in _OTHER_KEYS}
)
"""Settings to add to the `gossip` block, excluding those that it already declares."""

if TYPE_CHECKING:

    class SettingsGiven(Value, frozen=True):
        """A field for each of `AGENT_SETTINGS`; None keeps the profile's value."""

else:
    # Generated, to avoid repeating every field of SwimConfig and SerfConfig.
    SettingsGiven = msgspec.defstruct(
        "SettingsGiven",
        [(name, kind | None, None) for name, kind in AGENT_SETTINGS.items()],
        bases=(Value,),
        frozen=True,
        kw_only=True,
        module=__name__,
    )


def expand_lifeguard(overrides: Mapping[str, object]) -> dict[str, object]:
    """Replace `lifeguard` with its parts, except for those that are given themselves."""
    given = dict(overrides)
    if (is_on := given.pop(LIFEGUARD, None)) is None:
        return given
    parts = LIFEGUARD_PARTS if is_on else (*LIFEGUARD_PARTS, "lha_probe_timeout")
    return dict.fromkeys(parts, is_on) | given


def gossip_settings(
    profile: str, scale: float = 1.0, overrides: Mapping[str, object] = frozendict()
) -> SwimConfig:
    """Build the SWIM configuration from a scaled profile and unscaled overrides.

    Raises:
        UsageError: The profile is unknown or the scale is not positive.
    """
    settings = profile_settings(profile, scale)
    settings.update({name: overrides[name] for name in overrides if name in SWIM_TYPES})
    return msgspec.convert({**settings, "name": "any"}, SwimConfig)


def serf_settings(overrides: Mapping[str, object], base: SerfConfig) -> SerfConfig:
    """Return `base` with the overrides applied to its SWIM and Serf settings."""
    swim = msgspec.structs.replace(
        base.swim, **{name: overrides[name] for name in overrides if name in SWIM_TYPES}
    )
    return msgspec.structs.replace(
        base, swim=swim, **{name: overrides[name] for name in overrides if name in SERF_TYPES}
    )


def check_for_agents(settings: Mapping[str, object]) -> None:
    """Reject settings that are invalid or out of range for a real agent.

    Raises:
        UsageError: A setting is invalid. The message starts with its name.
    """
    base = SerfConfig(swim=SwimConfig(name="any"))
    for name, value in settings.items():
        _check_limits(name, value)
        try:
            serf_settings({name: value}, base).validate()
        except UsageError as error:
            text = str(error)
            if not text.startswith(f"{name} "):
                text = f"{name} cannot be {value!r}: {text.removeprefix(f'{name}: ')}"
            raise UsageError(text) from None


def _check_limits(name: str, value: object) -> None:
    if isinstance(value, float) and name not in SHARES:
        if value != 0 and not SECONDS_MIN <= value <= SECONDS_MAX:
            raise UsageError(f"{name} is {duration_text(value)}; expected 0, or 1ms to 8760h")
    elif isinstance(value, int) and not isinstance(value, bool):
        most = MULTIPLE_MAX if name in _MULTIPLES else COUNT_MAX
        if value > most:
            raise UsageError(f"{name} is {value}; expected at most {most}")


def given_settings(block: SettingsGiven) -> dict[str, object]:
    """Return the settings that a block sets explicitly, by name."""
    found = {name: getattr(block, name) for name in AGENT_SETTINGS}
    return {name: value for name, value in found.items() if value is not None}
