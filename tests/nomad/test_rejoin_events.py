"""Which earlier user events an agent receives when it joins."""

from swimnomad.protocol.serf.events import UserEventReceived
from tests.agent_world import AgentWorld
from tests.live.http.http_support import server


async def test_only_the_first_join_skips_earlier_events():
    world, received = AgentWorld(), []
    sender, joiner = world.start(server(1)), world.start(server(2))

    def note(now, node, event):
        if isinstance(event, UserEventReceived) and node == joiner.services.host.name:
            received.append(event.name)

    world.world.observers.append(note)
    await sender.agent.send_event("before the first join", b"")
    await world.join(sender, joiner)
    world.world.partition([sender.services.host.name], [joiner.services.host.name])
    world.world.run_for(20)
    await joiner.agent.force_leave("s1.global", prune=True)
    await sender.agent.force_leave("s2.global", prune=True)
    assert list(joiner.core.serf.members) == ["s2.global"]
    await sender.agent.send_event("during the partition", b"")
    world.world.run_for(60)
    world.world.heal()
    await world.join(sender, joiner)
    assert received == ["during the partition"]
