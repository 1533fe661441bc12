"""What the test clusters of real and of simulated agents have in common."""

from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager

from swimnomad.base.faults import LinkFault
from swimnomad.base.node_names import NodeResolver, RaftRoles, running_names
from swimnomad.base.prose import abbreviated
from swimnomad.errors import UsageError
from swimnomad.live.agent.agent import LiveAgent
from swimnomad.live.cluster.agent_addresses import SHARED_ADDRESS
from swimnomad.nomad.agent import Agent
from swimnomad.nomad.api.acl import ACLBootstrap, ACLUpsertPolicies, ACLUpsertTokens, Policy, Token
from swimnomad.nomad.state.records import CLIENT, READY
from swimnomad.nomad.state.store import StateStore
from swimnomad.protocol.serf.events import Status
lazy from swimnomad.features.api.sim.agent import SimAgent

_PARTITION = "partition"


class ClusterBase[A: LiveAgent | SimAgent](ABC):
    """The servers s1, s2, … and the client nodes c1, c2, … of a test."""

    def __init__(self, servers: Iterable[str], clients: Iterable[str]) -> None:
        self._resolver = NodeResolver(running_names(list(servers), list(clients), ()), self._roles)
        self._agents: dict[str, A] = {}
        self._secrets: dict[str | None, str] = {}
        self._is_partitioned = False

    @abstractmethod
    async def kill(self, name: str) -> None:
        """Stop an agent without notifying the others, as in a crash."""

    async def restart(self, name: str) -> A:
        """Start an agent again, with the same address and data. A running one is killed first.

        Raises:
            OperationError: If it could not join, or a client node did not become ready.
        """
        if (name := self._resolver.node(name)) in self._agents:
            await self.kill(name)
        return await self._start_and_join(name)

    @abstractmethod
    async def _start_and_join(self, name: str) -> A:
        """Start an agent that is not running, and join it to the others."""

    def _roles(self) -> dict[str, RaftRoles]:
        if not (leader := self.leader):
            return {}
        return {"global": RaftRoles(leader, [name for name in self._servers if name != leader])}

    @abstractmethod
    async def wait_until(self, condition: Callable[[], bool], timeout: float | None = None) -> None:
        """Wait until `condition` is true, or raise `OperationError` after `timeout` seconds."""

    @abstractmethod
    def waiting(
        self, timeout: float | None
    ) -> AbstractContextManager[Callable[[], Awaitable[None]]]:
        """Yield the function to await between two evaluations of a condition, in any thread.

        It raises `OperationError` once `timeout` has passed.
        """

    @abstractmethod
    async def _call[T](self, name: str, work: Callable[[Agent], Awaitable[T]]) -> T:
        """Do some work with an agent's facade."""

    @abstractmethod
    async def _reconnect(self) -> None:
        """Join the servers to each other, without waiting for membership to converge."""

    def __getitem__(self, name: str) -> A:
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
        if policy not in self._secrets:
            missing = f"no policy named {policy!r}" if self._secrets else "no ACLs"
            raise UsageError(f"this cluster has {missing}; see the `acl` argument")
        return self._secrets[policy]

    async def _load_acl(self, policies: Mapping[str, str]) -> None:
        self._secrets = await self._call(
            self._servers[0], lambda agent: load_policies(agent, policies)
        )
        secrets = self._secrets.values()
        await self._wait_for_state(lambda state: all(map(state.token_of_secret, secrets)))

    async def _wait_for_state(self, condition: Callable[[StateStore], bool]) -> None:
        """Wait until `condition` is true for every server's state store."""
        agents = self._agents.values()
        await self.wait_until(lambda: all(condition(one.raft.state) for one in agents if one.raft))

    @property
    def _servers(self) -> list[str]:
        return [name for name, agent in self._agents.items() if agent.core is not None]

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
                "the fixture partitions only against all other agents; "
                'to put several agents on one side, pass a list: partition(["s1", "s2"])'
            )
        if self._is_partitioned:
            raise UsageError("the fixture takes one partition at a time; call heal() first")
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
        await self._reconnect()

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


def is_ready(name: str, state: StateStore) -> bool:
    """Return whether a server's state has a client node as ready."""
    return any((node.name, node.status) == (name, READY) for node in state.nodes())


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
