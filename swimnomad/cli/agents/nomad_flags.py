"""Flags that stand for one key of the configuration file each, and need no words of their own.

A command line written for Nomad works as its configuration file does: what means nothing here is
kept, shown in `/v1/agent/self`, and changes nothing. Such flags stay out of the help text. Those
about where the log goes do work, and Nomad has them as keys only.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TypeVar

import click

from swimnomad.cli.common.options import option, option_reader

_TEXTS = {
    "plugin-dir": "plugin_dir",
    "state-dir": "client.state_dir",
    "alloc-dir": "client.alloc_dir",
    "node-class": "client.node_class",
    "network-interface": "client.network_interface",
    "acl-replication-token": "acl.replication_token",
    **{
        f"consul-{name}": f"consul.{name.replace('-', '_')}"
        for name in (
            *("address", "auth", "ca-file", "cert-file", "key-file", "token"),
            *("client-service-name", "client-http-check-name", "server-service-name"),
            *("server-http-check-name", "server-serf-check-name", "server-rpc-check-name"),
        )
    },
    **{
        f"vault-{name}": f"vault.{name.replace('-', '_')}"
        for name in (
            *("address", "token", "create-from-role", "ca-file", "ca-path", "cert-file"),
            *("key-file", "tls-server-name", "namespace"),
        )
    },
}
_SWITCHES = {
    "rejoin": "server.rejoin_after_leave",
    **{
        f"consul-{name}": f"consul.{name.replace('-', '_')}"
        for name in (
            *("auto-advertise", "checks-use-advertise", "client-auto-join", "server-auto-join"),
            *("ssl", "verify-ssl"),
        )
    },
    **{
        f"vault-{name}": f"vault.{name.replace('-', '_')}"
        for name in ("enabled", "allow-unauthenticated", "tls-skip-verify")
    },
}

_LOG_KEYS = {
    "log_file": ("PATH", str, "Write the log to files called after PATH, too; DIR/ for a folder."),
    "log_rotate_bytes": ("N", int, "Begin another log file from this size on. [default: none]"),
    "log_rotate_duration": ("DURATION", str, "Begin another after this time. [default: 24h]"),
    "log_rotate_max_files": ("N", int, "Keep so many older ones. [default: all]"),
    "enable_syslog": (None, bool, "Write the log to the system's, too."),
    "syslog_facility": ("NAME", str, "Its part of that log. [default: LOCAL0]"),
}

NOMAD_KEYS = {
    name.replace("-", "_"): key
    for name, key in (
        *_TEXTS.items(),
        *_SWITCHES.items(),
        ("network-speed", "client.network_speed"),
        ("meta", "client.meta"),
        *((key, key) for key in _LOG_KEYS),
    )
}
"""Option -> the key of the configuration file that it sets."""

Command = TypeVar("Command", bound=Callable[..., object])


@option_reader
def _meta(pairs: tuple[str, ...]) -> dict[str, str] | None:
    for pair in pairs:
        if "=" not in pair:
            raise click.BadParameter(
                f"Error parsing Client.Meta value: {pair}; allowed is KEY=VALUE"
            )
    return dict(pair.split("=", 1) for pair in pairs) or None


# As in Go: alone it means true, and `-flag=false` is a value, too.
_switch = partial(option, type=bool, is_flag=False, flag_value=True)


def nomad_flags(command: Command) -> Command:
    """Let a command take these flags."""
    for key, (metavar, kind, text) in reversed(_LOG_KEYS.items()):
        flag = f"--{key.replace('_', '-')}"
        if kind is bool:
            command = _switch(flag, help=text)(command)
        else:
            command = option(flag, metavar=metavar, type=kind, help=text)(command)
    for name in _TEXTS:
        command = option(f"--{name}", hidden=True)(command)
    for name in _SWITCHES:
        command = _switch(f"--{name}", hidden=True)(command)
    command = option("--network-speed", hidden=True, type=int)(command)
    return option("--meta", hidden=True, multiple=True, callback=_meta)(command)
