"""The ports, settings and commands that advice names for a product."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import NamedTuple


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
    new_id: str = ""
    """How to give a cloned node its own node ID."""
    rejoin: str = ""
    """How to make the sides of a partition reconnect, if they do not by default."""
    other_ports: Mapping[int, str] = MappingProxyType({})
    """Default ports that are mistaken for the gossip port, each with its purpose."""
