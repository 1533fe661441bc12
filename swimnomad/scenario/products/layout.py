"""Where a product's configuration holds the gossip settings, and how to recognize it."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from swimnomad.base.names import Value


class HelmChart(Value, frozen=True, kw_only=True):
    """The settings that a product's Helm chart adds, which a values file does not show."""

    name: str
    defaults: Mapping[str, object]
    unless: str
    """A regular expression for dotted keys that replace the defaults or are of another chart."""


class ConfigLayout(Value, frozen=True, kw_only=True):
    """The gossip-related parts of a product's files and flags. Keys are in lower case."""

    programs: tuple[str, ...]
    """Program names that suggest the product in a file's name or text."""
    markers: str
    """A regular expression for dotted keys that are typical of the product; each match counts."""
    blocks: tuple[str, ...] = ()
    """The blocks, at any depth, that hold settings under the product's own names."""
    is_closed: bool = False
    """Whether the blocks can hold nothing but settings."""
    keys: Mapping[str, str] = msgspec.field(default_factory=dict)
    """Keys outside the blocks, each with swimnomad's name for its setting. A key is a dotted path
    from the top level, or `*.NAME` for any depth."""
    is_complete: bool = False
    """Whether a file must have all `keys`: a missing duration is an error, anything else is 0."""
    negated: tuple[str, ...] = ()
    """The keys that turn their setting off."""
    flag_prefix: str = ""
    """The common prefix of the gossip flags, without dashes."""
    flags: Mapping[str, str] = msgspec.field(default_factory=dict)
    """The flags without their prefix, each with swimnomad's name for its setting."""
    profile: str = ""
    """The default of the `profile` key, if the product has that key."""
    zero_is_default: tuple[str, ...] = ()
    """The settings for which 0 selects the default."""
    chart: HelmChart | None = None
