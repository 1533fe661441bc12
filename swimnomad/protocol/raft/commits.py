"""Advances the commit index and passes committed entries to the state machine."""

from swimnomad.protocol.raft.context import RaftContext
from swimnomad.protocol.raft.effects import Apply
from swimnomad.protocol.raft.events import ConfigurationChanged
from swimnomad.protocol.raft.proposals import Proposals


class Commits:
    """Commits log entries. No other component may do so."""

    def __init__(self, context: RaftContext, proposals: Proposals) -> None:
        self._context = context
        self._proposals = proposals

    def advance(self, index: int) -> None:
        """Commit and apply the entries up to `index`, which must be in the log."""
        context = self._context
        assert index <= context.log.last_index
        # Persist before applying. Otherwise a restart could find state machine changes whose
        # entries are missing from the log.
        context.write_entries()
        while context.commit_index < index:
            first = context.commit_index + 1
            count = min(index - context.commit_index, context.config.apply_entries_max)
            entries = tuple(context.log.entries(first, count))
            context.commit_index += len(entries)
            context.write_term()
            context.effects.append(Apply(entries))
            self._proposals.settle(entries)
        for place, configuration in context.configurations.commit(index):
            context.emit(ConfigurationChanged(configuration, place, True))
