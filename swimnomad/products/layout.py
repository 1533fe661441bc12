"""Where a product's configuration and its Helm charts have the settings that concern a cluster."""

from collections.abc import Mapping
from typing import Annotated

import msgspec

from swimnomad.base.values import Value
from swimnomad.products.gaps import Area


class Implied(Value, frozen=True, kw_only=True):
    """The defaults that a product changes if its configuration has some key."""

    by: str
    """A regular expression for a line `dotted.key=value`, of a key or a flag."""
    settings: Mapping[str, object] = msgspec.field(default_factory=dict)
    version: str = ""


class OtherRing(Value, frozen=True, rename="kebab"):
    """The entry that each node of a component has in a ring other than that of the ingesters."""

    heartbeat_period: Annotated[float, "duration"] = 15.0
    """The time between two heartbeats."""
    num_tokens: int = 128
    """The number of tokens, which decides the size of a heartbeat."""


class Component(Value, frozen=True, kw_only=True):
    """A workload of a Helm chart whose pods are members of the gossip pool."""

    key: str
    """Its section in the values, in lower case."""
    name: str
    """The start of its pods' names."""
    replicas: int
    modes: str = ""
    """A regular expression for the values of `deploymentMode` with which it exists."""
    is_ingester: bool = False
    is_zone_aware: bool | None = None
    """The default of its `zoneAwareReplication.enabled`; None if it lacks that key."""
    ring: OtherRing | None = None
    ring_at: str = ""
    """The block of the product's configuration that has the settings of `ring`."""


class HelmChart(Value, frozen=True, kw_only=True):
    """What a product's Helm chart deploys and sets, which a values file does not show."""

    name: str
    markers: str = ""
    """A regular expression for dotted keys, of which its values must have one."""
    version: str = ""
    """The product's version, if the chart is not for the current release."""
    defaults: Mapping[str, object]
    zoned: Mapping[str, object] = msgspec.field(default_factory=dict)
    """The further defaults while its ingesters are zone-aware."""
    are_zoned_flags: bool = False
    """Whether those are flags, which take precedence over the configuration."""
    ignored: tuple[str, ...] = ()
    """The keys that it also sets, and that are not simulated."""
    unless: str
    """A regular expression for dotted keys that replace the defaults or are of another chart."""
    components: tuple[Component, ...]
    config_at: str = ""
    """The section of its values that is added to the product's configuration."""
    mode: str = ""
    """The default of `deploymentMode`."""

    @property
    def is_zone_aware(self) -> bool:
        """Whether by default it starts at least one ingester in each zone."""
        return any(one.is_zone_aware and one.replicas for one in self.components if one.is_ingester)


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
    from the top level, or `*.` and the end of a path for any depth."""
    is_complete: bool = False
    """Whether a file must have all `keys`: a missing duration is an error, anything else is 0."""
    negated: tuple[str, ...] = ()
    """The keys that turn their setting off."""
    flag_prefix: str = ""
    """The common prefix of the gossip flags, without dashes."""
    flags: Mapping[str, str] = msgspec.field(default_factory=dict)
    """The flags without their prefix, each with swimnomad's name for its setting."""
    other_flags: Mapping[str, str] = msgspec.field(default_factory=dict)
    """Like `flags`, for the full names of flags that lack the prefix."""
    profile: str = ""
    """The default of the `profile` key, if the product has that key."""
    zero_is_default: tuple[str, ...] = ()
    """The settings for which 0 selects the default."""
    shared: str = ""
    """A regular expression for the `keys` that apply only unless another key has their setting."""
    implied: tuple[Implied, ...] = ()
    parts: Mapping[str, Area] = msgspec.field(default_factory=dict)
    """Regular expressions for the keys and flags that concern gossip, joining, stopping, Raft or a
    ring. The first that matches says what a key can change, unless it is simulated or harmless.
    These patterns see dotted names with `_` for `-`, and the first of `blocks` for any of them."""
    harmless: str = ""
    """A regular expression for the keys in `parts` that are known to change no verdict."""
    assumed: Mapping[str, str] = msgspec.field(default_factory=dict)
    """The keys that are not simulated, each with the value for which that makes no difference.
    A key is the end of a dotted name."""
    charts: tuple[HelmChart, ...] = ()
    """The product's Helm charts. The first that fits a values file applies."""
    images: Mapping[str, str] = msgspec.field(default_factory=dict)
    """What an image runs, if its name does not say. A key is a regular expression for the end of
    its repository. A value is the start of a command line, and may have variables."""
