"""Network files, which hold the `network` section of a scenario on its own.

Scenarios refer to them (`network: office.yaml`), `tune` reads them, and `measure` writes them.
"""

import re
from pathlib import Path

import yaml
from msgspec.structs import replace

from swimnomad.base.inputs import note_input
from swimnomad.base.suggestions import did_you_mean
from swimnomad.base.texts import decode_text, read_file
from swimnomad.base.yaml_nodes import TEXT_BYTES_MAX, compose
from swimnomad.errors import ConfigError, UsageError
from swimnomad.scenario.files.outside import unquoted_outside
from swimnomad.scenario.files.reading import Reader
from swimnomad.scenario.files.shipped import find_network, network_names
from swimnomad.scenario.spec.network import NetworkSpec, Observed
from swimnomad.scenario.spec.units import duration_seconds
from swimnomad.scenario.spec.wiring import network_problems

_PINGS_COMMENT = re.compile(
    r"^# [\d,]+ pings (?:of|to) .* in ([\d.]{1,9} \w+), [\d,]+ \w+\.$", re.MULTILINE
)


def read_network(path: Path) -> NetworkSpec:
    """Load a network file, and validate it as far as possible without a cluster.

    Args:
        path: The file or, if it does not exist, the name of a built-in network.

    Raises:
        ConfigError: If the file is invalid.
    """
    path, data = _load(path)
    reader = Reader(str(path), path.parent)
    root = _description(data, path)
    network: NetworkSpec = reader.read(root, NetworkSpec, "network")
    reader.report(network_problems(network, None, "sim"))
    if network.observed is None:
        return replace(network, observed=_observed_in_comment(decode_text(data, path)))
    return network


def _observed_in_comment(text: str) -> Observed | None:
    """Read the observation time from the header, where older versions of `measure` put it."""
    if not text.startswith("# Measured by swimnomad."):
        return None
    found = _PINGS_COMMENT.search(text)
    return Observed.during((duration_seconds(found[1]) or 0.0) if found else 0.0)


def network_tree(path: Path) -> tuple[Path, yaml.MappingNode]:
    """Return the path and YAML nodes of a network file; see `read_network`."""
    path, data = _load(path)
    return path, _description(data, path)


def _description(data: bytes, path: Path) -> yaml.MappingNode:
    """Return a file's network. It may be under the key `network`, as in a scenario."""
    root = compose(data, str(path), "a network file")
    match root.value:
        case [(yaml.ScalarNode(value="network"), yaml.MappingNode() as description)]:
            return description
        case _:
            return root


def _load(path: Path) -> tuple[Path, bytes]:
    if not path.exists() and (shipped := find_network(path.name)) is not None:
        path = shipped
    note_input(path)
    try:
        return path, read_file(path, TEXT_BYTES_MAX)
    except ConfigError as error:
        raise ConfigError(f"{error}{did_you_mean(path.stem, network_names())}") from None


def read_named(name: str, folder: Path | None, reader: Reader) -> NetworkSpec:
    """Load the network file that a scenario refers to.

    Args:
        name: The name as written in the scenario.
        folder: The scenario's directory; None if the scenario is not in a file.
        reader: The scenario's reader, which counts the delays of all traces.

    Raises:
        UsageError: If the file is invalid, or the scenario has no directory.
    """
    if folder is None:
        text = f"cannot load {name!r}, because the scenario is not in a file"
        raise UsageError(f"{text}; write the network as a mapping")
    with unquoted_outside(reader.quotable, "network file"):
        network = read_network(folder / name)
    for latency in (network.latency, *(link.latency for link in network.links)):
        if latency is not None:
            reader.traces.add(latency)
    return network
