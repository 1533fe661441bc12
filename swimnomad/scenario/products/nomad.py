"""The pool of Nomad's servers, which has no gossip settings.

Source: hashicorp/nomad, nomad/config.go, DefaultConfig, and nomad/server.go, setupSerf.
"""

from __future__ import annotations

from swimnomad.scenario.products.product import Product

NOMAD = Product(
    name="nomad",
    title="Nomad",
    profiles=("wan",),
    defaults={"reconnect_timeout": 72 * 3600.0},
    serf=True,
)
