"""MetalLB's speakers, whose timings come from a profile.

Source: metallb/metallb, internal/speakerlist/speakerlist.go.
"""

from __future__ import annotations

from collections.abc import Mapping

from swimnomad.scenario.products.product import Product, Profile


def _syntax(_product: Product, _changed: Mapping[str, object], profile: Profile) -> str:
    return "--ml-wan-config\n" if profile == "wan" else ""


METALLB = Product(
    name="metallb",
    title="MetalLB",
    profiles=("lan", "wan"),
    defaults={"reconnect_interval": 60.0},
    syntax=_syntax,
)
