"""A simulated cluster, whose nodes boot individually and then join."""

import random
import uuid
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Literal, Protocol

import msgspec

from swimnomad.base.names import Address, Operation
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.nomad.config.agent import NODE_ID_BITS, AgentConfig
from swimnomad.nomad.config.blocks import GossipConfig, ServerConfig
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.events import Lifecycle, Member, MemberFailed, MemberLeft
from swimnomad.protocol.serf.lamport import Ltimes
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.serf.snapshot import PoolSnapshot
from swimnomad.protocol.swim.codecs import codecs
from swimnomad.protocol.swim.effects import Core, Event
from swimnomad.protocol.swim.events import JoinFinished
from swimnomad.protocol.swim.inputs import Join, JoinTarget, Leave
from swimnomad.protocol.wire.encryption import NONCE_BYTES
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.messages import MessageType, PushPull
from swimnomad.sim.collector import collected_rarely
from swimnomad.sim.host import Host
from swimnomad.sim.world import World
lazy from swimnomad.sim.converged import converge

BOOT_SPACING = 0.01
"""Seconds between node boots, so that their timers are not synchronised."""
JOIN_RETRY_INTERVAL = 2.0
"""Seconds before a node retries a failed initial join."""
_DEPARTURES = (MemberFailed, MemberLeft)


class NodeSpec(Value, frozen=True):
    """A node's short name, region and profile.

    `expect` is the Raft `bootstrap_expect` value, or 0 for a server that joins a region with a
    leader. When it boots a Raft server, the cluster fills in the host address, the stored node ID
    and the Raft protocol version. A server has Nomad's tags whatever its product, a client runs no
    Raft at all, and `advertise` is an IP address to announce in place of the host's. `serf` and
    `keys` configure an application's plain Serf member, which runs in place of a Nomad server.
    """

    name: str
    region: str = "global"
    profile: str = "nomad"
    scale: float = 1.0
    expect: int = 0
    address: str = ""
    node_id: str = ""
    raft_protocol: int = 3
    is_server: bool = False
    is_client: bool = False
    advertise: str = ""
    serf: SerfConfig | None = None
    keys: tuple[bytes, ...] = ()
    has_short_name: bool = False
    """Whether its member name lacks the region."""
    long_name: str = ""
    """What its member name has in place of `name`, if anything."""
    incarnation: int = 1
    rejoins: Literal["always", "unless-left", "never"] = "always"
    """When it joins the members that its previous process knew."""
    joins_itself: bool = False
    """Whether its own address is among its join addresses, so that its first join never fails."""

    @property
    def member_name(self) -> str:
        """The node's name in member lists."""
        if self.serf:
            return self.serf.swim.name
        return self.name if self.has_short_name else f"{self.long_name or self.name}.{self.region}"


def node_names(sizes: Mapping[str, int]) -> dict[str, str]:
    """Map the short name of each node to its region, in boot order."""
    prefixes = {region: name_prefix(region, len(sizes)) for region in sizes}
    return {
        f"{prefixes[region]}-{number}": region
        for region, size in sizes.items()
        for number in range(1, size + 1)
    }


def name_prefix(region: str, region_count: int) -> str:
    """Return the start of a region's node names: its own name, or `node` if there is no region."""
    return "node" if (region, region_count) == ("global", 1) else region


class GossipCore(Core, Protocol):
    """A core that exposes its Serf layer."""

    @property
    def serf(self) -> SerfNode: ...


CoreFactory = Callable[[NodeSpec, random.Random], GossipCore]
"""Factory for the core of a booting node, given that node's random generator."""


def nomad_core(spec: NodeSpec, rng: random.Random) -> GossipCore:
    """Create a Nomad server core with default settings and coordinates disabled.

    Simulations do not use coordinates, and enabling them would change the runs of recorded seeds.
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
    """Return the server configuration for a simulated node."""
    return ServerConfig(
        enabled=True, bootstrap_expect=spec.expect, raft_protocol=spec.raft_protocol
    )


def node_id_of(spec: NodeSpec, rng: random.Random) -> str:
    """Return the server's stored node ID, or generate one from the seed."""
    # Always consume the random bits, because a replay does too.
    drawn = f"{rng.getrandbits(NODE_ID_BITS):032x}"
    return spec.node_id or drawn


class SimCluster:
    """A set of named nodes in a `World`, with methods to control and inspect them."""

    def __init__(self, world: World, make_core: CoreFactory = nomad_core) -> None:
        self.world = world
        self.specs: dict[str, NodeSpec] = {}
        self.inherited_addresses: dict[str, Address] = {}
        """The freed address of each node that is about to start with one."""
        self.app_lists: Mapping[str, Mapping[str, str]] = {}
        """The status of each peer, for the running nodes that have their own protocol."""
        self.join_retry = JOIN_RETRY_INTERVAL
        self.ignores_old_events: Literal["always", "while-alone", "never"] = "never"
        """When a node's join discards the user events that were sent before it."""
        self.unjoined: dict[str, tuple[str, ...]] = {}
        """The seeds of each process whose first join has not succeeded yet."""
        self._make_core = make_core
        self._cores: dict[str, GossipCore] = {}
        self._snapshots: dict[str, PoolSnapshot] = {}
        self._left: set[str] = set()
        """The nodes whose previous process had started to leave."""
        self._node_ids: dict[str, str] = {}
        """Stored node ID of each Raft server and served node, by node name."""
        self._operation: Operation = 0
        self._outcomes: dict[Operation, Event] = {}
        self._waiting: dict[Operation, Callable[[Event], None] | None] = {}
        world.observers.append(self._on_event)

    @collected_rarely()
    def build(self, sizes: Mapping[str, int], profile: str, scale: float = 1.0) -> list[str]:
        """Boot nodes in quick succession and have each join the first one.

        Args:
            sizes: Number of nodes per region.
            profile: Profile name.
            scale: Multiplier for all durations of the profile.

        Returns:
            The node names, in boot order.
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
        """Like `build`, but start with complete member lists instead of joining."""
        names = node_names(sizes)
        for name, region in names.items():
            self.start(NodeSpec(name, region, profile, scale, self._expected(sizes[region])))
        self.converge(list(map(self.host, names)))
        return list(names)

    def converge(self, hosts: Sequence[Host]) -> None:
        """Make newly booted nodes a cluster that has been running for a while.

        Every periodic timer gets a random phase. Otherwise the outcome of a fault would depend on
        its time since the common start.
        """
        converge(hosts, randomizes_phases=True)

    def _expected(self, size: int) -> int:
        """Return `NodeSpec.expect` in a region of this size."""
        return 0

    def start(self, spec: NodeSpec, join: Sequence[str] = ()) -> None:
        """Boot a new node, which retries joining until a node in `join` responds."""
        host = self.world.add_host(spec.name, spec.region)
        if spec.name in self.inherited_addresses:
            host.move(self.inherited_addresses.pop(spec.name))
        self.specs[spec.name] = spec
        self._boot(spec.name, tuple(join))

    def kill(self, name: str) -> None:
        """Kill a node's process immediately."""
        host = self.host(name)
        self._before_exit(name, in_good_order=False)
        host.kill()
        self._forget_core(name)

    def pause(self, name: str) -> None:
        self.host(name).pause()

    def resume(self, name: str) -> None:
        self.host(name).resume()

    def leave(self, name: str, done: Callable[[], None]) -> None:
        """Make a node leave the gossip pool; it keeps running until `stop`.

        `done` is called once the process may exit, unless it has already died. The callback must
        only schedule actions.
        """
        self.world.wake()
        self.command(name, Leave, lambda _: done())

    def stop(self, name: str) -> None:
        """Shut a node down gracefully, as an agent does after leaving."""
        self._before_exit(name, in_good_order=True)
        self.host(name).stop()
        self._forget_core(name)

    def restart(
        self, name: str, *, same_data: bool, new_address: bool, join: Sequence[str]
    ) -> None:
        """Boot a dead node again with a new core.

        Args:
            name: Node name.
            same_data: Keep the node's data, such as the Serf snapshot from which it rejoins the
                members it knew.
            new_address: Restart at a different address.
            join: Names of the nodes to join.

        Raises:
            UsageError: If the data on the node's disk is unusable.
        """
        host = self.host(name)
        if new_address:
            host.move(self.world.new_address())
        if not same_data:
            self._snapshots.pop(name, None)
            self._node_ids.pop(name, None)
        self._boot(name, tuple(join))

    def look_ahead(self, name: str, seeds: Sequence[str]) -> None:
        """Send the empty push/pulls with which swimnomad's agent looks for real Nomad servers."""
        host, serf = self.host(name), self._cores[name].serf
        config = serf.config.swim
        nonces = partial(bytes, NONCE_BYTES)
        _, codec = codecs(config, serf.keyring or Keyring(), nonces, compression=config.compression)
        request = codec.pack(PushPull(False, ()), dialer=True)
        for seed in seeds:
            host.send_aside(self.host(seed).address, request, config.probe_interval)
            if (counts := serf.swim.sent_counts) is not None:
                counts.add(MessageType.PUSH_PULL, 0)  # The host adds the bytes once it connects.

    def command(
        self,
        name: str,
        make: Callable[[Operation], Value],
        then: Callable[[Event], None] | None = None,
    ) -> Operation:
        """Send a command to a running node and return its new operation number.

        `then` receives the outcome. It may be called synchronously, so it must only schedule work.
        """
        if name not in self._cores:
            raise UsageError(f"{name} has no running member")
        self._operation = operation = self._operation + 1
        self._waiting[operation] = then
        self.host(name).give(make(operation))
        return operation

    def outcome(self, operation: Operation) -> Event | None:
        """Return the event that completed an operation without a callback, or None until then."""
        return self._outcomes.get(operation)

    def join_targets(self, names: Sequence[str]) -> tuple[JoinTarget, ...]:
        """Return the `Join` targets for the named nodes."""
        return tuple(
            JoinTarget(self.host(name).address, self.specs[name].member_name) for name in names
        )

    def make_join(self, name: str, targets: tuple[JoinTarget, ...], operation: Operation) -> Join:
        """Return the command with which a running node joins other members."""
        rule, is_alone = self.ignores_old_events, len(self.members(name)) == 1
        ignore_old = rule == "always" or (rule == "while-alone" and is_alone)
        return Join(operation, targets, ignore_old)

    def host(self, name: str) -> Host:
        """Return a node's host.

        Raises:
            UsageError: If there is no such node.
        """
        if name not in self.world.hosts:
            raise UsageError(f"unknown node {name!r}")
        return self.world.hosts[name]

    def core(self, name: str) -> GossipCore | None:
        """Return a node's core, or None if the node is not running."""
        return self._cores.get(name)

    def members(self, name: str) -> Mapping[str, Member]:
        """Return a node's member list, which is empty if the node is not running."""
        core = self._cores.get(name)
        return core.serf.members if core else {}

    def _boot(self, name: str, join: tuple[str, ...]) -> None:
        host = self.host(name)
        self._start_process(host, self.specs[name])
        self.world.note_boot(host)
        if join:
            self._join_first(name, host.boots, join)

    def _start_process(self, host: Host, spec: NodeSpec) -> None:
        name = host.name
        rng = self.world.rng_for(name)
        if self.world.is_served:
            # Real tools expect a UUID and the node's own `rpc_addr`. In other runs, existing
            # seeds depend on the length of those tags.
            node_id = self._node_ids.get(name) or str(uuid.UUID(int=rng.getrandbits(NODE_ID_BITS)))
            spec = msgspec.structs.replace(spec, address=host.address.host, node_id=node_id)
        core = self._make_core(spec, rng)
        if self.world.is_served:
            self._node_ids[name] = core.serf.local_member.tags.get("id", "")
        self._cores[name] = core
        advertise = Address(spec.advertise, host.address.port) if spec.advertise else None
        host.boot(core, spec.incarnation, advertise)
        if (snapshot := self._snapshots.get(name)) is not None:
            if spec.rejoins == "never" or (spec.rejoins == "unless-left" and name in self._left):
                # Serf writes the member clock again after the record of the leave.
                snapshot.nodes, snapshot.ltimes = {}, Ltimes(snapshot.ltimes.member)
            host.give(snapshot.rejoin())
        self._left.discard(name)

    def _join_first(self, name: str, boot: int, join: tuple[str, ...]) -> None:
        host, schedule = self.host(name), self.world.schedule
        if not host.is_running or host.boots != boot:
            return
        targets = self.join_targets(join)
        self.unjoined[name] = join

        def retry(outcome: Event) -> None:
            has_failed = isinstance(outcome, JoinFinished) and not outcome.joined
            if has_failed and not self.specs[name].joins_itself:
                at = schedule.now + self.join_retry
                schedule.at(at, self._join_first, name, boot, join)
            else:
                self.unjoined.pop(name, None)

        self.command(name, partial(self.make_join, name, targets), retry)

    def _on_event(self, now: float, node: str, event: Event) -> None:
        if node in self._snapshots and isinstance(event, _DEPARTURES):
            self._snapshots[node].remove(event.member.name)
        if self._waiting and (operation := getattr(event, "operation", None)) in self._waiting:
            if then := self._waiting.pop(operation):
                then(event)
            else:
                self._outcomes[operation] = event

    def _forget_core(self, name: str) -> None:
        del self._cores[name]
        self.unjoined.pop(name, None)
        for observer in self.world.exit_observers:
            observer(name)

    def _before_exit(self, name: str, *, in_good_order: bool) -> None:
        """Update the Serf snapshot of a node that is about to stop."""
        serf = self._cores[name].serf
        snapshot = self._snapshots.setdefault(name, PoolSnapshot())
        snapshot.update(serf.members.values(), serf.ltimes)
        if serf.lifecycle in (Lifecycle.LEAVING, Lifecycle.LEFT):
            self._left.add(name)
