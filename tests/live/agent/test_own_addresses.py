"""Resolving configured host names at startup, with a fake resolver."""

from collections.abc import Sequence
from typing import Any

import pytest
import trio
from trio.testing import MockClock

from swimnomad.errors import UsageError
from swimnomad.live.agent.own_addresses import (
    CHANGED,
    LOOKUP_SECONDS_MAX,
    LOOPBACK,
    WATCH_SECONDS,
    settle_addresses,
    watch_names,
)
from swimnomad.live.logs.log import Level
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import ClientConfig, Hosts, ServerConfig
from tests.live.resolver import BUSY, UNKNOWN, Resolver


class Lines(list[tuple[Level, str, dict[str, object]]]):
    """Collects log lines."""

    def write(self, level: Level, module: str, message: str, **pairs: object) -> None:
        self.append((level, message, pairs))

    @property
    def warnings(self) -> list[tuple[str, dict[str, object]]]:
        return [(message, pairs) for level, message, pairs in self if level is Level.WARN]


def server(**settings: Any) -> AgentConfig:
    return AgentConfig(server=ServerConfig(enabled=True), **settings)


async def settled(config: AgentConfig) -> AgentConfig:
    return await settle_addresses(config, Lines().write)


async def test_servers_advertise_ip_for_rpc_and_gossip_but_hostname_for_http() -> None:
    resolver = Resolver(s1=[["fd00::1", "10.0.0.1", "10.0.0.2"]], six=[["fd00::6"]])
    config = server(advertise=Hosts("s1:80", "s1", "six:99"))
    found = await settled(config)
    assert str(found.advertised("http")) == "s1:80"
    assert str(found.advertised("rpc")) == "10.0.0.1:4647"
    assert str(found.advertised("serf")) == "[fd00::6]:99"
    assert sorted(resolver.asked) == ["s1", "six"]


async def test_agent_binds_to_resolved_host_names() -> None:
    Resolver(me=[["127.0.0.7"]], web=[["127.0.0.8"]])
    config = server(bind_addr="me", addresses=Hosts(http="web"))
    found = await settled(config)
    assert str(found.bind("http")) == "127.0.0.8:4646"
    assert str(found.bind("rpc")) == str(found.advertised("rpc")) == "127.0.0.7:4647"


async def test_client_does_not_resolve_server_only_addresses() -> None:
    resolver = Resolver()
    names = Hosts("a", "b", "c")
    config = AgentConfig(
        client=ClientConfig(enabled=True), addresses=Hosts("127.0.0.1", "b", "c"), advertise=names
    )
    assert await settled(config) == config
    assert not resolver.asked


async def test_unresolvable_name_error_includes_config_key() -> None:
    Resolver(nope=[UNKNOWN])
    with pytest.raises(UsageError) as caught:
        await settled(server(advertise=Hosts(rpc="nope:99")))
    text = 'Failed to parse RPC advertise address "nope": lookup nope: no such host'
    assert str(caught.value) == text
    with pytest.raises(UsageError, match='Failed to parse HTTP address "nope": lookup nope: no s'):
        await settled(server(bind_addr="nope"))


async def test_temporary_resolver_failure_is_retried(autojump_clock: MockClock) -> None:
    resolver = Resolver(s1=[BUSY, BUSY, ["10.0.0.1"]])
    found = await settled(server(advertise=Hosts(serf="s1")))
    assert found.advertised("serf").host == "10.0.0.1"
    assert len(resolver.asked) == 3


@pytest.mark.parametrize(
    ("answers", "reason"),
    [([], "no answer within 10 s"), ([BUSY], "Temporary failure in name resolution")],
)
async def test_name_resolution_at_startup_times_out(
    answers: Sequence[OSError], reason: str, autojump_clock: MockClock
) -> None:
    Resolver(s1=answers, s2=[["10.0.0.2"]])
    begin = trio.current_time()
    with pytest.raises(UsageError, match=f"lookup s1: {reason}"):
        await settled(server(advertise=Hosts(rpc="s2", serf="s1")))
    assert trio.current_time() - begin == pytest.approx(LOOKUP_SECONDS_MAX)


async def test_advertised_name_resolving_to_loopback_logs_warning() -> None:
    Resolver(debian=[["127.0.1.1"]])
    lines = Lines()
    advertise = Hosts(serf="debian")
    await settle_addresses(server(bind_addr="0.0.0.0", advertise=advertise), lines.write)
    assert lines.warnings == [(LOOPBACK, {"name": "debian", "address": "127.0.1.1"})]
    lines.clear()
    await settle_addresses(server(bind_addr="127.0.0.9", advertise=advertise), lines.write)
    assert not lines.warnings


async def test_advertised_hostname_address_change_is_logged_once(
    autojump_clock: MockClock, nursery: trio.Nursery
) -> None:
    both, turned, new = ["10.0.0.1", "10.0.0.2"], ["10.0.0.2", "10.0.0.1"], ["10.0.0.3"]
    resolver = Resolver(s1=[both, turned, UNKNOWN, new, new])
    lines = Lines()
    config = server(advertise=Hosts(http="web", rpc="s1"))
    used = await settled(config)
    nursery.start_soon(watch_names, config, used, lines.write)
    await trio.sleep(2.5 * WATCH_SECONDS)
    assert len(resolver.asked) == 3
    assert not lines
    await trio.sleep(3 * WATCH_SECONDS)
    told = {"name": "s1", "address": "10.0.0.3", "advertised": "10.0.0.1"}
    assert lines.warnings == [(CHANGED, told)]


async def test_wildcard_bind_keeps_initial_advertised_address(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    found = iter(["10.0.0.1", "172.17.0.1"])
    monkeypatch.setattr(
        "swimnomad.live.agent.own_addresses.first_private_address", lambda: next(found)
    )
    config = await settled(server(bind_addr="0.0.0.0", advertise=Hosts(http="10.9.9.9")))
    assert str(config.advertised("http")) == "10.9.9.9:4646"
    assert str(config.raft_address) == "10.0.0.1:4647"
    assert config.advertised("serf").host == "10.0.0.1"
