"""Decides whether a server's votes and acknowledgements count.

Raft is safe only if every server keeps its log, its term and its vote. A Raft ID does not prove
that: it may be an address, or have outlived the log. Each log therefore has a random *log ID*, and
a server with a new log ID is a new server. It counts in two cases:

* It is a *founder*: its log ID was collected for the bootstrap. The founders' log IDs identify the
  cluster, and every request names them.
* A leader has *admitted* it. A *newcomer* receives the log, but puts its log ID in each reply, and
  the leader does not count those replies. The leader then appends an entry. Once the other voters
  have committed that entry, it names the log ID in its next append.

The new entry makes it harmless that a newcomer has forgotten its predecessor's term and vote. A
deposed leader cannot commit the entry. A candidate that the predecessor voted for lacks the entry,
and needs the vote of a server that has it.

A server also takes a new log ID if its log turns out to be an older copy (see `memory`) or a copy
of a running server's, and if a new address has given it another Raft ID.

Two groups of servers can bootstrap without knowing of each other. A server whose log may hold an
acknowledged write refuses every request that names other founders.

Servers up to version 0.9.0 name no founders, and neither does a cluster that they bootstrapped.
Such a leader admits no server, so its followers count once they have caught up.

Source: the recovery protocol in B. Liskov, J. Cowling: Viewstamped Replication Revisited (MIT,
2012), §4.3, also uses a nonce and a quorum of other servers.
"""

from typing import Final

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from swimnomad.protocol.raft.context import RaftContext
from swimnomad.protocol.raft.effects import PersistStanding
from swimnomad.protocol.raft.events import CaughtUp, EntriesLost
from swimnomad.protocol.raft.log import EntryKind
from swimnomad.protocol.raft.messages import (
    AppendEntries,
    Founders,
    InstallSnapshot,
    LogId,
    Mark,
    PreVote,
    RequestVote,
)
from swimnomad.protocol.raft.servers import ServerAddress
from swimnomad.protocol.raft.stored import Standing

LOG_ID_BITS: Final = 52
"""Size of a log ID, which any reader of JSON can hold exactly."""
WRITES: Final = (EntryKind.COMMAND, EntryKind.RESTORE)
"""The kinds of entry that change the replicated state."""

NOT_ADMITTED: Final = (
    "a server that is new or has lost its data cannot vote until a leader admits it"
)
COPIED_LOG: Final = "this server's log is a copy of another server's"
OTHER_CLUSTER: Final = (
    "sender and receiver belong to different clusters, which were bootstrapped separately"
)
DIVERGED: Final = "the leader lacks entries that this server knows to be committed"


class Eligibility:
    """The rules of hashicorp/raft, in which every server counts. Simulated products use them.

    Attributes:
        standing: What the server has stored about its log.
    """

    def __init__(self, context: RaftContext, standing: Standing) -> None:
        self._context = context
        self.standing = standing

    @property
    def is_copy(self) -> bool:
        """Whether the log is a copy of another server's, and no leader has admitted it since."""
        return False

    @property
    def problem(self) -> str:
        """The reason why this server does not count in its own cluster, or "" if it counts."""
        return ""

    @property
    def newcomer(self) -> LogId | UnsetType:
        """The log ID for a reply to the leader, if that reply must not count."""
        return UNSET

    @property
    def may_take_writes(self) -> bool:
        """Whether this server, as a leader, may append a client's write."""
        return True

    def start(self) -> None:
        """Check the stored standing against the log and the address."""

    def vote_problem(self, _request: PreVote | RequestVote, *, awaits_marks: bool) -> str:
        """Return why this server must not vote for a candidate, or "" if it may."""
        return ""

    def leader_problem(self, _request: AppendEntries | InstallSnapshot) -> str | None:
        """Return why a leader's request could erase an acknowledged write, or None."""
        return None

    def on_bootstrap(self, _founders: Founders) -> None:
        """Record the founders of the cluster that this server is bootstrapping."""

    def on_leader(self, _request: AppendEntries | InstallSnapshot) -> None:
        """Enter the cluster of the leader that this server has started to follow."""

    def on_committed(self, _index: int) -> None:
        """Record that the marks prove the log to be committed up to this index."""

    def on_conflict(self) -> None:
        """Record that a leader has sent entries that conflict with committed ones."""

    def on_up_to_date(self, _request: AppendEntries) -> None:
        """Handle an append after which this server has all that its leader has committed."""

    def on_lost(self, _mark: Mark) -> None:
        """Handle a mark for an entry that this server has acknowledged, but lacks."""

    def on_copied(self) -> None:
        """Record that another running server has the original of this log."""


class GuardedEligibility(Eligibility):
    """The rules of swimnomad's own servers."""

    _has_diverged = False
    _has_lost_entries = False

    @property
    def is_copy(self) -> bool:
        return self.standing.is_copy

    @property
    def problem(self) -> str:
        return self._problem_in(self.standing.founders)

    @property
    def newcomer(self) -> LogId | UnsetType:
        return self.standing.log_id if self.problem else UNSET

    @property
    def may_take_writes(self) -> bool:
        # A write would bind its holders to founders that another first leader may yet replace.
        return self._is_bound

    def _problem_in(self, founders: Founders) -> str:
        standing = self.standing
        if standing.log_id in founders or (standing.is_admitted and founders == standing.founders):
            return ""
        return COPIED_LOG if standing.is_copy else NOT_ADMITTED

    def _store(self, standing: Standing) -> None:
        self.standing = standing
        self._context.founders = standing.founders
        self._context.effects.append(PersistStanding(standing))

    def _new_log_id(self) -> LogId:
        return 1 + self._context.rng.getrandbits(LOG_ID_BITS)

    def _start_over(self, *, is_copy: bool = False, home: ServerAddress = "") -> None:
        """Become a newcomer. The log stays, and still belongs to its cluster."""
        address, founders = self._context.config.address, self.standing.founders
        self._store(Standing(self._new_log_id(), address, founders, is_copy=is_copy, home=home))

    def start(self) -> None:
        context, config, standing = self._context, self._context.config, self.standing
        context.founders = standing.founders
        if not standing.log_id:
            self._store(replace(standing, log_id=self._new_log_id(), address=config.address))
        elif standing.address != config.address:
            # Only a UUID follows its server. An address may be the Raft ID of another voter.
            peers = context.configurations.latest
            if config.id != config.address and (peers.by_id(config.id) or not peers.servers):
                self._store(replace(standing, address=config.address))
            else:
                home = standing.home if self.problem else standing.address
                self._start_over(is_copy=standing.is_copy, home=home)

    # --- requests ---------------------------------------------------------------------------------

    def vote_problem(self, request: PreVote | RequestVote, *, awaits_marks: bool) -> str:
        if self._is_foreign(request):
            return OTHER_CLUSTER
        if problem := self._problem_in(request.founders or ()):
            return problem
        if awaits_marks and isinstance(request, RequestVote):
            return "the voter has just started, and is still checking its log with its peers"
        return ""

    def leader_problem(self, request: AppendEntries | InstallSnapshot) -> str | None:
        if self._is_foreign(request):
            return OTHER_CLUSTER
        # A snapshot cannot be compared with the log that it replaces.
        return DIVERGED if self._has_diverged and isinstance(request, InstallSnapshot) else None

    def _is_foreign(self, request: AppendEntries | InstallSnapshot | PreVote | RequestVote) -> bool:
        """Return whether a request is from another cluster, and this server cannot change sides."""
        return (request.founders or ()) != self.standing.founders and self._is_bound

    @property
    def _is_bound(self) -> bool:
        """Whether the log may hold an acknowledged write."""
        context = self._context
        if context.known_commit:
            return True
        log = context.log
        entries = log.entries(log.first_index, log.last_index) if log.last_index else ()
        return any(entry.kind in WRITES for entry in entries)

    # --- changes ----------------------------------------------------------------------------------

    def on_bootstrap(self, founders: Founders) -> None:
        # Without founders, an earlier version takes part, and nothing but this bootstrap is proof.
        self._store(replace(self.standing, founders=founders, is_admitted=not founders))

    def on_leader(self, request: AppendEntries | InstallSnapshot) -> None:
        founders, context = request.founders or (), self._context
        if founders != self.standing.founders:
            # Entries of two clusters can have the same index and term.
            if context.log.last_index:
                context.truncate(1)
            self._store(replace(self.standing, founders=founders, is_admitted=False, home=""))

    def on_committed(self, index: int) -> None:
        self._context.kept_index = max(self._context.kept_index, index)

    def on_conflict(self) -> None:
        self._has_diverged = True

    def on_up_to_date(self, request: AppendEntries) -> None:
        self._has_diverged = False
        if self.problem and (request.admits == self.standing.log_id or request.founders is UNSET):
            if self._has_lost_entries or self.is_copy:
                self._context.emit(CaughtUp(self._context.commit_index))
            self._has_lost_entries = False
            self._store(replace(self.standing, is_admitted=True, is_copy=False, home=""))

    def on_lost(self, mark: Mark) -> None:
        if not self.problem:
            self._has_lost_entries = True
            self._start_over()
            self._context.emit(EntriesLost(mark.index, self._context.log.last_index))

    def on_copied(self) -> None:
        if not self.is_copy:
            self._start_over(is_copy=True)
