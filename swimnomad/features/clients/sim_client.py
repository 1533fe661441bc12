"""Nomad's client nodes in the simulator. They do not gossip, but send heartbeats to the servers.

Each runs the state machine of a live client, over simulated TCP. There are no jobs, so its blocking
query for allocations is never sent. Clients are not part of the journal; the writes that they cause
are.
"""

import random
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from msgspec.structs import replace

from swimnomad.base.names import Address
from swimnomad.base.timers import CancelTimer, SetTimer, TimerFired
from swimnomad.features.servers.sim.process_loop import ProcessLoop
from swimnomad.features.servers.sim.rest import RaftPart
from swimnomad.features.servers.sim.server import SimServer
from swimnomad.features.servers.sim.sessions import Sessions
from swimnomad.features.servers.sim.transport import Failed, RequestPort, Visitor
from swimnomad.nomad.api.nodes import NodeUpdate
from swimnomad.nomad.api.status import StatusPeers
from swimnomad.nomad.client import node as client
from swimnomad.nomad.client.node import CallServers, NodeCall
from swimnomad.nomad.client.node_map import NodeFacts, NodeIdentity, make_node
from swimnomad.nomad.client.server_list import ServerList
from swimnomad.nomad.duties.garbage import NODE_THRESHOLD
from swimnomad.nomad.interfaces.failures import NO_LEADER
from swimnomad.nomad.interfaces.identifiers import uuid_of
from swimnomad.nomad.state.records import DOWN, READY
from swimnomad.nomad.timings import HOLD_TIME, PAUSE_MAX, HeartbeatSettings
from swimnomad.protocol.raft.inputs import Failure
from swimnomad.protocol.swim.effects import Effect
from swimnomad.sim.host import Host
from swimnomad.sim.rest import Calm, Part, Sign, Unrest
from swimnomad.sim.world import World


@dataclass(eq=False)
class _Call:
    """A request in progress, which may be sent to several servers in turn."""

    effect: CallServers
    held_until: float
    unreached: set[Address] = field(default_factory=set)


class SimClient:
    """The process of a client, which it boots. It picks servers as `nomad/client/rpc.py` does.

    A client has the same node ID after every restart. With `as_ready`, it registers with that
    status, and does not wait for its first heartbeat.

    Attributes:
        node: Its state machine.
        configured: The servers that it was started with.
        servers: The servers that it knows now.
        loop: Its clock and timers.
        port: Its RPC connections.
        on_log: Receives the level and the text of each log line.
        first_ttl: Given its node ID and the TTL of its first heartbeat, returns the TTL to use.
    """

    def __init__(
        self, world: World, host: Host, servers: Sequence[Address], *, as_ready: bool = False
    ) -> None:
        ids = random.Random(f"{world.seed}/{host.name}/id")
        identity = NodeIdentity(
            id=uuid_of(ids),
            secret_id=uuid_of(ids),
            name=host.name,
            datacenter="dc1",
            http=host.address,
        )
        self._id = identity.id
        self._rng = rng = random.Random(f"{world.seed}/{host.name}/{host.boots}")
        host.boot(self)
        record = make_node(identity, NodeFacts())
        self.node = client.ClientNode(
            replace(record, status=READY) if as_ready else record, host.region, rng
        )
        self.configured, self.servers = servers, ServerList(servers, rng)
        self.on_log: Callable[[str, str], None] | None = None
        self.first_ttl: Callable[[str, float], float] | None = None
        self.loop = ProcessLoop(host, world.schedule, self._close)
        self.port = RequestPort(host, self.loop, world.network, world.streams, self._answer_ping)
        # A real client always has a blocking query open, whose failure makes it change servers.
        self._sessions = Sessions(self.port, self.loop, rng, self.servers.note_failure)
        world.note_boot(host)
        self.feed(client.Started())

    def handle(self, incoming: object, now: float) -> list[Effect]:
        """Ignore an input for the gossip core, which a client does not have."""
        return []

    def _answer_ping(self, request: object, visitor: Visitor) -> None:
        """Answer a server's keepalive. For any other call, a real client has no open port."""
        refusal = Failed(Failure.UNREACHABLE, "connection refused")
        self.port.answer(visitor, () if isinstance(request, StatusPeers) else refusal)

    def _close(self) -> None:
        self.port.close()

    def feed(self, incoming: client.NodeInput) -> None:
        """Pass an input to the state machine, and execute its effects."""
        loop = self.loop
        for effect in self.node.handle(incoming, loop.now):
            match effect:
                case CallServers(kind) if kind is not NodeCall.POLL:
                    self._send(_Call(effect, loop.now + HOLD_TIME))
                case SetTimer(kind, at):
                    loop.set_timer(kind, at, partial(self.feed, TimerFired(kind)))
                case CancelTimer(kind):
                    loop.cancel_timer(kind)
                case client.UseServers(servers):
                    self.servers.replace(servers)
                case client.Log(level, message) if self.on_log:
                    self.on_log(level, message)
                case _:
                    pass

    def _send(self, call: _Call) -> None:
        left = [one for one in self.servers.in_order if one not in call.unreached]
        if not left:
            self.feed(client.CallFailed(call.effect.call, "no servers"))
        else:
            report = partial(self._on_reply, call, left[0])
            self._sessions.ask(left[0], call.effect.request, report)

    def _on_reply(self, call: _Call, server: Address, reply: object) -> None:
        kind, loop = call.effect.call, self.loop
        if isinstance(reply, NodeUpdate):
            is_beat = kind is NodeCall.BEAT
            if is_beat and self.first_ttl is not None:
                reply = replace(reply, heartbeat_ttl=self.first_ttl(self._id, reply.heartbeat_ttl))
                self.first_ttl = None
            self.feed(client.Beaten(reply) if is_beat else client.Registered(reply))
            return
        assert isinstance(reply, Failed)
        self.servers.note_failure(server)
        if reply.failure is Failure.UNREACHABLE:
            call.unreached.add(server)
            self._send(call)
        elif NO_LEADER in reply.reason and loop.now < call.held_until:
            again = partial(self._send, call)
            loop.set_timer(again, loop.now + self._rng.uniform(0.0, PAUSE_MAX), again)
        else:
            self.feed(client.CallFailed(kind, reply.reason))


class ClientsPart(Part):
    """Whether the clients on these hosts can still change their status."""

    def __init__(self, world: World, raft: RaftPart, hosts: Mapping[str, Host]) -> None:
        self._world, self._raft, self._hosts = world, raft, hosts

    def _settings(self) -> list[HeartbeatSettings]:
        return [server.settings.heartbeats for server in self._raft.running()]

    @property
    def reaction_time(self) -> float:
        return max((one.silence_max(len(self._hosts)) for one in self._settings()), default=0.0)

    def disturbance(self) -> str:
        for settings in self._settings():
            # A follower forwards the heartbeat, which takes a second round trip.
            ttl = settings.shortest_ttl(len(self._hosts))
            gap = max(ttl, client.BEAT_INTERVAL_MIN) + 4 * self._world.longest_delay
            if gap >= ttl + settings.grace:
                return "client heartbeats that can exceed their grace period"
        return ""

    def unrest(self, calm: Calm) -> Iterator[Unrest]:
        for servers in self._raft.regions(calm):
            for leader in (server for server in servers if server.is_ready):
                yield from self._unrest_under(leader, servers, calm.since)

    def _unrest_under(
        self, leader: SimServer, servers: Sequence[SimServer], since: float
    ) -> Iterator[Unrest]:
        records = {node.name: node for node in leader.state.nodes()}
        wrong = unconfirmed = 0
        for name, host in self._hosts.items():
            status, process = records[name].status if name in records else DOWN, host.core
            is_linked = any(self._are_linked(host, server) for server in servers)
            if not (isinstance(process, SimClient) and is_linked and not host.is_paused):
                wrong += status != DOWN
            elif status != READY:
                wrong += 1
            else:  # A fault may have delayed its next heartbeat beyond the deadline.
                age = process.node.since_heartbeat(process.loop.now)
                unconfirmed += age >= self._world.now - since
        settings = leader.settings.heartbeats
        patience = settings.settling_time(len(self._hosts)) + client.BEAT_RETRY_MAX
        if wrong:
            yield Unrest("the statuses of the clients to settle", patience, wrong, Sign.MISJUDGED)
        if unconfirmed:
            yield Unrest("a heartbeat of each client", patience, unconfirmed)
        if down := [node.status_updated_at for node in records.values() if node.status == DOWN]:
            due = min(down) + NODE_THRESHOLD - self._world.epoch
            yield Unrest("down clients to be removed", 0.0, len(down), Sign.HARMLESS, due)

    def _are_linked(self, host: Host, server: SimServer) -> bool:
        network, other = self._world.network, self._world.hosts[server.name]
        is_blocked = network.blocks_stream(host, other, other.address)
        return not (is_blocked or network.blocks_stream(other, host, host.address))
