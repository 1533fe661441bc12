"""Builds the specs and gossip cores of simulated nodes from their settings."""

import random
from collections import Counter
from collections.abc import Sequence
from functools import partial
from typing import Literal
from uuid import UUID

from msgspec import UNSET
from msgspec.structs import replace

from swimnomad.nomad.config.agent import NODE_ID_BITS, AgentConfig
from swimnomad.nomad.config.blocks import GossipConfig
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.products.program import Program
from swimnomad.protocol.gossip_settings import gossip_settings, serf_settings
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.config import ZONE_TAG, profile_settings
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.scenario.spec.payloads import core_settings, long_name, metadata_of, update_rules
from swimnomad.scenario.spec.settings import USUAL, TunedAgent, in_go_order
from swimnomad.sim.cluster import GossipCore, NodeSpec, node_id_of, server_settings
from swimnomad.sim.cores import gossip_node
from swimnomad.sim.tcp_packets import FRAME_BYTES
from swimnomad.sim.traffic import Traffic
lazy from swimnomad.protocol.serf.plain import PlainNode

TWIN_MARK = "+twin"
"""Suffix of the host that runs a duplicate of a node. It is not valid in a node name."""


class NodeCores:
    """The settings and stored keyring of each node of a cluster."""

    def __init__(self, cluster: ScenarioCluster) -> None:
        self._cluster = cluster
        self._settings: dict[str, NodeSettings] = {}
        self._keys: dict[str, Sequence[bytes]] = {}
        """The gossip keys in the data directory of each node, with the primary key first."""
        self._product, self._probe_bytes = cluster.definition, cluster.added_probe_bytes
        self._latest: dict[str, SwimNode] = {}
        """The latest process on each host, if its acks are counted."""
        self._earlier_acks: Counter[str] = Counter()
        self._moves: Counter[str] = Counter()
        """The number of times that each node has changed its address."""
        self._suffixes: dict[str, str] = {}
        """The random suffix of each node that has had a new member name."""

    def added_bytes(self, host: str, traffic: Traffic) -> int:
        """Return how many more bytes the product would have sent than a host has."""
        if host not in self._latest:
            return FRAME_BYTES * traffic.datagrams_sent if self._product.packets == "tcp" else 0
        acks = self._earlier_acks[host] + self._latest[host].pings_answered + traffic.skipped_acks
        return acks * self._probe_bytes

    def settings_of(self, host: str) -> NodeSettings:
        """Return the settings of the node on a host, which may be a duplicate."""
        return self._settings[host.removesuffix(TWIN_MARK)]

    def program_of(self, name: str) -> Program:
        """Return the program of a node, which may not have started yet."""
        return (self._settings.get(name) or self._cluster.node_settings(name)).program

    def member_name(self, name: str, region: str) -> str:
        """Return a node's name in member lists."""
        return f"{self._name_in_region(name, region)}.{region}"

    def _name_in_region(self, name: str, region: str) -> str:
        return long_name(name + self._suffixes.get(name, ""), region, self._cluster.name_length)

    def note_move(self, name: str) -> None:
        """Note that a stopped node has a new address."""
        self._moves[name] += 1

    def _randomize_name(self, name: str, settings: NodeSettings) -> None:
        """Give a node of dskit or Alertmanager one member name for each address that it has had.

        Both take a new name at every start. At the same address, the old name is kept here, as
        it is on the model.

        Source: grafana/dskit, kv/memberlist/memberlist_client.go, buildMemberlistConfig.
        """
        renames = self._product.renames and not (self._cluster.raft or self._cluster.runs_own_code)
        if renames and settings.values["randomize_node_name"] and (moves := self._moves[name]):
            self._suffixes[name] = f"-{random.Random(f'{name}/{moves}').randbytes(4).hex()}"
        else:
            self._suffixes.pop(name, None)

    def initial_spec(self, name: str, region: str) -> NodeSpec:
        """Configure one of the cluster's initial nodes, and return its spec."""
        settings = self._cluster.node_settings(name)
        expect = self._cluster.expected_servers(name) if settings.is_server else 0
        return self.configure(name, settings, region, expect)

    def configure(self, name: str, settings: NodeSettings, region: str, expect: int) -> NodeSpec:
        """Keep the settings for a node's next boot, and return its spec."""
        cluster = self._cluster
        has_new_key = settings.key != self._settings.get(name, settings).key
        if has_new_key and not self._product.keeps_keyring:
            self.forget_keys(name)
        self._settings[name] = settings
        self._randomize_name(name, settings)
        return NodeSpec(
            *(name, region, cluster.profile, cluster.scale, expect),
            is_server=cluster.raft and settings.is_server,
            long_name=self._name_in_region(name, region),
            is_client=cluster.raft and not settings.is_server,
            advertise=settings.values["advertise_addr"],
            rejoins=self._rejoins(settings),
            joins_itself=cluster.join_self and settings.is_server,
        )

    def _rejoins(self, settings: NodeSettings) -> Literal["always", "unless-left", "never"]:
        if not self._product.serf:  # It has no snapshot, only its join addresses.
            return "always" if settings.joins else "never"
        values = {**settings.values, **self._product.fixed_values(self._cluster.version)}
        return "always" if values["rejoin_after_leave"] else "unless-left"

    def ignores_key(self, name: str) -> bool:
        """Return whether a node is configured with a gossip key that its stored keyring lacks."""
        key = self._settings[name].key
        return self._product.keeps_keyring and bool(key) and key not in self._keys.get(name, (key,))

    def forget_keys(self, name: str) -> None:
        """Delete a node's stored keyring."""
        self._keys.pop(name, None)

    def make(self, spec: NodeSpec, rng: random.Random) -> GossipCore:
        """Create the gossip stack of a node with its current settings."""
        name, settings = spec.name.removesuffix(TWIN_MARK), self.settings_of(spec.name)
        if spec.serf is not None:
            own = spec.keys or tuple(filter(None, [settings.key]))
            keyring = Keyring(own, own[0]) if own else None
            return SerfNode(self._member_config(spec.serf, settings), rng, keyring=keyring)
        keyring, keep_keys = self._keyring(name), partial(self._keep_keys, name)
        core: GossipCore
        # Simulated Raft is Nomad's, whatever the product, and finds its peers by Nomad's tags.
        if self._product.has_nomad_core or spec.is_server:
            config, node_id = self._agent_config(spec), node_id_of(spec, rng)
            core = NomadCore(config, rng, node_id=node_id, keyring=keyring, keep_keys=keep_keys)
        else:
            kind = SerfNode if self._product.serf or self._cluster.raft else PlainNode
            core = kind(self._product_config(spec), rng, keyring=keyring, keep_keys=keep_keys)
        if self._probe_bytes:
            if spec.name in self._latest:
                self._earlier_acks[spec.name] += self._latest[spec.name].pings_answered
            self._latest[spec.name] = gossip_node(core)
        return core

    def _product_config(self, spec: NodeSpec) -> SerfConfig:
        """Return the configuration of a member that is not a Nomad server."""
        cluster, product = self._cluster, self._product
        name, settings = spec.name.removesuffix(TWIN_MARK), self.settings_of(spec.name)
        # Not from the core's generator, which a journal must be able to replay.
        node_id = spec.node_id or str(UUID(int=random.Random(spec.name).getrandbits(NODE_ID_BITS)))
        templates = product.wan_tags if cluster.is_wan_pool else product.member_tags
        tags = {key: text.format(id=node_id, region=spec.region) for key, text in templates.items()}
        swim = replace(
            gossip_settings(spec.profile, spec.scale),
            name=self.member_name(name, spec.region),
            label=settings.label,
            compat=cluster.compat,
            meta=metadata_of(cluster, name, settings.zone),
            policy=settings.policy or UNSET,
        )
        tags = in_go_order(tags | self._scenario_tags(settings), node_id)
        config = SerfConfig(swim=swim, tags=tags, updates=update_rules(cluster))
        return serf_settings(
            core_settings(cluster, {**USUAL, **settings.gossip}, is_exact=True), config
        )

    def _agent_config(self, spec: NodeSpec) -> TunedAgent:
        name, settings = spec.name.removesuffix(TWIN_MARK), self.settings_of(spec.name)
        return TunedAgent(
            name=long_name(name, spec.region, self._cluster.name_length),
            region=spec.region,
            bind_addr=spec.address or AgentConfig().bind_addr,
            server=server_settings(spec),
            gossip=GossipConfig(
                profile=spec.profile,
                scale=spec.scale,
                compat=self._cluster.compat,
                label=settings.label,
                allow_any_serf=self._cluster.has_clients or not self._product.has_nomad_core,
            ),
            overrides=settings.gossip,
            is_client=spec.is_client,
            further_tags=self._scenario_tags(settings),
            policy=settings.policy,
        )

    def _scenario_tags(self, settings: NodeSettings) -> dict[str, str]:
        """Return the tags that the scenario gives a node."""
        zone = {ZONE_TAG: settings.zone} if settings.zone else {}
        return zone | self._cluster.tags | self._cluster.group_named(settings.group).tags

    def _keyring(self, name: str) -> Keyring | None:
        """Return the keyring of a booting node. At its first boot with a key, it stores one."""
        if configured := self._settings[name].key:
            self._keys.setdefault(name, (configured,))
        keys = self._keys.get(name)
        return Keyring(keys, primary=keys[0]) if keys else None

    def _member_config(self, asked: SerfConfig, settings: NodeSettings) -> SerfConfig:
        """Return what an application has passed to `join`, with the scenario's changes."""
        cluster = self._cluster
        is_default = (cluster.profile, cluster.scale) == ("lan", 1)
        timings = {} if is_default else profile_settings(cluster.profile, cluster.scale)
        swim = replace(asked.swim, label=settings.label or asked.swim.label, compat=cluster.compat)
        return serf_settings({**timings, **USUAL, **settings.gossip}, replace(asked, swim=swim))

    def _keep_keys(self, name: str, keys: Sequence[bytes]) -> str:
        self._keys[name] = keys
        return ""
