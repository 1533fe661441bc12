"""Reads the `cluster` section, in which the product determines the names of the settings."""

import logging
import os
import re
from collections.abc import Mapping
from functools import cache, partial
from pathlib import Path
from typing import Any

import msgspec
import yaml

from swimnomad.base.inputs import files_read
from swimnomad.base.texts import printable
from swimnomad.base.yaml_nodes import is_empty
from swimnomad.errors import UsageError
from swimnomad.scenario.files.errors import read_each
from swimnomad.scenario.files.reading import Reader
from swimnomad.scenario.spec.cluster import (
    ClusterKeys,
    ScenarioCluster,
    cluster_fields,
    cluster_sections,
)
from swimnomad.scenario.spec.problem import fields_of
lazy from swimnomad.products.catalog import product_named
lazy from swimnomad.products.configuration.settings import ProductConfig, read_configuration
lazy from swimnomad.scenario.files.cluster_clients import with_clients
lazy from swimnomad.scenario.files.outside import outside, unquoted_outside
lazy from swimnomad.scenario.spec.described import with_workloads


def read_cluster(reader: Reader, node: yaml.Node) -> ScenarioCluster:
    """Parse the `cluster` section.

    The settings of a `config` file become overrides, so the result does not depend on the file.
    Helm values also give the nodes, unless the section does. Clients that gossip become nodes.
    """
    folder = reader.folder
    found = reader.pairs(node, "cluster") if isinstance(node, yaml.MappingNode) else {}
    if "product" in found and not is_empty(found["product"]):
        reader.product = reader.quantity(found["product"], "cluster.product", product_named)
    config: ProductConfig | None = None
    if "config" in found:
        read = partial(_read_named, folder=folder, reader=reader)
        config = reader.quantity(found["config"], "cluster.config", read)
        reader.product = config.product
    cluster = _read_keys(reader, node, found)
    if config is not None:
        cluster = msgspec.structs.replace(
            cluster,
            product=cluster.product or config.product.name,
            profile=cluster.profile if "profile" in found else config.profile,
            compat=cluster.compat if "compat" in found else config.product.compat,
            overrides={**config.settings, **cluster.overrides},
            version=cluster.version or config.version,
            join_self=cluster.join_self if "join-self" in found else config.joins_self,
            unsimulated=cluster.unsimulated if "unsimulated" in found else config.unsimulated,
        )
        has_ingesters = any(workload.is_ingester for workload in config.workloads)
        if has_ingesters and found.keys().isdisjoint(("nodes", "zones", "regions", "groups")):
            cluster, reader.has_own_names = with_workloads(cluster, config.workloads), True
        if config.bootstrap_expect not in ("", str(_server_count(cluster))):
            _warn_once(
                f"{printable(found['config'].value)}: ignored bootstrap_expect; with `raft` or "
                "`servers`, all initial servers of the scenario elect the first leader."
            )
    if cluster.feature_keys and folder is not None:
        feature_keys = tuple(keys.in_directory(folder) for keys in cluster.feature_keys)
        cluster = msgspec.structs.replace(cluster, feature_keys=feature_keys)
    return with_clients(cluster, reader, found) if "clients" in found else cluster


def _read_keys(reader: Reader, node: yaml.Node, found: Mapping[str, yaml.Node]) -> ScenarioCluster:
    """Read the engine's keys and, only if there are others, those of the features."""
    if found.keys() <= {*fields_of(ScenarioCluster), "config"}:
        return ScenarioCluster(**reader.values(node, ScenarioCluster, "cluster", others=["config"]))
    keys = [*cluster_fields(), "config"]

    def read(kind: type[ScenarioCluster | ClusterKeys]) -> dict[str, Any]:
        own = fields_of(kind)
        # The engine's section reports the keys that no section has.
        others = [key for key in (keys if kind is ScenarioCluster else found) if key not in own]
        return reader.values(node, kind, "cluster", others=others)

    _, *kinds = sections = cluster_sections()
    own, *values = read_each(sections, read)
    feature_keys = tuple(kind(**its) for kind, its in zip(kinds, values, strict=True))
    return ScenarioCluster(**{**own, "feature_keys": feature_keys})


def _server_count(cluster: ScenarioCluster) -> int | None:
    """Return the number of servers in the first region, if that is known without their names."""
    if isinstance(cluster.servers, int):
        return cluster.servers
    return next(iter(cluster.sizes.values())) if cluster.raft and not cluster.servers else None


def _read_named(name: str, folder: Path | None, reader: Reader) -> ProductConfig:
    if folder is None:
        text = f"cannot load {name!r}, because the scenario is not in a file"
        raise UsageError(f"{text}; use product and overrides")
    if not name:
        raise UsageError("expected the name of a configuration file")
    with files_read() as read, unquoted_outside(reader.quotable, "configuration"):
        config = read_configuration(folder / os.path.expanduser(name), reader.product)
    is_outside = bool(outside(read, reader.quotable))
    for note in config.notes:  # Variables and mounted files are the only free text in notes.
        _warn_once(re.sub(r"\$\w+", "a variable", note) if is_outside else note)
    return config


@cache  # A sweep loads its scenario for every combination.
def _warn_once(note: str) -> None:
    logging.getLogger("swimnomad").warning("note: %s", note)
