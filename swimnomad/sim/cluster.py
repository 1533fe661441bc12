"""A cluster in a simulated world, started from nothing: every node boots alone and joins."""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Protocol

import msgspec

from swimnomad.base.names import Operation, Value
from swimnomad.errors import UsageError
from swimnomad.journal.recipe import NODE_ID_BITS
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import GossipConfig, ServerConfig
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.protocol.serf.events import Member
from swimnomad.protocol.serf.inputs import ForceLeave
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.serf.snapshot import PoolSnapshot
from swimnomad.protocol.swim.core import Core
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.events import JoinFinished
from swimnomad.protocol.swim.inputs import Join, JoinTarget, Leave
from swimnomad.sim.collector import collected_rarely
from swimnomad.sim.converged import converge
from swimnomad.sim.host import Host
from swimnomad.sim.servers.disk import Disk
from swimnomad.sim.servers.leaving import leave_raft_and_gossip
from swimnomad.sim.servers.region import Servers
from swimnomad.sim.servers.server import SimServer
from swimnomad.sim.servers.settings import RaftSettings
from swimnomad.sim.world import World

BOOT_SPACING = 0.01
"""Seconds between the boots of two nodes, so that they are not in step."""
JOIN_RETRY_INTERVAL = 2.0
"""Seconds until a node whose first join reached nobody tries again."""


class NodeSpec(Value, frozen=True):
    """What a node is to be: its short name, its region, and the profile it runs.

    `expect` is how many servers its region begins with (`bootstrap_expect`), if it runs Raft; 0 for
    one that joins a region which has a leader. The cluster fills in the rest when it boots such a
    server: the address of its machine, the id on its disk, and the version of Raft's protocol.
    """

    name: str
    region: str = "global"
    profile: str = "nomad"
    scale: float = 1.0
    expect: int = 0
    address: str = ""
    node_id: str = ""
    raft_protocol: int = 2

    @property
    def member_name(self) -> str:
        """The name the others know it by."""
        return f"{self.name}.{self.region}"


def node_names(sizes: Mapping[str, int]) -> dict[str, str]:
    """Short names and regions of a cluster's nodes, in order of boot.

    One region's nodes are named `node-1` and so on, several regions' `<region>-1`.
    """
    return {
        f"{region if len(sizes) > 1 else 'node'}-{number}": region
        for region, size in sizes.items()
        for number in range(1, size + 1)
    }


class GossipCore(Core, Protocol):
    """A core whose Serf layer can be looked at."""

    @property
    def serf(self) -> SerfNode:
        """The Serf layer."""
        ...


CoreFactory = Callable[[NodeSpec, random.Random], GossipCore]
"""Makes the core of a node that boots; the generator is the node's own."""


def nomad_core(spec: NodeSpec, rng: random.Random) -> GossipCore:
    """The stack of a Nomad server with default settings, but for coordinates.

    Nothing in a simulation needs them, and they would change what recorded seeds repeat.
    """
    config = AgentConfig(
        name=spec.name,
        region=spec.region,
        bind_addr=spec.address or AgentConfig().bind_addr,
        server=server_settings(spec),
        gossip=GossipConfig(profile=spec.profile, scale=spec.scale, coordinates=False),
    )
    return NomadCore(config, rng, node_id=node_id_of(spec, rng))


def server_settings(spec: NodeSpec) -> ServerConfig:
    """What a simulated server is configured with."""
    return ServerConfig(
        enabled=True, bootstrap_expect=spec.expect, raft_protocol=spec.raft_protocol
    )


def node_id_of(spec: NodeSpec, rng: random.Random) -> str:
    """The id that a server kept, else one that differs by node and repeats by seed."""
    # Drawn in any case, as a replay does.
    drawn = f"{rng.getrandbits(NODE_ID_BITS):032x}"
    return spec.node_id or drawn


class SimCluster:
    """Nodes by short name on a `World`; commands go in, outcomes and members can be read."""

    def __init__(
        self,
        world: World,
        make_core: CoreFactory = nomad_core,
        raft: RaftSettings | None = None,
    ) -> None:
        """Begin without nodes.

        Args:
            world: Where they will run.
            make_core: Makes their gossip cores.
            raft: What all servers have in common; None: they run gossip alone.
        """
        self.world = world
        self.servers = None if raft is None else Servers(world, raft, self._force_leave, self.stop)
        """What runs Raft; None if nothing does."""
        self.specs: dict[str, NodeSpec] = {}
        self._make_core = make_core
        self._cores: dict[str, GossipCore] = {}
        self._snapshots: dict[str, PoolSnapshot] = {}
        self._node_ids: dict[str, str] = {}
        """Node to the id on its disk, if it runs Raft."""
        self._operation: Operation = 0
        self._outcomes: dict[Operation, Event] = {}
        self._waiting: dict[Operation, Callable[[Event], None] | None] = {}
        world.observers.append(self._on_event)

    @collected_rarely()
    def build(self, sizes: Mapping[str, int], profile: str, scale: float = 1.0) -> list[str]:
        """Boot nodes a moment apart and let each join the first of all.

        Args:
            sizes: Region to number of nodes.
            profile: Name of a profile.
            scale: Factor on all its durations.

        Returns:
            The names, in order of boot.
        """
        names = node_names(sizes)
        first = next(iter(names), "")
        for name, region in names.items():
            spec = NodeSpec(name, region, profile, scale, self._expected(sizes[region]))
            self.start(spec, join=(first,) if name != first else ())
            self.world.run_for(BOOT_SPACING)
        return list(names)

    def build_converged(
        self, sizes: Mapping[str, int], profile: str, scale: float = 1.0
    ) -> list[str]:
        """Boot nodes that know each other already; arguments and result as of `build`."""
        names = node_names(sizes)
        for name, region in names.items():
            self.start(NodeSpec(name, region, profile, scale, self._expected(sizes[region])))
        converge(map(self.host, names))
        return list(names)

    def _expected(self, size: int) -> int:
        return size if self.servers is not None else 0

    def start(self, spec: NodeSpec, join: Sequence[str] = (), copy_of: str = "") -> None:
        """Boot a new node; it keeps trying to join until somebody in `join` answers.

        With `copy_of` it begins with a copy of that server's disk, its node id included.
        """
        self.world.add_host(spec.name, spec.region)
        self.specs[spec.name] = spec
        if copy_of and self.servers is not None:
            self.servers.copy_disk(self.servers.disk(copy_of), spec.name)
            self._node_ids[spec.name] = self._node_ids[copy_of]
        self._boot(spec.name, tuple(join))

    def kill(self, name: str) -> None:
        """End a node's process at once."""
        host = self.host(name)
        self._remember(name)
        if self.servers is not None:
            self.servers.end(name, in_good_order=False)
        host.kill()
        del self._cores[name]

    def leave(self, name: str, done: Callable[[], None]) -> None:
        """Let a node leave the pool, and Raft if it takes part; it runs on until `stop`.

        `done` is called when the process may end, and not at all if it ends before. It must only
        schedule things.
        """
        command = partial(self.command, name)
        if server := self.server(name):
            leave_raft_and_gossip(server, command, done)
        else:
            command(Leave, lambda _: done())

    def stop(self, name: str) -> None:
        """Shut a node down in good order, as an agent does after it has left."""
        self._remember(name)
        if self.servers is not None:
            self.servers.end(name, in_good_order=True)
        self.host(name).stop()
        del self._cores[name]

    def restart(
        self, name: str, *, same_data: bool, new_address: bool, join: Sequence[str]
    ) -> None:
        """Boot a dead node again with a new core.

        Args:
            name: The node.
            same_data: It has its Raft log, if there is one, and its snapshot of the pool, with
                which it rejoins the members that it knew.
            new_address: It comes back at another address.
            join: Names of nodes it is configured to join.

        Raises:
            UsageError: Its disk holds what a server must not start with.
        """
        host = self.host(name)
        if new_address:
            host.move(self.world.new_address())
        if not same_data:
            self._snapshots.pop(name, None)
            self._node_ids.pop(name, None)
            if self.servers is not None:
                self.servers.disk(name).wipe()
        self._boot(name, tuple(join))

    def command(
        self,
        name: str,
        make: Callable[[Operation], Value],
        then: Callable[[Event], None] | None = None,
    ) -> Operation:
        """Give a running node a command under a new operation number, and return that.

        `then` is called with the outcome, maybe at once; so it must only schedule things.
        """
        self._operation = operation = self._operation + 1
        self._waiting[operation] = then
        self.host(name).give(make(operation))
        return operation

    def outcome(self, operation: Operation) -> Event | None:
        """The event that finished an operation; None as long as it is under way."""
        return self._outcomes.get(operation)

    def join_targets(self, names: Sequence[str]) -> tuple[JoinTarget, ...]:
        """Where the named nodes are, for a `Join`."""
        return tuple(
            JoinTarget(self.host(name).address, self.specs[name].member_name) for name in names
        )

    def host(self, name: str) -> Host:
        """The machine of a node.

        Raises:
            UsageError: If there is no such node.
        """
        if name not in self.world.hosts:
            raise UsageError(f"there is no node {name!r}")
        return self.world.hosts[name]

    def core(self, name: str) -> GossipCore | None:
        """The running core of a node."""
        return self._cores.get(name)

    def server(self, name: str) -> SimServer | None:
        """The server part of a running node: Raft, the replicated state, the leader's duties.

        None if the node does not run, or the cluster runs gossip alone.
        """
        return None if self.servers is None else self.servers.get(name)

    def disk(self, name: str) -> Disk:
        """The disk on which a node's server part keeps its log, for its faults.

        Raises:
            UsageError: If there is no such node, or the cluster runs gossip alone.
        """
        self.host(name)
        if self.servers is None:
            raise UsageError("this cluster runs gossip alone, which needs no disk")
        return self.servers.disk(name)

    def members(self, name: str) -> Mapping[str, Member]:
        """What a running node knows of the others; empty for one that does not run."""
        core = self._cores.get(name)
        return core.serf.members if core else {}

    def _boot(self, name: str, join: tuple[str, ...]) -> None:
        spec, host, servers = self.specs[name], self.host(name), self.servers
        stored = None
        if servers is not None:
            stored = servers.disk(name).load()
            kept = self._node_ids.get(name, "")
            protocol = servers.settings.protocol
            spec = msgspec.structs.replace(
                spec, address=host.address.host, node_id=kept, raft_protocol=protocol
            )
        core = self._make_core(spec, self.world.rng_for(name))
        if servers is not None:
            self._node_ids[name] = core.serf.local_member.tags.get("id", "")
        self._cores[name] = core
        host.boot(core)
        if (snapshot := self._snapshots.get(name)) is not None:
            host.give(snapshot.rejoin())
        if servers is not None and stored is not None:
            servers.boot(host, spec.region, spec.expect, stored)
        if join:
            self._join_first(name, host.boots, join)

    def _join_first(self, name: str, boot: int, join: tuple[str, ...]) -> None:
        host, schedule = self.host(name), self.world.schedule
        if not host.is_running or host.boots != boot:
            return
        targets = self.join_targets(join)

        def retry(outcome: Event) -> None:
            if isinstance(outcome, JoinFinished) and not outcome.joined:
                at = schedule.now + JOIN_RETRY_INTERVAL
                schedule.at(at, self._join_first, name, boot, join)

        self.command(name, lambda operation: Join(operation, targets), retry)

    def _force_leave(self, by: str, member: str) -> None:
        self.command(by, lambda operation: ForceLeave(operation, member, False))

    def _on_event(self, now: float, node: str, event: Event) -> None:
        if self.servers is not None:
            self.servers.on_gossip(node, event)
        if self._waiting and (operation := getattr(event, "operation", None)) in self._waiting:
            self._outcomes[operation] = event
            if then := self._waiting.pop(operation):
                then(event)

    def _remember(self, name: str) -> None:
        """Bring the node's snapshot of the pool up to date."""
        serf = self._cores[name].serf
        snapshot = self._snapshots.setdefault(name, PoolSnapshot())
        snapshot.update(serf.members.values(), serf.ltimes)
