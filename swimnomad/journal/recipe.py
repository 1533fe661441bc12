"""Recipes: the data that a journal records at boot so that a core can be rebuilt."""

from __future__ import annotations

import random
from typing import Any, Literal

from swimnomad.base.names import Value
from swimnomad.nomad.gossip.core import NomadCore, ServersOnly
from swimnomad.protocol.raft.config import RaftConfig
from swimnomad.protocol.raft.log import LogEntry, MemoryLog, Snapshot
from swimnomad.protocol.raft.messages import Mark
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.raft.stored import Stored
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.effects import Core
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.wire.keyring import Keyring

NODE_ID_BITS = 128
"""Random bits that a simulated server consumes for its ID before creating its core."""


class Recipe(Value, frozen=True):
    """The protocol stack, settings and random seed needed to rebuild a gossip core.

    `serf` is None for a bare SWIM node. `region` and `allow_any_serf` apply to Nomad servers.
    `keys` are a simulated node's gossip keys, primary first.
    """

    stack: Literal["swim", "serf", "nomad"]
    seed: str
    swim: SwimConfig
    serf: SerfConfig | None = None
    region: str = ""
    allow_any_serf: bool = False
    keys: tuple[bytes, ...] = ()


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


def generator(seed: str) -> random.Random:
    """Return the random generator for a Nomad server's core, in a reproducible state.

    The bits of the node ID are always consumed first, even if the server already has an ID.
    """
    rng = random.Random(seed)
    rng.getrandbits(NODE_ID_BITS)
    return rng


def recipe_of(core: Core, seed: str) -> Recipe | None:
    """Return the recipe for a newly created core, or None if its type is unknown."""
    inner: Any = core
    while not isinstance(inner, SwimNode | SerfNode | NomadCore):
        inner = getattr(inner, "core", None)  # wrappers expose the wrapped core as `.core`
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
    """Rebuild a gossip core from its recipe."""
    if recipe.serf is None:
        return SwimNode(recipe.swim, random.Random(recipe.seed))
    keyring = Keyring(recipe.keys, primary=recipe.keys[0]) if recipe.keys else None
    if recipe.stack == "serf":
        return SerfNode(recipe.serf, random.Random(recipe.seed), keyring=keyring)
    rng = generator(recipe.seed)
    member_filter = None if recipe.allow_any_serf else ServersOnly()
    serf = SerfNode(recipe.serf, rng, member_filter=member_filter, keyring=keyring)
    return NomadCore.around(serf, recipe.region, allow_any_serf=recipe.allow_any_serf)
