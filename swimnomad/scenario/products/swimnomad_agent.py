"""swimnomad's own agent, in which every setting can be changed."""

from __future__ import annotations

from collections.abc import Mapping

from swimnomad.nomad.config.gossip_settings import SERF_TYPES, SWIM_TYPES
from swimnomad.scenario.products.product import Product, Profile
from swimnomad.scenario.products.syntax import hcl_block


def _syntax(_product: Product, changed: Mapping[str, object], profile: Profile) -> str:
    return hcl_block("gossip", {"profile": profile, **changed})


SWIMNOMAD = Product(
    name="swimnomad",
    title="swimnomad",
    profiles=("lan", "wan", "local", "nomad", "paper"),
    settings={name: name for name in (*SWIM_TYPES, *SERF_TYPES)},
    serf=True,
    compat="safe",
    syntax=_syntax,
)
