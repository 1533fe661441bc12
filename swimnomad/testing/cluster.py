"""`local_cluster`: bare agents in a trio test's own event loop, which the test can look inside.

It cannot be a `Cluster`, whose methods block, and whose `pause` would stop the test's own loop.
"""

from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Unpack

import msgspec
import trio

from swimnomad.base.faults import LinkFault
from swimnomad.base.node_names import NodeResolver, RaftRoles, running_names
from swimnomad.base.prose import abbreviated
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.live.cluster.agent_addresses import SHARED_ADDRESS
from swimnomad.live.logs.log import AgentLog, Level
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.state.records import READY
from swimnomad.nomad.state.store import StateStore
from swimnomad.protocol.serf.events import Status
from swimnomad.testing.options import Keywords, Options, Secrets, load_policies, secret_of

READY_TIME = 30.0
"""Seconds to wait for agents to converge; generous, to allow for a busy machine."""
_HURRY_INTERVAL = 0.05
_PARTITION = "partition"


class InProcessCluster:
    """A cluster of in-process agents: servers s1, s2, … and client nodes c1, c2, ….

    `cluster["s1"]` returns a running agent, with `http_url`, `facade`, `core` and `endpoint`.
    """

    def __init__(self, configs: Sequence[AgentConfig], nursery: trio.Nursery) -> None:
        servers = [config.node_name for config in configs if config.server.enabled]
        clients = [config.node_name for config in configs if not config.server.enabled]
        self._resolver = NodeResolver(running_names(servers, clients, ()), self._roles)
        self._agents: dict[str, LiveAgent] = {}
        self._secrets: Secrets = {}
        self._is_partitioned = False
        self._configs = {config.node_name: config for config in configs}
        self._ended: dict[str, trio.Event] = {}
        self._nursery = nursery
        self._changed = trio.Event()

    def __getitem__(self, name: str) -> LiveAgent:
        """Return the running agent with this name, which may also be `node-3` or `leader`.

        Raises:
            UsageError: If no agent of that name is running.
        """
        try:
            return self._agents[self._resolver.node(name)]
        except KeyError:
            running = abbreviated(self.names) if self._agents else "none"
            raise UsageError(f"agent {name!r} is not running (running: {running})") from None

    @property
    def names(self) -> list[str]:
        """The names of the running agents, in start order."""
        return list(self._agents)

    def statuses(self, name: str) -> dict[str, str]:
        """Map each member that an agent knows to its status: alive, leaving, left or failed."""
        core = self[name].core
        if core is None:
            raise UsageError(f"{name} is a client node: only servers gossip")
        members = core.serf.members.values()
        return {one.name.rpartition(".")[0]: one.status.text for one in members}

    @property
    def leader(self) -> str:
        """The name of the leader that all running servers agree on. Empty if there is none."""
        rafts = {name: agent.raft for name, agent in self._agents.items()}
        leaders = {raft.consensus.leader for raft in rafts.values() if raft is not None}
        if len(leaders) != 1 or None in leaders:
            return ""
        leading = (name for name, raft in rafts.items() if raft and raft.consensus.leads)
        return next(leading, "")

    def token(self, policy: str | None = None) -> str:
        """Return the token secret for a policy in `acl`, or the management token by default.

        Raises:
            UsageError: If there is no such token.
        """
        return secret_of(self._secrets, policy)

    async def kill(self, name: str) -> None:
        """Stop an agent without notifying the others, as in a crash."""
        name = self._resolver.node(name)
        agent = self[name]
        agent.stop.request(leave=False, status=1)
        await self._ended[name].wait()

    async def restart(self, name: str) -> LiveAgent:
        """Start an agent again, with the same address and data. A running one is killed first.

        Raises:
            OperationError: If it could not join, or a client node did not become ready.
        """
        if (name := self._resolver.node(name)) in self._agents:
            await self.kill(name)
        return await self._start_and_join(name)

    async def leave(self, name: str) -> None:
        """Make an agent leave the cluster gracefully, then stop it.

        Raises:
            OperationError: If the leave did not complete.
        """
        name = self._resolver.node(name)
        ended = self._ended[name]
        await self[name].facade.leave()
        await ended.wait()

    def partition(self, side: str | Sequence[str], against: str = "*") -> None:
        """Partition an agent, or a list of agents, from all others until `heal`.

        This is `Cluster.partition`, but only for one partition at a time, and only against all
        other agents. An agent that restarts is blocked only by the rules of the others.

        Raises:
            UsageError: If the partition is of another kind, an agent is not running, or agents on
                opposite sides share an IP address (fault rules match by address).
        """
        if against != "*":
            raise UsageError(
                "local_cluster partitions only against all other agents; "
                'to put several agents on one side, pass a list: partition(["s1", "s2"])'
            )
        if self._is_partitioned:
            raise UsageError("local_cluster takes one partition at a time; call heal() first")
        names = [self._resolver.node(name) for name in ([side] if isinstance(side, str) else side)]
        inside = {self[name].config.bind_addr for name in names}
        outside = {self[name].config.bind_addr for name in self._agents if name not in names}
        if inside & outside:
            raise UsageError(SHARED_ADDRESS)
        for agent in map(self.__getitem__, self._servers):
            others = outside if agent.config.bind_addr in inside else inside
            fault = LinkFault(hosts=tuple(sorted(others)), blocked=True)
            if others:  # a rule with no hosts would match every host
                agent.facade.faults.set_fault(_PARTITION, fault)
        self._is_partitioned = True

    async def heal(self) -> None:
        """End the partition. To wait for the recovery, call `wait_converged`.

        The servers reconnect at once. Left alone, they would try that only every 30 s. To observe
        that delay, call `facade.faults.clear_faults()` on each agent instead.
        """
        for agent in map(self.__getitem__, self._servers):
            agent.facade.faults.clear_faults(_PARTITION)
        self._is_partitioned = False
        # In the first round, each server learns that it was marked failed, and refutes that. The
        # second round delivers the refutations, which gossip may not send to failed members.
        await self._join_first_server()
        await self._join_first_server()

    async def wait_until(self, condition: Callable[[], bool], timeout: float | None = None) -> None:
        """Wait until `condition` is true, re-checking it after every event on any agent.

        Raises:
            OperationError: If it is still false after `timeout` seconds, by default 30.
        """
        timeout = READY_TIME if timeout is None else timeout
        with trio.move_on_after(timeout):
            while not condition():
                await self._changed.wait()
            return
        raise OperationError(
            f"the condition was not met within {timeout:g} s", may_have_happened=False
        )

    async def wait_converged(self, timeout: float | None = None) -> None:
        """Wait until each running server lists all running servers, and no others, as alive."""
        await self.wait_until(self._is_converged, timeout)

    def _is_converged(self) -> bool:
        wanted = set(self._servers)
        for name in self._servers:
            statuses = self.statuses(name)
            if {one for one in statuses if statuses[one] == Status.ALIVE.text} != wanted:
                return False
        return True

    def _roles(self) -> dict[str, RaftRoles]:
        if not (leader := self.leader):
            return {}
        return {"global": RaftRoles(leader, [name for name in self._servers if name != leader])}

    @property
    def _servers(self) -> list[str]:
        return [name for name, agent in self._agents.items() if agent.core is not None]

    async def start_all(self) -> None:
        """Start every server and wait until membership converges.

        Raises:
            OperationError: If membership did not converge within `READY_TIME`.
        """
        for name, config in self._configs.items():
            if config.server.enabled:
                # Not `start_join`: on a busy machine its one attempt can exceed the scaled timeout.
                await self._start(name, ())
        with trio.move_on_after(READY_TIME):
            while not self._is_converged():
                # Joining forces a push/pull. Gossip alone is retransmitted only a few times and
                # can miss a node, which would then wait for the periodic push/pull.
                await self._join_first_server()
            return
        raise OperationError("cluster membership did not converge", may_have_happened=True)

    async def _load_acl(self, policies: Mapping[str, str]) -> None:
        self._secrets = await load_policies(self[self._servers[0]].facade, policies)
        secrets = self._secrets.values()
        await self._wait_for_state(lambda state: all(map(state.token_of_secret, secrets)))

    async def _wait_for_state(self, condition: Callable[[StateStore], bool]) -> None:
        """Wait until `condition` is true for every server's state store."""
        agents = self._agents.values()
        await self.wait_until(lambda: all(condition(one.raft.state) for one in agents if one.raft))

    async def _start_clients(self) -> None:
        for name, config in self._configs.items():
            if not config.server.enabled:
                await self._start_and_join(name)

    async def _wait_ready(self, name: str) -> None:
        """Wait for a client node to be ready, forcing its first heartbeat to save up to 10 s."""

        async def hurry() -> None:
            while True:
                await trio.sleep(_HURRY_INTERVAL)
                self[name].facade.on_answer()

        async with plain_nursery() as nursery:
            nursery.start_soon(hurry)
            await self._wait_for_state(partial(_is_ready, name))
            nursery.cancel_scope.cancel()

    async def _start_and_join(self, name: str) -> LiveAgent:
        agent = await self._start(name, self._gossip_addresses())
        if not agent.config.server.enabled:
            await self._wait_ready(name)
        return agent

    async def _join_first_server(self) -> None:
        first = self._gossip_addresses()[:1]
        for name in self._servers[1:]:
            await self[name].facade.join(first)

    def _gossip_addresses(self) -> list[str]:
        return [str(agent.endpoint.address) for agent in self._agents.values() if agent.endpoint]

    async def _start(self, name: str, join: Sequence[str]) -> LiveAgent:
        config = self._configs[name]
        if config.server.enabled:
            server = msgspec.structs.replace(config.server, start_join=tuple(join))
            config = msgspec.structs.replace(config, server=server)
        else:
            servers = tuple(str(self[one].config.advertised("rpc")) for one in self._servers)
            client = msgspec.structs.replace(config.client, servers=servers)
            config = msgspec.structs.replace(config, client=client)
        agent: LiveAgent = await self._nursery.start(self._run, name, config)
        # Keep the bound ports, so that a restart reuses the same address.
        self._configs[name] = agent.config
        return agent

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


def _is_ready(name: str, state: StateStore) -> bool:
    """Return whether a server's state has a client node as ready."""
    return any((node.name, node.status) == (name, READY) for node in state.nodes())


@asynccontextmanager
async def local_cluster(
    count: int = 3, **keywords: Unpack[Keywords]
) -> AsyncIterator[InProcessCluster]:
    """Start a cluster, wait for it to converge, and keep it running in an `async with` block.

    Its arguments are the attributes of `Options`.

    Raises:
        UsageError: If the settings are invalid.
        OperationError: If cluster membership did not converge.
    """
    options = Options(count, **keywords)
    options.check()
    with TemporaryDirectory(prefix="swimnomad-") as directory:
        configs = options.configs(Path(directory))
        async with plain_nursery() as nursery:
            cluster = InProcessCluster(configs, nursery)
            await cluster.start_all()
            if options.elects:
                await cluster.wait_until(lambda: bool(cluster.leader))
            if options.acl is not None:
                await cluster._load_acl(options.acl)
            await cluster._start_clients()
            try:
                yield cluster
            finally:
                for name in cluster.names:
                    cluster[name].stop.request(leave=False, status=0)
