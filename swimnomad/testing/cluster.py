"""A cluster of real agents that share one trio event loop."""

import random
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Literal

import msgspec
import trio

from swimnomad.errors import OperationError, UsageError
from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.live.cluster.agent_addresses import loopback_base, plan_places
from swimnomad.live.cluster.spec import SIMULATED_NODES_MAX, ClusterSpec
from swimnomad.live.logs.log import AgentLog, Level
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.nomad.acl.policies import rules_problem
from swimnomad.nomad.agent import Agent
from swimnomad.nomad.api.acl import Policy
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import AclConfig, ClientConfig, GossipConfig, Ports, ServerConfig
from swimnomad.nomad.state.limits import policy_problem
from swimnomad.nomad.timings import removes_dead_servers
from swimnomad.protocol.raft.config import SERVERS_MAX
from swimnomad.testing.base import ClusterBase, is_ready
lazy from swimnomad.scenario.spec.capabilities import capabilities
lazy from swimnomad.testing.simulated import InProcessSimulation, simulated_cluster

NODES_MAX = 250
READY_TIME = 30.0
"""Seconds to wait for agents to converge; generous, to allow for a busy machine."""
_POLL_INTERVAL = 0.05
"""Polling interval in seconds, for conditions that depend on more than agent events."""
_HURRY_INTERVAL = 0.05
_QUICK_HEARTBEATS = {
    "server.min_heartbeat_ttl": 1.0,
    "server.heartbeat_grace": 3.0,
    "server.failover_heartbeat_ttl": 15.0,
}
"""Heartbeat settings that mark a stopped client node down within 5 s instead of 30 s."""


class InProcessCluster(ClusterBase[LiveAgent]):
    """A cluster of in-process agents: servers s1, s2, … and client nodes c1, c2, ….

    `cluster["s1"]` returns a running agent, with `http_url`, `facade`, `core` and `endpoint`.
    """

    def __init__(self, configs: Sequence[AgentConfig], nursery: trio.Nursery) -> None:
        super().__init__(
            (config.node_name for config in configs if config.server.enabled),
            (config.node_name for config in configs if not config.server.enabled),
        )
        self._configs = {config.node_name: config for config in configs}
        self._ended: dict[str, trio.Event] = {}
        self._nursery = nursery
        self._changed = trio.Event()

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
            await self._wait_for_state(partial(is_ready, name))
            nursery.cancel_scope.cancel()

    async def _start_and_join(self, name: str) -> LiveAgent:
        agent = await self._start(name, self._gossip_addresses())
        if not agent.config.server.enabled:
            await self._wait_ready(name)
        return agent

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

    async def _reconnect(self) -> None:
        # In the first round, each server learns that it was marked failed, and refutes that. The
        # second round delivers the refutations, which gossip may not send to failed members.
        await self._join_first_server()
        await self._join_first_server()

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

    async def kill(self, name: str) -> None:
        """Stop an agent without notifying the others, as in a crash."""
        name = self._resolver.node(name)
        agent = self[name]
        agent.stop.request(leave=False, status=1)
        await self._ended[name].wait()

    async def leave(self, name: str) -> None:
        """Make an agent leave the cluster gracefully, then stop it.

        Raises:
            OperationError: If the leave did not complete.
        """
        name = self._resolver.node(name)
        ended = self._ended[name]
        await self[name].facade.leave()
        await ended.wait()

    async def wait_until(self, condition: Callable[[], bool], timeout: float | None = None) -> None:
        """Wait until `condition` is true, re-checking it after every event on any agent.

        Raises:
            OperationError: If it is still false after `timeout` seconds, by default 30.
        """
        timeout = READY_TIME if timeout is None else timeout
        with trio.move_on_after(timeout):
            while not condition():
                await self.wait_changed()
            return
        raise OperationError(
            f"the condition was not met within {timeout:g} s", may_have_happened=False
        )

    async def wait_changed(self) -> None:
        """Wait for the next event on any agent."""
        await self._changed.wait()

    @contextmanager
    def waiting(self, timeout: float | None) -> Iterator[Callable[[], Awaitable[None]]]:
        limit = READY_TIME if timeout is None else timeout
        deadline = time.monotonic() + limit

        async def wait() -> None:
            if time.monotonic() >= deadline:
                text = f"the condition was not met within {limit:g} s"
                raise OperationError(text, may_have_happened=False)
            with trio.move_on_after(_POLL_INTERVAL):
                await self.wait_changed()

        yield wait

    async def _call[T](self, name: str, work: Callable[[Agent], Awaitable[T]]) -> T:
        return await work(self[name].facade)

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
    raft_protocol: int = 3,
    on: Literal["live", "sim"] = "live",
) -> AsyncIterator[InProcessCluster | InProcessSimulation]:
    """Start a cluster, wait for it to converge, and keep it running in an `async with` block.

    Args:
        count: Number of servers, 1 to 250.
        profile: The gossip timing profile. With `nomad`, the leader also removes dead servers.
        scale: Multiplier for every duration in the profile; 0.2 detects failures within 1 s.
        elects: Whether the servers elect a leader, which takes just over a second.
        config: A function that adjusts each agent's configuration before it starts.
        clients: Number of client nodes. They are ready when the block is entered.
        fake_jobs: Whether servers accept jobs and simulate them on the client nodes.
        acl: Enables ACLs with these policies (name to rules). Each gets a token; see `token`.
        raft_protocol: Raft protocol version, 2 or 3. The autopilot health endpoint needs 3.
        on: `sim` simulates up to 10,000 nodes, and skips ahead in each wait. Their HTTP ports are
            real. It takes neither `config` nor `fake_jobs`.

    Raises:
        UsageError: If the settings are invalid.
        OperationError: If cluster membership did not converge.
    """
    if on not in ("live", "sim"):
        raise UsageError(f"on must be 'live' or 'sim', got {on!r}")
    limit = SIMULATED_NODES_MAX if capabilities(on).is_simulated else NODES_MAX
    if not 1 <= count <= limit:
        raise UsageError(f"count must be between 1 and {limit}, got {count}")
    if not 0 <= clients <= limit - count:
        raise UsageError(f"clients must be between 0 and {limit - count}, got {clients}")
    if not elects and (clients or fake_jobs or acl is not None):
        raise UsageError("client nodes, fake jobs and ACLs require elects=True")
    if raft_protocol not in (2, 3):
        raise UsageError(f"raft_protocol must be 2 or 3, got {raft_protocol!r}")
    check_policies(acl or {})
    if capabilities(on).is_simulated:
        if config or fake_jobs:
            raise UsageError('config and fake_jobs require on="live"')
        _check_voters(count if elects else 0)
        spec = ClusterSpec(
            count,
            profile,
            _free_base(),
            clients=clients,
            raft_protocol=raft_protocol,
            awaits_leader=elects,
        )
        async with simulated_cluster(spec, scale, acl) as simulated:
            yield simulated
        return
    places = plan_places(_free_base(), count + clients, Ports(0, 0, 0))
    with TemporaryDirectory(prefix="swimnomad-") as directory:
        configs = [
            AgentConfig(
                name=f"s{number}",
                bind_addr=place.host,
                ports=place.ports,
                # A restarted server must remember its Raft vote.
                data_dir=str(Path(directory, f"s{number}")) if elects else "",
                server=ServerConfig(
                    enabled=True,
                    bootstrap_expect=count if elects else 0,
                    fake_jobs=fake_jobs,
                    raft_protocol=raft_protocol,
                ),
                acl=AclConfig(enabled=acl is not None),
                gossip=GossipConfig(profile=profile, scale=scale, allow_faults=True),
                foreign={
                    "autopilot.cleanup_dead_servers": removes_dead_servers(profile),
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
                data_dir=str(Path(directory, f"c{number}")),
                client=ClientConfig(enabled=True),
                acl=AclConfig(enabled=acl is not None),
            )
            for number, place in enumerate(places[count:], start=1)
        ]
        configs = [config(one) if config else one for one in configs]
        _check_voters(configs[0].server.bootstrap_expect)
        async with plain_nursery() as nursery:
            cluster = InProcessCluster(configs, nursery)
            await cluster.start_all()
            if elects:
                await cluster.wait_until(lambda: bool(cluster.leader))
            if acl is not None:
                await cluster._load_acl(acl)
            await cluster._start_clients()
            try:
                yield cluster
            finally:
                for name in cluster.names:
                    cluster[name].stop.request(leave=False, status=0)


def _check_voters(count: int) -> None:
    if count > SERVERS_MAX:
        text = f"at most {SERVERS_MAX} servers can elect a leader, got {count}"
        raise UsageError(f"{text}; pass elects=False")


def _free_base() -> str:
    """Return a random loopback address at the start of a free range.

    Ports are ephemeral, so a shared address is harmless. Distinct addresses keep fault rules, which
    match by host, from affecting other clusters.
    """
    rng = random.Random()
    return loopback_base(f"127.{rng.randrange(64, 100)}.{rng.randrange(256)}.1")


def check_policies(policies: Mapping[str, str]) -> None:
    """Validate a mapping of policy names to rules before any agent starts.

    Raises:
        UsageError: If a policy is invalid.
    """
    for name, rules in policies.items():
        if problem := policy_problem(Policy(name=name, rules=rules)) or rules_problem(rules):
            raise UsageError(f"policy {name!r}: {problem}")
