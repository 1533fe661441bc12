"""The rule for a ring's writes, compared with dskit's own code.

`ring_writes.txt` has the recorded output of `ring_writes.go`, which describes the format.
"""

import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from swimnomad.products.state.views import RingEntry
from swimnomad.tools.diagnose.state.invariants.ring_writes import _replicas

HERE = Path(__file__).parent
RECORDED = (HERE / "ring_writes.txt").read_text().splitlines()
STATES = {"A": "ACTIVE", "R": "ACTIVE", "L": "LEAVING", "D": "UNHEALTHY"}


def cluster_of(factor, has_zones, *zones):
    view, nodes = SimpleNamespace(is_zone_aware=has_zones == "true"), []
    for zone, letters in enumerate(zones):
        for letter in letters:
            entry = RingEntry(
                ring="/ingester/ring",
                id=f"n{len(nodes)}",
                address="",
                zone=str(zone),
                state=STATES[letter],
                is_unhealthy=letter == "D",
                is_read_only=letter == "R",
            )
            nodes.append(SimpleNamespace(view=view, entries=[entry]))
    return SimpleNamespace(replication_factor=int(factor), running=nodes, ingesters=nodes)


def test_writes_fail_exactly_where_they_do_in_dskit():
    for line in RECORDED:
        *ring, with_spares, without_spares = line.split()
        replicas = _replicas(cluster_of(*ring))
        assert replicas.fails_with_spares == (with_spares != "none"), line
        assert replicas.fails_without_spares == (without_spares != "none"), line
        if replicas.most < replicas.needed:
            assert with_spares == without_spares == "all", line


@pytest.mark.long
@pytest.mark.needs("go")
def test_dskit_still_gives_the_recorded_results():
    sample = RECORDED[::7]
    rings = "\n".join(line.rsplit(maxsplit=2)[0] for line in sample)
    output = subprocess.check_output(
        ["go", "run", str(HERE / "ring_writes.go")],
        cwd=HERE.parents[3] / "examples/dskit",  # Its module pins the version.
        input=rings,
        text=True,
        timeout=1800,
    )
    assert output.splitlines() == sample
