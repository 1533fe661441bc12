"""A cluster of real agents that share one trio event loop."""

from __future__ import annotations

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
from swimnomad.live.cluster.agent_addresses import SHARED_ADDRESS, loopback_base, plan_places
from swimnomad.live.logs.log import AgentLog, Level
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.nomad.acl.policies import rules_problem
from swimnomad.nomad.agent import Agent
from swimnomad.nomad.api.acl import ACLBootstrap, ACLUpsertPolicies, ACLUpsertTokens, Policy, Token
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import AclConfig, ClientConfig, GossipConfig, Ports, ServerConfig
from swimnomad.nomad.state.limits import policy_problem
from swimnomad.nomad.state.records import CLIENT, READY
from swimnomad.nomad.state.store import StateStore
from swimnomad.protocol.raft.config import SERVERS_MAX
from swimnomad.protocol.serf.events import Status

NODES_MAX = 250
_PARTITION = "partition"
READY_TIME = 30.0
"""Seconds to wait for agents to converge; generous, to allow for a busy machine."""
_HURRY_INTERVAL = 0.05
_QUICK_HEARTBEATS = {
    "server.min_heartbeat_ttl": 1.0,
    "server.heartbeat_grace": 3.0,
    "server.failover_heartbeat_ttl": 15.0,
}
"""Heartbeat settings that mark a stopped client node down within 5 s instead of 30 s."""


class InProcessCluster:
    """A cluster of in-process agents: servers s1, s2, … and client nodes c1, c2, ….

    `cluster["s1"]` returns a running agent, with `http_url`, `facade`, `core` and `endpoint`.
    """

    def __init__(self, configs: Sequence[AgentConfig], nursery: trio.Nursery) -> None:
        self._configs = {config.node_name: config for config in configs}
        self._agents: dict[str, LiveAgent] = {}
        self._ended: dict[str, trio.Event] = {}
        self._nursery = nursery
        self._secrets: dict[str | None, str] = {}
        self._changed = trio.Event()

    def __getitem__(self, name: str) -> LiveAgent:
        """Return the running agent with this name.

        Raises:
            UsageError: If no agent of that name is running.
        """
        try:
            return self._agents[name]
        except KeyError:
            running = ", ".join(self._agents) or "none"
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
    def leader(self) -> str | None:
        """The name of the leader that all running servers agree on, or None."""
        rafts = {name: agent.raft for name, agent in self._agents.items()}
        leaders = {raft.consensus.leader for raft in rafts.values() if raft is not None}
        if len(leaders) != 1 or None in leaders:
            return None
        leading = (name for name, raft in rafts.items() if raft and raft.consensus.leads)
        return next(leading, None)

    def token(self, policy: str | None = None) -> str:
        """Return the token secret for a policy in `acl`, or the management token by default.

        Raises:
            UsageError: If there is no such token.
        """
        if policy not in self._secrets:
            missing = f"no policy named {policy!r}" if self._secrets else "no ACLs"
            raise UsageError(f"this cluster has {missing}; see the `acl` argument")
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
        """Wait for a client node to be ready, forcing its first heartbeat to save up to 10 s."""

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
        """Wait until `condition` is true for every server's state store."""
        agents = self._agents.values()
        await self.wait_until(lambda: all(condition(one.raft.state) for one in agents if one.raft))

    @property
    def _servers(self) -> list[str]:
        return [name for name, agent in self._agents.items() if agent.config.server.enabled]

    async def start(self, name: str) -> LiveAgent:
        """Start or restart an agent and join it to the running ones.

        Raises:
            UsageError: If there is no such node, or it is already running.
            OperationError: If it could not join, or a client node did not become ready.
        """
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
        await self._gather()

    async def _gather(self) -> None:
        """Retry joining each server to the first one until membership converges."""
        with trio.move_on_after(READY_TIME):
            while not self._is_converged():
                first = self._gossip_addresses()[:1]
                # Joining forces a push/pull. Gossip alone is retransmitted only a few times and
                # can miss a node, which would then wait for the periodic push/pull.
                for name in self._servers[1:]:
                    await self[name].facade.join(first)
            return
        raise OperationError("cluster membership did not converge", may_have_happened=True)

    def _gossip_addresses(self) -> list[str]:
        return [str(agent.endpoint.address) for agent in self._agents.values() if agent.endpoint]

    async def _start(self, name: str, join: Sequence[str]) -> LiveAgent:
        if name not in self._configs:
            raise UsageError(f"unknown node {name!r}; expected one of {', '.join(self._configs)}")
        if name in self._agents:
            raise UsageError(f"agent {name} is already running")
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

    async def stop(self, name: str) -> None:
        """Stop an agent without notifying the others, as in a crash."""
        agent = self[name]
        agent.stop.request(leave=False, status=1)
        await self._ended[name].wait()

    async def leave(self, name: str) -> None:
        """Make an agent leave the cluster gracefully, then stop it.

        Raises:
            OperationError: If the leave did not complete.
        """
        ended = self._ended[name]
        await self[name].facade.leave()
        await ended.wait()

    def partition(self, *names: str) -> None:
        """Partition these agents from all others, until `heal` or the next partition.

        An agent that starts later is blocked only by the rules of those already running.

        Raises:
            UsageError: If an agent is not running, or agents on opposite sides share an IP address
                (fault rules match by address).
        """
        inside = {self[name].config.bind_addr for name in names}
        outside = {self[name].config.bind_addr for name in self._agents if name not in names}
        if inside & outside:
            raise UsageError(SHARED_ADDRESS)
        for agent in map(self.__getitem__, self._servers):
            others = outside if agent.config.bind_addr in inside else inside
            fault = LinkFault(hosts=tuple(sorted(others)), blocked=True)
            if others:  # a rule with no hosts would match every host
                agent.facade.faults.set_fault(_PARTITION, fault)

    async def heal(self) -> None:
        """Remove the partition, rejoin the agents and wait for membership to converge.

        Left alone, agents try to reconnect only every 30 s. To observe that, call
        `facade.faults.clear_faults()` on each agent instead.

        Raises:
            OperationError: If membership did not converge within `READY_TIME`.
        """
        for agent in map(self.__getitem__, self._servers):
            agent.facade.faults.clear_faults(_PARTITION)
        await self._gather()

    async def wait_until(self, condition: Callable[[], bool], timeout: float = READY_TIME) -> None:
        """Wait until `condition` is true, re-checking it after every event on any agent.

        Raises:
            OperationError: If it is still false after `timeout` seconds.
        """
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

    async def wait_converged(self, timeout: float = READY_TIME) -> None:
        """Wait until each running server lists all running servers, and no others, as alive."""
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
    """Start a cluster, wait for it to converge, and keep it running in an `async with` block.

    Args:
        count: Number of servers, 1 to 250.
        profile: The gossip timing profile.
        scale: Multiplier for every duration in the profile; 0.2 detects failures within 1 s.
        elects: Whether the servers elect a leader, which takes just over a second.
        config: A function that adjusts each agent's configuration before it starts.
        clients: Number of client nodes. They are ready when the block is entered.
        fake_jobs: Whether servers accept jobs and simulate them on the client nodes.
        acl: Enables ACLs with these policies (name to rules). Each gets a token; see `token`.
        raft_protocol: Raft protocol version, 2 or 3. The autopilot health endpoint needs 3.

    Raises:
        UsageError: If the settings are invalid.
        OperationError: If cluster membership did not converge.
    """
    if not 1 <= count <= NODES_MAX:
        raise UsageError(f"count must be between 1 and {NODES_MAX}, got {count}")
    if not 0 <= clients <= NODES_MAX - count:
        raise UsageError(f"clients must be between 0 and {NODES_MAX - count}, got {clients}")
    if not elects and (clients or fake_jobs or acl is not None):
        raise UsageError("client nodes, fake jobs and ACLs require elects=True")
    if raft_protocol not in (2, 3):
        raise UsageError(f"raft_protocol must be 2 or 3, got {raft_protocol!r}")
    check_policies(acl or {})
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
                # Otherwise autopilot would remove servers within seconds of a test killing them.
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
                data_dir=str(Path(directory, f"c{number}")),
                client=ClientConfig(enabled=True),
                acl=AclConfig(enabled=acl is not None),
            )
            for number, place in enumerate(places[count:], start=1)
        ]
        configs = [config(one) if config else one for one in configs]
        if configs[0].server.bootstrap_expect > SERVERS_MAX:
            text = f"at most {SERVERS_MAX} servers can elect a leader, got {count}"
            raise UsageError(f"{text}; pass elects=False")
        async with plain_nursery() as nursery:
            cluster = InProcessCluster(configs, nursery)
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


async def load_policies(agent: Agent, policies: Mapping[str, str]) -> dict[str | None, str]:
    """Bootstrap ACLs, then create each policy and a token for it.

    Returns:
        Token secrets by policy name, with the management token under None.
    """
    region = agent.config.region
    (first,) = (await agent.ask(ACLBootstrap(region=region))).tokens or ()
    secret = first.secret_id
    if not policies:
        return {None: secret}
    written = tuple(Policy(name=name, rules=rules) for name, rules in policies.items())
    await agent.ask(ACLUpsertPolicies(region=region, token=secret, policies=written))
    tokens = tuple(Token(name=name, type=CLIENT, policies=(name,)) for name in policies)
    made = await agent.ask(ACLUpsertTokens(region=region, token=secret, tokens=tokens))
    return {None: secret, **{token.name: token.secret_id for token in made.tokens or ()}}
