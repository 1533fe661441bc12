"""Snapshots: when to take one, how to cut the log afterwards, and how to receive a leader's.

Without snapshots the log would grow for ever, and a restart would apply all of it.

The contents never pass through the core. A leader's request describes its snapshot. If the follower
needs it, the driver puts the contents aside and reports. Only then, and only if the request still
counts, do they replace the log and the state. So a broken transfer changes nothing.

A restore leaves a whole state in the log, in pieces. After it a snapshot is due at once, and the
log is cut behind the last piece, however few entries that leaves for late followers.
"""

from __future__ import annotations

from swimnomad.errors import UsageError
from swimnomad.protocol.raft.context import RaftContext
from swimnomad.protocol.raft.effects import (
    DiscardSnapshot,
    PersistSnapshot,
    ReceiveSnapshot,
    Restore,
    TakeSnapshot,
)
from swimnomad.protocol.raft.elections import Elections
from swimnomad.protocol.raft.events import ConfigurationChanged
from swimnomad.protocol.raft.following import problem_with_leader
from swimnomad.protocol.raft.inputs import SnapshotTaken, Ticket
from swimnomad.protocol.raft.log import EntryKind
from swimnomad.protocol.raft.messages import InstallSnapshot, InstallSnapshotReply
from swimnomad.protocol.raft.proposals import Proposals
from swimnomad.protocol.raft.snapshot import Snapshot
from swimnomad.protocol.raft.timers import SnapshotTick

_LOOK_ENTRIES = 512


class Snapshots:
    """The snapshot being taken and the one being received; at most one of each."""

    def __init__(self, context: RaftContext, elections: Elections, proposals: Proposals) -> None:
        self._context = context
        self._elections = elections
        self._proposals = proposals
        self._is_taking = False
        self._receiving: tuple[Ticket, InstallSnapshot] | None = None

    def start(self) -> None:
        """Arm the timer for the next check whether a snapshot is due."""
        context = self._context
        context.set_timer(
            SnapshotTick(), context.now + context.stretch(context.config.snapshot_interval)
        )

    # --- taking -----------------------------------------------------------------------------------

    def on_tick(self) -> None:
        """Ask for a snapshot if the log has grown enough."""
        self.start()
        context = self._context
        newest = context.snapshot
        covered = 0 if newest is None else newest.last_index
        last = context.commit_index
        is_due = last - covered >= context.config.snapshot_threshold
        if self._is_taking or not (is_due or self._newest_restore(covered + 1, last)):
            return
        term = context.term_at(last)
        assert term is not None
        place, configuration = context.configurations.at(last)
        self._is_taking = True
        context.effects.append(TakeSnapshot(Snapshot(last, term, configuration, place)))

    def on_taken(self, taken: SnapshotTaken) -> None:
        """The driver made the snapshot durable: the log may be cut."""
        context = self._context
        snapshot = taken.snapshot
        if snapshot.last_index > context.commit_index:
            raise UsageError(f"a snapshot at {snapshot.last_index} was never asked for")
        self._is_taking = False
        if context.snapshot is None or snapshot.last_index > context.snapshot.last_index:
            context.snapshot = snapshot
            self._cut()

    def on_failed(self) -> None:
        """The snapshot failed; the next tick tries again."""
        self._is_taking = False

    def _cut(self) -> None:
        context = self._context
        assert context.snapshot is not None
        last = context.log.last_index - context.config.trailing_entries
        covered = context.snapshot.last_index
        last = max(min(last, covered), self._newest_restore(context.log.first_index, covered))
        if last >= context.log.first_index:
            context.compact(last)

    def _newest_restore(self, first: int, last: int) -> int:
        """Where the newest piece of a restore stands among these entries; 0 if there is none."""
        log, found = self._context.log, 0
        place = max(first, log.first_index)
        while place <= last:
            entries = log.entries(place, min(last - place + 1, _LOOK_ENTRIES))
            found = max((e.index for e in entries if e.kind is EntryKind.RESTORE), default=found)
            place += len(entries)
        return found

    # --- receiving --------------------------------------------------------------------------------

    def on_install(self, ticket: Ticket, request: InstallSnapshot) -> None:
        """Handle a leader's snapshot. `untrusted` has checked the limits."""
        context = self._context
        if request.term < context.term:
            context.refuse(request.leader, request, f"the term here is {context.term}")
            context.answer(ticket, InstallSnapshotReply(context.term, False))
            return
        problem = problem_with_leader(context, request)
        if problem is not None:
            context.reject(ticket, request.leader, request, problem)
            return
        self._elections.follow(request.term, request.leader)
        if request.snapshot.last_index <= context.commit_index:
            context.answer(ticket, InstallSnapshotReply(context.term, True))
            return
        self._give_up_receiving()
        self._receiving = ticket, request
        context.write_term()
        context.effects.append(ReceiveSnapshot(ticket, request.snapshot))

    def _give_up_receiving(self) -> None:
        """Drop the present transfer: a new one means that its sender has given up."""
        if self._receiving is not None:
            ticket, _ = self._receiving
            self._receiving = None
            self._context.effects.append(DiscardSnapshot(ticket))
            self._context.answer(ticket, InstallSnapshotReply(self._context.term, False))

    def on_not_received(self, ticket: Ticket, reason: str) -> None:
        """The contents did not arrive or could not be stored."""
        if self._receiving is None or self._receiving[0] != ticket:
            return
        _, request = self._receiving
        self._receiving = None
        self._context.refuse(request.leader, request, reason)
        self._context.answer(ticket, InstallSnapshotReply(self._context.term, False))

    def on_received(self, ticket: Ticket) -> None:
        """The contents are complete: use them if the request still counts."""
        context = self._context
        if self._receiving is None or self._receiving[0] != ticket:
            return  # It was answered and discarded.
        _, request = self._receiving
        self._receiving = None
        snapshot = request.snapshot
        is_stale = request.term < context.term
        if is_stale or snapshot.last_index <= context.commit_index:
            context.effects.append(DiscardSnapshot(ticket))
            context.answer(ticket, InstallSnapshotReply(context.term, not is_stale))
            return
        self._elections.follow(request.term, request.leader)
        self._adopt(ticket, snapshot)
        context.answer(ticket, InstallSnapshotReply(context.term, True))

    def _adopt(self, ticket: Ticket, snapshot: Snapshot) -> None:
        """Replace log and state by a snapshot. If the log contains its end, later entries stay."""
        context = self._context
        context.write_term()
        context.write_entries()
        is_prefix = context.log.term_at(snapshot.last_index) == snapshot.last_term
        context.effects.append(PersistSnapshot(ticket, snapshot))
        # Before the log is cut, or configurations in it would be announced as in force again.
        context.configurations.reset(snapshot)
        if not is_prefix and context.log.last_index > context.commit_index:
            context.truncate(context.commit_index + 1)
        context.snapshot = snapshot
        context.commit_index = snapshot.last_index
        if is_prefix:
            context.configurations.scan(context.log, snapshot.last_index)
            self._cut()
        else:
            context.compact(snapshot.last_index)
        context.effects.append(Restore(snapshot))
        self._proposals.skip(snapshot.last_index)
        place = snapshot.configuration_index
        context.emit(ConfigurationChanged(snapshot.configuration, place, True))
