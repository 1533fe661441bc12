"""The cluster of a scenario, and the settings of its nodes. Durations are in seconds."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import chain, cycle
from pathlib import Path
from typing import Annotated, Any, Literal, Self

import msgspec
from msgspec.structs import FieldInfo

from swimnomad.base.values import Value
from swimnomad.nomad.timings import removes_dead_servers
from swimnomad.products.agent_settings import AGENT_TYPES
from swimnomad.products.gaps import Area, Gap
from swimnomad.products.launch import MemberSource
from swimnomad.products.product import Product, Profile
from swimnomad.products.program import OWN_AGENT, Program
from swimnomad.products.swimnomad_agent import SWIMNOMAD
from swimnomad.protocol.gossip_settings import expand_lifeguard, gossip_settings, serf_settings
from swimnomad.protocol.serf.bounds import ConvergenceBound, bound_of
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.swim.config import PolicyChoice
from swimnomad.scenario.spec.features import declared, feature_of
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.scenario.spec.placement import (
    assignment_of,
    places_of,
    selected,
    selected_in_order,
    size_of,
)
from swimnomad.scenario.spec.problem import NO_KEY, changed_keys, fields_of
from swimnomad.scenario.spec.quantities import (
    Duration,
    Nodes,
    ProductName,
    Selection,
    Settings,
    Share,
    Size,
    Targets,
)
from swimnomad.scenario.spec.targets import NodePlaces, matching
from swimnomad.sim.model_limits import MEMBERS_MAX
lazy from swimnomad.products.catalog import product_named
lazy from swimnomad.products.workloads import Workload
lazy from swimnomad.protocol.gossip_keys import decode_key
lazy from swimnomad.scenario.spec.groups import Assignment

DiskCrash = Literal["keep", "lose", "tear"]
"""What a crash does to the latest disk write: it may complete, is lost, or is half written."""
_IMPLIED: Any = ""
"""Placeholder for a default that depends on the product; `__post_init__` replaces it."""
COORDINATE_BYTES = 129
"""Bytes that Serf's network coordinate adds to an ack."""
FIRST_KEY = bytes(range(32))
"""The gossip key of an encrypted cluster, unless its scenario names another."""
PolicyName = Annotated[PolicyChoice | Literal["", "memberlist"], "policy"]
"""A user's policy with its parameters, `memberlist` for none, or empty if it is not set."""


class NodeGroup(Value, frozen=True):
    """A named part of a cluster's nodes, with its own configuration."""

    nodes: Selection
    """The number or the percentage of the nodes, spread over the zones; or their names."""
    zones: tuple[str, ...] = ()
    """The zones or regions that the nodes are in. Default: all."""
    tags: dict[str, str] = msgspec.field(default_factory=dict)
    """The Serf tags that the nodes have besides those of the cluster."""
    overrides: Settings = msgspec.field(default_factory=dict)
    """The settings that replace those of the cluster."""
    cpu: Share | None = None
    """The fraction of one CPU to which each process is always limited."""
    policy: PolicyName = ""
    """The policy that replaces that of the cluster."""


_NO_GROUP = NodeGroup(0)


class ClusterKeys(Value, frozen=True, rename="kebab"):
    """Base class for the keys that a feature adds to `cluster`. Each field needs a default."""

    @property
    def runs_function(self) -> bool:
        """Whether each node runs a function of the user's, which starts its own member."""
        return False

    @property
    def has_own_protocol(self) -> bool:
        """Whether the member lists come from the user's code."""
        return False

    def commands(self) -> Iterator[str]:
        """Describe the user's code that the keys name. A run needs permission to execute it."""
        yield from ()

    def in_directory(self, directory: Path) -> Self:
        """Return the keys with their paths resolved against the directory of their file."""
        return self

    def for_product(self, product: Product) -> Self:
        """Return the keys that still apply when the cluster changes its product."""
        return self

    def for_workloads(self, workloads: Sequence[Workload]) -> Self:
        """Return the keys for a cluster that has a group for each of these workloads."""
        return self

    def gaps(self, cluster: ScenarioCluster, on: str) -> Iterator[Gap]:
        """Yield what the feature cannot simulate of a cluster on a backend."""
        yield from ()

    def notes(self, cluster: ScenarioCluster) -> Iterator[str]:
        """Yield what every simulation of a cluster assumes about the feature."""
        yield from ()

    def background_rate(self, cluster: ScenarioCluster) -> float:
        """Return the updates per second that the feature makes each node send."""
        return 0.0


class ScenarioCluster(Value, frozen=True, rename="kebab"):
    """The initial nodes of a scenario, and their configuration."""

    nodes: Nodes = 5
    """The number of nodes, or their names."""
    regions: dict[str, Nodes] = msgspec.field(default_factory=dict)
    """The nodes of each region; if given, it replaces `nodes`."""
    zones: dict[str, Nodes] = msgspec.field(default_factory=dict)
    """The nodes of each zone; if given, it replaces `nodes`. All zones are in one region."""
    product: ProductName = ""
    """The product whose gossip settings the nodes have. Use `with_product` to change it."""
    profile: Profile = _IMPLIED
    """The timing profile. The default is the product's, `lan` with `app`, or `local`."""
    scale: float = 1.0
    """Multiplier for every duration of the profile."""
    compat: Literal["safe", "upstream"] = _IMPLIED
    """Whether nodes follow the safe rules or, as products do, those of memberlist and Serf."""
    overrides: Settings = msgspec.field(default_factory=dict)
    """Settings that override the profile and the product; `scale` does not apply to them."""
    labels: dict[str, Targets] = msgspec.field(default_factory=dict)
    """The nodes that have each label, including nodes started later. Nodes with different labels
    reject each other's packets, and so form separate clusters."""
    program: Program | None = None
    """The program that the nodes run; None for swimnomad's agent. `sim` runs only Python."""
    programs: dict[str, Program] = msgspec.field(default_factory=dict)
    """Further programs, by the names that `program`, `kind` and `restart` can use."""
    kind: dict[str, Targets] = msgspec.field(default_factory=dict)
    """The nodes that run each program other than `program`."""
    raft: bool = False
    """Whether the servers of each region elect a leader and replicate state."""
    raft_protocol: Literal["2", "3"] | None = None
    """Whether servers are identified by address (2) or by ID (3). Default: the product's, or 2."""
    cleanup: bool | None = None
    """Whether the leader forces out failed servers. Default: as the product does, or false."""
    encrypt: bool = False
    """Whether gossip is encrypted. All nodes start with the same key."""
    start: Literal["empty", "converged", "ready"] = "empty"
    """`empty`: nodes boot alone and join. `converged`: all nodes already know each other.
    `ready`: they also have a leader, every server votes, and the clients are registered."""
    servers: Selection = ()
    """The nodes that run Raft: a number per region, spread over the zones, or targets. The other
    nodes are clients, which only gossip. This implies `raft`; without it, all nodes are servers."""
    version: str = ""
    """The product's version, such as 1.7.3. Default: the real program's, or the current release."""
    clients: Nodes = 0
    """The clients besides the nodes, spread over the zones. Those of Nomad send heartbeats; those
    of any other product gossip, and the loader adds them to the nodes."""
    tags: dict[str, str] = msgspec.field(default_factory=dict)
    """The Serf tags that every node has besides those of its product."""
    metadata: Size = 0
    """The size of each member's metadata, on a product without Serf."""
    name_length: int = 0
    """The length to which member names are extended."""
    state: Size = 0
    """The size of the application's state in a push/pull, which then repairs missed updates."""
    rejoin: Duration = 0.0
    """The interval at which the application joins its `seeds` again, on a product without Serf."""
    seeds: Selection = ()
    """The nodes to which the join addresses of a rejoin resolve, as for `servers`. Default: all."""
    groups: dict[str, NodeGroup] = msgspec.field(default_factory=dict)
    """Parts of the nodes, by name. Each is a target, and may have its own configuration."""
    policy: PolicyName = ""
    """The user's replacement for some decisions of SWIM."""
    join_self: bool = False
    """Whether a server's join addresses include its own, as when all servers have the same list.
    Its first join then succeeds even if no peer responds, and is not retried."""
    unsimulated: dict[str, Area] = msgspec.field(default_factory=dict)
    """The keys of the product's configuration that are not simulated, each with what it can change.
    The checks that depend on that are unknown. `config` sets this, unless the scenario does."""
    feature_keys: Annotated[tuple[ClusterKeys, ...], NO_KEY] = ()
    """The keys of the features, where they differ from their defaults. Read them with `of`."""

    def __post_init__(self) -> None:
        if self.feature_keys:
            changed = (keys for keys in self.feature_keys if keys != type(keys)())
            ordered = sorted(changed, key=lambda keys: feature_of(type(keys)))
            msgspec.structs.force_setattr(self, "feature_keys", tuple(ordered))
        if self.servers != () or self.clients:
            msgspec.structs.force_setattr(self, "raft", True)
        if self.policy == "memberlist":
            msgspec.structs.force_setattr(self, "policy", "")
        if not self.profile:
            profile = (
                self.definition.profile
                if self.product
                else "lan"
                if self.runs_function
                else "local"
            )
            msgspec.structs.force_setattr(self, "profile", profile)
        if not self.compat:
            msgspec.structs.force_setattr(self, "compat", self.definition.compat)
        if self.product:
            ours = self.definition.synonyms
            overrides = {ours.get(name, name): value for name, value in self.overrides.items()}
            msgspec.structs.force_setattr(self, "overrides", overrides)
        if "encrypt" in self.overrides:
            msgspec.structs.force_setattr(self, "encrypt", bool(self.overrides["encrypt"]))

    def of[Keys: ClusterKeys](self, kind: type[Keys]) -> Keys:
        """Return the keys of a feature."""
        return next((keys for keys in self.feature_keys if isinstance(keys, kind)), None) or kind()

    def with_keys(self, keys: ClusterKeys) -> ScenarioCluster:
        """Return the cluster with other values for the keys of a feature."""
        others = (one for one in self.feature_keys if type(one) is not type(keys))
        return msgspec.structs.replace(self, feature_keys=(*others, keys))

    @property
    def values(self) -> dict[str, Any]:
        """The value of each of the engine's keys, and of the keys of the features that are set."""
        return {
            key: getattr(section, field.name)
            for section in (self, *self.feature_keys)
            for key, field in fields_of(type(section)).items()
            if section is self or key in changed_keys(section)
        }

    @property
    def features(self) -> dict[str, str]:
        """The features that the cluster uses, each with the key that asks for it."""
        features = dict.fromkeys(self.definition.features, "product")
        if self.raft:
            features["servers"] = "raft" if self.servers == () else "servers"
        if self.clients:
            features["clients"] = "clients"
        if key := next((key for key in ("program", "programs", "kind") if getattr(self, key)), ""):
            features["apps"] = key
        if self.can_be_listed and self.tool_nodes:
            features |= dict.fromkeys(("api", "tool_nodes"), "kind")
        for keys in self.feature_keys:
            features[feature_of(type(keys))] = next(iter(changed_keys(keys)))
        return features

    @property
    def background_rate(self) -> float:
        """The updates per second that each node sends by itself, without any step."""
        kinds = declared(ClusterKeys, "keys", self.features)
        return sum(self.of(kind).background_rate(self) for kind in kinds)

    @property
    def definition(self) -> Product:
        """The product that the nodes run; swimnomad's own agent if none is named."""
        return product_named(self.product) if self.product else SWIMNOMAD

    @property
    def has_wan_pool(self) -> bool:
        """Whether there are several regions, which the product joins in a separate pool."""
        return len(self.regions) > 1 and self.definition.wan_profile is not None

    @property
    def is_wan_pool(self) -> bool:
        """Whether the nodes have the timings of that pool."""
        return self.has_wan_pool and self.profile == self.definition.wan_profile

    @property
    def settings(self) -> dict[str, object]:
        """The gossip settings that replace the profile's: the product's, then `overrides`."""
        given = {name: value for name, value in self.overrides.items() if name not in AGENT_TYPES}
        product = self.definition
        sized = product.sized_defaults(sum(self.sizes.values())) if product.sized_defaults else {}
        rejoin = {"reconnect_interval": self.rejoin} if self.rejoin else {}
        return {**product.defaults_for(self.profile), **sized, **rejoin, **expand_lifeguard(given)}

    @property
    def rejoin_interval(self) -> float:
        """Seconds between a node's joins with all seeds, which replace Serf's reconnect; or 0."""
        has_own = self.definition.rejoins == "all"
        interval = self.settings["reconnect_interval"] if has_own else self.rejoin
        return interval if isinstance(interval, int | float) else 0.0

    @property
    def payload_keys(self) -> list[str]:
        """The keys with which the file makes members carry more than their product does."""
        keys = ("tags", "metadata", "name-length", "state", "rejoin", "seeds")
        return [key for key in keys if getattr(self, key.replace("-", "_"))]

    def selects(self, selection: Selection, name: str) -> bool:
        """Return whether a selection includes a node. A number selects initial nodes only."""
        if selection == ():
            return True
        if not isinstance(selection, int) and self.node_groups.get(name) in selection:
            return True
        if name in self._places or isinstance(selection, int):
            groups = tuple((self.zones or self.by_region).items())
            return name in selected(groups, selection, bool(self.zones))
        return any(matching(one, (name,)) for one in selection)

    @property
    def agent_values(self) -> dict[str, Any]:
        """The effective value of every setting in `AGENT_TYPES`."""
        protocol = self.raft_protocol and int(self.raft_protocol)
        keys = {"raft_protocol": protocol, "cleanup_dead_servers": self.cleanup}
        defaults = self.definition.agent_values(self.version)
        if removes_dead_servers(self.profile):
            defaults["cleanup_dead_servers"] = True
        return {
            **defaults,
            **{name: value for name, value in keys.items() if value is not None},
            "encrypt": self.encrypt,
            **{name: value for name, value in self.overrides.items() if name in AGENT_TYPES},
        }

    @property
    def added_probe_bytes(self) -> int:
        """The bytes to add for each answered ping, to count traffic as the product sends it.

        Simulated nodes compute no coordinates, which would take as much CPU time as the rest of
        the protocol. Their member names end with their region, as those of Nomad's servers do.
        """
        product = self.definition
        if not product.serf or product is OWN_AGENT.definition:
            return 0
        added = 0 if "coordinates" in self.overrides else COORDINATE_BYTES
        if not (
            product.has_nomad_core or self.is_wan_pool or self.name_length
        ):  # A ping has two names.
            added -= 2 * len(f".{next(iter(self.sizes))}")
        return added

    @property
    def serf_config(self) -> SerfConfig:
        """The gossip settings of the nodes that have none of their own."""
        swim = gossip_settings(self.profile, self.scale)
        return serf_settings(self.settings, SerfConfig(swim=swim))

    @property
    def event_buffer(self) -> int:
        """The number of Lamport times for which a node accepts user events."""
        return self.serf_config.event_buffer

    def key_of(self, value: object) -> bytes:
        """Return the key for a value of the setting `encrypt`; empty for no encryption."""
        if value is True:
            own = self.overrides.get("encrypt")
            return decode_key(own) if isinstance(own, str) else FIRST_KEY
        return decode_key(value) if isinstance(value, str) else b""

    def node_settings(self, name: str, group: str = "") -> NodeSettings:
        """Return the settings of a node's first start. A later node may be given a group."""
        programs = self.node_programs if self.kind else {}
        values = {**self.settings, **self.agent_values}
        if group := group or self.node_groups.get(name, ""):
            values |= expand_lifeguard(self.groups[group].overrides)
        policy = self.group_named(group).policy or self.policy
        return NodeSettings(
            values=values,
            key=self.key_of(values["encrypt"]),
            label=self.label_of(name),
            program=programs.get(name, self.main_program),
            is_server=self.is_server(name),
            group=group,
            policy=None if isinstance(policy, str) else policy,
            zone=self._places.get(name, "") if self.zones and self.policies else "",
        )

    @property
    def policies(self) -> list[PolicyChoice]:
        """The policies of the cluster and of its groups."""
        chosen = (self.policy, *(group.policy for group in self.groups.values()))
        return [policy for policy in chosen if not isinstance(policy, str)]

    @property
    def node_groups(self) -> Mapping[str, str]:
        """The group of each initial node that is in one."""
        return self.group_assignment.groups if self.groups else {}

    @property
    def group_assignment(self) -> Assignment:
        """The `node_groups`, and why a group could not get its nodes."""
        wanted = tuple((name, group.nodes, group.zones) for name, group in self.groups.items())
        return assignment_of(tuple((self.zones or self.by_region).items()), wanted)

    def group_named(self, name: str) -> NodeGroup:
        """Return an entry of `groups`, or a group without a configuration for an empty name."""
        return self.groups[name] if name else _NO_GROUP

    def with_product(self, name: str) -> ScenarioCluster:
        """Return the cluster with another product, and that product's profile and rules.

        Raises:
            UsageError: If the product is unknown.
        """
        implied, is_same = ScenarioCluster(product=name), self.product in ("", name)
        return msgspec.structs.replace(
            self,
            product=name,
            profile=implied.profile,
            scale=1.0,
            compat=implied.compat,
            version=self.version if is_same else "",
            clients=self.clients if is_same else 0,
            unsimulated=self.unsimulated if is_same else {},
            feature_keys=tuple(keys.for_product(implied.definition) for keys in self.feature_keys),
        )

    @property
    def by_region(self) -> dict[str, int | tuple[str, ...]]:
        """The nodes of each region, as a count or as names."""
        if self.zones:
            return {"global": tuple(self.node_places)}
        return self.regions or {"global": self.nodes}

    @property
    def sizes(self) -> dict[str, int]:
        """The number of nodes in each region."""
        if self.zones:  # Without listing the names: their number may be over the limit.
            return {"global": sum(map(size_of, self.zones.values()))}
        return {region: size_of(nodes) for region, nodes in self.by_region.items()}

    @property
    def size(self) -> int:
        """The number of nodes and clients."""
        return sum(self.sizes.values()) + size_of(self.clients)

    @property
    def can_be_listed(self) -> bool:
        """Whether any backend supports this size. Otherwise the names could fill the memory."""
        return 0 < self.size <= MEMBERS_MAX

    @property
    def node_regions(self) -> dict[str, str]:
        """The region of each node, in boot order."""
        return places_of(tuple(self.by_region.items())).copy()

    @property
    def member_regions(self) -> dict[str, str]:
        """Like `node_regions`, without the `tool_nodes`."""
        regions = self.node_regions
        for name in self.tool_nodes:
            del regions[name]
        return regions

    @property
    def node_places(self) -> NodePlaces:
        """The zone of every node, or its region if there are no zones, in boot order."""
        return NodePlaces(self._places, self.server_names, self.node_groups)

    @property
    def client_places(self) -> dict[str, str]:
        """The zone of each of `clients`, or the first region if there are no zones."""
        names = self.clients
        if isinstance(names, int):
            names = tuple(f"client-{number + 1}" for number in range(names))
        return dict(zip(names, cycle(self.zones or list(self.by_region)[:1])))

    @property
    def all_places(self) -> NodePlaces:
        """Like `node_places`, followed by Nomad's clients."""
        places = {**self._places, **self.client_places}
        return NodePlaces(places, self.server_names, self.node_groups)

    @property
    def _places(self) -> Mapping[str, str]:
        return places_of(tuple((self.zones or self.by_region).items()))

    @property
    def server_names(self) -> tuple[str, ...]:
        """The initial nodes that run Raft, in boot order."""
        if not self.raft:
            return ()
        groups = tuple((self.zones or self.by_region).items())
        servers = selected_in_order(groups, self.servers, bool(self.zones))
        tools = self.tool_nodes if self.servers == () else ()
        return tuple(name for name in servers if name not in tools) if tools else servers

    @property
    def tool_nodes(self) -> tuple[str, ...]:
        """The nodes beside Raft servers whose command only uses the cluster, and does not join."""
        if not (self.raft and self.kind):
            return ()
        places = NodePlaces(self._places, (), self.node_groups)  # The servers depend on the result.
        tools = (targets for name, targets in self.kind.items() if self.program_named(name).is_tool)
        chosen = {name for target in chain(*tools) for name in matching(target, places, places)}
        return tuple(name for name in places if name in chosen)

    @property
    def has_clients(self) -> bool:
        """Whether the cluster has servers, and also initial members that are not servers."""
        members = sum(self.sizes.values()) - len(self.tool_nodes)
        return self.raft and len(self.server_names) < members

    def is_server(self, name: str) -> bool:
        """Return whether a node runs Raft. A later node does if `servers` names it or all do."""
        if name in self._places:
            return name in self.server_names
        targets = () if isinstance(self.servers, int) else self.servers
        is_named = any(matching(one, (name,)) for one in targets)
        return is_named or (self.raft and not self.has_clients)

    def expected_servers(self, name: str) -> int:
        """Return `bootstrap_expect` for a node: the initial servers with its region and label."""
        regions, label = self.node_regions, self.label_of(name)
        if name not in regions:  # It is added to a region that has been bootstrapped.
            return 0
        others = [one for one in self.server_names if regions[one] == regions[name]]
        return sum(self.label_of(one) == label for one in others)

    @property
    def main_program(self) -> Program:
        """The program of the nodes that `kind` does not select."""
        return self.programs.get(self.program.product, self.program) if self.program else OWN_AGENT

    @property
    def runs_commands(self) -> bool:
        """Whether an initial node runs a command, other than one of the `tool_nodes`."""
        others = (self.program_named(name) for name in self.kind)
        members = (program for program in others if not (self.raft and program.is_tool))
        return any(program.command for program in (self.main_program, *members))

    @property
    def has_commands(self) -> bool:
        """Whether any initial node runs a command."""
        return self.runs_commands or bool(self.tool_nodes)

    @property
    def runs_function(self) -> bool:
        """Whether each node runs a function of the user's."""
        return any(keys.runs_function for keys in self.feature_keys)

    @property
    def runs_own_code(self) -> bool:
        """Whether the members run the user's code, as a function or as commands."""
        return self.runs_function or self.runs_commands

    @property
    def has_own_protocol(self) -> bool:
        """Whether any member lists come from the user's code, rather than from our own gossip."""
        return any(keys.has_own_protocol for keys in self.feature_keys) or self.runs_commands

    @property
    def declares_members(self) -> bool:
        """Whether the scenario says how to read the member lists of the user's code."""
        if not self.runs_commands:
            return self.has_own_protocol
        services = [one for one in self.node_programs.values() if not one.test]
        return bool(services) and all(one.members != MemberSource() for one in services)

    @property
    def test_nodes(self) -> tuple[str, ...]:
        """The initial nodes that run test programs."""
        programs = self.node_programs if self.has_commands else {}
        return tuple(name for name, program in programs.items() if program.test)

    @property
    def node_programs(self) -> dict[str, Program]:
        """The initial program of each node, in boot order."""
        places = self.node_places
        found = dict.fromkeys(places, self.main_program)
        for program, targets in self.kind.items():
            names = (name for target in targets for name in matching(target, places, places))
            found.update(dict.fromkeys(names, self.program_named(program)))
        return found

    def program_named(self, name: str) -> Program:
        """Return the entry of `programs` with this name, or else the built-in product."""
        return self.programs.get(name) or Program(product=name)

    def bound(self, nodes: int, silent: int = 1) -> ConvergenceBound:
        """Return the convergence bound of this cluster; see `bound_of`."""
        return bound_of(self.serf_config, nodes, silent, self.policies)

    def label_of(self, name: str) -> str:
        """Return a node's initial label, or an empty string."""
        for label, targets in self.labels.items():
            if any(matching(one, (name,), self._places) for one in targets):
                return label
        return ""


def cluster_sections() -> list[type[ScenarioCluster | ClusterKeys]]:
    """Return the classes that have the keys of `cluster`. This imports those of all features."""
    return [ScenarioCluster, *declared(ClusterKeys, "keys")]


def cluster_fields() -> dict[str, FieldInfo]:
    """Return the field for each key of `cluster`; see `cluster_sections`."""
    return {key: one for kind in cluster_sections() for key, one in fields_of(kind).items()}
