"""Descriptions of networks in files of their own: what stands under `network:` in a scenario.

A scenario names one (`network: office.yaml`), `tune` takes one, `measure` writes one.
"""

from __future__ import annotations

from pathlib import Path

import yaml

from swimnomad.base.inputs import note_input
from swimnomad.base.suggestions import did_you_mean
from swimnomad.errors import ConfigError, UsageError
from swimnomad.scenario.files.reading import Reader
from swimnomad.scenario.files.shipped import find_network, network_names
from swimnomad.scenario.files.yaml_nodes import TEXT_BYTES_MAX, compose
from swimnomad.scenario.spec.cluster import NetworkSpec
from swimnomad.scenario.spec.wiring import network_problems


def read_network(path: Path) -> NetworkSpec:
    """Read a description, and check what can be checked without a cluster.

    Args:
        path: The file, or the name of a shipped description if there is no such file.

    Raises:
        ConfigError: Naming file, line and key, what was found and what is allowed.
    """
    path, root = network_tree(path)
    reader = Reader(str(path), path.parent)
    network: NetworkSpec = reader.read(root, NetworkSpec, "network")
    reader.report(network_problems(network, None, "sim"))
    return network


def network_tree(path: Path) -> tuple[Path, yaml.MappingNode]:
    """The file of a description, and the YAML in it; arguments and errors as of `read_network`."""
    if not path.exists() and (shipped := find_network(path.name)) is not None:
        path = shipped
    note_input(path)
    try:
        with path.open("rb") as file:
            data = file.read(TEXT_BYTES_MAX + 1)
    except OSError as error:
        guess = did_you_mean(path.stem, network_names())
        raise ConfigError(f"{path}: {error.strerror or error}{guess}") from None
    return path, compose(data, str(path), "a description of a network")


def read_named(name: str, folder: Path | None, reader: Reader) -> NetworkSpec:
    """Read the description that a scenario names.

    Args:
        name: As the scenario has it.
        folder: Where the scenario is; None if it is in no file.
        reader: That of the scenario; it counts the delays of traces.

    Raises:
        UsageError: As `read_network`, or if the scenario can name none.
    """
    if folder is None:
        text = f"found {name!r}; a scenario that is in no file itself can name none"
        raise UsageError(f"{text}, allowed is a mapping")
    network = read_network(folder / name)
    for latency in (network.latency, *(link.latency for link in network.links)):
        if latency is not None:
            reader.traces.add(latency)
    return network
