"""Where a served cluster listens and what it joins, and which clusters can be served."""

from collections.abc import Mapping
from contextlib import suppress
from ipaddress import IPv4Address

import msgspec

from swimnomad.base.names import OUTSIDE, Address
from swimnomad.base.prose import listed
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.nomad.gossip.joining import split_address
from swimnomad.products.catalog import PRODUCTS
from swimnomad.scenario.spec.cluster import ScenarioCluster


class PortOptions(Value, frozen=True):
    """The real ports of a simulated cluster.

    Attributes:
        base: The IP address of the first node.
        join: The real members to join, as `IP` or `IP:PORT`.
        tags: Tags for all nodes, which replace or add to those of the product.
        has_rpc: Whether Raft servers listen on port 4647.
    """

    base: str
    join: tuple[str, ...] = ()
    tags: Mapping[str, str] = msgspec.field(default_factory=dict)
    has_rpc: bool = True

    def join_addresses(self, cluster: ScenarioCluster) -> list[Address]:
        """Parse `join`, with the product's port as the default, or raise `UsageError`."""
        written = (split_address(text, cluster.definition.joining.port) for text in self.join)
        return [Address(_loopback(one.host, "join"), one.port) for one in written]

    def check(self, cluster: ScenarioCluster) -> None:
        """Raise `UsageError` unless real members of the cluster's product can join its nodes."""
        product = cluster.definition
        if cluster.runs_own_code:
            raise UsageError("nodes that run your own code cannot have real ports")
        if product.needs_more:
            usable = listed([other.name for other in PRODUCTS if not other.needs_more])
            raise UsageError(
                f"simulated nodes cannot join {product.title}, because {product.needs_more}; "
                f"the supported products are {usable}"
            )
        if cluster.raft and not cluster.definition.has_nomad_core:
            raise UsageError(f"simulated members of {product.title} only gossip, without Raft")
        if self.tags and not product.serf:
            raise UsageError(f"members of {product.title} have no tags")
        if OUTSIDE in cluster.all_places:
            raise UsageError(f"the name {OUTSIDE!r} stands for the real peers; rename that node")
        _loopback(self.base, "listen on")
        self.join_addresses(cluster)


def _loopback(host: str, verb: str) -> str:
    with suppress(ValueError):
        if IPv4Address(host).is_loopback:
            return host
    raise UsageError(f"simulated nodes {verb} only addresses in 127.0.0.0/8, got {host!r}")
