"""What a node of a product needs in order to join, and where its configuration keeps it."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from swimnomad.base.names import Value

Places = tuple[str, ...]
"""Dotted configuration keys, at any depth, and flags, which start with a dash."""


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
    facts_at: Mapping[str, Places] = msgspec.field(default_factory=dict)
    """The places of `name`, `id`, `region`, `role` (whether it is a server), `bootstrap`, `expect`,
    `advertise`, Weaviate's `voters`, and dskit's `ring` address, `replicas` and `factor`. Other
    sources give `version`, a member's `status`, a peer's `raft` address and `state`, and a
    container's `ports`."""
    rejoins_since: tuple[int, ...] = ()
    """The first version in which members look for a lost peer again, if not all do."""

    def places(self) -> dict[str, Places]:
        """Return the places of all that a node's configuration says about it."""
        own = {"join": self.addresses_at, "port": self.port_at, "bind": self.bind_at}
        return {**own, "label": self.label_at, "datacenter": self.datacenter_at, **self.facts_at}
