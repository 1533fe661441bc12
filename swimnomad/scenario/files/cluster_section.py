"""Reads the `cluster` section, in which the product determines the names of the settings."""

from __future__ import annotations

import yaml

from swimnomad.scenario.files.reading import Reader, is_empty
from swimnomad.scenario.products.catalog import product_named
from swimnomad.scenario.spec.cluster import ScenarioCluster


def read_cluster(reader: Reader, node: yaml.Node) -> ScenarioCluster:
    """Parse the `cluster` section."""
    found = reader.pairs(node, "cluster") if isinstance(node, yaml.MappingNode) else {}
    if "product" in found and not is_empty(found["product"]):
        reader.product = reader.quantity(found["product"], "cluster.product", product_named)
    cluster: ScenarioCluster = reader.read(node, ScenarioCluster, "cluster")
    return cluster
