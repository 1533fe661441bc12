"""Agent flags that map directly to one configuration key each.

Most exist so that a command line written for Nomad is accepted. They are hidden from the help,
appear in `/v1/agent/self`, and have no other effect. The logging flags do take effect; Nomad
offers those only as configuration keys.
"""

from collections.abc import Callable
from functools import partial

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
    "log_file": (
        "PATH",
        str,
        "Also log to files named after PATH. For a directory, add a trailing slash.",
    ),
    "log_rotate_bytes": ("N", int, "Rotate the log file at this size. [default: no limit]"),
    "log_rotate_duration": ("DURATION", str, "Rotate the log file at this age. [default: 24h]"),
    "log_rotate_max_files": ("N", int, "Number of rotated log files to keep. [default: all]"),
    "enable_syslog": (None, bool, "Also log to syslog."),
    "syslog_facility": ("NAME", str, "Syslog facility. [default: LOCAL0]"),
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
"""The configuration key that each option sets."""


@option_reader
def _meta(pairs: tuple[str, ...]) -> dict[str, str] | None:
    for pair in pairs:
        if "=" not in pair:
            raise click.BadParameter(f"Error parsing Client.Meta value: {pair}; expected KEY=VALUE")
    return dict(pair.split("=", 1) for pair in pairs) or None


# As in Go, a bare `-flag` means true, and `-flag=false` is accepted.
_switch = partial(option, type=bool, is_flag=False, flag_value=True)


def nomad_flags[Command: Callable[..., object]](command: Command) -> Command:
    """Add Nomad's compatibility flags and the logging flags to a command."""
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
