"""docs/reference/metrics.md lists exactly the metrics that agents emit."""

import random

import msgspec
import pytest
import trio

from swimnomad.base.faults import LinkFault
from swimnomad.base.names import Address, ip_of_host
from swimnomad.live.agent.host import read_process
from swimnomad.live.gossip.counters import EndpointCounters
from swimnomad.nomad.api.acl import ACLListPolicies
from swimnomad.nomad.api.nodes import NodeList
from swimnomad.nomad.client.node import ClientNode
from swimnomad.nomad.client.node_map import NodeFacts, NodeIdentity, make_node
from swimnomad.nomad.interfaces.failures import RequestFailed
from swimnomad.nomad.interfaces.raft_api import WriteCommitted
from swimnomad.nomad.telemetry.metrics import Readings
from swimnomad.protocol.raft.events import BecameLeader, ElectionStarted, LostLeadership
from swimnomad.protocol.serf.inputs import SendQuery, SendUserEvent, SetTags
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.inputs import DatagramReceived, Leave
from swimnomad.protocol.swim.timers import GossipTick
from swimnomad.protocol.wire.codec import encode
from swimnomad.protocol.wire.messages import Alive, Dead, PacketMessage, Suspect
from tests.agent_world import AgentWorld, SimAgent
from tests.live.http.http_support import client, server
from tests.metrics_page import given_rows, page_rows, untold
from tests.nomad.consensus_fakes import LoneRaft, replicated
from tests.nomad.state.state_support import uuid

RARE = {
    "nomad.memberlist.queue.dropped",
    "nomad.nomad.autopilot.healthy",
    "nomad.nomad.autopilot.failure_tolerance",
    "nomad.serf.coordinate.rejected",
    "nomad.serf.coordinate.zero-rtt",
    "nomad.serf.query_responses",
    "nomad.serf.query_duplicate_acks",
    "nomad.serf.query_duplicate_responses",
}
"""Metrics that these agents never emit; the tests of gossip and of served nodes cover them."""
PEER = Address("127.0.61.99", 4648)
VERSIONS = bytes((1, 5, 2, 2, 5, 4))


def busy_process() -> Readings:
    """Return this process's readings, with all driver counters non-zero."""
    names = EndpointCounters().as_dict()
    return read_process(EndpointCounters(**dict.fromkeys(names, 1)))


class Pool:
    """Five servers and a client; the first server receives malformed input."""

    def __init__(self) -> None:
        self.world = AgentWorld()
        raft = LoneRaft.at(Address("127.0.61.1", 4647))
        raft.status = msgspec.structs.replace(raft.status, voter_contacts=(0.02,))
        gossip = msgspec.structs.replace(server(1).gossip, coordinates=True)
        configs = [msgspec.structs.replace(server(number), gossip=gossip) for number in range(1, 6)]
        self.first = self.world.start(configs[0], None, replicated(raft))
        assert self.first.core is not None
        self.first.core.serf.swim.count_kinds()  # as live agents do
        self.servers = [self.first, *map(self.world.start, configs[1:])]
        self.raft = raft
        identity = NodeIdentity(
            id=uuid(1), secret_id=uuid(2), name="c1", datacenter="dc1", http=Address("::1", 4646)
        )
        node = ClientNode(make_node(identity, NodeFacts()), "global", random.Random(1))
        config = msgspec.structs.replace(client("127.0.61.1"), dev_mode=True)
        self.client = self.world.start(config, node=node)
        self.world.world.observers.append(self._note)
        for agent in self.agents:
            agent.services.readings = busy_process  # type: ignore[method-assign]

    @property
    def agents(self) -> list[SimAgent]:
        return [*self.servers, self.client]

    def _note(self, now: float, node: str, event: Event) -> None:
        for agent in self.servers:
            if agent.services.host is not None and agent.services.host.name == node:
                agent.agent.meter.note(event)

    def tell(self, *messages: PacketMessage | bytes) -> None:
        """Send UDP packets to the first server."""
        host = self.first.services.host
        assert host is not None
        for message in messages:
            data = message if isinstance(message, bytes) else encode(message)
            host.give(DatagramReceived(data, PEER))

    async def gossip(self) -> None:
        """Exercise events, queries, tags, membership changes, false claims and a partition."""
        world, first = self.world, self.first
        assert first.core is not None
        assert first.services.host is not None
        await world.join(*self.servers)
        execute = first.services.execute
        await execute(lambda number: SendUserEvent(number, "deploy", b""))
        await execute(lambda number: SendQuery(number, "uptime", wants_acks=True))
        tags = {**first.core.serf.local_member.tags, "more": "yes"}
        await execute(lambda number: SetTags(number, tuple(tags.items())))
        own, elsewhere = ip_of_host("127.0.61.1"), ip_of_host("127.0.61.77")
        meta = first.core.serf.swim.own.meta
        self.tell(
            b"garbage",
            Alive("s1.global", 50, own, 4648, meta, VERSIONS),
            Suspect("s1.global", 60, "s2.global"),
            Dead("s1.global", 70, "s2.global"),
            Alive("s2.global", 50, elsewhere, 4648, meta, VERSIONS),
        )
        await self.servers[3].services.execute(Leave)
        last = self.servers[4]
        world.kill(last)
        world.world.run_for(12.0)
        self.tell(Alive("s5.global", 1, ip_of_host("127.0.61.5"), 4648, meta, VERSIONS))
        await world.join(first, world.start(last.agent.config))
        for transport in ("udp", "both"):
            fault = LinkFault(transport=transport, blocked=True)  # type: ignore[arg-type]
            first.services.host.faults.set_fault("cut", fault)
            world.world.run_for(30.0)

    async def serve(self) -> None:
        """Exercise requests, elections, writes and driver metrics."""
        agent, meter = self.first.agent, self.first.agent.meter
        meter.read()
        self.raft.status = msgspec.structs.replace(self.raft.status, commit_index=7)
        await agent.ask(NodeList(region="global", stale=True))
        with pytest.raises(RequestFailed, match="ACL support disabled"):
            await agent.ask(ACLListPolicies(region="global", stale=True))
        raft = (ElectionStarted(2, False), BecameLeader(2), LostLeadership(2, "it is late"))
        for event in (WriteCommitted(0.01), *raft):
            meter.note(event)
        meter.note_rpc()
        meter.note_timer(GossipTick(), 0.001)
        meter.note_snapshot("appendLine", 0.001)
        meter.note_snapshot("compact", 0.001)

    async def measure(self) -> None:
        """Make every agent collect its metrics once."""
        for agent in self.agents:
            with trio.CancelScope() as reading:
                # Ignore the short sleeps between CPU samples; stop at the first long one.
                agent.services.on_sleep = lambda pause: pause < 1 or reading.cancel()  # type: ignore[assignment,func-returns-value]
                await agent.agent.meter.keep_reading()


async def test_metrics_page_lists_exactly_the_emitted_metrics() -> None:
    pool = Pool()
    await pool.gossip()
    await pool.serve()
    await pool.measure()
    found = [agent.agent.meter.metrics.since_start() for agent in pool.agents]
    assert untold(found) == []
    given = given_rows(found)
    missing = {row.name for row in page_rows() if not any(row.tells_of(one) for one in given)}
    assert missing == RARE
