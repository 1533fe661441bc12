"""A simulated cluster of Serf agents that log, and whose nodes can be misconfigured."""

import random
from collections import defaultdict
from functools import partial
from typing import Any

import msgspec

from swimnomad.base.names import Address
from swimnomad.products.product import Product
from swimnomad.protocol.gossip_settings import gossip_settings, serf_settings
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.effects import Effect
from swimnomad.protocol.swim.inputs import Start
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.scenario.backends.sim.node_logs import NodeLogs
from swimnomad.sim.cluster import NodeSpec, SimCluster
from swimnomad.sim.world import World

TWIN = "+twin"
"""Suffix of a host whose agent has the name of another."""


class LoggingCluster(SimCluster):
    """Agents with a product's settings. Set a node's key, label or address before it boots."""

    def __init__(self, seed: str, product: Product) -> None:
        super().__init__(World(seed), self._agent)
        self.product = product
        self.lines: dict[str, list[str]] = defaultdict(list)
        self.logs = NodeLogs(lambda node, line: self.lines[node].append(line))
        self.logs.watch(self.world)
        self.default_key: bytes | None = None
        self.keys: dict[str, bytes | None] = {}
        self.labels: dict[str, str] = {}
        self.advertised: dict[str, str] = {}

    def add(self, name: str, *seeds: str) -> None:
        """Boot a new node that joins `seeds`."""
        self.start(NodeSpec(name), seeds)

    def _agent(self, spec: NodeSpec, rng: random.Random) -> _Agent:
        node = spec.name
        swim = msgspec.structs.replace(
            gossip_settings(self.product.profile),
            name=spec.member_name.replace(TWIN, ""),
            compat="upstream",
            label=self.labels.get(node, ""),
            compression=False,  # It costs most of the run time, and changes no log line.
        )
        config = serf_settings({**self.product.defaults, "coordinates": False}, SerfConfig(swim))
        key = self.keys.get(node, self.default_key)
        serf = SerfNode(config, rng, keyring=Keyring((key,), primary=key) if key else None)
        serf.swim.set_remark_listener(partial(self.logs.note, node))
        self.logs.note_start(node, serf)
        return _Agent(serf, self.advertised.get(node))


class _Agent:
    def __init__(self, serf: SerfNode, advertised: str | None) -> None:
        self.serf = serf
        self.swim = serf.swim
        self._advertised = advertised

    def handle(self, incoming: Any, now: float) -> list[Effect]:  # noqa: ANN401 - as `Core`
        if self._advertised and isinstance(incoming, Start):
            incoming = Start(Address(self._advertised, incoming.advertise.port))
        return self.serf.handle(incoming, now)
