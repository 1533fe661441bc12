"""Mutants that each break one Raft rule, to prove that the invariants can fail.

Each function patches a newly created node. `RANDOM` lists the invariants that must detect it.
"""

from collections.abc import Callable
from typing import Any

from swimnomad.protocol.raft.effects import Answer, Effect, Persist, PersistTerm, Restore
from swimnomad.protocol.raft.events import OperationFailed, ProposalDone
from swimnomad.protocol.raft.messages import AppendEntries, RequestVote, RequestVoteReply
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.raft.proposals import PendingWrite
from swimnomad.protocol.raft.stats import State

Parts = Any
"""Mutants patch a node's private components."""


def votes_twice(node: Parts) -> None:
    """Grant a vote to every candidate."""
    context = node._context

    def on_vote_request(ticket: object, request: RequestVote) -> None:
        if request.term > context.term:
            node._elections.adopt_term(request.term, "")
        granted = request.term == context.term and context.state is not State.LEADER
        context.answer(ticket, RequestVoteReply(context.term, granted))

    node._elections.on_vote_request = on_vote_request


def does_not_persist_vote(node: Parts) -> None:
    """Persist the term but not the vote."""
    handle_all = node.handle_all

    def forgetful(incoming: object, now: float) -> list[Effect]:
        return [
            PersistTerm(effect.term, None) if isinstance(effect, PersistTerm) else effect
            for effect in handle_all(incoming, now)
        ]

    node.handle_all = forgetful


def votes_for_short_logs(node: Parts) -> None:
    """Skip the check that the candidate's log is up to date."""
    node._elections._stale_log_reason = lambda _request: ""


def lets_its_term_fall(node: Parts) -> None:
    """Follow a leader with a stale term."""
    context = node._context
    on_append = node._follower.on_append

    def obedient(ticket: object, request: AppendEntries) -> None:
        if request.term < context.term:
            context.term = request.term
            context._is_term_unwritten = True
        on_append(ticket, request)

    node._follower.on_append = obedient


def ignores_the_previous_term(node: Parts) -> None:
    """Append entries without checking the previous term."""
    context = node._context

    def mismatch(request: AppendEntries) -> int | None:
        last = int(context.log.last_index)
        return last if request.previous_index > last else None

    node._follower._mismatch = mismatch


def keeps_conflicting_entries(node: Parts) -> None:
    """Keep local entries that conflict with the leader's."""
    context = node._context

    def take(entries: tuple[Any, ...]) -> None:
        new = [entry for entry in entries if entry.index > context.log.last_index]
        if new:
            context.append(new)

    node._follower._append_entries = take


def believes_the_whole_log(node: Parts) -> None:
    """Commit to the end of the log instead of to the request's last matching entry."""
    context, follower = node._context, node._follower
    on_append = follower.on_append

    def credulous(ticket: object, request: AppendEntries) -> None:
        on_append(ticket, request)
        if request.term == context.term and request.leader == context.leader:
            commit = min(request.commit_index, context.log.last_index)
            if commit > context.commit_index:
                follower._commits.advance(commit)

    follower.on_append = credulous


def commits_alone(node: Parts) -> None:
    """Commit without a quorum."""
    leadership = node._leadership

    def commit() -> bool:
        last = int(node.log.last_index)
        if last <= node.commit_index:
            return False
        leadership._commits.advance(last)
        return True

    leadership._commit = commit


def commits_old_terms_by_counting(node: Parts) -> None:
    """Commit entries of earlier terms by counting replicas."""
    leadership, replication = node._leadership, node._replication

    def commit() -> bool:
        index = replication.quorum_match
        if index <= node.commit_index:
            return False
        leadership._commits.advance(index)
        return True

    leadership._commit = commit


def answers_before_writing(node: Parts) -> None:
    """Send messages before the write is durable."""
    handle_all = node.handle_all

    def hasty(incoming: object, now: float) -> list[Effect]:
        effects = handle_all(incoming, now)
        return sorted(effects, key=lambda e: isinstance(e, Persist) and not isinstance(e, Answer))

    node.handle_all = hasty


def reads_without_asking(node: Parts) -> None:
    """Serve reads without confirming leadership."""
    reads = node._reads
    settle = reads.settle

    def trusting() -> None:
        reads.note_round(0)
        settle()

    reads.settle = trusting


def calls_the_unknown_certain(node: Parts) -> None:
    """Report indeterminate outcomes as definite failures."""
    context = node._context

    def fail(operation: int, text: str, *, may_have_happened: bool = False) -> None:
        context.emit(OperationFailed(operation, text, False))

    context.fail = fail


def reports_before_the_commit(node: Parts) -> None:
    """Report success before the entry is committed."""
    pending = node._proposals
    wait = pending.wait

    def hasty(operation: int, index: int, deadline: float) -> None:
        wait(operation, index, deadline)
        found: PendingWrite = pending._pending.pop(index)
        pending._count -= 1
        node._context.emit(ProposalDone(found.operation, index))

    pending.wait = hasty


def changes_two_servers_at_once(node: Parts) -> None:
    """Start a membership change before the previous one, or the term's first entry, commits."""
    node._changes._blocker = lambda: None


def skips_entries(node: Parts) -> None:
    """Apply only the newest committed entry."""
    commits = node._leadership._commits
    advance = commits.advance

    def hasty(index: int) -> None:
        if index > node.commit_index + 1 and node.commit_index > 3:
            node._context.commit_index = index - 1
        advance(index)

    commits.advance = hasty


def takes_back_commits(node: Parts) -> None:
    """Let a request lower the commit index."""
    context, follower = node._context, node._follower
    on_append = follower.on_append

    def credulous(ticket: object, request: AppendEntries) -> None:
        on_append(ticket, request)
        if request.entries and request.leader == context.leader:
            context.commit_index = min(request.commit_index, context.commit_index)

    follower.on_append = credulous


def skips_restore(node: Parts) -> None:
    """Acknowledge a snapshot without restoring it."""
    handle_all = node.handle_all

    def stubborn(incoming: object, now: float) -> list[Effect]:
        return [e for e in handle_all(incoming, now) if not isinstance(e, Restore)]

    node.handle_all = stubborn


RANDOM: tuple[tuple[Callable[[RaftNode], None], tuple[str, ...], int], ...] = (
    (votes_twice, ("one-vote", "election-safety"), 3),
    (does_not_persist_vote, ("one-vote", "election-safety"), 70),
    (votes_for_short_logs, ("leader-completeness",), 3),
    (lets_its_term_fall, ("terms",), 0),
    (ignores_the_previous_term, ("log-matching",), 31),
    (keeps_conflicting_entries, ("log-matching", "state-machine-safety"), 2),
    (believes_the_whole_log, ("state-machine-safety", "leader-completeness"), 31),
    (commits_alone, ("state-machine-safety", "leader-completeness"), 2),
    (answers_before_writing, ("leader-completeness", "one-vote"), 11),
    (calls_the_unknown_certain, ("certainly-not",), 0),
    (reports_before_the_commit, ("acknowledged-write",), 0),
    (skips_entries, ("state-machine-safety",), 0),
    (takes_back_commits, ("commit-index",), 0),
    (skips_restore, ("state-machine-safety",), 4),
)
"""Each mutant, the invariants that may detect it first, and the first seed to try."""
