"""Notices when a run's faults exceed what the servers of a region promise to survive.

The promise is in docs/explanation/server-design.md. The invariants are checked in any case; this
only says whether a violation is a bug.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from itertools import combinations

from swimnomad.base.prose import plural
from swimnomad.features.servers.sim.disk import Disk
from swimnomad.features.servers.sim.invariants import RaftInvariants
from swimnomad.features.servers.sim.server import SimServer
from swimnomad.nomad.server_core.identity import migrated_id
from swimnomad.protocol.raft.messages import (
    AppendEntriesReply,
    Founders,
    Reply,
    Request,
    RequestVote,
    RequestVoteReply,
)
from swimnomad.protocol.raft.servers import Configuration, ServerId
from swimnomad.sim.excess import Excess
from swimnomad.sim.schedule import Schedule

NOTICE_TIME = 1.1
"""Seconds for which a leader may still count on a lost voter when it removes another."""


@dataclass
class _Machine:
    server: SimServer
    """Its latest process, which may have exited."""
    disk: Disk
    disk_number: int
    impostor: str = ""
    """What it holds in place of its voter's disk, until a leader has updated it."""
    has_new_id: bool = False
    is_original: bool = False
    """Whether it started without a log, and has kept its disk and its ID since."""

    @property
    def may_lag(self) -> bool:
        """Return whether it may lack entries that the previous holder of its ID acknowledged."""
        return self.has_new_id and not self.server.status.settled_index

    @property
    def is_flagged(self) -> bool:
        """Return whether it knows that it must not vote."""
        return self.server.node.is_newcomer


class FaultBudget:
    """The disks and identities of one region's servers. It appends to `excesses`."""

    def __init__(
        self, region: str, schedule: Schedule, history: RaftInvariants, excesses: list[Excess]
    ) -> None:
        self._region, self._schedule, self._history = region, schedule, history
        self._excesses = excesses
        self._machines: dict[str, _Machine] = {}
        self._founders: set[Founders] = set()

    def note_boot(self, server: SimServer, disk: Disk) -> None:
        """Compare a new process with the previous one on its machine."""
        before, config = self._machines.get(server.name), server.node.config
        machine = self._machines[server.name] = _Machine(server, disk, disk.number)
        has_log, own = bool(server.node.log.last_index), self._id_of(config.id)
        if before is None:
            machine.impostor = "a copy of another server's disk" if has_log else ""
            machine.is_original = not has_log
            return
        was = before.server.node.config
        machine.has_new_id = self._id_of(was.id) != own or before.may_lag
        is_same = before.disk_number == disk.number and self._id_of(was.id) == own
        machine.is_original = before.is_original and is_same
        if before.disk_number != disk.number:
            machine.impostor = "an older copy of its disk" if has_log else ""
            self._note_forgotten(before.server)
        elif server.settings.is_upstream and self._id_of(was.id) != own and self._votes(own):
            machine.impostor = "another voter's address" if has_log else ""
        elif not before.server.status.settled_index:
            machine.impostor = before.impostor
        has_changed = not is_same or (was.id, was.address) != (config.id, config.address)
        if has_changed or not self._history.committed:
            self.note_loss()

    def note_retired(self, name: str) -> None:
        """Note that a machine will never return."""
        if self._machines.pop(name, None):
            self.note_loss()

    def note_message(self, name: str, message: Request | Reply) -> None:
        """Check a message that a server sends."""
        if type(message) is RequestVote and message.last_index == 1:
            self._review_bootstrap(message.founders or ())
        machine = self._machines.get(name)
        if machine is None or not machine.impostor or machine.is_flagged:
            return
        is_vote = type(message) is RequestVote or (
            type(message) is RequestVoteReply and message.granted
        )
        is_ack = type(message) is AppendEntriesReply and message.success
        if is_vote or (is_ack and self._has_twin(machine)):
            self._exceed(f"{name} voted with {machine.impostor}, unnoticed", risks_data=True)
        elif machine.server.status.settled_index:
            machine.impostor = ""

    def _note_forgotten(self, before: SimServer) -> None:
        if before.settings.is_upstream and self._votes(self._id_of(before.node.config.id)):
            self._exceed(f"the voter {before.name} lost its disk", risks_data=True)

    def note_loss(self) -> None:
        """Count the voters again, after one may have been lost or was removed by an operator."""
        for delay in (0.0, NOTICE_TIME):
            self._schedule.at(self._schedule.now + delay, self._review)

    def _review(self) -> None:
        machines = self._machines.values()
        intact = self._ids(filter(self._is_intact, machines))
        founders = self._ids(one for one in machines if self._is_founder(one))
        lagging = self._ids(one for one in machines if one.may_lag)
        moved = self._unrecognizable()
        for peers in self._history.current_configurations():
            voters = self._voters(peers)
            # A founder has forgotten nothing, and counts even without a log.
            lost = len((voters - intact - founders) | (voters & (lagging | moved)))
            if len(voters) - lost < peers.quorum:
                text = f"{lost} of {plural(len(voters), 'voter')} lacked their log or their Raft ID"
                self._exceed(text, risks_data=False)
            elif not voters & intact:
                self._exceed("every server that had bootstrapped was lost", risks_data=False)

    def _unrecognizable(self) -> set[ServerId]:
        """Return the migrated servers that a peer of Raft protocol 2 lists at another address."""
        nodes = [machine.server.node for machine in self._machines.values()]
        listed = {
            self._id_of(voter.id): voter.address
            for node in nodes
            for voter in node.configuration.voters
            if voter.id == voter.address and node.config.id == node.config.address
        }
        configs = (node.config for node in nodes)
        return {one.id for one in configs if listed.get(one.id, one.address) != one.address}

    def _review_bootstrap(self, founders: Founders) -> None:
        """Notice two first elections whose quorums need not overlap."""
        if founders:
            self._founders.add(founders)
        groups: list[set[object]] = [set(one) for one in self._founders]
        groups = groups or [set(self._voters(one)) for one in self._history.bootstraps]
        for one, other in combinations(groups, 2):
            if len(one | other) >= (len(one) // 2 + 1) + (len(other) // 2 + 1):
                self._exceed("two separate groups of servers bootstrapped", risks_data=True)

    def _is_founder(self, machine: _Machine) -> bool:
        """Return whether a server may vote without a log, in every cluster that may exist."""
        clusters = {one.server.node.founders for one in self._machines.values()} - {()}
        return machine.is_original and all(machine.server.node.log_id in one for one in clusters)

    def _is_intact(self, machine: _Machine) -> bool:
        first_useful = 2 if self._history.committed else 1
        has_log = machine.disk.base + len(machine.disk.entries) >= first_useful
        return has_log and not machine.is_flagged and not machine.impostor

    def _has_twin(self, machine: _Machine) -> bool:
        own = machine.server.node.config.id
        return sum(one.server.node.config.id == own for one in self._machines.values()) > 1

    def _votes(self, server: ServerId) -> bool:
        return any(server in self._voters(one) for one in self._history.current_configurations())

    def _voters(self, peers: Configuration) -> set[ServerId]:
        return {self._id_of(voter.id) for voter in peers.voters}

    def _ids(self, machines: Iterable[_Machine]) -> set[ServerId]:
        return {self._id_of(one.server.node.config.id) for one in machines}

    def _id_of(self, server: ServerId) -> ServerId:
        return migrated_id(self._region, server)

    def _exceed(self, reason: str, *, risks_data: bool) -> None:
        if not any(last.risks_data for last in self._excesses[-1:]):
            self._excesses.append(Excess(self._schedule.now, reason, risks_data))
