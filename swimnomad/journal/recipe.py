"""Recipes: the data that a journal records at boot so that a core can be rebuilt."""

import random
from collections.abc import Mapping
from typing import Any, Literal

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from swimnomad.base.values import Value
from swimnomad.nomad.config.agent import NODE_ID_BITS
from swimnomad.nomad.gossip.core import NomadCore, ServersOnly
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.serf.plain import PlainNode
from swimnomad.protocol.swim.config import PolicyChoice, SwimConfig
from swimnomad.protocol.swim.effects import Core
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.wire.keyring import Keyring
lazy from swimnomad.journal.types import read_struct


class Recipe(Value, frozen=True):
    """The protocol stack, settings and random seed needed to rebuild a gossip core.

    `plain` is a Serf node that behaves like memberlist alone, and `serf` is None for a bare SWIM
    node. `region` and `allow_any_serf` apply to Nomad servers.
    `keys` are a simulated node's gossip keys, primary first.
    """

    stack: Literal["swim", "plain", "serf", "nomad"]
    seed: str
    swim: SwimConfig
    serf: SerfConfig | None = None
    region: str = ""
    allow_any_serf: bool = False
    keys: tuple[bytes, ...] = ()


def generator(seed: str) -> random.Random:
    """Return the random generator for a Nomad server's core, in a reproducible state.

    The bits of the node ID are always consumed first, even if the server already has an ID.
    """
    rng = random.Random(seed)
    rng.getrandbits(NODE_ID_BITS)  # A simulated server takes its ID before it creates its core.
    return rng


def recipe_of(core: Core, seed: str) -> Recipe | None:
    """Return the recipe for a newly created core, or None if its type is unknown."""
    if isinstance(core, SwimNode):
        return Recipe("swim", seed, core.config)
    if isinstance(core, SerfNode):
        stack: Literal["plain", "serf"] = "plain" if isinstance(core, PlainNode) else "serf"
        return Recipe(stack, seed, core.config.swim, core.config, keys=_keys_of(core))
    if not isinstance(core, NomadCore):
        return None
    serf, keys = core.serf.config, _keys_of(core.serf)
    return Recipe("nomad", seed, serf.swim, serf, core.region, core.allow_any_serf, keys)


def _keys_of(serf: SerfNode) -> tuple[bytes, ...]:
    return () if serf.keyring is None else serf.keyring.keys


def read_recipe(fields: Mapping[str, Any]) -> tuple[Recipe, PolicyChoice | None]:
    """Return the recipe in a boot line and, apart from it, the policy that the line names.

    A journal may come from anywhere, so it must never decide which code is loaded.
    """
    recipe: Recipe = read_struct(Recipe, fields)
    return with_policy(recipe, UNSET), recipe.swim.policy or None


def with_policy(recipe: Recipe, policy: PolicyChoice | UnsetType) -> Recipe:
    """Return a recipe with another policy."""
    serf = recipe.serf and replace(recipe.serf, swim=replace(recipe.serf.swim, policy=policy))
    return replace(recipe, swim=replace(recipe.swim, policy=policy), serf=serf)


def make_core(recipe: Recipe) -> Core:
    """Rebuild a gossip core from its recipe."""
    if recipe.serf is None:
        return SwimNode(recipe.swim, random.Random(recipe.seed))
    keyring = Keyring(recipe.keys, primary=recipe.keys[0]) if recipe.keys else None
    if recipe.stack != "nomad":
        kind = PlainNode if recipe.stack == "plain" else SerfNode
        return kind(recipe.serf, random.Random(recipe.seed), keyring=keyring)
    rng = generator(recipe.seed)
    member_filter = None if recipe.allow_any_serf else ServersOnly()
    serf = SerfNode(recipe.serf, rng, member_filter=member_filter, keyring=keyring)
    return NomadCore.around(serf, recipe.region, allow_any_serf=recipe.allow_any_serf)
