"""The state that a node begins with: the stored one, or that of a new server."""

from __future__ import annotations

from swimnomad.errors import UsageError
from swimnomad.protocol.raft.configurations import Configurations
from swimnomad.protocol.raft.log import INDEX_MAX, MemoryLog, RaftLog
from swimnomad.protocol.raft.messages import Mark
from swimnomad.protocol.raft.servers import Configuration, ServerAddress
from swimnomad.protocol.raft.snapshot import Snapshot


def check_sequence(written: int, acknowledged: int) -> None:
    """Check that a log holds every acknowledged write.

    Raises:
        UsageError: If it does not. Other servers rely on what is lost, so this one must not start.
    """
    if written < acknowledged:
        raise UsageError(
            f"it ends with write {written}, but {acknowledged} writes were acknowledged"
        )


class Stored:
    """State that outlived the last run. The node owns `log` from now on.

    Attributes:
        term: The newest term that was made durable; 0 on a new server.
        voted_for: The candidate that got this server's vote in it.
        log: The entries.
        snapshot: The newest snapshot, whose contents the driver has; it restores the state machine
            from it before the first input.
        marks: What was known of the others; see `memory`.
    """

    __slots__ = ("log", "marks", "snapshot", "term", "voted_for")

    def __init__(
        self,
        term: int = 0,
        voted_for: ServerAddress | None = None,
        log: RaftLog | None = None,
        snapshot: Snapshot | None = None,
        marks: tuple[Mark, ...] = (),
    ) -> None:
        self.term = term
        self.voted_for = voted_for
        self.log: RaftLog = MemoryLog() if log is None else log
        self.snapshot = snapshot
        self.marks = marks

    @property
    def configuration(self) -> Configuration:
        """The newest configuration in log and snapshot, committed or not; empty if none is."""
        known = Configurations("")
        if self.snapshot is not None:
            known.reset(self.snapshot)
        known.scan(self.log, 0 if self.snapshot is None else self.snapshot.last_index)
        return known.latest

    def check(self) -> None:
        """Check that the parts belong together.

        Raises:
            UsageError: If they do not: some are lost, and other servers rely on them.
        """
        log, snapshot = self.log, self.snapshot
        covered = 0 if snapshot is None else snapshot.last_index
        if log.first_index > covered + 1:
            raise UsageError(
                f"the log begins at entry {log.first_index}, but the snapshot ends at {covered}:"
                " entries between are missing"
            )
        newest = log.term_at(log.last_index) or 0
        if not max(newest, 0 if snapshot is None else snapshot.last_term) <= self.term <= INDEX_MAX:
            raise UsageError(
                f"the stored term is {self.term}, but the log or snapshot has a later one"
            )
