"""The definition of a product. Settings have swimnomad's names, and durations are in seconds."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Literal

import msgspec

from swimnomad.base.names import Value
from swimnomad.base.suggestions import did_you_mean
from swimnomad.errors import UsageError
from swimnomad.nomad.config.gossip_settings import (
    SERF_TYPES,
    SWIM_TYPES,
    gossip_settings,
    serf_settings,
)
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.swim.config import PROFILES
from swimnomad.scenario.products.agent_settings import AgentDefaults
from swimnomad.scenario.products.hints import ProductHints
from swimnomad.scenario.products.joining import Joining
from swimnomad.scenario.products.launch import Launcher
from swimnomad.scenario.products.layout import ConfigLayout
from swimnomad.scenario.products.log_format import LogFormat
from swimnomad.scenario.products.versions import Earlier, is_before

Profile = Literal["lan", "wan", "local", "nomad", "paper"]

WITHOUT_RECONNECT: Mapping[str, object] = {"reconnect_interval": 0.0}
"""The defaults of a product that uses memberlist without Serf's reconnect loop."""
_WITHOUT_SERF: Mapping[str, object] = {"intents_max": 0}
"""The setting with which a simulated node recognises a graceful leave as memberlist does."""


class Product(Value, frozen=True, kw_only=True, eq=False):
    """A program or library that runs a gossip pool."""

    name: str
    """The name in scenarios and on the command line."""
    title: str
    """The name in messages."""
    aliases: tuple[str, ...] = ()
    profiles: tuple[Profile, ...] = ("lan",)
    """The timing profiles that users can select. The first is the default."""
    defaults: Mapping[str, object] = msgspec.field(default_factory=dict)
    """Values that differ from the profile. Those not in `settings` are fixed."""
    profile_defaults: Mapping[Profile, Mapping[str, object]] = msgspec.field(default_factory=dict)
    """Values that replace `defaults` with another profile."""
    sized_defaults: Callable[[int], Mapping[str, object]] | None = None
    """Returns the values that depend on the number of nodes."""
    settings: Mapping[str, str] = msgspec.field(default_factory=dict)
    """The gossip settings that users can change, each with the product's own name for it."""
    agent_defaults: AgentDefaults = AgentDefaults()
    agent_settings: Mapping[str, str] = msgspec.field(default_factory=dict)
    """Like `settings`, for Raft, the gossip key and the advertise address."""
    not_simulated: tuple[str, ...] = ()
    """The product's own settings that affect membership or elections, but are not simulated.
    A dotted name is a path in its configuration."""
    clients_gossip: bool = True
    """Whether agents that are not servers are members of the pool."""
    transfers_leadership: bool = True
    """Whether a leader that leaves transfers leadership, instead of causing an election."""
    join_retry: float = 2.0
    """Seconds before an agent retries a failed initial join."""
    has_raft: bool = False
    hold_time: float = 5.0
    """Seconds for which a server holds a request while it knows no leader."""
    earlier: tuple[Earlier, ...] = ()
    """What differed in earlier versions. The other fields describe the current release."""
    drops_protocol_2: str = ""
    """The first version that refuses to start with Raft protocol 2."""
    note: str = ""
    """What every result assumes about the product."""
    serf: bool = False
    """Whether the product runs Serf, with its events, queries and graceful leave."""
    packets: Literal["udp", "tcp"] = "udp"
    """The transport of probes and gossip."""
    compat: Literal["safe", "upstream"] = "upstream"
    syntax: Callable[[Product, Mapping[str, object], Profile], str] | None = None
    """Formats settings and a profile as configuration; None if nothing can be configured."""
    layout: ConfigLayout | None = None
    """Where the settings are in the product's configuration; None if that cannot be read."""
    joining: Joining = Joining()
    """The gossip port, and where the configuration has the key, label and join addresses."""
    logs: LogFormat | None = None
    """How to recognise the product's logs; None for a library."""
    hints: ProductHints = ProductHints()
    """The ports, settings and commands that advice names."""
    launcher: Launcher | None = None
    """How to run the product on the `hosts` backend; None if that is not supported."""

    @property
    def profile(self) -> Profile:
        """The default timing profile."""
        return self.profiles[0]

    @property
    def changeable(self) -> dict[str, str]:
        """All settings that users can change, each with the product's own name for it."""
        return {**self.settings, **self.agent_settings}

    @property
    def synonyms(self) -> dict[str, str]:
        """The product's configuration keys, each with swimnomad's name for it.

        The exported fields of Go structs are not keys, and one of them negates its setting.
        """
        return {own: ours for ours, own in self.changeable.items() if own.islower()}

    def agent_values(self, version: str = "") -> dict[str, object]:
        """Return the defaults of the settings in `AGENT_TYPES`."""
        values = msgspec.structs.asdict(self.agent_defaults)
        for earlier in self._differences(version):
            values |= earlier.agent_defaults
        return values

    def transfers(self, version: str = "") -> bool:
        """Return whether a leader of this version transfers leadership when it leaves."""
        earlier = self._differences(version)
        return self.transfers_leadership and all(one.transfers_leadership for one in earlier)

    def _differences(self, version: str) -> list[Earlier]:
        return [one for one in self.earlier if is_before(version, one.before)]

    def defaults_for(self, profile: Profile) -> dict[str, object]:
        """Return the values that differ from those of a profile."""
        own = self.profile_defaults.get("wan" if profile == "nomad" else profile, {})
        return {**({} if self.serf else _WITHOUT_SERF), **self.defaults, **own}

    def values(
        self,
        changed: Mapping[str, object] | None = None,
        profile: Profile | None = None,
        version: str = "",
    ) -> dict[str, object]:
        """Return the effective value of every setting, after applying `changed`."""
        given = {**self.defaults_for(profile or self.profile), **(changed or {})}
        base = SerfConfig(swim=gossip_settings(profile or self.profile))
        config = serf_settings(given, base)
        return {
            **self.agent_values(version),
            **given,
            **{name: getattr(config.swim, name) for name in SWIM_TYPES},
            **{name: getattr(config, name) for name in SERF_TYPES},
        }

    def setting(self, name: str) -> str:
        """Return swimnomad's name of a changeable setting, given that or the product's name.

        Raises:
            UsageError: If users of the product cannot change such a setting.
        """
        settings, synonyms = self.changeable, self.synonyms
        if name in settings:
            return name
        if name in synonyms:
            return synonyms[name]
        if ours := next((ours for ours, own in settings.items() if own == name), None):
            raise UsageError(f"{name} is called {ours} here")
        plain = name.replace("-", "_").lower()
        if any(plain in (key, key.rpartition(".")[2]) for key in self.not_simulated):
            raise UsageError(f"{name} is a setting of {self.title}, but it is not simulated")
        known = [own if own in synonyms else ours for ours, own in settings.items()]
        if name in {*SWIM_TYPES, *SERF_TYPES}:
            problem, hint = f"{self.title} has no setting {name!r}", ""
        else:  # The product may have it, since the definitions list only some of its settings.
            problem = f"{name!r} is not a simulated setting of {self.title}"
            hint = did_you_mean(name, known)
        others = f"expected one of {', '.join(known)}" if known else "it has no gossip settings"
        raise UsageError(f"{problem}; {others}{hint}")

    def render(self, changed: Mapping[str, object], profile: Profile | None = None) -> str:
        """Format settings in the product's syntax, in the given order.

        Raises:
            UsageError: If the product lacks one of the settings, or the profile.
        """
        ours = {self.setting(name): value for name, value in changed.items()}
        defaults = self.values()
        for name, value in ours.items():
            if isinstance(defaults[name], float) and isinstance(value, int):
                ours[name] = float(value)  # Only floats are formatted as durations.
        self.check_profile(profile or self.profile)
        return self.syntax(self, ours, profile or self.profile) if self.syntax else ""

    def check_profile(self, profile: str) -> None:
        """Raise UsageError unless users of the product can select this profile."""
        # Compare the timings, because `nomad` is another name for `wan`.
        if PROFILES.get(profile) not in [PROFILES[own] for own in self.profiles]:
            expected = " or ".join(self.profiles)
            raise UsageError(f"{self.title} has no profile {profile!r}; expected {expected}")

    def own_names(self, changed: Mapping[str, object]) -> dict[str, object]:
        """Return the settings under the product's own names."""
        return {self.changeable[name]: value for name, value in changed.items()}
