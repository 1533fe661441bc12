"""Consul's LAN and WAN pools.

Source: hashicorp/consul, agent/config/default.go and agent/consul/config.go, DefaultConfig.
"""

from __future__ import annotations

from collections.abc import Mapping

from swimnomad.scenario.products.product import Product, Profile
from swimnomad.scenario.products.syntax import hcl_block, hcl_lines

_IN_BLOCK = (
    *("gossip_interval", "gossip_nodes", "probe_interval", "probe_timeout"),
    *("retransmit_mult", "suspicion_mult"),
)
_DEFAULTS = {
    "dead_node_reclaim_time": 30.0,
    "leave_propagate_delay": 3.0,
    "reconnect_timeout": 72 * 3600.0,
}


def _syntax(product: Product, changed: Mapping[str, object], profile: Profile) -> str:
    own = product.own_names(changed)
    inside = {name: own.pop(name) for name in tuple(own) if name in _IN_BLOCK}
    return hcl_block(f"gossip_{profile}", inside) + hcl_lines(own)


CONSUL = Product(
    name="consul",
    title="Consul",
    aliases=("consul-lan",),
    defaults=_DEFAULTS,
    settings={**{name: name for name in _IN_BLOCK}, "reconnect_timeout": "reconnect_timeout"},
    serf=True,
    syntax=_syntax,
)

CONSUL_WAN = Product(
    name="consul-wan",
    title="Consul's WAN pool",
    profiles=("wan",),
    # Consul takes the default of `gossip_wan.gossip_nodes` from the LAN profile.
    defaults={**_DEFAULTS, "gossip_nodes": 3},
    settings={**CONSUL.settings, "reconnect_timeout": "reconnect_timeout_wan"},
    serf=True,
    syntax=_syntax,
)
