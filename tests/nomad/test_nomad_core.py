"""A server's full protocol stack: gossip and the server tables built on it."""

import msgspec

from swimnomad.base.names import Address
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import GossipConfig, ServerConfig
from swimnomad.nomad.gossip.peers import NonServerSeen, ServerAdded, ServerRemoved
from swimnomad.protocol.serf.events import MemberFailed, MemberJoined
from swimnomad.protocol.serf.inputs import SetTags
from swimnomad.protocol.swim.effects import Event
from tests.agent_world import AgentWorld


def config(number: int, region: str = "global", *, any_serf: bool = False) -> AgentConfig:
    return AgentConfig(
        name=f"s{number}",
        region=region,
        bind_addr=f"127.0.61.{number}",
        server=ServerConfig(enabled=True),
        gossip=GossipConfig(profile="local", allow_any_serf=any_serf),
    )


def told(world: AgentWorld, node: str) -> list[Event]:
    """Start collecting one node's events."""
    events: list[Event] = []
    world.world.observers.append(
        lambda now, name, event: events.append(event) if name.startswith(node) else None
    )
    return events


async def test_server_tables_include_self_at_startup() -> None:
    world = AgentWorld()
    core = world.start(config(1)).core
    assert core is not None
    assert core.servers.regions == ["global"]
    assert list(core.servers.local_peers) == [Address("127.0.61.1", 4647)]


async def test_table_changes_are_emitted_after_member_events() -> None:
    """region-1, region-2"""
    world = AgentWorld()
    events = told(world, "s1")
    first, second = await world.cluster(config(1), config(2, "eu"))
    world.kill(second)
    world.world.run_for(60.0)
    names = [
        (
            type(event),
            event.member.name
            if isinstance(event, MemberJoined | MemberFailed)
            else event.server.name,
        )
        for event in events
        if isinstance(event, MemberJoined | MemberFailed | ServerAdded | ServerRemoved)
    ]
    assert names == [
        (MemberJoined, "s1.global"),
        (ServerAdded, "s1.global"),
        (MemberJoined, "s2.eu"),
        (ServerAdded, "s2.eu"),
        (MemberFailed, "s2.eu"),
        (ServerRemoved, "s2.eu"),
    ]
    assert first.core is not None
    assert first.core.servers.regions == ["global"]


async def test_open_pool_accepts_non_server_without_listing_it() -> None:
    world = AgentWorld()
    events = told(world, "s1")
    first, second = world.start(config(1, any_serf=True)), world.start(config(2, any_serf=True))
    await second.services.execute(lambda op: SetTags(op, (("role", "web"),)))
    assert (await first.agent.join(["127.0.61.2"])).joined == 1
    world.world.run_for(2.0)
    assert NonServerSeen("s2.global") in events
    assert first.core is not None
    assert "s2.global" in first.core.serf.members
    assert list(first.core.servers.peers["global"]) == ["s1.global"]


async def test_rejoining_server_is_restored_to_tables() -> None:
    """region-20, region-22"""
    world = AgentWorld()
    first, second = await world.cluster(config(1), config(2))
    world.kill(second)
    world.world.run_for(60.0)
    elsewhere = msgspec.structs.replace(config(2), bind_addr="127.0.61.9")
    third = world.start(elsewhere)
    assert (await third.agent.join(["127.0.61.1"])).joined == 1
    world.world.run_for(5.0)
    assert first.core is not None
    assert first.core.serf.members["s2.global"].status.text == "alive"
    assert Address("127.0.61.9", 4647) in first.core.servers.local_peers
    assert Address("127.0.61.2", 4647) not in first.core.servers.local_peers
