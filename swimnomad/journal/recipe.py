"""How to make a core again: what a journal tells at the boot of a node."""

from __future__ import annotations

import random
from typing import Any, Literal

from swimnomad.base.names import Value
from swimnomad.nomad.gossip.core import NomadCore, ServersOnly
from swimnomad.protocol.raft.config import RaftConfig
from swimnomad.protocol.raft.log import LogEntry, MemoryLog
from swimnomad.protocol.raft.messages import Mark
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.raft.snapshot import Snapshot
from swimnomad.protocol.raft.stored import Stored
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.core import Core
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.wire.keyring import Keyring

NODE_ID_BITS = 128
"""Drawn by the simulated server before its core is made."""


class Recipe(Value, frozen=True):
    """A protocol stack, its settings, and the seed of the generator it was given.

    `serf` is None for a bare gossip node. `region` and `allow_any_serf` are of a Nomad server.
    `keys` are those of a simulated node that encrypts, the primary first.
    """

    stack: Literal["swim", "serf", "nomad"]
    seed: str
    swim: SwimConfig
    serf: SerfConfig | None = None
    region: str = ""
    allow_any_serf: bool = False
    keys: tuple[bytes, ...] = ()


class RaftRecipe(Value, frozen=True):
    """How to make a server's Raft core again: its settings, its seed, and what its disk held.

    `entries` follow the one at `base`; `marks` are what it knew of the others.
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
    """The recipe of a core that is about to be made."""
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
        UsageError: If what the disk held does not fit together.
    """
    log = MemoryLog(recipe.entries, recipe.base)
    stored = Stored(recipe.term, recipe.voted_for, log, recipe.snapshot, recipe.marks)
    return RaftNode(recipe.config, random.Random(recipe.seed), stored, recalls=recalls)


def generator(seed: str) -> random.Random:
    """The generator for a Nomad server's core, as a replay of it makes it.

    The identifier is drawn first, as a simulated server does, also by a server that has one.
    """
    rng = random.Random(seed)
    rng.getrandbits(NODE_ID_BITS)
    return rng


def recipe_of(core: Core, seed: str) -> Recipe | None:
    """The recipe of a core that has just been made; None if it is of no kind we know."""
    inner: Any = core
    while not isinstance(inner, SwimNode | SerfNode | NomadCore):
        inner = getattr(inner, "core", None)  # what watches a core keeps it so
        if inner is None:
            return None
    if isinstance(inner, SwimNode):
        return Recipe("swim", seed, inner.config)
    if isinstance(inner, SerfNode):
        return Recipe("serf", seed, inner.config.swim, inner.config, keys=_keys_of(inner))
    serf, keys = inner.serf.config, _keys_of(inner.serf)
    return Recipe("nomad", seed, serf.swim, serf, inner.region, inner.allow_any_serf, keys)


def _keys_of(serf: SerfNode) -> tuple[bytes, ...]:
    return () if serf.keyring is None else serf.keyring.keys


def make_core(recipe: Recipe) -> Core:
    """The same core once more."""
    if recipe.serf is None:
        return SwimNode(recipe.swim, random.Random(recipe.seed))
    keyring = Keyring(recipe.keys, primary=recipe.keys[0]) if recipe.keys else None
    if recipe.stack == "serf":
        return SerfNode(recipe.serf, random.Random(recipe.seed), keyring=keyring)
    rng = generator(recipe.seed)
    member_filter = None if recipe.allow_any_serf else ServersOnly()
    serf = SerfNode(recipe.serf, rng, member_filter=member_filter, keyring=keyring)
    return NomadCore.around(serf, recipe.region, allow_any_serf=recipe.allow_any_serf)
