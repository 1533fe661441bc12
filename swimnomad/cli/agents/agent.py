"""`swimnomad agent`: run one agent."""

from __future__ import annotations

import gc
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any

import click

from swimnomad.cli.agents.nomad_flags import NOMAD_KEYS, nomad_flags
from swimnomad.cli.common.options import Decorator, option, option_reader, positive_seconds

KEYS = dict(NOMAD_KEYS)
"""Option -> the key of the configuration file that it sets."""
CLIENT_KEYS = {
    "servers": "client.servers",
    "join": "client.servers",
    "retry_join": "client.server_join.retry_join",
    "retry_max": "client.server_join.retry_max",
    "retry_interval": "client.server_join.retry_interval",
}
"""What some options set with `--client` alone: a client finds servers, it joins no pool."""


@option_reader
def _listed(texts: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(part.strip() for text in texts for part in text.split(",") if part.strip())


@option_reader
def _label(text: str) -> str:
    from swimnomad.protocol.wire.labels import label_bytes

    label_bytes(text)
    return text


def _setting(flag: str, key: str, about: str, **more: Any) -> Decorator:  # noqa: ANN401
    """An option that sets a key of the configuration file."""
    KEYS[flag.removeprefix("--").replace("-", "_")] = key
    return option(flag, help=about, **more)


_switch = partial(_setting, is_flag=True)
_port = partial(_setting, type=click.IntRange(0, 65_535), metavar="PORT")
_count = partial(_setting, type=click.IntRange(min=0), metavar="N")


@click.command("agent")
@option(
    "-c",
    "--config",
    "files",
    multiple=True,
    metavar="FILE|DIR",
    help="HCL or JSON file, or a directory of them; repeatable, later ones win.",
)
@option("--dev", is_flag=True, help="Both roles on loopback, in memory, with debugging open.")
@_switch("--server", "server.enabled", "Run the server role.")
@_switch("--client", "client.enabled", "Run the client role; alone, the agent does not gossip.")
@_setting("--node", "name", "Name of this node. [default: the host's]", metavar="NAME")
@_setting("--region", "region", "Region of this agent. [default: global]", metavar="NAME")
@_setting("--dc", "datacenter", "Datacenter of this agent. [default: dc1]", metavar="NAME")
@_setting("--bind", "bind_addr", "Address to listen on. [default: 127.0.0.1]", metavar="IP")
@_port("--http-port", "ports.http", "Port of the HTTP API. [default: 4646]")
@_port("--rpc-port", "ports.rpc", "Port of RPC. [default: 4647]")
@_port("--serf-port", "ports.serf", "Port of gossip. [default: 4648]")
@_setting(
    "--join",
    "server.server_join.start_join",
    "Agent to join at the start, which fails if none answers; repeatable. For a client as"
    " --servers.",
    multiple=True,
    metavar="ADDR",
)
@_setting(
    "--servers",
    "client.servers",
    "Servers of a client, by their RPC addresses; repeatable.",
    multiple=True,
    callback=_listed,
    metavar="ADDR,...",
)
@_setting(
    "--retry-join",
    "server.server_join.retry_join",
    "Agent to join, tried until one answers; repeatable.",
    multiple=True,
    metavar="ADDR",
)
@_count("--retry-max", "server.server_join.retry_max", "Retries before giving up; 0 is for ever.")
@_setting(
    "--retry-interval",
    "server.server_join.retry_interval",
    "Time between retries, as 500ms or 1m. [default: 30s]",
    callback=positive_seconds,
    metavar="DURATION",
)
@_count("--bootstrap-expect", "server.bootstrap_expect", "Number of servers to expect.")
@_setting(
    "--encrypt",
    "server.encrypt",
    "Gossip key, base64 of 16, 24 or 32 bytes; see keygen.",
    metavar="KEY",
)
@_setting(
    "--raft-protocol",
    "server.raft_protocol",
    "How servers name each other in Raft: 2 by address, 3 by id. [default: 2]",
    type=click.IntRange(2, 3),
    metavar="N",
)
@_switch("--acl-enabled", "acl.enabled", "Serve only those whose token allows it.")
@_setting(
    "--profile",
    "gossip.profile",
    "Gossip timings: lan, wan, local, nomad or paper. [default: nomad]",
    metavar="NAME",
)
@_setting(
    "--label",
    "gossip.label",
    "Gossip only with agents of the same label. [default: none]",
    callback=_label,
    metavar="TEXT",
)
@_setting(
    "--data-dir", "data_dir", "Where identity and keys are kept (absolute path).", metavar="DIR"
)
@_switch("--leave-on-terminate", "leave_on_terminate", "Leave gracefully on SIGTERM.")
@_switch("--leave-on-interrupt", "leave_on_interrupt", "Leave gracefully on SIGINT.")
@_switch("--allow-faults", "gossip.allow_faults", "Open fault injection to the HTTP API.")
@_switch("--fake-jobs", "server.fake_jobs", "Accept jobs and imitate them; nothing runs.")
@_switch("--allow-any-serf", "gossip.allow_any_serf", "Admit members that are no Nomad servers.")
@_setting(
    "--journal", "gossip.journal", "Write all that the protocol does, for `replay`.", metavar="FILE"
)
@_setting(
    "--serf-rpc",
    "gossip.serf_rpc",
    "Answer the `serf` command line there, as 127.0.0.1 (port 7373). [default: nowhere]",
    metavar="ADDR",
)
@_setting(
    "--log-level",
    "log_level",
    "TRACE, DEBUG, INFO, WARN or ERROR. [default: INFO]",
    metavar="LEVEL",
)
@_switch("--log-json", "log_json", "Log JSON, one object a line.")
@nomad_flags
def command(*, files: tuple[str, ...], dev: bool, **given: object) -> int:
    """Run one agent until it is told to stop.

    Flags win over files. Nomad's spelling with one dash (-node) works too. SIGINT and SIGTERM stop
    the agent at once with status 1, or with status 0 if it is configured to leave first.
    """
    from swimnomad.base.inputs import check_outputs
    from swimnomad.nomad.config.load import load_config

    flags = flag_settings(given)
    loaded = load_config(files, flags, dev=dev)
    if journal := loaded.config.gossip.journal:
        named = [Path(file) for file in files]
        in_directories = [
            one for path in named for kind in ("*.hcl", "*.json") for one in path.glob(kind)
        ]
        check_outputs([*named, *in_directories], {"the journal": Path(journal)})
    for warning in loaded.warnings:
        click.echo(f"==> {warning}", err=True)
    # Modules stay. To look for garbage among them would take a twentieth of the start.
    gc.disable()
    from swimnomad.live.agent.program import run_agent

    gc.enable()
    return run_agent(loaded.config, lambda: load_config(files, flags, dev=dev).config)


def flag_settings(given: Mapping[str, object]) -> dict[str, object]:
    """The options that were given, by key; a switch that is off was not given."""
    is_client_only = given.get("client") and not given.get("server")
    keys = {**KEYS, **CLIENT_KEYS} if is_client_only else KEYS
    settings: dict[str, object] = {}
    for name, value in given.items():
        is_off = value is False and name not in NOMAD_KEYS  # theirs can be told to be off
        if value is None or is_off or value == ():
            continue
        others = settings.get(keys[name])
        if isinstance(others, tuple) and isinstance(value, tuple):
            value = (*others, *value)
        settings[keys[name]] = value
    return settings
