"""`swimnomad agent`: run one agent."""

import gc
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any

import click

from swimnomad.base.output_kinds import AGENT_JOURNAL
from swimnomad.base.outputs import Output, check_outputs
from swimnomad.cli.agents.nomad_flags import NOMAD_KEYS, nomad_flags
from swimnomad.cli.common.options import Decorator, option, option_reader, positive_seconds
from swimnomad.errors import ConfigError
lazy from swimnomad.base.platforms import require_unix
lazy from swimnomad.live.agent.program import run_agent
lazy from swimnomad.nomad.config.load import load_config
lazy from swimnomad.protocol.wire.labels import label_bytes

KEYS = dict(NOMAD_KEYS)
"""The configuration key that each option sets."""
CLIENT_KEYS = {
    "servers": "client.servers",
    "join": "client.servers",
    "retry_join": "client.server_join.retry_join",
    "retry_max": "client.server_join.retry_max",
    "retry_interval": "client.server_join.retry_interval",
}
"""Overrides of `KEYS` for a client-only agent, which contacts servers instead of gossiping."""


@option_reader
def _listed(texts: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(part.strip() for text in texts for part in text.split(",") if part.strip())


@option_reader
def _label(text: str) -> str:
    label_bytes(text)
    return text


def _setting(flag: str, key: str, about: str, **more: Any) -> Decorator:  # noqa: ANN401
    """Return an option that sets the configuration key `key`."""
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
    help="HCL or JSON file, or a directory of them; repeatable, later files take precedence.",
)
@option("--dev", is_flag=True, help="Run an in-memory server and client with debugging enabled.")
@_switch("--server", "server.enabled", "Enable server mode.")
@_switch("--client", "client.enabled", "Enable client mode. A client-only agent does not gossip.")
@_setting("--node", "name", "Name of this node. [default: the hostname]", metavar="NAME")
@_setting("--region", "region", "Region of this agent. [default: global]", metavar="NAME")
@_setting("--dc", "datacenter", "Datacenter of this agent. [default: dc1]", metavar="NAME")
@_setting("--bind", "bind_addr", "Address to listen on. [default: 127.0.0.1]", metavar="IP")
@_port("--http-port", "ports.http", "HTTP API port. [default: 4646]")
@_port("--rpc-port", "ports.rpc", "RPC port. [default: 4647]")
@_port("--serf-port", "ports.serf", "Gossip port. [default: 4648]")
@_setting(
    "--join",
    "server.server_join.start_join",
    "Agent to join at startup; repeatable. Startup fails if none responds. On a client, the same"
    " as --servers.",
    multiple=True,
    metavar="ADDR",
)
@_setting(
    "--servers",
    "client.servers",
    "RPC addresses of the servers that a client connects to; repeatable.",
    multiple=True,
    callback=_listed,
    metavar="ADDR,...",
)
@_setting(
    "--retry-join",
    "server.server_join.retry_join",
    "Agent to join, retrying until one responds; repeatable.",
    multiple=True,
    metavar="ADDR",
)
@_count(
    "--retry-max",
    "server.server_join.retry_max",
    "Maximum number of join retries; 0 means no limit.",
)
@_setting(
    "--retry-interval",
    "server.server_join.retry_interval",
    "Time between join retries, such as 500ms or 1m. [default: 30s]",
    callback=positive_seconds,
    metavar="DURATION",
)
@_count(
    "--bootstrap-expect",
    "server.bootstrap_expect",
    "Number of servers to wait for before bootstrapping.",
)
@_setting(
    "--encrypt",
    "server.encrypt",
    "Gossip encryption key: 16, 24 or 32 bytes in base64. See `keygen`.",
    metavar="KEY",
)
@_setting(
    "--raft-protocol",
    "server.raft_protocol",
    "Raft protocol version: 2 identifies servers by address, 3 by ID."
    " [default: that of the stored data, or else 3]",
    type=click.IntRange(2, 3),
    metavar="N",
)
@_switch("--acl-enabled", "acl.enabled", "Enforce ACLs.")
@_setting(
    "--profile",
    "gossip.profile",
    "Gossip timing profile: lan, wan, local, nomad or paper. [default: nomad]",
    metavar="NAME",
)
@_setting(
    "--label",
    "gossip.label",
    "Gossip only with agents that have the same label. [default: none]",
    callback=_label,
    metavar="TEXT",
)
@_setting(
    "--data-dir", "data_dir", "Absolute path of the directory for persistent state.", metavar="DIR"
)
@_switch("--leave-on-terminate", "leave_on_terminate", "Leave gracefully on SIGTERM.")
@_switch("--leave-on-interrupt", "leave_on_interrupt", "Leave gracefully on SIGINT.")
@_switch("--allow-faults", "gossip.allow_faults", "Allow fault injection through the HTTP API.")
@_switch("--fake-jobs", "server.fake_jobs", "Accept jobs and simulate them without running tasks.")
@_switch(
    "--allow-any-serf", "gossip.allow_any_serf", "Allow non-Nomad members to join the gossip pool."
)
@_setting("--journal", "gossip.journal", "Write a protocol journal for `replay`.", metavar="FILE")
@_setting(
    "--serf-rpc",
    "gossip.serf_rpc",
    "Serve RPC for the `serf` CLI at this address (default port 7373). [default: disabled]",
    metavar="ADDR",
)
@_setting(
    "--log-level",
    "log_level",
    "TRACE, DEBUG, INFO, WARN or ERROR. [default: INFO]",
    metavar="LEVEL",
)
@_switch("--log-json", "log_json", "Write logs as JSON, one object per line.")
@nomad_flags
def command(*, files: tuple[str, ...], dev: bool, **given: object) -> int:
    """Run an agent in the foreground.

    Flags override configuration files. Nomad's single-dash spelling (-node) also works. SIGINT and
    SIGTERM stop the agent immediately with status 1, or with status 0 if it is configured to leave
    gracefully first.
    """
    require_unix("the agent")
    flags = flag_settings(given)
    loaded = load_config(files, flags, dev=dev)
    if loaded.config.server.enabled and not (loaded.config.dev_mode or loaded.config.data_dir):
        raise ConfigError(
            "Must specify data directory: a server needs --data-dir, or --dev if it may lose its"
            " data when it stops"
        )
    if journal := loaded.config.gossip.journal:
        named = [Path(file) for file in files]
        in_directories = [
            one for path in named for kind in ("*.hcl", "*.json") for one in path.glob(kind)
        ]
        output = Output("the journal", Path(journal), AGENT_JOURNAL, makes_directory=True)
        check_outputs([*named, *in_directories], [output])
    for warning in loaded.warnings:
        click.echo(f"==> {warning}", err=True)
    # Imports create little garbage, and collecting during them would add 5% to the startup time.
    gc.disable()
    run = run_agent  # This first use imports the agent.
    gc.enable()
    return run(loaded.config, lambda: load_config(files, flags, dev=dev).config)


def flag_settings(given: Mapping[str, object]) -> dict[str, object]:
    """Return the explicitly set option values, indexed by configuration key."""
    is_client_only = given.get("client") and not given.get("server")
    keys = {**KEYS, **CLIENT_KEYS} if is_client_only else KEYS
    settings: dict[str, object] = {}
    for name, value in given.items():
        # Only the flags in NOMAD_KEYS accept `=false`; for the others, False means absent.
        is_off = value is False and name not in NOMAD_KEYS
        if value is None or is_off or value == ():
            continue
        others = settings.get(keys[name])
        if isinstance(others, tuple) and isinstance(value, tuple):
            value = (*others, *value)
        settings[keys[name]] = value
    return settings
