"""The data that a journal records at boot so that a Raft core can be rebuilt."""

from swimnomad.base.values import Value
from swimnomad.protocol.raft.config import RaftConfig
from swimnomad.protocol.raft.log import LogEntry, MemoryLog, Snapshot
from swimnomad.protocol.raft.messages import Mark
from swimnomad.protocol.raft.stored import Standing, Stored


class RaftRecipe(Value, frozen=True):
    """The settings, random seed and stored state needed to rebuild a Raft core.

    `entries` start after index `base`. `marks` record what its peers had acknowledged.
    """

    config: RaftConfig
    seed: str
    term: int
    voted_for: str | None
    base: int
    entries: tuple[LogEntry, ...]
    snapshot: Snapshot | None
    marks: tuple[Mark, ...] = ()
    standing: Standing | None = None

    def stored(self) -> Stored:
        """Return the stored state, with a log of its own."""
        log = MemoryLog(self.entries, self.base)
        return Stored(self.term, self.voted_for, log, self.snapshot, self.marks, self.standing)


def raft_recipe_of(config: RaftConfig, seed: str, stored: Stored) -> RaftRecipe:
    """Return the recipe for a Raft core that is about to be created."""
    log = stored.log
    count = log.last_index - log.first_index + 1
    entries = tuple(log.entries(log.first_index, count)) if count else ()
    return RaftRecipe(
        config,
        seed,
        stored.term,
        stored.voted_for,
        log.first_index - 1,
        entries,
        stored.snapshot,
        stored.marks,
        stored.standing,
    )
