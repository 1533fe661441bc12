"""The gossip cores of served nodes, which look to a real peer like members of its product."""

import random
import time
from collections.abc import Mapping
from functools import partial

from msgspec.structs import replace

from swimnomad.base.names import Address
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.serf.plain import PlainNode
from swimnomad.scenario.backends.sim.node_cores import TWIN_MARK, NodeCores
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.sim.cluster import GossipCore, NodeSpec, node_id_of
from swimnomad.sim.world import GOSSIP_PORT
from swimnomad.tools.served.gossip.admission import Admission


class ServedCores(NodeCores):
    """Builds nodes with their product's names and tags, plus `tags`, behind `admission`."""

    def __init__(
        self, cluster: ScenarioCluster, tags: Mapping[str, str], admission: Admission
    ) -> None:
        super().__init__(cluster)
        self._tags, self._admission = tags, admission
        self._is_nomad = cluster.definition.has_nomad_core
        # A real peer may remember that an earlier cluster with the same names has left. At a lower
        # incarnation, every node would have to refute that, which takes a large cluster minutes.
        self._incarnation = 1 if self._is_nomad else int(time.time())

    def member_name(self, name: str, region: str) -> str:
        return super().member_name(name, region) if self._is_nomad else name

    def configure(self, name: str, settings: NodeSettings, region: str, expect: int) -> NodeSpec:
        spec = super().configure(name, settings, region, expect)
        return replace(spec, has_short_name=not self._is_nomad, incarnation=self._incarnation)

    def make(self, spec: NodeSpec, rng: random.Random) -> GossipCore:
        name = spec.name.removesuffix(TWIN_MARK)
        member = self.member_name(name, spec.region)
        if self._is_nomad:
            self._admission.regions.add(spec.region)
            config = self._agent_config(spec).serf_config(node_id_of(spec, rng))
        else:
            config = self._product_config(spec)
        self._admission.add_node(member, Address(spec.advertise or spec.address, GOSSIP_PORT))
        # Every peer accepts uncompressed messages, and compression is slow in Python.
        swim = replace(config.swim, name=member, compression=False)
        serf = (SerfNode if self._product.serf else PlainNode)(
            replace(config, swim=swim, tags={**config.tags, **self._tags}, updates=None),
            rng,
            member_filter=self._admission,
            keyring=self._keyring(name),
            keep_keys=partial(self._keep_keys, name),
        )
        serf.swim.exchanger.is_trusted = self._admission.is_simulated
        return NomadCore.around(serf, spec.region, allow_any_serf=False) if self._is_nomad else serf
