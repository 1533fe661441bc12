"""Record facts of the real programs and charts, against which the tests check our tables.

    python -m reproduce.verdicts.upstream flags          # needs dskit-node and mimir on PATH
    python -m reproduce.verdicts.upstream charts DIR     # needs helm on PATH

DIR has a directory for each chart in `RELEASES`, without its dependencies.
"""

import argparse
import json
import re
import subprocess
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import yaml

FLAGS = Path(__file__).with_name("flags.json")
KEYS = Path(__file__).with_name("mimir_keys.json")
"""The defaults under their names in YAML, some of which differ from those of the flags."""
CHARTS = Path(__file__).with_name("charts.json")
HELP = {"dskit": ("dskit-node", "-help"), "mimir": ("mimir", "-help-all")}
RELEASES: Mapping[str, tuple[str, ...]] = {
    "mimir-distributed-6.2.4": (
        "mimir: {structuredConfig: {multitenancy_enabled: false}}",
        "ingester: {replicas: 5, zoneAwareReplication: {enabled: false}}\nruler: {enabled: false}",
        "ingester: {replicas: 7}\nstore_gateway: {replicas: 4}\nquerier: {replicas: 3}\n"
        "mimir: {structuredConfig: {ingester: {ring: {heartbeat_period: 20s}}}}",
    ),
    "loki-22.8.4": (
        "loki: {auth_enabled: false}",
        "deploymentMode: SimpleScalable\nsingleBinary: {replicas: 0}\nwrite: {replicas: 4}",
        "deploymentMode: Distributed\ningester: {replicas: 6, maxUnavailable: 1}\n"
        "distributor: {replicas: 1}\nquerier: {replicas: 1}\nsingleBinary: {replicas: 0}\n"
        "write: {replicas: 0}\nread: {replicas: 0}\nbackend: {replicas: 0}",
    ),
    "tempo-distributed-4.7.0": ("liveStore: {replicas: 3}\ningest: {kafka: {address: kafka}}",),
    "tempo-distributed-2.26.2": (
        "ingester: {replicas: 4}",
        "ingester: {replicas: 6, zoneAwareReplication: {enabled: true}}",
    ),
}
"""The values with which each chart is rendered."""
_REQUIRED = {
    "mimir": "minio.enabled=false",
    "loki": "loki.useTestSchema=true,loki.storage.bucketNames.chunks=a,"
    "loki.storage.bucketNames.ruler=a,loki.storage.bucketNames.admin=a",
}
"""Values without which a product's chart refuses to render. They do not concern gossip."""
_RELATED = {"dskit": r"^(?!config\.).*\.", "mimir": r"memberlist|(?<![a-z])ring\b"}
"""The flags that concern memberlist or a ring. The other flags of `dskit-node` are its own."""
_RELATED_KEY = r"memberlist|(?<![a-z])ring\b|ingestion_\w*shard_size|probe_interval"
_CHART_KEY = r"^memberlist\.|ring\.|lifecycler\.|^ingest_storage\.enabled|replication_factor"
_RING_FLAG = r"-(?:ingester|distributor|memberlist)\."
_FLAG = re.compile(r"^  -(\S+)(?: (\S+).*)?\n\s+(.*)$", re.MULTILINE)
_DEFAULT = re.compile(r"""\(default "?([^"]*?)"?\)$""")
_ZEROS = {"": "false", "duration": "0s", "int": "0", "uint": "0", "float": "0"}


def _flags(product: str) -> dict[str, str]:
    """Return the default of each flag that concerns memberlist or a ring."""
    done = subprocess.run(HELP[product], capture_output=True, text=True, check=False)
    return {
        name: default[1] if (default := _DEFAULT.search(text)) else _ZEROS.get(kind, "")
        for name, kind, text in _FLAG.findall(done.stdout + done.stderr)
        if re.search(_RELATED[product], name)
    }


def _mimir_keys() -> dict[str, object]:
    """Return the default of each key that concerns memberlist or a ring, or looks as if it did."""
    done = subprocess.run(["mimir", "-print.config"], capture_output=True, check=True)
    keys = _settings(yaml.safe_load(done.stdout), "", _RELATED_KEY)
    # These defaults come from the machine.
    return {key: value for key, value in keys if not key.endswith(("_id", "interface_names"))}


def _release(chart: Path, values: str) -> dict[str, Any]:
    """Render a chart, and return its members and their gossip and ring settings."""
    required = _REQUIRED.get(chart.name.partition("-")[0], "")
    command = ["helm", "template", "demo", str(chart), "--values=-", f"--set={required}"]
    text = subprocess.run(command, input=values, capture_output=True, text=True, check=True).stdout
    objects = [one for one in yaml.safe_load_all(text) if one]
    (selector,) = (
        one["spec"]["selector"]
        for one in objects
        if one["kind"] == "Service" and re.search("gossip|memberlist", one["metadata"]["name"])
    )
    members = [
        one
        for one in objects
        if one["kind"] in ("Deployment", "StatefulSet")
        and selector.items() <= one["spec"]["template"]["metadata"]["labels"].items()
    ]
    containers = (one["spec"]["template"]["spec"]["containers"] for one in members)
    flags = {flag for pod in containers for one in pod for flag in one.get("args", ())}
    (config,) = (
        yaml.safe_load(text)
        for one in objects
        if one["kind"] == "ConfigMap"
        for text in one["data"].values()
        if "\nmemberlist:" in text
    )
    return {
        "chart": chart.name,
        "values": values,
        "replicas": {one["metadata"]["name"]: one["spec"].get("replicas", 1) for one in members},
        "flags": sorted(flag for flag in flags if re.match(_RING_FLAG, flag)),
        "settings": dict(_settings(config, "", _CHART_KEY)),
    }


def _settings(block: Mapping[str, Any], path: str, wanted: str) -> Iterator[tuple[str, object]]:
    for key, value in block.items():
        if isinstance(value, dict):
            yield from _settings(value, f"{path}{key}.", wanted)
        elif re.search(wanted, path + key):
            yield path + key, value


def main() -> None:
    """Record the flags or the charts."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("what", choices=["flags", "charts"])
    parser.add_argument("directory", nargs="?", type=Path, default=Path())
    options = parser.parse_args()
    if options.what == "flags":
        FLAGS.write_text(json.dumps({name: _flags(name) for name in HELP}, indent=1) + "\n")
        KEYS.write_text(json.dumps(_mimir_keys(), indent=1) + "\n")
        return
    releases = [
        _release(options.directory / chart, values)
        for chart, cases in RELEASES.items()
        for values in cases
    ]
    CHARTS.write_text(json.dumps(releases, indent=1) + "\n")


if __name__ == "__main__":
    main()
