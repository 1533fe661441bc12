"""The data that a journal records at boot so that a Raft core can be rebuilt."""

from __future__ import annotations

import random

from swimnomad.base.names import Value
from swimnomad.protocol.raft.config import RaftConfig
from swimnomad.protocol.raft.log import LogEntry, MemoryLog, Snapshot
from swimnomad.protocol.raft.messages import Mark
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.raft.stored import Stored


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
    )


def make_raft_node(recipe: RaftRecipe, *, recalls: bool = True) -> RaftNode:
    """Rebuild a Raft core from its recipe; `recalls` is passed to `RaftNode`.

    Raises:
        UsageError: The stored state is inconsistent.
    """
    log = MemoryLog(recipe.entries, recipe.base)
    stored = Stored(recipe.term, recipe.voted_for, log, recipe.snapshot, recipe.marks)
    return RaftNode(recipe.config, random.Random(recipe.seed), stored, recalls=recalls)
