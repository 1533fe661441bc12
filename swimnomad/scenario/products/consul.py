"""Consul's LAN and WAN pools.

Source: hashicorp/consul, agent/config/default.go and agent/consul/config.go, DefaultConfig.
"""

from __future__ import annotations

import json
from collections.abc import Mapping

import msgspec

from swimnomad.scenario.products.hints import ProductHints
from swimnomad.scenario.products.launch import (
    Launch,
    Launcher,
    LeaderSource,
    MemberSource,
    NodeRequest,
    NodeSetup,
)
from swimnomad.scenario.products.layout import ConfigLayout
from swimnomad.scenario.products.log_format import SIGNALLED, LogFormat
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


def _launch(node: NodeSetup) -> Launch:
    """Start a client agent, or a server if the cluster runs Raft."""
    config: dict[str, object] = {
        "node_name": node.name,
        "bind_addr": node.host,
        "client_addr": node.host,
        "data_dir": str(node.data),
        "retry_join": node.seeds,
        "retry_interval": "1s",
        "leave_on_terminate": True,
        "disable_update_check": True,
        "encrypt": node.key,
        "autopilot": {"cleanup_dead_servers": node.cleanup},
    }
    if node.servers:
        # The multiplier 1 gives the Raft timings of Nomad and of the simulator.
        config |= {"server": True, "bootstrap_expect": node.servers}
        config["performance"] = {"raft_multiplier": 1}
    files = {node.directory / "agent.json": json.dumps(config)}
    if node.gossip:
        files[node.directory / "gossip.hcl"] = node.gossip
    return Launch(["agent", *(f"-config-file={path}" for path in files)], files)


_API = "http://{address}:8500/v1/agent"
_LAUNCHER = Launcher(
    binaries=("consul",),
    launch=_launch,
    port=8301,
    pool="consul",
    members=MemberSource(
        url=f"{_API}/members",
        name="Name",
        status="Status",
        alive=("1", "2"),
        left=("3",),
        failed=("4",),
    ),
    leader=LeaderSource(
        url=f"{_API}/self",
        path="Stats.consul.leader_addr",
        term="Stats.raft.term",
        peers="Stats.raft.latest_configuration",
    ),
    requests={
        "join": NodeRequest(url=_API + "/join/{target}"),
        "force-leave": NodeRequest(url=_API + "/force-leave/{member}"),
        "prune": NodeRequest(url=_API + "/force-leave/{member}?prune=1"),
    },
    features=frozenset({"encrypt"}),
)

_LAYOUT = ConfigLayout(
    programs=("consul",),
    markers=r"^(?:server|datacenter|data_dir|node_name|retry_join|client_addr|global\.name)$",
    blocks=("gossip_lan",),
    is_closed=True,
    keys={"reconnect_timeout": "reconnect_timeout"},
    zero_is_default=("reconnect_timeout",),
)

_LOGS = LogFormat(
    marks=r"agent\.(?:server|client)|Consul agent|[ /]consul(?:\[\d+\]:|\])"
    r"|\] consul: |:8301\b",
    starting="Starting Consul agent",
    started="started state syncer",
    stopping=f"{SIGNALLED}|Graceful shutdown disabled",
    name="Node name: '(?P<name>.+)'",
)

CONSUL = Product(
    name="consul",
    title="Consul",
    aliases=("consul-lan",),
    defaults=_DEFAULTS,
    settings={**{name: name for name in _IN_BLOCK}, "reconnect_timeout": "reconnect_timeout"},
    layout=_LAYOUT,
    serf=True,
    syntax=_syntax,
    launcher=_LAUNCHER,
    logs=_LOGS,
    hints=ProductHints(
        port="port 8301",
        members="`consul members`",
        advertise="`advertise_addr`",
        name="`node_name`",
        keys="`encrypt` and `consul keyring -list`; a keyring in the data directory wins",
        join="`retry_join`",
        tls="`ca_file`, `cert_file` and the `verify_*` settings",
        rpc="TCP port 8300",
        peers="`consul operator raft list-peers -stale`",
        isolate="Give each cluster its own `encrypt` key, and check `retry_join` and `datacenter`",
        forget="Run `consul force-leave -prune NAME` to drop the old entry",
        new_id="Remove the file `node-id` from the clone's data directory, or change its `node_id`",
        other_ports={8300: "RPC", 8500: "HTTP", 8501: "HTTPS", 8502: "gRPC", 8600: "DNS"},
    ),
)

CONSUL_WAN = Product(
    name="consul-wan",
    title="Consul's WAN pool",
    profiles=("wan",),
    # Consul takes the default of `gossip_wan.gossip_nodes` from the LAN profile.
    defaults={**_DEFAULTS, "gossip_nodes": 3},
    settings={**CONSUL.settings, "reconnect_timeout": "reconnect_timeout_wan"},
    layout=msgspec.structs.replace(
        _LAYOUT, blocks=("gossip_wan",), keys={"reconnect_timeout_wan": "reconnect_timeout"}
    ),
    serf=True,
    syntax=_syntax,
    hints=CONSUL.hints._replace(
        port="port 8302",
        members="`consul members -wan`",
        advertise="`advertise_addr_wan`",
        join="`retry_join_wan`",
    ),
)
