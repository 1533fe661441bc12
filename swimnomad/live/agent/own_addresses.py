"""Where an agent listens and what it advertises, settled once when it starts.

A configuration may name hosts. Those that the agent listens on, and those that servers advertise
for RPC and gossip, are looked up here: gossip and Raft carry IP addresses. The name advertised for
HTTP stays a name, as certificates are made out to names, and clients look it up.

An agent that listens on all interfaces advertises a private address of its host, unless another one
is configured. Which one that is may change whenever an interface is added or removed, so it is
settled here as well.

Source: Nomad v1.0.4, command/agent/agent.go, convertServerConfig.
"""

from __future__ import annotations

import ipaddress
import socket
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import msgspec
import trio

from swimnomad.base.names import Address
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
"""For all names of a configuration together."""
RETRY_SECONDS = 1.0
"""Until a resolver is asked again that could not answer now: a host may still be starting."""
WATCH_SECONDS = 300.0
"""Between looks at whether the advertised names still have the same addresses."""

LOOPBACK = "advertised host name is a loopback address here, other hosts cannot reach it"
CHANGED = "advertised host name has another address now, restart the agent to advertise it"

_WORDS: dict[Service, str] = {"http": "HTTP", "rpc": "RPC", "serf": "Serf"}


class NamedHost(NamedTuple):
    """A host name of a configuration, and for which service it stands there."""

    name: str
    service: Service
    is_advertised: bool

    def __str__(self) -> str:
        """What it is, in Nomad's words."""
        advertise = " advertise" if self.is_advertised else ""
        return f'{_WORDS[self.service]}{advertise} address "{self.name}"'


def named_hosts(config: AgentConfig) -> Iterator[NamedHost]:
    """The host names that an agent needs addresses of."""
    services: tuple[Service, ...] = ("http", "rpc", "serf") if config.server.enabled else ("http",)
    for service in services:
        if not is_ip(name := config.bind(service).host):
            yield NamedHost(name, service, is_advertised=False)
        if service == "http" or not getattr(config.advertise, service):
            continue
        if not is_ip(name := config.advertised(service).host):
            yield NamedHost(name, service, is_advertised=True)


async def settle_addresses(config: AgentConfig, log: LogWriter) -> AgentConfig:
    """The configuration with IP addresses wherever an agent needs them.

    Raises:
        UsageError: A name has no address, or the resolver does not answer in time.
    """
    hosts = list(named_hosts(config))
    found = await _look_up_all(hosts)
    for name, address in found.items():
        log(Level.INFO, "agent", "looked up host name", name=name, address=address)
    settled = _with_private_address(_with_addresses(config, found))
    for name, service, is_advertised in hosts:
        is_reachable = is_advertised and not _is_loopback(settled.bind(service).host)
        if is_reachable and _is_loopback(found[name]):  # Debian's /etc/hosts: 127.0.1.1
            log(Level.WARN, "agent", LOOPBACK, name=name, address=found[name])
    return settled


async def watch_names(config: AgentConfig, settled: AgentConfig, log: LogWriter) -> None:
    """Tell of advertised names that lose the address in use, until cancelled.

    Args:
        config: As it was written.
        settled: What `settle_addresses` made of it.
        log: Takes one line for each change.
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
                continue  # nothing is known to have changed
            if address not in found:
                log(Level.WARN, "agent", CHANGED, name=name, address=found[0], advertised=address)
                used[name] = found[0]


async def look_up(name: str) -> Sequence[str]:
    """The addresses of a host name, those of IPv4 first, as Go takes them.

    Raises:
        OSError: With the resolver's words, if there is none.
    """
    entries = await trio.socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)
    return sorted((str(entry[4][0]) for entry in entries), key=lambda host: ":" in host)


async def _look_up_all(hosts: Sequence[NamedHost]) -> dict[str, str]:
    """The address of each name; names are looked up side by side."""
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


def _is_loopback(host: str) -> bool:
    return ipaddress.ip_address(host).is_loopback


def _with_addresses(config: AgentConfig, found: dict[str, str]) -> AgentConfig:
    """The configuration with addresses in the place of names."""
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
    """The configuration with what an agent on all interfaces advertises."""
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
