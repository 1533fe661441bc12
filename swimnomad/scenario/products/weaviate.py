"""Weaviate.

Source: weaviate/weaviate, usecases/cluster/state.go.
"""

from __future__ import annotations

from swimnomad.scenario.products.product import WITHOUT_RECONNECT, Product

WEAVIATE = Product(name="weaviate", title="Weaviate", defaults=WITHOUT_RECONNECT)
