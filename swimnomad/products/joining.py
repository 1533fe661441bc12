"""What a node of a product needs in order to join, and where its configuration keeps it."""

import enum
from collections.abc import Mapping

import msgspec

from swimnomad.base.values import Value

Places = tuple[str, ...]
"""Dotted configuration keys, at any depth, and flags, which start with a dash."""


class Fact(enum.StrEnum):
    """A property that a node can report. Each value is a field name of `NodeFacts`."""

    NODE_NAME = enum.auto()
    NODE_ID = enum.auto()
    VERSION = enum.auto()
    REGION = enum.auto()
    DATACENTER = enum.auto()
    LABEL = enum.auto()
    STATUS = enum.auto()
    BIND = enum.auto()
    ADVERTISE = enum.auto()
    PORT = enum.auto()
    JOIN = enum.auto()
    DEPRECATED_JOIN = enum.auto()
    ROLE = enum.auto()
    BOOTSTRAP = enum.auto()
    BOOTSTRAP_EXPECT = enum.auto()
    VOTERS = enum.auto()
    RAFT_ADDRESS = enum.auto()
    IS_LEADER = enum.auto()
    RING_ADDRESS = enum.auto()
    REPLICATION_FACTOR = enum.auto()
    REPLICAS = enum.auto()
    NETWORK_MODE = enum.auto()
    PUBLISHED_PORTS = enum.auto()
    PROFILES = enum.auto()
    GOSSIP_TLS = enum.auto()
    DISCOVERY = enum.auto()
    ZONE_AWARE = enum.auto()
    LISTED_IN = enum.auto()
    CLIENT_STATUS = enum.auto()
    MEMBER_COUNT = enum.auto()
    PROBE_TIMING = enum.auto()


class Joining(Value, frozen=True, kw_only=True):
    """The facts about a product that `diagnose`, `probe` and `--attach` use."""

    port: int = 7946
    """The default gossip port."""
    rpc_byte: bytes = b""
    """The first byte of a connection to the MessagePack RPC port, if the product has one."""
    roles: tuple[str, ...] = ()
    """The values of the Serf tag `role` that identify the product."""
    addresses_at: Places = ()
    port_at: Places = ()
    other_ports_at: Mapping[int, Places] = msgspec.field(default_factory=dict)
    """The settings of the HTTP and RPC ports, by their defaults."""
    bind_at: Places = ()
    config_at: Places = ()
    """The flags that name configuration files or directories."""
    dev_config: str = ""
    """The defaults that `-dev` changes, in HCL."""
    token: tuple[str, str] | None = None
    """The environment variable and the HTTP header of an ACL token."""
    key_at: Places = ()
    label_at: Places = ()
    datacenter_at: Places = ()
    """The setting that must equal the members' Serf tag `dc`."""
    keyring_at: Places = ()
    """The path of the keyring file, which takes precedence over the key, or of its directory."""
    keyring_file: str = ""
    """The path of the keyring file within that directory."""
    facts_at: Mapping[Fact, Places] = msgspec.field(default_factory=dict)
    """The configuration keys of the facts that have no field above."""
    rejoins_since: tuple[int, ...] = ()
    """The first version in which members look for a lost peer again, if not all do."""
    deprecated_join_removed_in: tuple[int, ...] = ()
    """The first version without the settings of `Fact.DEPRECATED_JOIN`."""

    def places(self) -> dict[Fact, Places]:
        """Return the places of all that a node's configuration says about it."""
        addresses = {Fact.JOIN: self.addresses_at, Fact.PORT: self.port_at, Fact.BIND: self.bind_at}
        pool = {Fact.LABEL: self.label_at, Fact.DATACENTER: self.datacenter_at}
        return {**addresses, **pool, **self.facts_at}
