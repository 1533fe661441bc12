"""The parts of an agent that a simulated process has only for its API: log, events and facade."""

from collections.abc import Callable
from functools import cached_property, partial
from typing import Protocol

from msgspec.structs import replace

from swimnomad.base.names import Address
from swimnomad.base.values import Value
from swimnomad.features.api.sim import facades
from swimnomad.features.api.sim.machine import RESOURCES
from swimnomad.features.api.sim.metering import Metering
from swimnomad.features.api.sim.rpc import ClientLink, ClientLinks, SimRemote
from swimnomad.features.api.sim.services import AgentFaults, SimServices
from swimnomad.features.api.sim.tasks import SimTasks, Task
from swimnomad.features.clients.on_sim import ClientBackend
from swimnomad.features.clients.sim_client import SimClient
from swimnomad.features.servers.sim.cluster import server_on
from swimnomad.features.servers.sim.process_loop import ProcessLoop
from swimnomad.features.servers.sim.sessions import Sessions
from swimnomad.features.servers.sim.waits import SimConsensus
from swimnomad.live.agent.state_watch import StateWatch
from swimnomad.live.logs.event_log import EventLog
from swimnomad.live.logs.log import AgentLog, level_of
from swimnomad.live.logs.packet_trace import PacketTrace
from swimnomad.live.logs.raft_log import RaftEventLog
from swimnomad.live.runtime.hub import EventHub
from swimnomad.nomad.agent import Agent
from swimnomad.nomad.api.nodes import Node
from swimnomad.nomad.client.node import OtherCallSucceeded
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import Hosts
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.gossip.gossip_view import CHANGES, LeaderHeard, SuspicionOver
from swimnomad.nomad.interfaces.identifiers import uuid_of
from swimnomad.nomad.jobs.scheduler import JobScheduler
from swimnomad.nomad.routing.replicated import Replicated
from swimnomad.products.nomad import NOMAD
from swimnomad.protocol.raft.effects import Event as RaftEvent
from swimnomad.protocol.raft.events import LeaderChanged
from swimnomad.protocol.serf.events import Status
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.effects import Core, Event
from swimnomad.protocol.swim.remarks import Remark, SuspicionEnded
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.sim.cores import nomad_core_of
from swimnomad.sim.host import Host


class Agents(Protocol):
    """What an agent needs from `SimApi`."""

    backend: SimBackend
    configure: Callable[[AgentConfig], AgentConfig]

    def __getitem__(self, name: str) -> SimAgent: ...

    def http_address(self, name: str) -> Address: ...


def _nomad_core(core: Core, region: str) -> NomadCore:
    if isinstance(core, SerfNode):  # A member of another product, which knows no servers.
        return NomadCore.around(core, region, allow_any_serf=True)
    return nomad_core_of(core)


class SimAgent:
    """The agent in the current process of a host. Each part is built when it is first used.

    Attributes:
        host: Its machine.
        core: Its gossip stack; None on a client.
        server: Its Raft server; None on a client, and on a node that only gossips.
        client: Its client node, or None.
        on_exit: Callbacks for the end of the process.
    """

    def __init__(self, agents: Agents, host: Host) -> None:
        assert host.core is not None
        self._agents, self.host, self.name = agents, host, host.name
        self._backend = backend = agents.backend
        self.client = host.core if isinstance(host.core, SimClient) else None
        self.core = None if self.client else _nomad_core(host.core, host.region)
        self.server = server_on(backend.cluster, host.name)
        self.log = AgentLog(wall_time=self._wall_time)
        self.on_exit: list[Callable[[], None]] = []
        self._is_metered = False
        self._scheduler: Task | None = None
        host.companions.append(self)
        if self.core:
            host.witness = PacketTrace(self.core.serf.swim, self.log, host.faults).step
        if self.server:
            self.server.on_event = self._on_raft
            self.server.on_log = partial(self._write_log, "nomad")
        elif self.client:
            self.client.on_log = partial(self._write_log, "client")

    @property
    def http(self) -> Address:
        """The address of its HTTP API."""
        return self._agents.http_address(self.name)

    @property
    def http_url(self) -> str:
        """The base URL of its HTTP API."""
        return f"http://{self.http}"

    @cached_property
    def config(self) -> AgentConfig:
        """The configuration that it shows."""
        backend, host = self._backend, self.host
        if self.client:
            config = facades.client_config(host, self.client.configured)
        else:
            cluster, spec = backend.spec, backend.cluster.specs[self.name]
            settings = backend.cores.settings_of(self.name)
            config = facades.server_config(cluster, host, settings, spec.expect)
        ports, hosts = replace(config.ports, http=self.http.port), Hosts(http=self.http.host)
        return self._agents.configure(replace(config, ports=ports, addresses=hosts))

    @cached_property
    def tasks(self) -> SimTasks:
        """Its event loop."""
        schedule, role = self._backend.world.schedule, self.server or self.client
        loop = role.loop if role else ProcessLoop(self.host, schedule, lambda: None)
        tasks = SimTasks(loop, schedule, self.log)
        self.on_exit.insert(0, tasks.cancel_all)
        return tasks

    @cached_property
    def facade(self) -> Agent:
        """The interface that the HTTP API calls."""
        config, services, client = self.config, self._services, self.client
        if config.gossip.allow_faults:
            services.faults = AgentFaults(self._backend.world, self.host, services.rng)
        if not (client or self.server):
            gossip = facades.GossipFacade(config, self.core, services)
            gossip.regions = self._regions
            return gossip
        services.remote = self._remote
        if self.server:
            server = facades.SimFacade(config, self.core, services, self.raft)
            server.transfers = self.server.settings.transfers
            server.guards_quorum = not self.server.settings.is_upstream
            return server
        assert client is not None
        facade = facades.SimFacade(config, None, services, None, client.node, client.servers)
        facade.on_answer = partial(client.feed, OtherCallSucceeded())
        return facade

    @cached_property
    def raft(self) -> Replicated | None:
        """A server's Raft instance and replicated state."""
        if (server := self.server) is None:
            return None
        return Replicated(
            state=server.state,
            consensus=SimConsensus(server.core, server.settings.protocol),
            watch=StateWatch(server.state),
            heartbeats=server.heartbeats,
            new_id=partial(uuid_of, self._services.rng),
            links=ClientLinks(self._link_to),
            health=server.duties.node.health,
            acl_enabled=self.config.acl.enabled,
            warn=partial(self._write_log, "nomad", "warn"),
            complete_node=self._complete_node,
        )

    def _regions(self) -> list[str]:
        """Return the regions of the live members, also if their tags do not name any."""
        assert self.core is not None
        if isinstance(self.host.core, NomadCore):
            return self.core.servers.regions
        members, specs = self.core.serf.members, self._backend.cluster.specs.values()
        listed = ((spec.region, members.get(spec.member_name)) for spec in specs)
        return sorted({region for region, one in listed if one and one.status is Status.ALIVE})

    def start_scheduler(self) -> None:
        """Start the task with which a server completes drains, unless it is running."""
        if self.raft and self._scheduler is None:
            self._scheduler = self.tasks.start(JobScheduler(self.raft, self._services).run())

    @cached_property
    def _services(self) -> SimServices:
        return SimServices(self._backend, self.host, self.tasks, self._hub)

    @cached_property
    def _remote(self) -> SimRemote:
        role = self.server or self.client
        assert role is not None
        sessions = Sessions(role.port, role.loop, self._services.rng)
        return SimRemote(self._backend.world, sessions, self._agents.__getitem__)

    def _link_to(self, node_id: str) -> ClientLink | None:
        """Return a link to a running client that sends its heartbeats to this server."""
        assert self.server is not None
        if (node := self.server.state.node(node_id)) is None:
            return None
        host = self._backend.hosts.get(node.name)
        if host is None or not isinstance(client := host.core, SimClient):
            return None
        if client.servers.in_order[:1] != (self.server.address,):
            return None
        established = self._backend.world.epoch + host.booted_at
        return ClientLink(self._remote, client.port.address, established)

    def _complete_node(self, node: Node) -> Node:
        # The record may be a real client's, or from a restored snapshot.
        backend = self._backend
        if not (isinstance(backend, ClientBackend) and backend.has_simulated(node)):
            return node
        registered_at = backend.client_nodes.registered_at.get(node.name, self._wall_time())
        return facades.completed(node, self._agents.http_address(node.name), registered_at)

    # --- log and events ---------------------------------------------------------------------------

    def on_gossip(self, event: Event) -> None:
        """Log, count and publish an event of the gossip core."""
        self._gossip_log.note(event)
        self._hub.publish(event)

    def on_remark(self, remark: Remark) -> None:
        """Log a diagnostic of the gossip core."""
        self._gossip_log.note(remark)
        if isinstance(remark, SuspicionEnded):
            self._hub.publish(SuspicionOver(remark))

    def _on_raft(self, event: Value) -> None:
        if isinstance(event, RaftEvent):
            self._raft_log.note(event)
        if self._is_metered:
            self.facade.meter.note(event)
        if isinstance(event, LeaderChanged):
            self._hub.publish(LeaderHeard(event.leader, event.term))

    def _write_log(self, module: str, level: str, text: str) -> None:
        self.log.write(level_of(level), module, text)

    def _wall_time(self) -> float:
        return self._backend.world.epoch + self.host.clock_time

    @cached_property
    def _hub(self) -> EventHub:
        hub = EventHub(self._wall_time)
        hub.keep(*CHANGES)
        return hub

    @cached_property
    def _gossip_log(self) -> EventLog:
        assert self.core is not None
        return EventLog(self.core.serf.name, self.log.write, self._wall_time)

    @cached_property
    def _raft_log(self) -> RaftEventLog:
        return RaftEventLog(self.log.write, self._wall_time)

    # --- metrics ----------------------------------------------------------------------------------

    def count_events(self) -> None:
        """Count the events of gossip and Raft from now on, which costs nothing while idle."""
        if not self._is_metered:
            self._is_metered = True
            self._hub.listen(self.facade.meter.note)
            self._metering.read()

    def update_metrics(self, *, needs_interval: bool) -> None:
        """Prepare for a request for the totals, or for the latest interval."""
        self._metering.read()
        if self.core:  # A client has only gauges.
            self.count_events()
            self._metering.keep_sampling()
            if self.server or needs_interval:
                self._metering.keep_polling()

    @cached_property
    def _metering(self) -> Metering:
        meter = self.facade.meter
        if self._backend.spec.definition is NOMAD:
            meter.imitate_nomad()
        if self.client:
            meter.resources = RESOURCES
        metering = Metering(meter, self._backend.world.schedule)
        if self.server:
            self.server.on_call = metering.on_call
        self.on_exit.append(metering.stop)
        return metering

    # --- `Companion` implementation ---------------------------------------------------------------

    def resume(self) -> None:
        """Do nothing: the tasks follow their `ProcessLoop`."""

    def reschedule_timers(self) -> None:
        """Do nothing, as `resume`."""

    def end(self) -> None:
        while self.on_exit:
            self.on_exit.pop(0)()
