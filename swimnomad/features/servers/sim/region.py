"""The Raft servers of a simulated cluster, with their disks and observers."""

import random
from collections.abc import Callable
from functools import lru_cache, partial

from msgspec.structs import replace

from swimnomad.features.servers.sim.budget import FaultBudget
from swimnomad.features.servers.sim.disk import Disk
from swimnomad.features.servers.sim.invariants import RaftInvariants, Report
from swimnomad.features.servers.sim.server import MakeNode, Place, RaftObserver, SimServer
from swimnomad.features.servers.sim.settings import RaftSettings
from swimnomad.features.servers.sim.upstream import UpstreamServer
from swimnomad.nomad.gossip.peers import ServerAdded, ServerRemoved
from swimnomad.nomad.server_core.identity import (
    migrated_marks,
    migrated_own_id,
    migrated_peers,
    migrated_standing,
)
from swimnomad.nomad.state.commands import decode_command
from swimnomad.protocol.raft.effects import PersistCompaction, PersistEntries, PersistTerm
from swimnomad.protocol.raft.log import LogEntry, Snapshot
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.raft.stored import Stored
from swimnomad.protocol.swim.effects import Event
from swimnomad.sim.cores import nomad_core_of
from swimnomad.sim.excess import Excess
from swimnomad.sim.host import Host
from swimnomad.sim.world import World

DECODED_MAX = 4096
"""Recent commands that the servers share, so that each is decoded and stored only once."""


class Servers:
    """Starts a Raft server alongside the gossip core of each node.

    Args:
        world: The world in which the servers run.
        settings: The default Raft settings.
        force_leave: Makes a node (first argument) force-leave a failed member (second argument).
        stop: Stops the process of a node whose disk has failed.

    Attributes:
        observers: Callbacks for Raft events; add them before any server boots.
        budgets: The disks and identities of each region. It needs `report`.
        excesses: The faults beyond the promise, up to the first that risks data. It needs `report`.
        make_node: Factory for Raft cores.
        report: Callback for invariant violations, or None to skip the checks, which is faster.
    """

    def __init__(
        self,
        world: World,
        settings: RaftSettings,
        force_leave: Callable[[str, str], None],
        stop: Callable[[str], None],
    ) -> None:
        self.settings = settings
        self.observers: list[RaftObserver] = []
        self.make_node: MakeNode = RaftNode
        self.report: Report | None = None
        self._world = world
        self._force_leave = force_leave
        self._stop = stop
        self.running: dict[str, SimServer] = {}
        self._decode = lru_cache(DECODED_MAX)(decode_command)
        self._disks: dict[str, Disk] = {}
        self._regions: dict[str, RaftInvariants] = {}
        self.budgets: dict[str, FaultBudget] = {}
        self.excesses: list[Excess] = []

    def get(self, name: str) -> SimServer | None:
        """Return a node's Raft server, or None if the node is not running."""
        return self.running.get(name)

    def disk(self, name: str) -> Disk:
        """Return a node's disk, creating it on first use."""
        disk = self._disks.get(name)
        if disk is None:
            rng = random.Random(f"{self._world.seed}/{name}/disk")
            disk = self._disks[name] = Disk(rng, partial(self._note, name))
        return disk

    def copy_disk(self, origin: Disk, target: str) -> None:
        """Copy the current contents of `origin` to the disk of a new node."""
        copy = self.disk(target)
        copy.begin(
            (
                PersistTerm(origin.term, origin.voted_for),
                PersistCompaction(origin.base),
                PersistEntries(tuple(origin.entries)),
            )
        )
        copy.finish()
        copy.snapshots.update(origin.snapshots)
        copy.marks, copy.standing = origin.marks, origin.standing

    def invariants(self, region: str) -> RaftInvariants | None:
        """Return a region's invariant checker, or None if checking is disabled."""
        if self.report is None:
            return None
        found = self._regions.get(region)
        if found is None:
            found = self._regions[region] = RaftInvariants(self._on_broken, region)
            self.budgets[region] = FaultBudget(region, self._world.schedule, found, self.excesses)
        return found

    def boot(
        self, host: Host, region: str, expect: int, stored: Stored, settings: RaftSettings
    ) -> None:
        """Start a server from its `stored` state, alongside a newly booted gossip core."""
        assert host.core is not None
        name, disk, watch = host.name, self.disk(host.name), self.invariants(region)
        budget = self.budgets.get(region)
        place = Place(
            self._world,
            host,
            disk,
            settings,
            force_leave=partial(self._soon, host, self._force_leave, name),
            on_failure=partial(self._soon, host, self._stop, name),
            make_node=self.make_node,
            watch=watch,
            on_message=budget.note_message if budget else None,
            observers=self.observers,
            decode=self._decode,
        )
        kind = UpstreamServer if settings.is_upstream else SimServer
        server = kind(place, nomad_core_of(host.core), stored, expect)
        if budget is not None:
            budget.note_boot(server, disk)
        disk.note_start(str(server.address))
        self.running[name] = server
        server.start()

    def end(self, name: str, *, in_good_order: bool) -> None:
        """Remove the server of an exiting process; on a graceful exit, shut it down first."""
        server = self.running.pop(name, None)
        if server is not None and in_good_order:
            server.shut_down()

    def retire(self, name: str) -> None:
        """Note that a node will never return with its disk."""
        for budget in self.budgets.values():
            budget.note_retired(name)

    def migrate(self, name: str, region: str, node_id: str) -> str:
        """Apply `migrate_raft_ids` to a stopped node's disk, and return the node ID to use."""
        disk = self.disk(name)
        before, stored = disk.copy(), disk.load()

        def migrated[Listing: (LogEntry, Snapshot)](item: Listing) -> Listing:
            listed = item.configuration
            return replace(item, configuration=listed and migrated_peers(region, listed))

        disk.entries = list(map(migrated, disk.entries))
        disk.snapshots = {migrated(key): contents for key, contents in disk.snapshots.items()}
        if disk.copy() == before:
            return node_id
        disk.marks = migrated_marks(region, stored.configuration, disk.marks)
        own_id = migrated_own_id(region, stored, node_id, reversed(disk.addresses))
        disk.standing = disk.standing and migrated_standing(region, disk.standing, own_id)
        return own_id or node_id

    def on_gossip(self, node: str, event: Event) -> None:
        """Forward a gossip event to the node's server."""
        if server := self.running.get(node):
            server.changes += isinstance(event, ServerAdded | ServerRemoved)
            server.duties.on_gossip(event)

    def _soon(self, host: Host, action: Callable[..., None], *arguments: str) -> None:
        """Schedule an action to run after the node's current step."""
        schedule = self._world.schedule
        schedule.at(schedule.now, self._do, host, host.boots, action, arguments)

    def _do(
        self, host: Host, boot: int, action: Callable[..., None], arguments: tuple[str, ...]
    ) -> None:
        if host.is_running and host.boots == boot:
            action(*arguments)

    def _on_broken(self, invariant: str, server: str, expected: str, found: str) -> None:
        if self.report is not None:
            self.report(invariant, server.partition("/")[0], expected, found)

    def _note(self, node: str, fault: str, **details: object) -> None:
        if self._world.journal is not None:
            self._world.journal.fault(self._world.now, node, fault, **details)
