"""The `serf agent` command, whose timings come from a profile.

Source: hashicorp/serf, cmd/serf/command/agent/config.go and command.go, setupAgent.
"""

import json
from collections.abc import Mapping

from swimnomad.nomad.config.tags import NOMAD_VERSION
from swimnomad.products.agent_settings import AgentDefaults
from swimnomad.products.joining import Fact, Joining
from swimnomad.products.launch import (
    Launch,
    Launcher,
    MemberSource,
    NodeRequest,
    NodeSetup,
    QueueSource,
)
from swimnomad.products.layout import ConfigLayout
from swimnomad.products.log_format import SIGNALLED, LogFormat
from swimnomad.products.product import Backing, Product, ProductHints, Profile
from swimnomad.products.syntax import plain

_PORT = 7946
_SETTINGS = ("reconnect_interval", "reconnect_timeout", "tombstone_timeout", "broadcast_timeout")


def _syntax(product: Product, changed: Mapping[str, object], profile: Profile) -> str:
    return json.dumps({"profile": profile, **plain(product.own_names(changed))}, indent=2) + "\n"


def _launch(node: NodeSetup) -> Launch:
    config, keyring = node.directory / "gossip.json", node.data / "keyring"
    files = {config: node.gossip}
    arguments = ["agent", f"-config-file={config}", f"-bind={node.host}:{_PORT}"]
    arguments.append(f"-snapshot={node.data / 'snapshot'}")  # The data that `restart` keeps.
    arguments += [f"-retry-join={seed}" for seed in node.seeds]
    if node.region:  # Nomad's servers admit only members that are named and tagged like them.
        tags = {"role": "nomad", "region": node.region, "dc": "dc1", "port": "4647", "vsn": "1"}
        arguments += [f"-tag={key}={value}" for key, value in tags.items()]
        arguments += [f"-tag=build={NOMAD_VERSION}", f"-node={node.name}.{node.region}"]
    else:
        arguments.append(f"-node={node.name}")
    if node.key:
        arguments.append(f"-keyring-file={keyring}")
        if not keyring.exists():  # Keep the result of a key rotation across restarts.
            files[keyring] = json.dumps([node.key])
    return Launch(arguments, files)


def _command(*arguments: str) -> NodeRequest:
    return NodeRequest(command=("{binary}", *arguments))


_LAUNCHER = Launcher(
    binaries=("serf",),
    launch=_launch,
    port=_PORT,
    pool="nomad",
    members=MemberSource(
        command=("{binary}", "members", "-format=json"), path="members", status="status"
    ),
    queues=(QueueSource.of_serf(_command("info", "-format=json"), "serf"),),
    requests={
        "leave": _command("leave"),
        "join": _command("join", "{target}"),
        "force-leave": _command("force-leave", "--", "{member}"),
        "prune": _command("force-leave", "-prune", "--", "{member}"),
        "event": _command("event", "-coalesce=false", "--", "{event}", "{payload}"),
        "query": _command(
            "query", "-format=json", "-relay-factor={relay}", "--", "{query}", "{payload}"
        ),
        "key-rotate": _command("keys", "-{action}={key}"),
    },
    features=frozenset({"encrypt", "event-delivered", "query-answered"}),
    changes={"snapshot_path": "set"},
)

_LOGS = LogFormat(
    marks=r"Serf agent|agent: Received event: |agent\.ipc: ",
    starting="Starting Serf agent|Serf agent starting",
    stopping=f"{SIGNALLED}|requesting graceful leave from Serf",
    name="Node name: '(?P<name>.+)'",
)

SERF_AGENT = Product(
    name="serf",
    title="the Serf agent",
    aliases=("serf-agent",),
    has_cpu_estimate=True,
    profiles=("lan", "wan", "local"),
    defaults={"name_conflict_vote": True, "protocol_version": 5},
    settings={name: name for name in _SETTINGS},
    agent_settings={
        "encrypt": "encrypt_key",
        "advertise_addr": "advertise",
        "rejoin_after_leave": "rejoin_after_leave",
        "retry_interval": "retry_interval",
    },
    not_simulated=(
        *("leave_on_terminate", "skip_leave_on_interrupt"),
        *("retry_max_attempts", "enable_compression", "disable_name_resolution"),
        *("query_size_limit", "query_response_size_limit", "user_event_size_limit"),
    ),
    agent_defaults=AgentDefaults(retry_interval=30.0),
    backing=Backing("Serf", "0.9.4", "Membership, events and queries"),
    layout=ConfigLayout(
        programs=("serf",),
        markers=r"^(?:bind|node_name|discover|encrypt_key|event_handlers|rpc_addr|snapshot_path)$",
        keys={
            **{name: name for name in ("profile", "rejoin_after_leave", *_SETTINGS)},
            "encrypt_key": "encrypt",
            "retry_interval": "retry_interval",
        },
        other_flags={"retry-interval": "retry_interval"},
        profile="lan",
        zero_is_default=(*_SETTINGS, "retry_interval"),
        parts={
            r"^retry_(?:interval|max)|^(?:discover|replay_on_join|replay|rejoin)$": "joins",
            r"^(?:enable_compression|disable_coordinates)$": "traffic",
            r"^(?:disable_name_resolution|\w+_size_limit|protocol)$": "gossip",
        },
        assumed={
            **dict.fromkeys(("disable_name_resolution", "disable_coordinates"), "false"),
            **dict.fromkeys(("query_size_limit", "query_response_size_limit"), "1024"),
            "user_event_size_limit": "512",
            "replay_on_join": "false",
            "retry_max_attempts": "0",
            "protocol": "5",
        },
    ),
    joining=Joining(
        addresses_at=("start_join", "retry_join", "-join", "-retry-join"),
        port_at=("bind", "-bind"),
        bind_at=("bind", "-bind"),
        config_at=("-config-file", "-config-dir"),
        key_at=("encrypt_key", "-encrypt"),
        keyring_at=("keyring_file", "-keyring-file"),
        facts_at={
            Fact.NODE_NAME: ("node_name", "-node"),
            Fact.ADVERTISE: ("advertise", "-advertise"),
        },
    ),
    needs_more="",
    ignores_old_events="always",
    serf=True,
    syntax=_syntax,
    launcher=_LAUNCHER,
    logs=_LOGS,
    hints=ProductHints(
        port="port 7946",
        members="`serf members`",
        advertise="`-advertise`",
        name="`-node`",
        keys="`-encrypt` and the output of `serf keys -list`",
        join="`-join` and `-retry-join`",
        isolate="Give each cluster its own `-encrypt` key",
        forget="Run `serf force-leave -prune NAME` to drop the old entry",
        prune="run `serf force-leave -prune NAME`",
        other_ports={7373: "RPC"},
    ),
)
