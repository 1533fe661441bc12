"""The persisted state that a Raft node starts from."""

from typing import Final

from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.protocol.raft.configurations import Configurations
from swimnomad.protocol.raft.log import INDEX_MAX, MemoryLog, Snapshot
from swimnomad.protocol.raft.messages import Founders, LogId, Mark
from swimnomad.protocol.raft.servers import Configuration, ServerAddress, ServerId

COPIED: Final[ServerId] = ""
"""Server ID of the mark with which versions up to 0.9.0 flagged a copied log."""
EMPTIED: Final[ServerId] = "(emptied)"
"""Server ID of the mark with which they flagged a log that started empty and was incomplete."""


class Standing(Value, frozen=True):
    """What a server stores about its own log; see `eligibility`.

    Attributes:
        log_id: The log's ID, or 0 before the first start.
        address: The server's Raft address at its latest start.
        founders: The founders of the cluster that the log belongs to.
        is_admitted: Whether a leader of that cluster has admitted this log, or an operator has.
        is_copy: Whether another server has run with the original of this log.
        home: The address at which the server counted, if nothing but a move has ended that.
    """

    log_id: LogId = 0
    address: ServerAddress = ""
    founders: Founders = ()
    is_admitted: bool = False
    is_copy: bool = False
    home: ServerAddress = ""


def check_sequence(written: int, acknowledged: int) -> None:
    """Check that a log holds every acknowledged write.

    Raises:
        UsageError: If writes are missing. Peers rely on them, so the server must not start.
    """
    if written < acknowledged:
        raise UsageError(
            f"it ends with write {written}, but {acknowledged} writes were acknowledged"
        )


class Stored:
    """State persisted by the previous run. The node takes ownership of `log`.

    Attributes:
        term: The latest persisted term, or 0 on a new server.
        voted_for: The candidate that this server voted for in that term.
        log: The entries.
        snapshot: Metadata of the latest snapshot. The driver restores the state machine from it
            before the first input.
        marks: What each server is known to have acknowledged; see `memory`.
        standing: What the server has stored about its log. None if it has stored nothing.
    """

    __slots__ = ("log", "marks", "snapshot", "standing", "term", "voted_for")

    def __init__(
        self,
        term: int = 0,
        voted_for: ServerAddress | None = None,
        log: MemoryLog | None = None,
        snapshot: Snapshot | None = None,
        marks: tuple[Mark, ...] = (),
        standing: Standing | None = None,
    ) -> None:
        self.term = term
        self.voted_for = voted_for
        self.log = MemoryLog() if log is None else log
        self.snapshot = snapshot
        self.marks = marks
        self.standing = standing

    def first_standing(self) -> Standing:
        """Return the standing of a new server, or of one whose data an earlier version wrote."""
        flags = {mark.server for mark in self.marks} & {COPIED, EMPTIED}
        has_log = bool(self.log.last_index or self.snapshot)
        return Standing(is_admitted=has_log and not flags, is_copy=has_log and COPIED in flags)

    @property
    def configuration(self) -> Configuration:
        """The latest configuration in the log or snapshot, committed or not. May be empty."""
        known = Configurations("")
        if self.snapshot is not None:
            known.reset(self.snapshot)
        known.scan(self.log, 0 if self.snapshot is None else self.snapshot.last_index)
        return known.latest

    def check(self) -> None:
        """Check that the term, log and snapshot are consistent.

        Raises:
            UsageError: If they are not, which means that data the peers rely on has been lost.
        """
        log, snapshot = self.log, self.snapshot
        covered = 0 if snapshot is None else snapshot.last_index
        if log.first_index > covered + 1:
            raise UsageError(
                f"the log starts at entry {log.first_index}, but the snapshot ends at {covered}:"
                " the entries in between are missing"
            )
        newest = log.term_at(log.last_index) or 0
        if not max(newest, 0 if snapshot is None else snapshot.last_term) <= self.term <= INDEX_MAX:
            raise UsageError(
                f"the stored term is {self.term}, but the log or snapshot has a later one"
            )
