"""The definition of a product. Settings have swimnomad's names, and durations are in seconds."""

import re
from collections.abc import Callable, Collection, Mapping
from typing import Literal, NamedTuple

import msgspec

from swimnomad.base.suggestions import did_you_mean
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.products.agent_settings import AgentDefaults
from swimnomad.products.gaps import Gap
from swimnomad.products.joining import Joining, Places
from swimnomad.products.launch import Launcher
from swimnomad.products.layout import ConfigLayout
from swimnomad.products.log_format import LogFormat
from swimnomad.protocol.gossip_settings import (
    LIFEGUARD,
    LIFEGUARD_PARTS,
    SERF_TYPES,
    SWIM_TYPES,
    expand_lifeguard,
    gossip_settings,
    serf_settings,
)
from swimnomad.protocol.serf.config import SerfConfig, UpdateRules
from swimnomad.protocol.swim.config import PROFILES
lazy from swimnomad.products.state import load_definition
lazy from swimnomad.products.state.api import StateApi

Profile = Literal["lan", "wan", "local", "nomad", "paper"]

IgnoresOld = Literal["always", "while-alone", "never"]
WITHOUT_RECONNECT: Mapping[str, object] = {"reconnect_interval": 0.0}
"""The defaults of a product that uses memberlist without Serf's reconnect loop."""
_WITHOUT_SERF: Mapping[str, object] = {"intents_max": 0}
"""The setting with which a simulated node recognises a graceful leave as memberlist does."""

VERSION = r"v?(\d{1,4}\.\d{1,4}(?:\.\d{1,4})?)"
"""A version such as `1.20` or `v1.7.3`. The group has it without the prefix."""


class Earlier(Value, frozen=True, kw_only=True):
    """The behaviour of the versions `before` a release."""

    before: str
    since: str = "0"
    """The first of these versions."""
    agent_defaults: Mapping[str, object] = msgspec.field(default_factory=dict)
    fixed: Mapping[str, object] = msgspec.field(default_factory=dict)
    """The agent settings that these versions ignore, each with the value that applies."""
    bug: Gap | None = None
    """A bug of these versions that is not simulated."""
    limits_events: bool = True
    """False if these versions lack the product's `event_bytes_max`."""
    transfers_leadership: bool = True
    """False if these versions never transfer leadership on a graceful leave."""
    keeps_raft_stats: bool = True
    """False if their Autopilot calls a server unhealthy as soon as it does not respond."""
    removes_dead_singly: bool = True
    """False if their Autopilot removes all dead voters or none, as before raft-autopilot."""
    force_leaves_wan: bool = True
    """False if these versions cannot force a server of another datacenter to leave the WAN pool."""


def version_in(text: str) -> str:
    """Return the first version in a text, or an empty string."""
    found = re.search(VERSION, text)
    return found[1] if found else ""


def is_before(version: str, release: str) -> bool:
    """Return whether a version precedes a release. An empty version is the current one."""
    return bool(version) and _numbers(version) < _numbers(release)


def _numbers(version: str) -> list[int]:
    return [int(part) for part in version_in(version).split(".") if part]


class Shutdown(Value, frozen=True, kw_only=True):
    """What a node does on SIGTERM."""

    setting: str = ""
    """The setting that makes it leave gracefully; empty if it always does."""
    clients_leave: bool = False
    """Whether that setting is on by default for nodes that are not servers."""
    announced_after: float = 1.0
    """Seconds that a leaving server needs before its peers have been notified."""
    wan_leave_time: float = 0.0
    """Seconds in which a server leaves the WAN pool, before it leaves the LAN pool."""
    drain_time: float = 0.0
    """Seconds for which a server keeps running after it has left, as does its Raft."""

    @property
    def leave_time(self) -> float:
        """Seconds until a leaving server exits, if it has two pools that take equally long."""
        return 2 * self.wan_leave_time + self.drain_time


class RejoinLimit(Value, frozen=True, kw_only=True):
    """The refusal of a server to start after it has been offline for too long."""

    setting: str
    """The setting with that time. The error message names it too."""
    file: str
    """The file in `data_dir` that holds only the time at which the server last ran."""


class Ingesters(Value, frozen=True, kw_only=True):
    """The components that keep writes on their own disk until they flush them to storage."""

    targets: tuple[str, ...] = ("ingester", "write", "all")
    """The values of `-target` that run one."""
    directory_at: tuple[Places, ...]
    """The settings that decide where the write-ahead log is. The first that is set counts."""
    flush_on_stop_at: Places
    flush_path: str = "/flush"
    """The HTTP endpoint that starts a flush."""
    are_read_while_leaving: bool = True
    """Whether queries use an entry that is `LEAVING`."""
    hedging_flag: str = ""
    """If a query asks only as many as it needs, the flag that limits its wait for one of them."""
    redial_time: float = 0.0
    """The longest wait, in seconds, before a client connects again to one that was unreachable."""


class Backing(Value, frozen=True):
    """The real program with which the simulated behaviour of a product was compared."""

    program: str
    version: str
    topics: str
    """What was compared, as the plural subject of a sentence."""


REUNITE_RAFT = (
    "Before any join, find out whether each side has data of its own. If only one has, join the"
    " other to it, and nothing is lost. If both have, do not join them: the join succeeds, but"
    " silently discards one side's data. Instead, export one side's data, back up and empty its"
    " data directories, join it, and import the data; whatever the export omits is lost"
)
"""`ProductHints.reunite` for the products that store data with Raft."""


class ProductHints(NamedTuple):
    """Phrases for the placeholders in advice. The defaults suit any product.

    An empty phrase means that the product has no such thing, and advice that needs it is omitted.
    """

    port: str = "the gossip port (7946 by default)"
    members: str = "the member list"
    advertise: str = "the advertise address (`AdvertiseAddr`)"
    name: str = "the node name"
    keys: str = "the gossip keys (`SecretKey` or `Keyring`)"
    join: str = "the join addresses"
    tls: str = "the TLS settings"
    rpc: str = "the Raft port"
    """The port for Raft and RPC."""
    peers: str = "the Raft configuration"
    """Where to see the voters and their addresses."""
    isolate: str = "Give each cluster its own `Label` or gossip key"
    forget: str = "Set `DeadNodeReclaimTime`, so that a failed member's name can be reused"
    prune: str = "call `RemoveFailedNodePrune`"
    """How to remove a member from all member lists."""
    leave_fix: str = "Serf 0.9.3 or later"
    """The releases that do not rebroadcast a leave without end; empty if this is one of them."""
    raft_ids: str = "Once there is a leader, upgrade to `raft_protocol` 3, which uses IDs instead."
    new_id: str = ""
    """How to give a cloned node its own node ID."""
    rejoin: str = ""
    """How to make the sides of a partition reconnect, if they do not by default."""
    reunite: str = (
        "If these nodes belong together, correct their join addresses and join them again"
    )
    """How to make one cluster of two."""
    other_ports: Mapping[int, str] = frozendict()
    """Default ports that are mistaken for the gossip port, each with its purpose."""
    http_port: int = 0
    """The default port of the HTTP API that `diagnose URL` reads; 0 if it reads none."""


class VersionHints(NamedTuple):
    """The phrases that differ in some versions of a product."""

    phrases: Mapping[str, str]
    """Values for fields of `ProductHints`."""
    applies_to: Callable[[tuple[int, ...]], bool]
    """Returns whether a version, such as (1, 7, 3), needs these phrases."""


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
    keeps_raft_stats: bool = False
    """Whether Autopilot judges a silent server by its last response, until gossip marks it failed.
    Source: hashicorp/raft-autopilot, state.go, buildServerState."""
    has_raft: bool = False
    follows_addresses: bool = True
    """Whether servers find a voter at its new address without a leader."""
    checks_raft_recipient: bool = False
    """Whether a server rejects the Raft requests for a voter whose address it has taken over."""
    hold_time: float = 5.0
    """Seconds for which a server holds a request while it knows no leader."""
    shutdown: Shutdown = Shutdown()
    rejoin_limit: RejoinLimit | None = None
    earlier: tuple[Earlier, ...] = ()
    """What differed in earlier versions. The other fields describe the current release."""
    oldest_version: str = ""
    """The oldest version that `earlier` describes in full."""
    wan_profile: Profile | None = None
    """The timings of the WAN pool, if the product has one."""
    drops_protocol_2: str = ""
    """The first version that refuses to start with Raft protocol 2."""
    note: str = ""
    """What every result assumes about the product."""
    gaps: tuple[Gap, ...] = ()
    """What all of its versions do, and is not simulated."""
    backing: Backing | None = None
    """None if its behaviour follows only from its source code."""
    app_gossip: str = ""
    """What its members gossip besides membership, and is not simulated; empty if nothing."""
    updates: UpdateRules = UpdateRules()
    """How it gossips its application's updates, if it does not run Serf."""
    event_prefix: str = ""
    """What it puts before the name of a user event."""
    event_payload: Callable[[str, bytes, bytes], bytes] | None = None
    """Returns the payload that it sends for a name, the user's payload and 16 random bytes."""
    event_bytes_max: int = 0
    """Its own limit on the payload of a user event; 0 if it has only Serf's."""
    has_cpu_estimate: bool = False
    """Whether `sim/cpu_limit.py` predicts the real program's CPU time within a factor of 1.5."""
    serf: bool = False
    """Whether the product runs Serf, with its events, queries and graceful leave."""
    features: tuple[str, ...] = ()
    """The features of scenarios that simulate what it does besides membership."""
    dskit: bool = False
    """Whether it is built on Grafana's dskit, with its hash rings, flags and packet writers."""
    ingesters: Ingesters | None = None
    renames: bool = False
    """Whether a node takes a new member name at each start, with `randomize_node_name`."""
    rejoins: Literal["", "all", "missing"] = ""
    """Which seeds a node joins at each `reconnect_interval`; empty for Serf's reconnect loop."""
    packets: Literal["udp", "tcp"] = "udp"
    """The transport of probes and gossip."""
    compat: Literal["safe", "upstream"] = "upstream"
    syntax: Callable[[Product, Mapping[str, object], Profile], str] | None = None
    """Formats settings and a profile as configuration; None if nothing can be configured."""
    layout: ConfigLayout | None = None
    """Where the settings are in the product's configuration; None if that cannot be read."""
    joining: Joining = Joining()
    """The gossip port, and where the configuration has the key, label and join addresses."""
    has_nomad_core: bool = False
    """Whether its members are Nomad servers, whose tags follow from their configuration."""
    member_tags: Mapping[str, str] = msgspec.field(default_factory=dict)
    """The Serf tags of any other product's member. `{id}` is its node ID, `{region}` its region."""
    wan_tags: Mapping[str, str] = msgspec.field(default_factory=dict)
    """The tags of a member of its WAN pool."""
    ignores_old_events: IgnoresOld = "never"
    """When a join discards the user events that were sent before it."""
    keeps_keyring: bool = False
    """Whether a node that is restarted with another gossip key still uses its stored keyring."""
    needs_more: str = "its members exchange application data that is not simulated"
    """Why real members would not accept a simulated one; empty if gossip alone makes a member."""
    logs: LogFormat | None = None
    """How to recognise the product's logs; None for a library."""
    hints: ProductHints = ProductHints()
    """The ports, settings and commands that advice names, if the version is unknown."""
    version_hints: tuple[VersionHints, ...] = ()
    launcher: Launcher | None = None
    """How to run the product on the `hosts` backend; None if that is not supported."""
    api_name: str = ""
    """The name of its `api` in the package `state`, such as `consul:CONSUL_API`."""
    package_digest: str = ""
    """The digest of the installed package that defines it; empty for a built-in product."""

    @property
    def api(self) -> StateApi | None:
        """How to read the state of its cluster over HTTP; None if that is not supported."""
        return load_definition(self.api_name) if self.api_name else None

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

    def user_event(self, name: str, payload: bytes, unique: bytes) -> tuple[str, bytes]:
        """Return the name and the payload with which Serf carries a user's event.

        `unique` is 16 bytes that no other event has.
        """
        wrap = self.event_payload
        return self.event_prefix + name, wrap(name, payload, unique) if wrap else payload

    def agent_values(self, version: str = "") -> dict[str, object]:
        """Return the defaults of the settings in `AGENT_TYPES`."""
        values = msgspec.structs.asdict(self.agent_defaults)
        for earlier in self.differences(version):
            values |= earlier.agent_defaults
        return values | self.fixed_values(version)

    def fixed_values(self, version: str = "") -> dict[str, object]:
        """Return the agent settings that a version ignores, each with the value that applies."""
        earlier = self.differences(version)
        return {name: value for one in earlier for name, value in one.fixed.items()}

    def transfers(self, version: str = "") -> bool:
        """Return whether a leader of this version transfers leadership when it leaves."""
        earlier = self.differences(version)
        return self.transfers_leadership and all(one.transfers_leadership for one in earlier)

    def keeps_stats(self, version: str = "") -> bool:
        """Return `keeps_raft_stats` for a version."""
        earlier = self.differences(version)
        return self.keeps_raft_stats and all(one.keeps_raft_stats for one in earlier)

    @property
    def has_versions(self) -> bool:
        """Whether its versions are distinguished, in the simulation or in its `backing`."""
        return bool(self.earlier or (self.backing and self.backing.program == self.title))

    def event_limit(self, version: str = "") -> int:
        """Return `event_bytes_max` for a version."""
        return self.event_bytes_max * all(one.limits_events for one in self.differences(version))

    def wan_force_leave_needs(self, version: str) -> str:
        """Return the first release that can force-leave a server of another datacenter.

        The result is empty if this version can.
        """
        return next(
            (one.before for one in self.differences(version) if not one.force_leaves_wan), ""
        )

    def removes_dead_singly(self, version: str = "") -> bool:
        """Return whether a version's Autopilot removes dead voters one at a time."""
        return all(one.removes_dead_singly for one in self.differences(version))

    def differences(self, version: str) -> list[Earlier]:
        """Return how a version differs from the current release."""
        later = (one for one in self.earlier if not is_before(version, one.since))
        return [one for one in later if is_before(version, one.before)]

    def hints_for(self, versions: Collection[tuple[int, ...]]) -> ProductHints:
        """Return the hints for a cluster in which these versions were seen."""
        phrases = self.hints._asdict()
        for differing in self.version_hints:
            if versions and all(map(differing.applies_to, versions)):
                phrases |= differing.phrases
        return ProductHints(**phrases)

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
        given = {**self.defaults_for(profile or self.profile), **expand_lifeguard(changed or {})}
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
        if name == LIFEGUARD and all(part in settings for part in LIFEGUARD_PARTS):
            return name
        if name in synonyms:
            return synonyms[name]
        if ours := next((ours for ours, own in settings.items() if own == name), None):
            raise UsageError(f"{name} is called {ours} here")
        plain = name.replace("-", "_").lower()
        if any(plain in (key, key.rpartition(".")[2]) for key in self.not_simulated):
            raise UsageError(f"{name} is a setting of {self.title}, but it is not simulated")
        known = [own if own in synonyms else ours for ours, own in settings.items()]
        if name in {*SWIM_TYPES, *SERF_TYPES, LIFEGUARD}:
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
        ours = {self.setting(name): value for name, value in expand_lifeguard(changed).items()}
        defaults = self.values()
        for name, value in ours.items():
            if isinstance(defaults[name], float) and isinstance(value, int):
                ours[name] = float(value)  # Only floats are formatted as durations.
        if profile != self.wan_profile:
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
