"""Writes the tables of the metrics that simulated nodes lack into docs/reference/metrics.md."""

import json
import re
from collections import defaultdict
from pathlib import Path

from prometheus_client.parser import text_string_to_metric_families

from swimnomad import Simulation

ROOT = Path(__file__).parents[1]
PAGE = ROOT / "docs/reference/metrics.md"
RECORDING = json.loads((ROOT / "tests/vectors/nomad-metrics.json").read_text(encoding="utf-8"))
HEADER = "| Because | Missing |\n|---|---|\n"
NOMAD_HEADER = "| Prefix | Missing |\n|---|---|\n"
MISSING_METRICS = {
    "nomad.runtime.": "there is no process",
    "nomad.swimnomad.driver.": "there are no sockets",
    "nomad.client.host.": "there is no machine",
    "nomad.nomad.client.get_client_allocs": "clients do not ask for allocations",
    "nomad.memberlist.gossip": "computation takes no time",
    "nomad.serf.snapshot.": "Serf's snapshot is not written to a disk",
    "nomad.serf.coordinate.": "coordinates are off",
}
"""The prefixes of the metrics that only our real agents have, with the reason."""
_GROUP = re.compile(r"(?:nomad_(?:nomad_)?)?[a-z]+_(?:memstats_|boltdb_)?")


def simulated_families() -> dict[str, str]:
    """Return the type of each family that simulated nodes export through a failover."""
    version = RECORDING["version"]
    # Only the requests of a client count in `nomad.rpc.request`.
    sim = Simulation(3, product="nomad", version=version, raft=True, start="ready", clients=1)
    families = {}

    def scrape() -> None:
        for node in (name for name, state in sim.nodes.items() if state == "running"):
            text = sim.http(node).get("/v1/metrics?format=prometheus").text
            families.update({one.name: one.type for one in text_string_to_metric_families(text)})

    scrape()  # A node counts events from its first scrape on.
    sim.http("leader").put("/v1/acl/token", json={"Type": "management"}).raise_for_status()
    scrape()
    victim = sim.kill("leader").nodes
    sim.run("50s")
    scrape()
    sim.restart(victim)
    sim.run("50s")
    scrape()
    return families


def missing_families() -> list[str]:
    """Return the families that real Nomad servers export, and simulated ones do not."""
    return sorted(RECORDING["families"].keys() - simulated_families().keys())


def page() -> str:
    """Return the page with the current tables."""
    own_rows = [
        f"| {reason} | `{prefix}{'*' if prefix.endswith('.') else ''}` |\n"
        for prefix, reason in MISSING_METRICS.items()
    ]
    groups = defaultdict(list)
    for family in missing_families():
        group = _GROUP.match(family)
        prefix = group[0] if group else ""
        groups[prefix].append(f"`{family.removeprefix(prefix)}`")
    nomad_rows = [f"| `{prefix}` | {', '.join(names)} |\n" for prefix, names in groups.items()]
    text = PAGE.read_text(encoding="utf-8")
    for header, rows in ((HEADER, own_rows), (NOMAD_HEADER, nomad_rows)):
        text = re.sub(rf"{re.escape(header)}(\|.*\n)*", header + "".join(rows), text)
    return text


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
