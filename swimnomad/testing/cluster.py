"""Real agents in one trio loop, up within a fraction of a second."""

from __future__ import annotations

import os
import random
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec
import trio

from swimnomad.base.faults import LinkFault
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.live.cluster.agent_addresses import plan_places
from swimnomad.live.logs.log import AgentLog, Level
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import AclConfig, ClientConfig, GossipConfig, Ports, ServerConfig
from swimnomad.nomad.state.records import READY
from swimnomad.nomad.state.store import StateStore
from swimnomad.protocol.serf.events import Status
from swimnomad.testing.tokens import check_policies, load_policies

NODES_MAX = 250
_PARTITION = "partition"
READY_TIME = 30.0
"""Seconds that agents may take to see each other; far more than they need on a busy machine."""
_HURRY_INTERVAL = 0.05
_QUICK_HEARTBEATS = {
    "server.min_heartbeat_ttl": 1.0,
    "server.heartbeat_grace": 3.0,
    "server.failover_heartbeat_ttl": 15.0,
}
"""A client node that was stopped is down after at most 5 s, not 30."""


class InProcessCluster:
    """Agents by node name, which is s1, s2 and so on for servers, and c1, c2 for client nodes.

    `cluster["s1"]` is a running agent: `http_url`, `facade`, `core`, `endpoint`.
    """

    def __init__(self, configs: Sequence[AgentConfig], nursery: trio.Nursery) -> None:
        self._configs = {config.node_name: config for config in configs}
        self._agents: dict[str, LiveAgent] = {}
        self._ended: dict[str, trio.Event] = {}
        self._nursery = nursery
        self._secrets: dict[str | None, str] = {}
        self._changed = trio.Event()

    def __getitem__(self, name: str) -> LiveAgent:
        """A running agent.

        Raises:
            UsageError: If no agent of that name is running.
        """
        try:
            return self._agents[name]
        except KeyError:
            running = ", ".join(self._agents) or "none"
            raise UsageError(f"no agent called {name!r} is running: there are {running}") from None

    @property
    def names(self) -> list[str]:
        """Running agents in the order of their start."""
        return list(self._agents)

    def statuses(self, name: str) -> dict[str, str]:
        """How one agent sees each member it remembers: alive, leaving, left, failed; by name."""
        core = self[name].core
        if core is None:
            raise UsageError(f"{name} is a client node: only servers gossip")
        members = core.serf.members.values()
        return {one.name.rpartition(".")[0]: one.status.text for one in members}

    @property
    def leader(self) -> str | None:
        """The server that all running ones follow, by name; None if there is none."""
        rafts = {name: agent.raft for name, agent in self._agents.items()}
        leaders = {raft.consensus.leader for raft in rafts.values() if raft is not None}
        if len(leaders) != 1 or None in leaders:
            return None
        leading = (name for name, raft in rafts.items() if raft and raft.consensus.leads)
        return next(leading, None)

    def token(self, policy: str | None = None) -> str:
        """The secret of the token for one of the policies in `acl`, or of the management token.

        Raises:
            UsageError: If there is no such token.
        """
        if policy not in self._secrets:
            missing = f"no policy called {policy!r}" if self._secrets else "no ACLs"
            raise UsageError(f"this cluster has {missing}: see the argument `acl`")
        return self._secrets[policy]

    async def _load_acl(self, policies: Mapping[str, str]) -> None:
        self._secrets = await load_policies(self[self._servers[0]].facade, policies)
        secrets = self._secrets.values()
        await self._wait_for_state(lambda state: all(map(state.token_of_secret, secrets)))

    async def _start_clients(self) -> None:
        for name, config in self._configs.items():
            if not config.server.enabled:
                await self.start(name)

    async def _wait_ready(self, name: str) -> None:
        """Hurry a client node's first heartbeat, which would take up to 10 s, until it is ready."""

        def is_ready(state: StateStore) -> bool:
            return any((one.name, one.status) == (name, READY) for one in state.nodes())

        async def hurry() -> None:
            while True:
                await trio.sleep(_HURRY_INTERVAL)
                self[name].facade.on_answer()

        async with plain_nursery() as nursery:
            nursery.start_soon(hurry)
            await self._wait_for_state(is_ready)
            nursery.cancel_scope.cancel()

    async def _wait_for_state(self, condition: Callable[[StateStore], bool]) -> None:
        """Until it holds at every server."""
        agents = self._agents.values()
        await self.wait_until(lambda: all(condition(one.raft.state) for one in agents if one.raft))

    @property
    def _servers(self) -> list[str]:
        return [name for name, agent in self._agents.items() if agent.config.server.enabled]

    async def start(self, name: str) -> LiveAgent:
        """Start an agent, again if it ran before, and let it join all that run.

        Raises:
            UsageError: If there is no such node, or it is running.
            OperationError: If it could not join, or a client node did not become ready.
        """
        agent = await self._start(name, self._gossip_addresses())
        if not agent.config.server.enabled:
            await self._wait_ready(name)
        return agent

    async def start_all(self) -> None:
        """Start every server; at the end each sees all the others.

        Raises:
            OperationError: If they did not find each other within `READY_TIME`.
        """
        for name, config in self._configs.items():
            if config.server.enabled:
                await self._start(name, self._gossip_addresses()[:1])
        await self._gather()

    async def _gather(self) -> None:
        """Let agents join the first one until all see all.

        It learns of everybody that way, and tells. Otherwise some would wait for a push/pull: news
        that is passed on a few times only can pass somebody by.
        """
        with trio.move_on_after(READY_TIME):
            while not self._is_converged():
                first = self._gossip_addresses()[:1]
                for name in self._servers[1:]:
                    await self[name].facade.join(first)
            return
        raise OperationError("the agents did not find each other", may_have_happened=True)

    def _gossip_addresses(self) -> list[str]:
        return [str(agent.endpoint.address) for agent in self._agents.values() if agent.endpoint]

    async def _start(self, name: str, join: Sequence[str]) -> LiveAgent:
        if name not in self._configs:
            raise UsageError(f"no node is called {name!r}: there are {', '.join(self._configs)}")
        if name in self._agents:
            raise UsageError(f"agent {name} is running")
        config = self._configs[name]
        if config.server.enabled:
            server = msgspec.structs.replace(config.server, start_join=tuple(join))
            config = msgspec.structs.replace(config, server=server)
        else:
            servers = tuple(str(self[one].config.advertised("rpc")) for one in self._servers)
            client = msgspec.structs.replace(config.client, servers=servers)
            config = msgspec.structs.replace(config, client=client)
        agent: LiveAgent = await self._nursery.start(self._run, name, config)
        # Started again it comes back where it was: that is what a restart is.
        self._configs[name] = agent.config
        return agent

    async def stop(self, name: str) -> None:
        """End an agent without a word to the others, as a crash does."""
        agent = self[name]
        agent.stop.request(leave=False, status=1)
        await self._ended[name].wait()

    async def leave(self, name: str) -> None:
        """Let an agent leave the pool, then end it.

        Raises:
            OperationError: If the leave did not come to its end.
        """
        ended = self._ended[name]
        await self[name].facade.leave()
        await ended.wait()

    def partition(self, *names: str) -> None:
        """Cut these agents off from all others, until `heal` or the next partition.

        An agent that starts later is cut off by those that were running.

        Raises:
            UsageError: If no agent of that name is running, or agents share an address here, by
                which faults tell them apart.
        """
        inside = {self[name].config.bind_addr for name in names}
        outside = {self[name].config.bind_addr for name in self._agents if name not in names}
        if inside & outside:
            raise UsageError("agents that share an address cannot be cut off from each other")
        for agent in map(self.__getitem__, self._servers):
            others = outside if agent.config.bind_addr in inside else inside
            fault = LinkFault(hosts=tuple(sorted(others)), blocked=True)
            if others:  # a fault without hosts concerns all
                agent.facade.faults.set_fault(_PARTITION, fault)

    async def heal(self) -> None:
        """End the partition and let agents join each other until all see all.

        By themselves they would try again every half a minute. To see that, call
        `facade.faults.clear_faults()` of each.

        Raises:
            OperationError: If they did not find each other within `READY_TIME`.
        """
        for agent in map(self.__getitem__, self._servers):
            agent.facade.faults.clear_faults(_PARTITION)
        await self._gather()

    async def wait_until(self, condition: Callable[[], bool], timeout: float = READY_TIME) -> None:
        """Return once a condition holds; it is looked at after every event of every agent.

        Raises:
            OperationError: If it does not hold after `timeout` seconds.
        """
        with trio.move_on_after(timeout):
            while not condition():
                await self.wait_changed()
            return
        raise OperationError(
            f"the condition did not come true within {timeout:g} s", may_have_happened=False
        )

    async def wait_changed(self) -> None:
        """Return after the next event of any agent."""
        await self._changed.wait()

    async def wait_converged(self, timeout: float = READY_TIME) -> None:
        """Return once every running agent sees exactly the running ones alive; see `wait_until`."""
        await self.wait_until(self._is_converged, timeout)

    def _is_converged(self) -> bool:
        wanted = set(self._servers)
        for name in self._servers:
            statuses = self.statuses(name)
            if {one for one in statuses if statuses[one] == Status.ALIVE.text} != wanted:
                return False
        return True

    async def _run(
        self, name: str, config: AgentConfig, *, task_status: trio.TaskStatus[LiveAgent]
    ) -> None:
        self._ended[name] = ended = trio.Event()
        try:
            async with open_agent(config, AgentLog(Level.ERROR)) as agent:
                if agent.endpoint is not None:
                    agent.endpoint.hub.listen(self._note)
                if agent.raft is not None:
                    agent.raft.consensus.hub.listen(self._note)
                    agent.raft.state.subscribe(self._note)
                self._agents[name] = agent
                task_status.started(agent)
                await agent.stop.wait()
        finally:
            self._agents.pop(name, None)
            ended.set()

    def _note(self, _: object) -> None:
        self._changed.set()
        self._changed = trio.Event()


@asynccontextmanager
async def local_cluster(
    count: int = 3,
    *,
    profile: str = "local",
    scale: float = 1.0,
    elects: bool = True,
    config: Callable[[AgentConfig], AgentConfig] | None = None,
    clients: int = 0,
    fake_jobs: bool = False,
    acl: Mapping[str, str] | None = None,
    raft_protocol: int = 2,
) -> AsyncIterator[InProcessCluster]:
    """A cluster for the length of the block; at its start every agent sees all the others.

    Args:
        count: How many servers, 1 to 250.
        profile: Gossip timings.
        scale: Multiplies every duration of the profile; 0.2 makes failures show up within 1 s.
        elects: Whether the servers have a leader, which takes them a good second to elect.
        config: Changes the configuration of each agent before it is used.
        clients: How many client nodes; they are ready at the start.
        fake_jobs: Whether servers accept jobs and imitate them on the client nodes.
        acl: Turns ACLs on, with these policies, name to rules. Each gets a token, see `token`.
        raft_protocol: Raft protocol version, 2 or 3. The autopilot health endpoint needs 3.

    Raises:
        UsageError: If the settings are impossible.
        OperationError: If the agents did not find each other.
    """
    if not 1 <= count <= NODES_MAX:
        raise UsageError(f"a cluster in one process has 1 to {NODES_MAX} agents, not {count}")
    if not 0 <= clients <= NODES_MAX - count:
        raise UsageError(f"there is room for 0 to {NODES_MAX - count} client nodes, not {clients}")
    if not elects and (clients or fake_jobs or acl is not None):
        raise UsageError("client nodes, fake jobs and ACLs need a leader: leave `elects` on")
    if raft_protocol not in (2, 3):
        raise UsageError(f"raft_protocol must be 2 or 3, got {raft_protocol!r}")
    check_policies(acl or {})
    places = plan_places(_free_base(), count + clients, Ports(0, 0, 0))
    with TemporaryDirectory(prefix="swimnomad-") as folder:
        configs = [
            AgentConfig(
                name=f"s{number}",
                bind_addr=place.host,
                ports=place.ports,
                # Without it a server that starts again would have forgotten how it voted.
                data_dir=str(Path(folder, f"s{number}")) if elects else "",
                server=ServerConfig(
                    enabled=True,
                    bootstrap_expect=count if elects else 0,
                    fake_jobs=fake_jobs,
                    raft_protocol=raft_protocol,
                ),
                acl=AclConfig(enabled=acl is not None),
                gossip=GossipConfig(profile=profile, scale=scale, allow_faults=True),
                # Else the leader would force out within seconds the nodes that a test has killed.
                foreign={
                    "autopilot.cleanup_dead_servers": False,
                    **(_QUICK_HEARTBEATS if clients else {}),
                },
            )
            for number, place in enumerate(places[:count], start=1)
        ]
        configs += [
            AgentConfig(
                name=f"c{number}",
                bind_addr=place.host,
                ports=place.ports,
                data_dir=str(Path(folder, f"c{number}")),
                client=ClientConfig(enabled=True),
                acl=AclConfig(enabled=acl is not None),
            )
            for number, place in enumerate(places[count:], start=1)
        ]
        async with plain_nursery() as nursery:
            cluster = InProcessCluster([config(one) if config else one for one in configs], nursery)
            await cluster.start_all()
            if elects:
                await cluster.wait_until(lambda: cluster.leader is not None)
            if acl is not None:
                await cluster._load_acl(acl)
            await cluster._start_clients()
            try:
                yield cluster
            finally:
                for name in cluster.names:
                    cluster[name].stop.request(leave=False, status=0)


def _free_base() -> str:
    """A loopback address with room for neighbours.

    Ports are chosen by the system, so that sharing an address does no harm; different ones keep
    fault rules, which name hosts, to their own cluster.
    """
    if os.uname().sysname != "Linux":
        return "127.0.0.1"
    rng = random.Random()
    return f"127.{rng.randrange(64, 100)}.{rng.randrange(256)}.1"
