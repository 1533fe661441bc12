"""Resolves an agent's bind and advertise addresses once, at startup.

Host names in bind addresses, and in a server's advertised RPC and gossip addresses, are resolved
here because gossip and Raft carry IP addresses. The advertised HTTP name is kept, because
certificates are issued for names and clients resolve it themselves.

An agent bound to all interfaces advertises one of its host's private addresses by default. That
choice could change when interfaces are added or removed, so it is also fixed here.

Source: Nomad v1.0.4, command/agent/agent.go, convertServerConfig.
"""

import socket
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import msgspec
import trio

from swimnomad.base.names import Address, is_loopback
from swimnomad.errors import UsageError
from swimnomad.live.logs.log import Level, LogWriter
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.nomad.config.addresses import (
    first_private_address,
    is_ip,
    is_unspecified,
    split_advertise,
)
from swimnomad.nomad.config.agent import AgentConfig, Service
from swimnomad.nomad.config.blocks import Hosts

LOOKUP_SECONDS_MAX = 10.0
"""Total timeout in seconds for resolving all names in a configuration."""
RETRY_SECONDS = 1.0
"""Seconds before retrying a temporary DNS failure, which is common while a host boots."""
WATCH_SECONDS = 300.0
"""Seconds between checks that the advertised names still resolve to the same addresses."""

LOOPBACK = "advertised host name resolves to a loopback address, other hosts cannot reach it"
CHANGED = "advertised host name resolves to a new address, restart the agent to advertise it"

_WORDS: dict[Service, str] = {"http": "HTTP", "rpc": "RPC", "serf": "Serf"}


class NamedHost(NamedTuple):
    """A configured host name and the service that uses it."""

    name: str
    service: Service
    is_advertised: bool

    def __str__(self) -> str:
        """Describe the address in Nomad's wording."""
        advertise = " advertise" if self.is_advertised else ""
        return f'{_WORDS[self.service]}{advertise} address "{self.name}"'


def named_hosts(config: AgentConfig) -> Iterator[NamedHost]:
    """Yield the configured host names that must be resolved."""
    services: tuple[Service, ...] = ("http", "rpc", "serf") if config.server.enabled else ("http",)
    for service in services:
        if not is_ip(name := config.bind(service).host):
            yield NamedHost(name, service, is_advertised=False)
        if service == "http" or not getattr(config.advertise, service):
            continue
        if not is_ip(name := config.advertised(service).host):
            yield NamedHost(name, service, is_advertised=True)


async def settle_addresses(config: AgentConfig, log: LogWriter) -> AgentConfig:
    """Return the configuration with IP addresses wherever the agent needs them.

    Raises:
        UsageError: If a name does not resolve or the lookup times out.
    """
    hosts = list(named_hosts(config))
    found = await _look_up_all(hosts)
    for name, address in found.items():
        log(Level.INFO, "agent", "looked up host name", name=name, address=address)
    settled = _with_private_address(_with_addresses(config, found))
    for name, service, is_advertised in hosts:
        is_reachable = is_advertised and not is_loopback(settled.bind(service).host)
        if is_reachable and is_loopback(found[name]):  # Debian's /etc/hosts: 127.0.1.1
            log(Level.WARN, "agent", LOOPBACK, name=name, address=found[name])
    return settled


async def watch_names(config: AgentConfig, settled: AgentConfig, log: LogWriter) -> None:
    """Warn whenever an advertised name stops resolving to the address in use.

    Args:
        config: The original configuration.
        settled: The result of `settle_addresses`.
        log: Receives one line per change.
    """
    used = {
        name: settled.advertised(service).host
        for name, service, is_advertised in named_hosts(config)
        if is_advertised
    }
    while used:
        await trio.sleep(WATCH_SECONDS)
        for name, address in used.items():
            try:
                found = await look_up(name)
            except OSError:
                continue  # a failed lookup does not imply a change
            if address not in found:
                log(Level.WARN, "agent", CHANGED, name=name, address=found[0], advertised=address)
                used[name] = found[0]


async def look_up(name: str) -> Sequence[str]:
    """Resolve a host name, listing IPv4 addresses first as Go does.

    Raises:
        OSError: If the name does not resolve.
    """
    entries = await trio.socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)
    return sorted((str(entry[4][0]) for entry in entries), key=lambda host: ":" in host)


async def _look_up_all(hosts: Sequence[NamedHost]) -> dict[str, str]:
    """Resolve all names concurrently and return the first address of each."""
    names = list(dict.fromkeys(host.name for host in hosts))
    found: dict[str, str] = {}
    problems = dict.fromkeys(names, f"no answer within {LOOKUP_SECONDS_MAX:.0f} s")

    async def look_up_one(name: str) -> None:
        while name not in found:
            try:
                found[name] = (await look_up(name))[0]
            except OSError as error:
                problems[name] = _reason(error)
                if error.errno != socket.EAI_AGAIN:
                    return
                await trio.sleep(RETRY_SECONDS)

    if names:
        with trio.move_on_after(LOOKUP_SECONDS_MAX):
            async with plain_nursery() as nursery:
                for name in names:
                    nursery.start_soon(look_up_one, name)
    for host in hosts:
        if host.name not in found:
            reason = f"lookup {host.name}: {problems[host.name]}"
            raise UsageError(f"Failed to parse {host}: {reason}")
    return {name: found[name] for name in names}


def _reason(error: OSError) -> str:
    if error.errno in (socket.EAI_NONAME, socket.EAI_NODATA):
        return "no such host"
    return error.strerror or str(error)


def _with_addresses(config: AgentConfig, found: dict[str, str]) -> AgentConfig:
    """Return the configuration with host names replaced by their addresses."""
    if not found:
        return config
    bound = {name: found.get(host, host) for name, host in _texts(config.addresses).items()}
    advertised = _texts(config.advertise)
    for service in ("rpc", "serf"):
        if text := advertised[service]:
            host, port = split_advertise(text, -1, f"advertise.{service}")
            host = found.get(host, host)
            advertised[service] = host if port < 0 else str(Address(host, port))
    return msgspec.structs.replace(
        config,
        bind_addr=found.get(config.bind_addr, config.bind_addr),
        addresses=Hosts(**bound),
        advertise=Hosts(**advertised),
    )


def _with_private_address(config: AgentConfig) -> AgentConfig:
    """Default the advertise addresses of wildcard-bound services to a private address."""
    advertised = _texts(config.advertise)
    services: tuple[Service, ...] = ("http", "rpc", "serf")
    open_ones = [
        service
        for service in services[: 3 if config.server.enabled else 2]
        if not advertised[service] and is_unspecified(config.bind(service).host)
    ]
    if not open_ones or not (address := first_private_address()):
        return config
    advertised |= dict.fromkeys(open_ones, address)
    return msgspec.structs.replace(config, advertise=Hosts(**advertised))


def _texts(hosts: Hosts) -> dict[str, str]:
    return msgspec.structs.asdict(hosts)
