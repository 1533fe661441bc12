"""Validation of incoming requests: the sender's membership and the plausibility of the values.

Each check returns the reason for rejecting a request, or None. The checks run before any state
changes, so a rejected request has no effect.
"""

from collections.abc import Iterator

from swimnomad.protocol.raft.context import RaftContext
from swimnomad.protocol.raft.log import INDEX_MAX, EntryKind, LogEntry
from swimnomad.protocol.raft.messages import (
    AppendEntries,
    InstallSnapshot,
    Mark,
    PreVote,
    Recall,
    Request,
    RequestVote,
)
from swimnomad.protocol.raft.servers import TEXT_BYTES_MAX, ServerAddress, problem_of


def sender_of(request: Request, source: str) -> str:
    """Return the sender named in a request, falling back to the connection's source."""
    if isinstance(request, AppendEntries | InstallSnapshot):
        return request.leader
    if isinstance(request, RequestVote | PreVote):
        return request.candidate
    return request.server if isinstance(request, Recall) else source


def check_sender(context: RaftContext, sender: ServerAddress) -> str | None:
    """Return why requests from `sender` are rejected, or None if they are accepted.

    A server with an old configuration must accept leaders and candidates that are not in it, or it
    would never get the new one (Ongaro 2014, §4.1). `Introduce` names them. A server without any
    configuration accepts any sender except servers of other regions.
    """
    if context.aside:
        return context.aside
    if not 0 < len(sender) <= TEXT_BYTES_MAX:
        return f"sender address must have 1 to {TEXT_BYTES_MAX} characters, got {len(sender)}"
    if sender == context.config.address:
        return "sender uses this server's own address"
    if sender in context.foreign:
        return f"{sender} is a server of another region"
    # Our leader may have removed itself from the configuration.
    if sender == context.leader or sender in context.introduced:
        return None
    if context.configurations.knows(sender):
        return None
    if not context.configurations.latest.servers and not context.introduced:
        return None
    return f"{sender} is not a server of this region"


def check_request(context: RaftContext, request: Request) -> str | None:
    """Return the reason a request is invalid, or None if it passes the sanity checks."""
    founders, most = getattr(request, "founders", None) or (), context.config.servers_max
    if len(founders) > most:
        return f"expected at most {most} founders, got {len(founders)}"
    match request:
        case AppendEntries():
            return _check_append(context, request)
        case RequestVote() | PreVote():
            if not 0 < request.term <= INDEX_MAX:
                return f"invalid term {request.term}"
            if not 0 <= request.last_index <= INDEX_MAX:
                return f"invalid last index {request.last_index}"
            # A candidate's term is always later than the term of its last entry.
            if not 0 <= request.last_term < request.term:
                return f"invalid last term {request.last_term} for term {request.term}"
            return None
        case InstallSnapshot():
            return _check_snapshot(context, request)
        case Recall():
            return _check_marks(context, request.marks)
        case _:
            return None


def _check_marks(context: RaftContext, marks: tuple[Mark, ...]) -> str | None:
    if len(marks) > context.config.servers_max:
        return f"expected at most {context.config.servers_max} marks, got {len(marks)}"
    for mark in marks:
        if not (0 < mark.index <= INDEX_MAX and 0 < mark.term <= INDEX_MAX):
            return f"invalid mark at index {mark.index}, term {mark.term}"
        if not 0 < len(mark.server) <= TEXT_BYTES_MAX:
            return f"invalid server ID in mark ({len(mark.server)} characters)"
    return None


def _check_append(context: RaftContext, request: AppendEntries) -> str | None:
    if not 0 < request.term <= INDEX_MAX:
        return f"invalid term {request.term}"
    if not 0 <= request.previous_index <= INDEX_MAX:
        return f"invalid previous index {request.previous_index}"
    if not 0 <= request.previous_term <= request.term:
        return f"invalid previous term {request.previous_term} for term {request.term}"
    if not 0 <= request.commit_index <= INDEX_MAX:
        return f"invalid commit index {request.commit_index}"
    entries = request.entries
    if not entries:
        return None
    config = context.config
    if len(entries) > config.received_entries_max:
        return f"expected at most {config.received_entries_max} entries, got {len(entries)}"
    index, term = request.previous_index, request.previous_term
    for entry in entries:
        index += 1
        if entry.index != index:
            return f"expected entry index {index}, got {entry.index}"
        if not term <= entry.term <= request.term or entry.term < 1:
            return f"entry {index} has term {entry.term}, expected {max(term, 1)} to {request.term}"
        term = entry.term
        if len(entry.data) > config.entry_bytes_max:
            return f"entry {index} has {len(entry.data)} bytes (limit {config.entry_bytes_max})"
        if entry.kind is EntryKind.CONFIGURATION or entry.configuration is not None:
            problem = _check_configuration(context, entry)
            if problem:
                return problem
    return None


def _check_configuration(context: RaftContext, entry: LogEntry) -> str | None:
    if entry.configuration is None or entry.kind is not EntryKind.CONFIGURATION:
        return f"entry {entry.index} has a type that does not match its payload"
    problem = problem_of(entry.configuration, context.config.servers_max)
    return f"invalid configuration at index {entry.index}: {problem}" if problem else None


def _check_snapshot(context: RaftContext, request: InstallSnapshot) -> str | None:
    if not 0 < request.term <= INDEX_MAX:
        return f"invalid term {request.term}"
    snapshot = request.snapshot
    if not 0 < snapshot.last_index <= INDEX_MAX:
        return f"invalid last index {snapshot.last_index}"
    if not 0 < snapshot.last_term <= request.term:
        return f"invalid last term {snapshot.last_term} for term {request.term}"
    if not 0 <= snapshot.configuration_index <= snapshot.last_index:
        return f"invalid configuration index {snapshot.configuration_index}"
    if not 0 <= snapshot.size <= context.config.snapshot_bytes_max:
        return f"invalid snapshot size {snapshot.size} (limit {context.config.snapshot_bytes_max})"
    problem = problem_of(snapshot.configuration, context.config.servers_max)
    return f"invalid snapshot configuration: {problem}" if problem else None


def check_committed(context: RaftContext, request: AppendEntries | InstallSnapshot) -> str | None:
    """Return which committed entry a valid request conflicts with, or None."""
    # A deposed leader may conflict with newer commits, but still needs a reply with the new term.
    if request.term < context.term:
        return None
    committed = context.known_commit
    for index, term in _claims(request):
        if index > committed:
            break
        if index and (local_term := context.term_at(index)) not in (None, term):
            return f"committed entry {index} has term {local_term}, not {term}"
    return None


def _claims(request: AppendEntries | InstallSnapshot) -> Iterator[tuple[int, int]]:
    """Yield the index and the term of each entry that a request names, in order."""
    if isinstance(request, InstallSnapshot):
        yield request.snapshot.last_index, request.snapshot.last_term
    elif request.entries is not None:
        yield request.previous_index, request.previous_term
        yield from ((entry.index, entry.term) for entry in request.entries)
