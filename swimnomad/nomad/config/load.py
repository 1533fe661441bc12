"""Loading of configuration files and flags into a validated `AgentConfig`.

Sources are applied in increasing order of precedence: built-in defaults, dev mode defaults, files,
flags. A directory expands to its `*.hcl` and `*.json` files in alphabetical order, skipping editor
backups. `schema.py` defines the keys and `settings.py` merges them.

Source: Nomad v1.0.4, command/agent/config.go and config_parse.go.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec

from swimnomad.base import hcl
from swimnomad.base.redaction import redact
from swimnomad.base.texts import decode_text, read_file
from swimnomad.base.values import Value
from swimnomad.errors import ConfigError, error_text
from swimnomad.nomad.config.addresses import NO_ADDRESS, ReadInterfaces, settle_address, this_host
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import CLOUD_MARK
from swimnomad.nomad.config.rules import check_start, warnings_of
from swimnomad.nomad.config.settings import (
    KEYS,
    Places,
    Settings,
    is_given,
    key_at,
    merge,
    read_settings,
)

FILE_BYTES_MAX = 4 * 1024 * 1024

_DEV: Settings = {
    "bind_addr": "127.0.0.1",
    "log_level": "DEBUG",
    "enable_debug": True,
    "server.enabled": True,
    "server.bootstrap_expect": 1,
    "client.enabled": True,
}
"""Dev mode defaults: server and client in one agent, with debugging enabled."""

_ADDRESS_KEYS = ("bind_addr", *(f"addresses.{name}" for name in ("http", "rpc", "serf")))


class Loaded(Value, frozen=True):
    """A loaded configuration and the warnings to show at startup."""

    config: AgentConfig
    warnings: tuple[str, ...] = ()


class MergedFiles(NamedTuple):
    """The merged settings of configuration files, with the location of each."""

    settings: Settings
    places: Places
    files: list[str]
    warnings: list[str]


def load_config(
    paths: Sequence[str] = (),
    flags: Mapping[str, object] | None = None,
    *,
    dev: bool = False,
    read_interfaces: ReadInterfaces = this_host,
) -> Loaded:
    """Read and merge all configuration sources, then run the agent's startup checks.

    Args:
        paths: Files and directories, in increasing order of precedence.
        flags: Values from the command line by dotted key path (`server.enabled`,
            `server.server_join.retry_join`); lists as tuples, durations in seconds. These override
            the files.
        dev: Start from the dev mode defaults.
        read_interfaces: Returns the interfaces that address templates are evaluated against.

    Raises:
        ConfigError: The configuration is invalid. The message gives the file, line and key if
            known.
    """
    settings, places, files, warnings = read_files(paths, dev=dev)
    flags = flags or {}
    unknown = [path for path in flags if path not in KEYS]
    assert not unknown, f"flags refer to unknown keys: {unknown}"
    merged = merge(settings, flags)
    settings = {path: value for path, value in merged.items() if is_given(path, value)}
    try:
        config = build_config(settings, tuple(files), dev=dev, read_interfaces=read_interfaces)
        check_start(config, settings, flags)
    except ConfigError as error:
        placed = _with_place(error, {path: places[path] for path in places if path not in flags})
        if warnings:  # an empty file may be the real cause
            placed = ConfigError(f"{placed} ({'; '.join(warnings)})")
        raise placed from None
    warnings += (*_without_address(config, settings), *_cloud_joins(config))
    return Loaded(config, (*warnings, *warnings_of(config, settings)))


def read_files(paths: Sequence[str], *, dev: bool = False) -> MergedFiles:
    """Read and merge files and directories, without the checks that depend on flags.

    Raises:
        ConfigError: A file is unreadable or invalid.
    """
    settings: Settings = dict(_DEV) if dev else {}
    places: Places = {}
    files: list[str] = []
    warnings: list[str] = []
    for path in paths:
        found = list(_files_of(Path(path)))
        for file in found:
            read, read_places = _read_file(file)
            settings = merge(settings, read)
            places |= read_places
            files.append(str(file))
            if not read:
                warnings.append(f"No configuration loaded from {file}")
        if not found:
            warnings.append(f"No configuration loaded from {path}")
    return MergedFiles(settings, places, files, warnings)


def _without_address(config: AgentConfig, settings: Settings) -> Iterator[str]:
    """Yield a warning for each `advertise` template that matched no address."""
    for service in config.advertise.__struct_fields__:
        text = settings.get(f"advertise.{service}")
        if text and not getattr(config.advertise, service):
            yield f"advertise.{service} is {text!r}: {NO_ADDRESS} Using the bind address."


def _cloud_joins(config: AgentConfig) -> Iterator[str]:
    """Yield a warning for each cloud auto-join (go-discover) entry, which is unsupported."""
    joins = (config.server.joining, config.client.server_join)
    for text in dict.fromkeys(text for join in joins if join for text in join.retry_join):
        if text.startswith(CLOUD_MARK):
            provider = text.split()[0]  # the rest may contain cloud credentials
            yield (
                f'retry_join contains "{provider} …": cloud auto-join is not supported; list the '
                "server addresses, or a host name that resolves to all of them"
            )


def _with_place(error: ConfigError, places: Places) -> ConfigError:
    """Prefix an error with the file and line of the offending key, if known.

    Nomad's messages omit the key's block, and some spell the key like its flag.
    """
    text = redact(str(error))
    named = text.partition(" ")[0].replace("-", "_")
    named = "log_level" if text.startswith("Invalid log level") else named
    found = [path for path in places if path == named or path.endswith(f".{named}")]
    place = places[found[0]] if len(found) == 1 else ""
    return ConfigError(f"{place}: {text}" if place else text)


def build_config(
    settings: Mapping[str, object],
    files: tuple[str, ...] = (),
    *,
    dev: bool = False,
    read_interfaces: ReadInterfaces = this_host,
) -> AgentConfig:
    """Build an `AgentConfig` from type-checked settings.

    Raises:
        ConfigError: A value is out of range, or an address or template is invalid.
    """
    ours: dict[str, object] = {"dev_mode": dev, "files": files}
    foreign: dict[str, object] = {}
    for path, value in settings.items():
        if not key_at(path).ours:
            foreign[path] = value
            continue
        if path == "advertise.serf" and not settings.get("server.enabled"):
            pass  # only servers gossip: a client's setting has no effect
        elif path in _ADDRESS_KEYS or path.startswith("advertise."):
            value = settle_address(str(value), path, read_interfaces)
        *blocks, name = path.split(".")
        block = ours
        for part in blocks:
            inner = block.setdefault(part, {})
            assert isinstance(inner, dict)
            block = inner
        block[name] = value
    config = msgspec.convert({**ours, "foreign": foreign}, AgentConfig)
    config.validate()
    return config


def _files_of(path: Path) -> Iterator[Path]:
    try:
        if not path.is_dir():
            path.stat()
            yield path
            return
        for file in sorted(path.iterdir()):
            if file.suffix in (".hcl", ".json") and not _is_temporary(file.name):
                yield file
    except OSError as error:
        raise ConfigError(f"{path}: {error_text(error)}") from None


def _is_temporary(name: str) -> bool:
    return name.endswith("~") or name.startswith(".#") or re.fullmatch("#.*#", name) is not None


def _read_file(path: Path) -> tuple[Settings, Places]:
    text = decode_text(read_file(path, FILE_BYTES_MAX), path)
    try:
        tree = hcl.parse(text)
    except ConfigError as error:
        raise ConfigError(f"{path}: {error}") from None
    return read_settings(tree, str(path))
