"""Membership changes, made one server at a time through log entries.

The majorities before and after such a change overlap, so two leaders cannot be elected in one term.
Concurrent changes would break this: two leaders could each change one server and end up with
disjoint majorities. A change is therefore rejected while another is uncommitted, and until the
leader has committed an entry in its own term.

Source: Ongaro 2014, §4.1; D. Ongaro: "bug in single-server membership changes" (raft-dev, 2015).
"""

from collections.abc import Callable

from swimnomad.base.names import Operation
from swimnomad.errors import UsageError
from swimnomad.protocol.raft.context import RaftContext
from swimnomad.protocol.raft.eligibility import Eligibility
from swimnomad.protocol.raft.events import ProposalDone
from swimnomad.protocol.raft.inputs import AddServer, Bootstrap, PromoteServer, RemoveServer
from swimnomad.protocol.raft.log import EntryKind, LogEntry
from swimnomad.protocol.raft.proposals import Proposals
from swimnomad.protocol.raft.replication import Followers
from swimnomad.protocol.raft.servers import (
    Configuration,
    problem_of,
    with_changed_identity,
    with_promoted,
    with_server,
    without_server,
)

BUSY = "another membership change is in progress"
TERM_NOT_COMMITTED = "the leader has not yet committed an entry in its term"
HAS_STATE = "bootstrap only works on new clusters"


class Changes:
    """Handles membership changes and bootstrapping."""

    def __init__(
        self,
        context: RaftContext,
        replication: Followers,
        proposals: Proposals,
        eligibility: Eligibility,
    ) -> None:
        self._context = context
        self._replication = replication
        self._proposals = proposals
        self._eligibility = eligibility

    def start(self, command: AddServer | RemoveServer | PromoteServer) -> None:
        """Append the new configuration to the log, or fail the operation."""
        match command:
            case AddServer(operation, server, deadline):
                add = with_changed_identity if self._context.config.guards_identity else with_server
                self._change(operation, deadline, lambda known: add(known, server))
            case RemoveServer(operation, server_id, deadline):
                self._change(operation, deadline, lambda known: without_server(known, server_id))
            case PromoteServer(operation, server_id, deadline):
                self._change(operation, deadline, lambda known: with_promoted(known, server_id))

    def _change(
        self,
        operation: Operation,
        deadline: float,
        change: Callable[[Configuration], Configuration],
    ) -> None:
        context = self._context
        refusal = self._proposals.refusal(deadline) or self._blocker()
        if refusal is not None:
            context.fail(operation, refusal)
            return
        latest = context.configurations.latest
        try:
            changed = change(latest)
        except UsageError as error:
            context.fail(operation, str(error))
            return
        if changed == latest:
            context.emit(ProposalDone(operation, context.configurations.latest_index))
            return
        problem = problem_of(changed, context.config.servers_max)
        if problem is not None:
            context.fail(operation, problem)
            return
        index = context.append_own(EntryKind.CONFIGURATION, configuration=changed)
        self._replication.follow_configuration()
        self._proposals.wait(operation, index, deadline)

    def _blocker(self) -> str | None:
        context = self._context
        if context.configurations.is_changing:
            return BUSY
        return TERM_NOT_COMMITTED if context.commit_index < context.term_start else None

    def bootstrap(self, command: Bootstrap) -> None:
        """Write the first configuration as entry 1 of term 1, or fail the operation."""
        context = self._context
        problem: str | None = None
        if context.aside:
            problem = context.aside
        elif context.term or context.log.last_index or context.snapshot is not None:
            problem = HAS_STATE
        elif command.configuration.by_id(context.config.id) is None:
            problem = f"the configuration does not include this server ({context.config.id!r})"
        else:
            problem = problem_of(command.configuration, context.config.servers_max)
        if problem is not None:
            context.fail(command.operation, problem)
            return
        self._eligibility.on_bootstrap(command.founders)
        context.set_term(1, None)
        kind = EntryKind.CONFIGURATION
        context.append([LogEntry(1, 1, kind, configuration=command.configuration)])
        context.write_entries()
        context.emit(ProposalDone(command.operation, 1))
