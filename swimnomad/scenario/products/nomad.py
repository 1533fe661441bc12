"""The pool of Nomad's servers, which has no gossip settings.

Source: hashicorp/nomad, nomad/config.go, DefaultConfig, and nomad/server.go, setupSerf.
"""

from __future__ import annotations

import json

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
from swimnomad.scenario.products.product import Product


def _launch(node: NodeSetup) -> Launch:
    """Start a server. A client would query cloud metadata addresses and the Docker socket."""
    server: dict[str, object] = {
        "enabled": True,
        "bootstrap_expect": node.servers,
        "num_schedulers": 1,
        "encrypt": node.key,
    }
    if node.seeds:
        server["server_join"] = {"retry_join": node.seeds, "retry_interval": "1s"}
    config = {
        "name": node.name,
        "bind_addr": node.host,
        "data_dir": str(node.data),
        "leave_on_terminate": True,
        "disable_update_check": True,
        "server": server,
        "autopilot": {"cleanup_dead_servers": node.cleanup},
        "consul": dict.fromkeys(("auto_advertise", "server_auto_join", "client_auto_join"), False),
    }
    path = node.directory / "agent.json"
    return Launch(["agent", f"-config={path}"], {path: json.dumps(config)})


_API = "http://{address}:4646/v1/agent"
NOMAD_LAUNCHER = Launcher(
    binaries=("nomad",),
    launch=_launch,
    port=4648,
    pool="nomad",
    members=MemberSource(url=f"{_API}/members", path="Members", name="Name", status="Status"),
    leader=LeaderSource(
        url=f"{_API}/self",
        path="stats.nomad.leader_addr",
        term="stats.raft.term",
        peers="stats.raft.latest_configuration",
    ),
    requests={
        "join": NodeRequest(url=_API + "/join?address={target}"),
        "force-leave": NodeRequest(url=_API + "/force-leave?node={member}"),
        "prune": NodeRequest(url=_API + "/force-leave?node={member}&prune=true"),
    },
    features=frozenset({"encrypt"}),
)

_LOGS = LogFormat(
    marks=r'\] +(?:\S+\.go:\d+: )?nomad[.:]|"@module": ?"nomad|Nomad agent|\.global\b|:4648\b',
    starting="Starting Nomad agent",
    stopping=SIGNALLED,
)

NOMAD = Product(
    name="nomad",
    title="Nomad",
    profiles=("wan",),
    defaults={"reconnect_timeout": 72 * 3600.0},
    layout=ConfigLayout(
        programs=("nomad",),
        markers=r"^(?:region|datacenter|data_dir|server\.enabled|client\.enabled)$",
    ),
    serf=True,
    launcher=NOMAD_LAUNCHER,
    logs=_LOGS,
    hints=ProductHints(
        port="port 4648",
        members="`nomad server members`",
        advertise="`advertise.serf`",
        name="`name`",
        keys="`server.encrypt` and the output of `nomad operator gossip keyring list`",
        join="`server_join`",
        tls="the `tls` block",
        rpc="TCP port 4647",
        peers="`nomad operator raft list-peers -stale`",
        isolate="Give each cluster its own `server.encrypt` key, and check `server_join`",
        forget="Run `nomad server force-leave -prune NAME` to drop the old entry",
        other_ports={4646: "HTTP", 4647: "RPC"},
    ),
)
