"""Startup checks that involve several configuration keys.

Messages match Nomad's where it has the same check (v1.0.4, command/agent/command.go).
"""

import re
from collections.abc import Callable, Iterator, Mapping
from pathlib import PurePosixPath

from swimnomad.base.names import is_loopback
from swimnomad.errors import ConfigError, KeyringError
from swimnomad.nomad.config.agent import AgentConfig, Service
from swimnomad.protocol.gossip_keys import decode_key
from swimnomad.protocol.raft.config import SERVERS_MAX

Settings = Mapping[str, object]

_INTERPOLATED = re.compile(r"[^.]+([.][^.]+)*")
"""A name that jobs can interpolate: segments separated by single dots."""

_OLD_JOIN = ("retry_max", "retry_interval", "start_join", "retry_join")


def check_start(config: AgentConfig, settings: Settings, flags: Settings) -> None:
    """Reject a configuration that an agent cannot start with.

    Args:
        config: The configuration.
        settings: Every explicitly set value, by dotted path.
        flags: The values set on the command line.

    Raises:
        ConfigError: A check failed.
    """
    for rule in _RULES:
        if problem := rule(config, settings):
            raise ConfigError(problem)
    if flags.get("server.bootstrap_expect") and not config.server.enabled:
        raise ConfigError("Bootstrap requires server mode to be enabled")


def _roles(config: AgentConfig, settings: Settings) -> str:
    if config.server.enabled or config.client.enabled:
        return ""
    return "Must specify either server, client or dev mode for the agent."


def _acls_without_tls(config: AgentConfig, settings: Settings) -> str:
    """Require mutual TLS for ACLs beyond loopback, because Raft itself checks no token.

    Any port counts: gossip and `/v1/agent/join` also introduce a server, which gets all tokens.
    On loopback, the agent checks which user owns each peer instead.
    """
    has_mutual_tls = config.tls.rpc and not config.tls.rpc_upgrade_mode
    if has_mutual_tls or not (config.acl.enabled and config.acl.enforced):
        return ""
    services: tuple[Service, ...] = ("http", "rpc", "serf") if config.server.enabled else ("http",)
    for address in map(config.bind, services):
        if not is_loopback(address.host):
            return (
                f"acl.enabled requires mutual TLS on {address.host}, or any server that joins gets"
                " all tokens; set tls.rpc without tls.rpc_upgrade_mode, or bind to loopback"
            )
    return ""


def _key(config: AgentConfig, settings: Settings) -> str:
    try:
        if config.server.encrypt:
            decode_key(config.server.encrypt)
    except KeyringError as error:
        return str(error)
    return ""


def _absolute_paths(config: AgentConfig, settings: Settings) -> str:
    for path, name in (
        ("data_dir", "data-dir"),
        ("plugin_dir", "plugin-dir"),
        ("client.alloc_dir", "alloc-dir"),
        ("client.state_dir", "state-dir"),
    ):
        value = settings.get(path)
        if value and not PurePosixPath(str(value)).is_absolute():
            return f"{name} must be given as an absolute path: got {value}"
    return ""


def _meta(config: AgentConfig, settings: Settings) -> str:
    meta = settings.get("client.meta")
    for name in meta if isinstance(meta, Mapping) else ():
        if not _INTERPOLATED.fullmatch(str(name)):
            return f"Invalid Client.Meta key: {name}"
    return ""


def _join_styles(config: AgentConfig, settings: Settings) -> str:
    if any(path.startswith("server.server_join.") for path in settings):
        for name in _OLD_JOIN:
            if settings.get(f"server.{name}"):
                return (
                    f"server_join and {name} cannot both be defined; "
                    "prefer setting the server_join stanza"
                )
    for role in ("server", "client"):
        start = settings.get(f"{role}.server_join.start_join")
        if role == "client" and start:
            return "start_join is not supported for Nomad clients"
        if start and settings.get(f"{role}.server_join.retry_join"):
            return "retry_join and start_join cannot both be defined"
    return ""


def _ranges(config: AgentConfig, settings: Settings) -> str:
    multiplier = settings.get("server.raft_multiplier", 1)
    if isinstance(multiplier, int) and not 0 <= multiplier <= 10:
        return f"raft_multiplier cannot be {multiplier}. Must be between 1 and 10"
    protocol = settings.get("server.protocol_version", 0)
    if isinstance(protocol, int) and protocol not in (0, 1):
        how = "low" if protocol < 1 else "high"
        return f"Protocol version '{protocol}' too {how}. Must be in range: [1, 1]"
    raft = config.server.raft_protocol
    if not 0 <= raft <= 3:
        return f"Failed to start Raft: Protocol version {raft} must be >= 1 and <= 3"
    buffer = settings.get("server.event_buffer_size", 0)
    if isinstance(buffer, int) and buffer < 0:
        return "Invalid Config, event_buffer_size must be non-negative"
    if config.server.bootstrap_expect < 0:
        return f"bootstrap_expect cannot be {config.server.bootstrap_expect}. Must not be negative"
    return ""


def _limits(config: AgentConfig, settings: Settings) -> str:
    limits = config.limits
    for name in limits.__struct_fields__:
        if name != "rpc_max_conns_per_client" and getattr(limits, name) < 0:
            return f"{name} must be >= 0"
    if limits.rpc_max_conns_per_client != 0 and limits.rpc_max_conns_per_client <= 25:
        found = limits.rpc_max_conns_per_client
        return f"rpc_max_conns_per_client must be > 25; found: {found}"
    return ""


_RULES: tuple[Callable[[AgentConfig, Settings], str], ...] = (
    _roles,
    _acls_without_tls,
    _key,
    _absolute_paths,
    _meta,
    _join_styles,
    _ranges,
    _limits,
)
"""The startup checks. Each returns an error message, or "" if it passes."""


def warnings_of(config: AgentConfig, settings: Settings) -> Iterator[str]:
    """Yield warnings about settings that are valid but risky or deprecated."""
    if config.server.bootstrap_expect == 1 and not config.dev_mode:
        yield "WARNING: Bootstrap mode enabled! Potentially unsafe operation."
    if (expected := config.server.bootstrap_expect) > SERVERS_MAX:
        yield (
            f"WARNING: bootstrap_expect is {expected}, but Raft supports at most {SERVERS_MAX} "
            "servers: this agent will gossip, but never elect a leader"
        )
    if config.acl.enabled and not config.acl.enforced:
        yield (
            "WARNING: acl.enforced is false: anyone who can reach the API has full access, "
            "including to token secrets"
        )
    if any(settings.get(f"server.{name}") for name in _OLD_JOIN):
        yield "using deprecated retry_join fields. Upgrade configuration to use server_join"
