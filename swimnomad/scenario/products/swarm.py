"""Docker Swarm's overlay networks, which have no gossip settings.

Source: moby/moby, libnetwork/networkdb/cluster.go, clusterInit.
"""

from __future__ import annotations

from swimnomad.scenario.products.product import Product

SWARM = Product(
    name="swarm",
    title="Docker Swarm",
    aliases=("docker-swarm", "docker"),
    defaults={"reconnect_interval": 1.0},
)
