"""Taking snapshots, compacting the log, and installing snapshots from the leader.

Without snapshots the log would grow forever, and a restart would have to replay all of it.

Snapshot data never passes through the core. The leader's request carries only metadata. If the
follower needs the snapshot, the driver stores the data temporarily and reports back. The data
replaces the log and state only if the request is still valid then, so a failed transfer is
harmless.

A restore writes a whole state into the log in chunks. It triggers an immediate snapshot, and the
log is compacted through the last chunk, even if that leaves few entries for lagging followers.
"""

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
from swimnomad.protocol.raft.following import check_leader
from swimnomad.protocol.raft.inputs import SnapshotTaken, Ticket
from swimnomad.protocol.raft.log import EntryKind, Snapshot
from swimnomad.protocol.raft.messages import InstallSnapshot, InstallSnapshotReply
from swimnomad.protocol.raft.proposals import Proposals
from swimnomad.protocol.raft.timers import SnapshotTick

_SCAN_ENTRIES = 512


class Snapshots:
    """Takes and receives snapshots, at most one of each at a time."""

    def __init__(self, context: RaftContext, elections: Elections, proposals: Proposals) -> None:
        self._context = context
        self._elections = elections
        self._proposals = proposals
        self._is_taking = False
        self._receiving: tuple[Ticket, InstallSnapshot] | None = None

    def start(self) -> None:
        """Set the timer for the next snapshot check."""
        context = self._context
        context.set_timer(
            SnapshotTick(), context.now + context.randomize(context.config.snapshot_interval)
        )

    # --- taking -----------------------------------------------------------------------------------

    def on_tick(self) -> None:
        """Request a snapshot if the log has grown enough."""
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
        """Compact the log now that the snapshot is durable."""
        context = self._context
        snapshot = taken.snapshot
        if snapshot.last_index > context.commit_index:
            raise UsageError(f"no snapshot was requested at index {snapshot.last_index}")
        self._is_taking = False
        if context.snapshot is None or snapshot.last_index > context.snapshot.last_index:
            context.snapshot = snapshot
            self._compact_log()

    def on_failed(self) -> None:
        """Record a failed snapshot, so that the next tick retries."""
        self._is_taking = False

    def _compact_log(self) -> None:
        context = self._context
        assert context.snapshot is not None
        last = context.log.last_index - context.config.trailing_entries
        covered = context.snapshot.last_index
        last = max(min(last, covered), self._newest_restore(context.log.first_index, covered))
        if last >= context.log.first_index:
            context.compact(last)

    def _newest_restore(self, first: int, last: int) -> int:
        """Return the index of the last restore chunk in this range, or 0 if there is none."""
        log, found = self._context.log, 0
        place = max(first, log.first_index)
        while place <= last:
            entries = log.entries(place, min(last - place + 1, _SCAN_ENTRIES))
            found = max((e.index for e in entries if e.kind is EntryKind.RESTORE), default=found)
            place += len(entries)
        return found

    # --- receiving --------------------------------------------------------------------------------

    def on_install(self, ticket: Ticket, request: InstallSnapshot) -> None:
        """Handle a snapshot request that `untrusted` has already validated."""
        context = self._context
        if request.term < context.term:
            context.refuse(
                request.leader, request, f"stale term; the current term is {context.term}"
            )
            context.answer(ticket, InstallSnapshotReply(context.term, False))
            return
        problem = check_leader(context, request)
        if problem is not None:
            context.reject(ticket, request.leader, request, problem)
            return
        self._elections.follow(request)
        if request.snapshot.last_index <= context.commit_index:
            context.answer(ticket, InstallSnapshotReply(context.term, True))
            return
        self._abort_receiving()
        self._receiving = ticket, request
        context.write_term()
        context.effects.append(ReceiveSnapshot(ticket, request.snapshot))

    def _abort_receiving(self) -> None:
        """Abort the current snapshot transfer because a new one has started."""
        if self._receiving is not None:
            ticket, _ = self._receiving
            self._receiving = None
            self._context.effects.append(DiscardSnapshot(ticket))
            self._context.answer(ticket, InstallSnapshotReply(self._context.term, False))

    def on_not_received(self, ticket: Ticket, reason: str) -> None:
        """Handle snapshot data that did not arrive or could not be stored."""
        if self._receiving is None or self._receiving[0] != ticket:
            return
        _, request = self._receiving
        self._receiving = None
        self._context.refuse(request.leader, request, reason)
        self._context.answer(ticket, InstallSnapshotReply(self._context.term, False))

    def on_received(self, ticket: Ticket) -> None:
        """Install fully received snapshot data if the request is still valid."""
        context = self._context
        if self._receiving is None or self._receiving[0] != ticket:
            return  # The request was already answered and its data discarded.
        _, request = self._receiving
        self._receiving = None
        snapshot = request.snapshot
        is_stale = request.term < context.term
        if is_stale or snapshot.last_index <= context.commit_index:
            context.effects.append(DiscardSnapshot(ticket))
            context.answer(ticket, InstallSnapshotReply(context.term, not is_stale))
            return
        self._elections.follow(request)
        self._adopt(ticket, snapshot)
        context.answer(ticket, InstallSnapshotReply(context.term, True))

    def _adopt(self, ticket: Ticket, snapshot: Snapshot) -> None:
        """Install a snapshot. Later entries are kept if the log contains its last entry."""
        context = self._context
        context.write_term()
        context.write_entries()
        is_prefix = context.log.term_at(snapshot.last_index) == snapshot.last_term
        context.effects.append(PersistSnapshot(ticket, snapshot))
        # Reset before compacting, or old configurations would be reported as current again.
        context.configurations.reset(snapshot)
        if not is_prefix and context.log.last_index > context.commit_index:
            context.truncate(context.commit_index + 1)
        context.snapshot = snapshot
        context.commit_index = snapshot.last_index
        if is_prefix:
            context.configurations.scan(context.log, snapshot.last_index)
            self._compact_log()
        else:
            context.compact(snapshot.last_index)
        context.effects.append(Restore(snapshot))
        self._proposals.skip(snapshot.last_index)
        place = snapshot.configuration_index
        context.emit(ConfigurationChanged(snapshot.configuration, place, True))
