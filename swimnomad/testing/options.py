"""The arguments of a test's cluster, and the agent configurations that follow from them."""

import random
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TypedDict

from msgspec.structs import replace

from swimnomad.base.node_names import unused_names
from swimnomad.errors import UsageError
from swimnomad.live.cluster.agent_addresses import AgentAddresses, loopback_base, plan_places
from swimnomad.live.cluster.spec import NODES_MAX
from swimnomad.nomad.acl.policies import rules_problem
from swimnomad.nomad.agent import Agent
from swimnomad.nomad.api.acl import ACLBootstrap, ACLUpsertPolicies, ACLUpsertTokens, Policy, Token
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import AclConfig, ClientConfig, GossipConfig, Ports, ServerConfig
from swimnomad.nomad.state.limits import policy_problem
from swimnomad.nomad.state.records import CLIENT
from swimnomad.nomad.timings import removes_dead_servers
from swimnomad.protocol.raft.config import SERVERS_MAX

QUICK_HEARTBEATS = {
    "min_heartbeat_ttl": 1.0,
    "heartbeat_grace": 3.0,
    "failover_heartbeat_ttl": 15.0,
}
"""Heartbeat settings that mark a stopped client node down within 5 s instead of 30 s."""
Secrets = dict[str | None, str]
"""Token secrets by policy name, with the management token under None."""


class Keywords(TypedDict, total=False):
    """The keyword arguments of `Options`."""

    profile: str
    scale: float
    elects: bool
    config: Callable[[AgentConfig], AgentConfig] | None
    clients: int
    fake_jobs: bool
    acl: Mapping[str, str] | None
    raft_protocol: int


@dataclass(frozen=True)
class Options:
    """What a test asks for.

    Attributes:
        count: Number of servers, 1 to 250.
        profile: The gossip timing profile. With `nomad`, the leader also removes dead servers.
        scale: Multiplier for every duration in the profile; 0.2 detects failures within 1 s.
        elects: Whether the servers elect a leader, which takes just over a second.
        config: A function that adjusts each agent's configuration before it starts.
        clients: Number of client nodes. They are ready when the block is entered.
        fake_jobs: Whether servers accept jobs and simulate them on the client nodes.
        acl: Enables ACLs with these policies (name to rules). Each gets a token; see `token`.
        raft_protocol: Raft protocol version, 2 or 3. The autopilot health endpoint needs 3.
    """

    count: int = 3
    profile: str = "local"
    scale: float = 1.0
    elects: bool = True
    config: Callable[[AgentConfig], AgentConfig] | None = None
    clients: int = 0
    fake_jobs: bool = False
    acl: Mapping[str, str] | None = None
    raft_protocol: int = 3

    def check(self, limit: int = NODES_MAX) -> None:
        """Raise `UsageError` if an option is invalid, or there are more than `limit` nodes."""
        if not 1 <= self.count <= limit:
            raise UsageError(f"count must be between 1 and {limit}, got {self.count}")
        if not 0 <= self.clients <= (most := limit - self.count):
            raise UsageError(f"clients must be between 0 and {most}, got {self.clients}")
        if not self.elects and (self.clients or self.fake_jobs or self.acl is not None):
            raise UsageError("client nodes, fake jobs and ACLs require elects=True")
        if self.elects and self.count > SERVERS_MAX and not self.config:
            text = f"at most {SERVERS_MAX} servers can elect a leader, got {self.count}"
            raise UsageError(f"{text}; pass elects=False")
        if self.raft_protocol not in (2, 3):
            raise UsageError(f"raft_protocol must be 2 or 3, got {self.raft_protocol!r}")
        for name, rules in (self.acl or {}).items():
            if problem := policy_problem(Policy(name=name, rules=rules)) or rules_problem(rules):
                raise UsageError(f"policy {name!r}: {problem}")

    def places(self) -> dict[str, AgentAddresses]:
        """Return the servers s1, s2, … and the clients c1, c2, …, at random loopback addresses.

        Their ports are 0, so a shared address is harmless. Distinct addresses keep fault rules,
        which match by host, from affecting other clusters.
        """
        rng = random.Random()
        base = loopback_base(f"127.{rng.randrange(64, 100)}.{rng.randrange(256)}.1")
        names = [*unused_names("s", (), self.count), *unused_names("c", (), self.clients)]
        return dict(zip(names, plan_places(base, len(names), Ports(0, 0, 0)), strict=True))

    def configs(self, directory: Path) -> list[AgentConfig]:
        """Return the configurations of the initial agents, with their data below a directory."""
        return [
            self.agent_config(name, place, directory, is_server=number < self.count)
            for number, (name, place) in enumerate(self.places().items())
        ]

    def agent_config(
        self, name: str, place: AgentAddresses, directory: Path, *, is_server: bool
    ) -> AgentConfig:
        """Return the configuration of one agent, as the test has adjusted it."""
        config = AgentConfig(
            name=name,
            bind_addr=place.host,
            ports=place.ports,
            # A restarted server must remember its Raft vote.
            data_dir=str(directory / name) if self.elects else "",
            client=ClientConfig(enabled=not is_server),
            acl=AclConfig(enabled=self.acl is not None),
            gossip=GossipConfig(allow_faults=True),
        )
        if is_server:
            heartbeats = QUICK_HEARTBEATS if self.clients else {}
            config = replace(
                config,
                server=ServerConfig(
                    enabled=True,
                    bootstrap_expect=self.count if self.elects else 0,
                    fake_jobs=self.fake_jobs,
                    raft_protocol=self.raft_protocol,
                ),
                gossip=replace(config.gossip, profile=self.profile, scale=self.scale),
                foreign={
                    "autopilot.cleanup_dead_servers": removes_dead_servers(self.profile),
                    **{f"server.{key}": value for key, value in heartbeats.items()},
                },
            )
        return self.config(config) if self.config else config


async def load_policies(agent: Agent, policies: Mapping[str, str]) -> Secrets:
    """Bootstrap ACLs, then create each policy and a token for it."""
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


def secret_of(secrets: Secrets, policy: str | None) -> str:
    """Return the secret for a policy, or the management token's; raise `UsageError` for none."""
    if policy not in secrets:
        missing = f"no policy named {policy!r}" if secrets else "no ACLs"
        raise UsageError(f"this cluster has {missing}; see the `acl` argument")
    return secrets[policy]
