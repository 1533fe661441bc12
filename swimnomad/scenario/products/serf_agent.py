"""The `serf agent` command, whose timings come from a profile.

Source: hashicorp/serf, cmd/serf/command/agent/config.go and command.go, setupAgent.
"""

from __future__ import annotations

import json
from collections.abc import Mapping

from swimnomad.scenario.products.product import Product, Profile
from swimnomad.scenario.products.syntax import plain

_SETTINGS = ("reconnect_interval", "reconnect_timeout", "tombstone_timeout", "broadcast_timeout")


def _syntax(product: Product, changed: Mapping[str, object], profile: Profile) -> str:
    return json.dumps({"profile": profile, **plain(product.own_names(changed))}, indent=2) + "\n"


SERF_AGENT = Product(
    name="serf",
    title="the Serf agent",
    aliases=("serf-agent",),
    profiles=("lan", "wan", "local"),
    settings={name: name for name in _SETTINGS},
    serf=True,
    syntax=_syntax,
)
