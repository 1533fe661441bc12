"""The follower's side of replication: verify the leader, match the logs, append new entries.

Each message identifies the entry preceding its own entries. If the follower has that entry with the
same term, the logs are identical up to it, because a leader creates one entry per index and never
changes it. One comparison therefore covers the whole prefix.

On a mismatch, the follower suggests where to resume: after its last entry, or before the first
entry of the conflicting term. The leader can then back up a whole term at a time instead of one
entry. hashicorp/raft leaders understand this hint too.

The commit index advances only as far as the last entry that the message contains or matches.
hashicorp/raft advances it up to the end of the log, which may include entries that the leader is
about to replace.

Source: Ongaro 2014, §3.5, §3.8.
"""

from swimnomad.protocol.raft.commits import Commits
from swimnomad.protocol.raft.context import RaftContext
from swimnomad.protocol.raft.elections import Elections
from swimnomad.protocol.raft.eligibility import Eligibility
from swimnomad.protocol.raft.inputs import Ticket
from swimnomad.protocol.raft.log import LogEntry
from swimnomad.protocol.raft.memory import Memory
from swimnomad.protocol.raft.messages import AppendEntries, AppendEntriesReply, InstallSnapshot
from swimnomad.protocol.raft.stats import State

STEPS_BACK_MAX = 4096
"""Maximum number of entries scanned to find the start of a term."""


def check_leader(context: RaftContext, request: AppendEntries | InstallSnapshot) -> str | None:
    """Return why the sender cannot be the leader of its term, or None if it can."""
    if request.term != context.term:
        return None
    if context.state is State.LEADER:
        return f"this server is the leader in term {context.term}"
    if context.leader not in (None, request.leader):
        return f"{context.leader} is the leader in term {context.term}"
    return None


class Follower:
    """Handles appends and heartbeats from the leader."""

    def __init__(
        self,
        context: RaftContext,
        elections: Elections,
        commits: Commits,
        memory: Memory,
        eligibility: Eligibility,
    ) -> None:
        self._context = context
        self._elections = elections
        self._commits = commits
        self._memory = memory
        self._eligibility = eligibility

    def on_append(self, ticket: Ticket, request: AppendEntries) -> None:
        """Handle an append or a heartbeat that `untrusted` has already validated."""
        context = self._context
        if request.term < context.term:
            context.refuse(
                request.leader, request, f"stale term; the current term is {context.term}"
            )
            self._answer(ticket, context.log.last_index, success=False)
            return
        problem = check_leader(context, request)
        if problem is not None:
            context.reject(ticket, request.leader, request, problem)
            return
        self._elections.follow(request)
        if request.entries is None:
            self._answer(ticket, context.log.last_index, success=True)
            return
        hint = self._mismatch(request)
        if hint is not None:
            self._answer(ticket, hint, success=False, retry_at_once=True)
            return
        self._append_entries(request.entries)
        self._answer(ticket, context.log.last_index, success=True)
        last_verified = request.previous_index + len(request.entries)
        commit = min(request.commit_index, last_verified)
        if commit > context.commit_index:
            self._commits.advance(commit)
        # A new leader's commit index may be stale until it commits an entry in its own term.
        if commit == request.commit_index and context.term_at(commit) == context.term:
            self._eligibility.on_up_to_date(request)
            if not self._eligibility.problem:
                self._memory.on_up_to_date()

    def _answer(
        self, ticket: Ticket, last_index: int, *, success: bool, retry_at_once: bool = False
    ) -> None:
        context = self._context
        context.write_entries()
        newcomer = self._eligibility.newcomer
        reply = AppendEntriesReply(context.term, last_index, success, retry_at_once, newcomer)
        context.answer(ticket, reply)

    def _mismatch(self, request: AppendEntries) -> int | None:
        """Return the index after which the leader should retry, or None if the logs match."""
        context = self._context
        previous = request.previous_index
        if previous <= context.commit_index:
            return None  # Committed entries are the same everywhere.
        last = context.log.last_index
        if previous > last:
            return last
        local_term = context.term_at(previous)
        if local_term == request.previous_term:
            return None
        hint = previous - 1
        floor = max(context.commit_index, previous - STEPS_BACK_MAX)
        while hint > floor and context.term_at(hint) == local_term:
            hint -= 1
        return hint

    def _append_entries(self, entries: tuple[LogEntry, ...]) -> None:
        """Append new entries, first truncating any that conflict with them.

        Only a conflict truncates the log. A delayed message may end before our log does, and
        truncating there would lose acknowledged entries.
        """
        context = self._context
        if not entries:
            return
        last = context.log.last_index
        if entries[0].index > last:
            context.append(list(entries))
            return
        for place, entry in enumerate(entries):
            if entry.index > last:
                context.append(list(entries[place:]))
                return
            local_term = context.log.term_at(entry.index)
            # An entry missing from the log was compacted, so it is committed and must match.
            if local_term is not None and local_term != entry.term:
                context.truncate(entry.index)
                context.append(list(entries[place:]))
                return
