"""A follower's side of replication: check the leader, compare the logs, append what is new.

Each message names the entry before its own ones. If the follower has that entry with the same term,
both logs are equal up to it, because a leader creates one entry for each index and never changes
it. So one comparison is enough for the whole log before it.

Where the logs differ, the follower names the place to go on from: behind its last entry, or before
the first entry of the term that does not fit. So the leader skips a whole term at once and not
entry by entry. HashiCorp's leaders understand that as well.

The commit index is believed up to the last entry that this message contains or compares.
HashiCorp's raft believes it up to the last entry in the log, which may be one that the leader is
about to replace.

Source: Ongaro 2014, §3.5, §3.8.
"""

from __future__ import annotations

from swimnomad.protocol.raft.commits import Commits
from swimnomad.protocol.raft.context import RaftContext
from swimnomad.protocol.raft.elections import Elections
from swimnomad.protocol.raft.inputs import Ticket
from swimnomad.protocol.raft.log import LogEntry
from swimnomad.protocol.raft.memory import Memory
from swimnomad.protocol.raft.messages import AppendEntries, AppendEntriesReply, InstallSnapshot
from swimnomad.protocol.raft.stats import State

STEPS_BACK_MAX = 4096
"""Entries looked at to find where a term begins."""


def problem_with_leader(
    context: RaftContext, request: AppendEntries | InstallSnapshot
) -> str | None:
    """Why this cannot be the leader of its term, as one term has one leader."""
    if request.term != context.term:
        return None
    if context.state is State.LEADER:
        return f"this server leads term {context.term}"
    if context.leader not in (None, request.leader):
        return f"{context.leader} leads term {context.term}"
    return None


class Follower:
    """Handles messages of leaders."""

    def __init__(
        self, context: RaftContext, elections: Elections, commits: Commits, memory: Memory
    ) -> None:
        self._context = context
        self._elections = elections
        self._commits = commits
        self._memory = memory

    def on_append(self, ticket: Ticket, request: AppendEntries) -> None:
        """Handle entries or a heartbeat. `untrusted` has checked the limits."""
        context = self._context
        if request.term < context.term:
            context.refuse(request.leader, request, f"the term here is {context.term}")
            self._answer(ticket, context.log.last_index, success=False)
            return
        problem = problem_with_leader(context, request)
        if problem is not None:
            context.reject(ticket, request.leader, request, problem)
            return
        self._elections.follow(request.term, request.leader)
        if request.entries is None:
            self._answer(ticket, context.log.last_index, success=True)
            return
        hint = self._mismatch(request)
        if hint is not None:
            self._answer(ticket, hint, success=False, retry_at_once=True)
            return
        self._take(request.entries)
        self._answer(ticket, context.log.last_index, success=True)
        vouched = request.previous_index + len(request.entries)
        commit = min(request.commit_index, vouched)
        if commit > context.commit_index:
            self._commits.advance(commit)
        # Before an entry of its own term is committed, a new leader may not know all that is.
        if commit == request.commit_index and context.term_at(commit) == context.term:
            self._memory.on_up_to_date()

    def _answer(
        self, ticket: Ticket, last_index: int, *, success: bool, retry_at_once: bool = False
    ) -> None:
        context = self._context
        context.write_entries()
        reply = AppendEntriesReply(context.term, last_index, success, retry_at_once)
        context.answer(ticket, reply)

    def _mismatch(self, request: AppendEntries) -> int | None:
        """The entry behind which the leader should go on; None if the logs agree."""
        context = self._context
        previous = request.previous_index
        if previous <= context.commit_index:
            return None  # Committed entries are the same everywhere.
        last = context.log.last_index
        if previous > last:
            return last
        held = context.term_at(previous)
        if held == request.previous_term:
            return None
        hint = previous - 1
        floor = max(context.commit_index, previous - STEPS_BACK_MAX)
        while hint > floor and context.term_at(hint) == held:
            hint -= 1
        return hint

    def _take(self, entries: tuple[LogEntry, ...]) -> None:
        """Append new entries, after removing those that contradict them.

        Only a contradiction removes anything. An old message, delivered late, may end before our
        log does; to cut the log there would lose acknowledged entries.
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
            held = context.log.term_at(entry.index)
            # Not held: compacted, so committed.
            if held is not None and held != entry.term:
                context.truncate(entry.index)
                context.append(list(entries[place:]))
                return
